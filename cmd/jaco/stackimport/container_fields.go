package stackimport

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
)

// fields describes a container. The keys are the field names of Config and HostConfig in docker inspect, such as
// "Healthcheck.Interval" or "Env.TZ". A field with its zero or default value has no entry.
type fields map[string]string

// harmlessFields lists the only fields that may differ without a report. An entry includes its subfields.
var harmlessFields = []string{
	// The client's terminal, and the instructions for image builds.
	"AttachStdin", "AttachStdout", "AttachStderr", "StdinOnce", "ConsoleSize", "ArgsEscaped", "OnBuild", "Shell",
	// The engine chooses these for the old and the new container alike.
	"CgroupnsMode", "MaskedPaths", "ReadonlyPaths",
	// Containers reach each other on every port.
	"ExposedPorts",
	// JACO rotates logs, checks a starting container sooner, and detects dead peers sooner.
	"LogConfig.Config", "Healthcheck.StartInterval",
	"Sysctls.net.ipv4.tcp_keepalive_time", "Sysctls.net.ipv4.tcp_keepalive_intvl", "Sysctls.net.ipv4.tcp_keepalive_probes",
	// The records of the tools that created the container.
	"Labels.com.docker.compose", "Labels.desktop.docker.io",
	// The "Mounts" and "Networks" entries describe the result of these.
	"Binds", "Tmpfs", "Volumes", "Links",
}

// defaultFields holds values that mean the same as no value.
var defaultFields = map[string][]string{
	"StopTimeout": {"10"}, "ShmSize": {"67108864"}, "IpcMode": {"private", "shareable"}, "PidsLimit": {"-1"}, "MemorySwappiness": {"-1"},
	"MemorySwap":     {"-1"}, // the engine also writes this if the kernel cannot limit swap
	"LogConfig.Type": {"json-file", "local"}, "RestartPolicy.Name": {"no"},
}

// orderedFields lists the arrays whose order matters.
var orderedFields = []string{"Cmd", "Entrypoint", "Healthcheck.Test", "Dns", "DnsSearch"}

// generatedHostname matches the default host name, which is the start of a container's ID.
var generatedHostname = regexp.MustCompile(`^[0-9a-f]{12}$`)

// describe returns the fields of a container, without its image, mounts and networks. It uses one notation for settings
// that Compose, JACO and the engine write differently.
func describe(config container.Config, host container.HostConfig) fields {
	f := fields{}
	for _, entry := range config.Env {
		if name, value, isSet := strings.Cut(entry, "="); isSet {
			f["Env."+name] = "=" + value // an empty value differs from no value
		}
	}
	for name, value := range config.Labels {
		f["Labels."+name] = "=" + value
	}
	for port, bindings := range host.PortBindings {
		if len(bindings) > 0 && host.NetworkMode != "host" { // the engine ignores them there
			f["PortBindings."+port.String()] = describeBindings(bindings)
		}
	}
	for _, limit := range host.Ulimits {
		f["Ulimits."+limit.Name] = fmt.Sprint(limit.Soft, ":", limit.Hard)
	}
	config.Image, config.Env, config.Labels, host.PortBindings, host.Ulimits, host.Mounts = "", nil, nil, nil, nil, nil

	switch mode := host.NetworkMode; {
	case mode == "host" || mode == "none":
	case strings.HasPrefix(string(mode), "container:") || strings.HasPrefix(string(mode), "service:"):
		host.NetworkMode = "container"
	default:
		host.NetworkMode = ""
	}
	inheritsName := host.NetworkMode == "host" || host.NetworkMode == "container" || host.UTSMode == "host"
	if inheritsName || generatedHostname.MatchString(config.Hostname) {
		config.Hostname = ""
	}
	if config.WorkingDir = path.Clean(config.WorkingDir); config.WorkingDir == "." || config.WorkingDir == "/" {
		config.WorkingDir = ""
	}
	if slices.Equal(config.Entrypoint, []string{""}) {
		config.Entrypoint = nil
	}
	if check := config.Healthcheck; check != nil && (len(check.Test) == 0 || check.Test[0] == "NONE") {
		config.Healthcheck = nil
	}
	if host.MemorySwap == 2*host.Memory {
		host.MemorySwap = 0
	}
	if host.RestartPolicy.IsUnlessStopped() {
		host.RestartPolicy.Name = container.RestartPolicyAlways
	}
	host.CapAdd, host.CapDrop, host.SecurityOpt = capabilities(host.CapAdd), capabilities(host.CapDrop), securityOptions(&host)

	configJSON, _ := json.Marshal(config) // both types always encode
	hostJSON, _ := json.Marshal(host)
	f.add("", configJSON)
	f.add("", hostJSON)
	maps.DeleteFunc(f, func(key, value string) bool { return slices.Contains(defaultFields[key], value) })
	return f
}

