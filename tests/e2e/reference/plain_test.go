package reference

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// plain normalizes a request in place for comparison. It unifies equivalent notations, and removes
// the intended differences that docs/reference/compose.md lists. beside is the host directory that holds the
// files next to the compose file.
func plain(r request, beside string) request {
	host := r["HostConfig"].(map[string]any)
	for _, name := range []string{"AttachStdout", "AttachStderr", "NetworkingConfig"} {
		delete(r, name)
	}
	for _, name := range []string{"NetworkMode", "RestartPolicy", "Links"} { // JACO manages these itself
		delete(host, name)
	}
	if r["StopTimeout"] == 10.0 { // the engine's default
		delete(r, "StopTimeout")
	}
	if check, ok := r["Healthcheck"].(map[string]any); ok {
		delete(check, "StartInterval") // JACO sets this to check a replica right after it starts
		if check["StartPeriod"] == check["Interval"] || check["Interval"] == nil && check["StartPeriod"] == 30e9 {
			delete(check, "StartPeriod") // StartInterval only applies during a start period
		}
		for name, usual := range map[string]float64{"Interval": 30e9, "Timeout": 30e9, "Retries": 3} {
			if check[name] == usual {
				delete(check, name)
			}
		}
	}
	if labels, ok := r["Labels"].(map[string]any); ok {
		for name := range labels {
			if strings.HasPrefix(name, "com.docker.compose.") {
				delete(labels, name)
			}
		}
	}
	// JACO omits a variable without a value, so that the image's value applies.
	r["Env"] = rewrite(r["Env"], func(text string) string {
		if !strings.Contains(text, "=") {
			return ""
		}
		return text
	})
	host["CapAdd"] = rewrite(host["CapAdd"], func(text string) string { return strings.TrimPrefix(text, "CAP_") })
	host["SecurityOpt"] = rewrite(host["SecurityOpt"], func(text string) string {
		return strings.TrimSuffix(strings.Replace(text, ":", "=", 1), "=true")
	})
	logging(host)
	if sysctls, ok := host["Sysctls"].(map[string]any); ok {
		for _, name := range []string{"intvl", "probes", "time"} {
			delete(sysctls, "net.ipv4.tcp_keepalive_"+name)
		}
	}
	storage(host, beside)
	sorted(map[string]any(r))
	return r
}

// logging removes the default log driver, and the log size limits that JACO adds by default.
func logging(host map[string]any) {
	log, ok := host["LogConfig"].(map[string]any)
	if !ok {
		return
	}
	if log["Type"] == "json-file" {
		delete(log, "Type")
	}
	if config, ok := log["Config"].(map[string]any); ok && config["max-size"] == "10m" && config["max-file"] == "3" {
		delete(host, "LogConfig")
	}
}

// storage converts binds, mounts and tmpfs entries to one notation. Files next to the compose file
// get the source "beside", because Compose mounts their host path whereas JACO mounts a copy or a
// volume.
func storage(host map[string]any, beside string) {
	var all []any
	binds, _ := host["Binds"].([]any)
	for _, bind := range binds {
		parts := strings.Split(bind.(string), ":")
		if strings.HasPrefix(parts[0], beside) {
			parts[0] = "beside"
		}
		m := map[string]any{"Source": parts[0], "Target": parts[1], "ReadOnly": strings.HasPrefix(parts[2], "ro")}
		if strings.HasPrefix(parts[0], project+"_") { // newer versions of Compose also list volumes here
			m["Type"] = "volume"
		}
		all = append(all, m)
	}
	mounts, _ := host["Mounts"].([]any)
	for _, item := range mounts {
		m := item.(map[string]any)
		if source, _ := m["Source"].(string); source == beside || strings.HasPrefix(source, project+"_folder-") || m["Type"] == "bind" && strings.HasPrefix(source, beside) {
			m = map[string]any{"Source": "beside", "Target": m["Target"], "ReadOnly": m["ReadOnly"] == true}
		}
		if m["Type"] == "tmpfs" {
			options, _ := m["TmpfsOptions"].(map[string]any)
			size, _ := options["SizeBytes"].(float64)
			m = map[string]any{"Type": "tmpfs", "Target": m["Target"], "Options": tmpfsOptions(fmt.Sprintf("size=%.0f", size))}
		}
		all = append(all, m)
	}
	tmpfs, _ := host["Tmpfs"].(map[string]any)
	for target, options := range tmpfs {
		all = append(all, map[string]any{"Type": "tmpfs", "Target": target, "Options": tmpfsOptions(options.(string))})
	}
	delete(host, "Binds")
	delete(host, "Tmpfs")
	host["Mounts"] = all
}

// tmpfsOptions splits tmpfs options into a list, with the size converted to bytes.
func tmpfsOptions(text string) any {
	var out []any
	for option := range strings.SplitSeq(text, ",") {
		if size, ok := strings.CutPrefix(option, "size="); ok {
			var bytes types.UnitBytes
			if err := bytes.DecodeMapstructure(size); err != nil || bytes == 0 {
				continue
			}
			option = fmt.Sprintf("size=%d", bytes)
		}
		if option != "" {
			out = append(out, option)
		}
	}
	return out
}

// rewrite applies change to each string in list, and drops empty results.
func rewrite(list any, change func(string) string) any {
	items, _ := list.([]any)
	var out []any
	for _, item := range items {
		if text := change(item.(string)); text != "" {
			out = append(out, text)
		}
	}
	return out
}

// sorted recursively removes zero values from v and sorts its lists. It leaves Cmd, Entrypoint and
// Test unchanged, because their order matters. It returns nil if v is empty.
func sorted(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for key, item := range v {
			if key == "Cmd" || key == "Entrypoint" || key == "Test" {
				continue
			}
			if item = sorted(item); item == nil {
				delete(v, key)
			} else {
				v[key] = item
			}
		}
		if len(v) == 0 {
			return nil
		}
	case []any:
		if len(v) == 0 {
			return nil
		}
		for _, item := range v {
			sorted(item)
		}
		slices.SortFunc(v, func(a, b any) int {
			x, _ := json.Marshal(a)
			y, _ := json.Marshal(b)
			return strings.Compare(string(x), string(y))
		})
	case string:
		if v == "" {
			return nil
		}
	case float64:
		if v == 0 {
			return nil
		}
	case bool:
		if !v {
			return nil
		}
	}
	return v
}