func describeBindings(bindings []network.PortBinding) string {
	var all []string
	for _, b := range bindings {
		address := ""
		if b.HostIP.IsValid() && !b.HostIP.IsUnspecified() && b.HostPort != "53" { // the import chooses an address for port 53
			address = b.HostIP.String()
		}
		all = append(all, address+":"+cmp.Or(b.HostPort, "0"))
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), " ")
}

func capabilities(names []string) (plain []string) {
	for _, name := range names {
		plain = append(plain, strings.TrimPrefix(strings.ToUpper(name), "CAP_"))
	}
	return plain
}

func securityOptions(host *container.HostConfig) (options []string) {
	engineDisablesLabels := host.Privileged || host.PidMode == "host" || host.IpcMode == "host"
	for _, option := range host.SecurityOpt {
		if !strings.Contains(option, "=") {
			option = strings.Replace(option, ":", "=", 1)
		}
		isDefault := option == "no-new-privileges=false" || option == "label=disable" && engineDisablesLabels
		if !isDefault {
			options = append(options, strings.TrimSuffix(option, "=true"))
		}
	}
	return options
}

// add adds the leaves of a JSON value, except those with a zero value.
func (f fields) add(key string, value json.RawMessage) {
	var object map[string]json.RawMessage
	var array []json.RawMessage
	var text string
	switch {
	case json.Unmarshal(value, &object) == nil:
		for name, member := range object {
			f.add(strings.TrimPrefix(key+"."+name, "."), member)
		}
	case json.Unmarshal(value, &array) == nil:
		var items []string
		for _, member := range array {
			item := fields{}
			item.add("", member)
			items = append(items, fmt.Sprintf("%q", item))
		}
		if !slices.Contains(orderedFields, key) {
			items = slices.Compact(slices.Sorted(slices.Values(items)))
		}
		text = strings.Join(items, " ")
	case json.Unmarshal(value, &text) == nil:
	case string(value) != "0" && string(value) != "false":
		text = string(value)
	}
	if text != "" {
		f[key] = text
	}
}

// addUnknown adds the fields of an inspect response that the client library's types lack, because they are
// older or newer than the library.
func (f fields) addUnknown(response json.RawMessage) {
	var raw struct{ Config, HostConfig map[string]json.RawMessage }
	_ = json.Unmarshal(response, &raw) // the library has decoded the same bytes
	for known, members := range map[reflect.Type]map[string]json.RawMessage{
		reflect.TypeFor[container.Config](): raw.Config, reflect.TypeFor[container.HostConfig](): raw.HostConfig,
	} {
		for name, value := range members {
			if _, found := known.FieldByNameFunc(func(field string) bool { return strings.EqualFold(field, name) }); !found {
				f.add(name, value)
			}
		}
	}
}

// differences returns the sorted keys whose values differ, except the harmless fields.
func (f fields) differences(other fields) (keys []string) {
	all := maps.Clone(f)
	maps.Copy(all, other)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if f[key] != other[key] && !isAmong(key, harmlessFields) {
			keys = append(keys, key)
		}
	}
	return keys
}

// isAmong reports whether a key is one of the given fields, or a subfield of one.
func isAmong(key string, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return key == name || strings.HasPrefix(key, name+".") })
}

// withImage completes a request with the settings of its image, as the engine does.
func withImage(c container.Config, image *container.Config) container.Config {
	c.User, c.WorkingDir, c.StopSignal = cmp.Or(c.User, image.User), cmp.Or(c.WorkingDir, image.WorkingDir), cmp.Or(c.StopSignal, image.StopSignal)
	c.Env = slices.Concat(image.Env, c.Env) // describe uses the last value
	labels := map[string]string{}
	maps.Copy(labels, image.Labels)
	maps.Copy(labels, c.Labels)
	c.Labels = labels
	if len(c.Entrypoint) == 0 && len(c.Cmd) == 0 {
		c.Cmd = image.Cmd
	}
	if c.Entrypoint == nil {
		c.Entrypoint = image.Entrypoint
	}
	if inherited := image.Healthcheck; inherited != nil {
		check := *cmp.Or(c.Healthcheck, inherited)
		if len(check.Test) == 0 {
			check.Test = inherited.Test
		}
		check.Interval, check.Timeout = cmp.Or(check.Interval, inherited.Interval), cmp.Or(check.Timeout, inherited.Timeout)
		check.StartPeriod, check.Retries = cmp.Or(check.StartPeriod, inherited.StartPeriod), cmp.Or(check.Retries, inherited.Retries)
		c.Healthcheck = &check
	}
	return c
}
