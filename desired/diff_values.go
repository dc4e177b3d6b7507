package desired

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/jaco-sh/jaco/desired/secretguess"
)

// FieldChange is the old and the new value of one field of a service. A value is empty if the field is
// not set. Both values are empty for a field without a short form, such as a mounted file.
type FieldChange struct {
	Field string `json:"field"`
	Old   string `json:"old"`
	New   string `json:"new"`
	// Private is set for free text, such as a variable or a command. The parts of such a value that look
	// like a secret are replaced, but other parts may be confidential too.
	Private bool `json:"-"`
}

// String returns a text such as "image: shop:1.4 → shop:1.5".
func (f FieldChange) String() string {
	switch {
	case f.Old == f.New:
		return f.Field + ": changed"
	case f.Field == "image" && f.Old != "" && f.New != "":
		return "image: " + imageChange(f.Old, f.New)
	}
	return f.Field + ": " + cmp.Or(f.Old, "(none)") + " → " + cmp.Or(f.New, "(none)")
}

// ShortImage returns an image reference with an abbreviated digest.
func ShortImage(reference string) string {
	const digits = 12
	if name, digest, pinned := strings.Cut(reference, "@sha256:"); pinned && len(digest) > digits {
		return name + "@sha256:" + digest[:digits]
	}
	return reference
}

// imageChange returns "shop:1.4 → 1.5" for two versions of one repository, and both references otherwise.
func imageChange(before, after string) string {
	name, _, _ := strings.Cut(before, "@")
	if i := strings.LastIndex(name, ":"); i > strings.LastIndex(name, "/") {
		after = strings.TrimPrefix(after, name[:i+1])
	}
	return ShortImage(before) + " → " + ShortImage(after)
}

// Values returns the values of the fields of a change that Diff has returned for the same revisions. For
// a service that is added or removed, it returns the image.
func (c Change) Values(old, new *Deployment) []FieldChange {
	old, new = cmp.Or(old, &Deployment{}), cmp.Or(new, &Deployment{})
	fields := c.Fields
	if c.Kind == Added || c.Kind == Removed {
		fields = []string{"image"}
	}
	values := make([]FieldChange, len(fields))
	for i, field := range fields {
		values[i] = FieldChange{Field: field, Old: fieldText(old, c.Service, field), New: fieldText(new, c.Service, field)}
		section, _, _ := strings.Cut(field, ".")
		if slices.Contains(privateFields, section) {
			values[i] = FieldChange{Field: field, Old: HideSecrets(field, values[i].Old), New: HideSecrets(field, values[i].New), Private: true}
		}
	}
	return values
}

var privateFields = []string{
	"environment", "labels", "annotations", "command", "entrypoint", "healthcheck", "post_start", "pre_stop", "logging", "volume", "routes", "x-jaco-backup",
	NodeCheckField,
}

// HideSecrets replaces the parts of a plaintext value that look like a password or a key. It replaces the
// whole value of a variable or label whose name suggests a secret.
func HideSecrets(field, value string) string {
	section, name, _ := strings.Cut(field, ".")
	if section == "routes" { // the name is a domain
		name = ""
	}
	return secretguess.Hide(name, value)
}

// fieldText returns the value of a field that Diff names, or "" if the service or the field is missing.
func fieldText(d *Deployment, service, field string) string {
	section, key, _ := strings.Cut(field, ".")
	s := d.Service(service)
	if s == nil {
		return ""
	}
	switch section {
	case "environment":
		return mapEntryText(s.Container.shownEnvironment(), key)
	case "labels":
		return mapEntryText(s.Container.Labels, key)
	case "replicas":
		return strconv.Itoa(s.Replicas)
	case "schedules":
		return strconv.FormatBool(!d.NoSchedules)
	case "preview":
		return d.PreviewReach().text()
	case "command":
		return strings.Join(s.Container.Command, " ")
	case "entrypoint":
		return strings.Join(s.Container.Entrypoint, " ")
	case "routes":
		return routeText(d, service, key)
	}
	return valueText(reflect.ValueOf(fieldValues(d, s)[field]))
}

// shownEnvironment returns the container's variables, with encrypted variables in the form ${NAME}.
func (c *Container) shownEnvironment() map[string]string {
	if len(c.SecretValues) == 0 {
		return c.Environment
	}
	all := map[string]string{}
	maps.Copy(all, c.Environment)
	for name, text := range c.SecretValues {
		all[name] = text.String()
	}
	return all
}

func mapEntryText(values map[string]string, key string) string {
	if value, set := values[key]; set {
		return cmp.Or(valueText(reflect.ValueOf(value)), `""`)
	}
	return ""
}

func routeText(d *Deployment, service, key string) string {
	for _, r := range d.Routes {
		if r.Key() == key && r.Service == service {
			r.Domain, r.Path, r.Listen, r.Service, r.File, r.Line = "", "", 0, "", "", 0
			return valueText(reflect.ValueOf(r))
		}
	}
	return ""
}

// fieldValues maps the names in Change.Fields to their values. It omits files and secrets.
func fieldValues(d *Deployment, s *Service) map[string]any {
	c := &s.Container
	return map[string]any{
		"image": c.Image, "user": c.User, "working_dir": c.WorkingDir, "hostname": c.Hostname, "ports": c.Ports, "networks": c.Networks, "mounts": c.Mounts,
		"healthcheck": c.Healthcheck, "resources": c.Resources, "stop_signal": c.StopSignal, "stop_grace_period": c.StopGrace, "init": c.Init,
		"read_only": c.ReadOnly, "cap_drop": c.CapDrop, "ulimits": c.Ulimits, "sysctls": c.Sysctls, "extra_hosts": c.ExtraHosts, "logging": c.Logging,
		"pull_policy": c.PullPolicy, "shm_size": c.ShmSize, "isolation": c.Isolation, "dns": c.DNS, "dns_search": c.DNSSearch, "dns_opt": c.DNSOptions,
		"group_add": c.GroupAdd, "domainname": c.DomainName, "annotations": c.Annotations, "storage_opt": c.StorageOpt, "runtime": c.Runtime,
		"post_start": c.PostStart, "pre_stop": c.PreStop, "volume": dockerVolumes(d, c), "mode": s.Mode,
		"placement.strategy": s.Placement.Strategy, "placement.hosts": s.Placement.Hosts, "placement.constraints": s.Placement.Constraints,
		"placement.max_replicas_per_node": s.Placement.MaxReplicasPerNode, "placement.preferences": s.Placement.Preferences,
		"update_config": s.Update, "rollback_config": s.Rollback, "restart_policy": s.Restart, "depends_on": s.DependsOn, "x-jaco-drain": s.Drain,
		"x-jaco-timeout": s.Timeout, "x-jaco-backup": backupsOf(d, c), "rebalance": strconv.FormatBool(!s.NoRebalance), "triggers": s.Schedules,
		replaceUnhealthyField: s.ReplaceUnhealthy.text(), LeaveDataField: s.LeaveData, ShareWritesField: s.ShareWrites, CanaryField: s.Canary,
		NodeCheckField: c.NodeCheck, "x-jaco-home": volumeNodes(d, c, "x-jaco-home"), "x-jaco-node": volumeNodes(d, c, "x-jaco-node"),
	}
}

// dockerVolumes returns the Docker names of a container's named volumes.
func dockerVolumes(d *Deployment, c *Container) (names []string) {
	for _, m := range c.Mounts {
		if m.Volume != "" {
			names = append(names, d.EngineVolume(m.Volume))
		}
	}
	return names
}

// valueText formats a value in the flow style of YAML, without the fields that have their zero value.
func valueText(v reflect.Value) string {
	if !v.IsValid() || v.IsZero() {
		return ""
	}
	switch known := v.Interface().(type) {
	case Port:
		return strings.TrimPrefix(fmt.Sprintf("%s:%d:%d/%s", known.HostIP, known.Host, known.Container, known.Protocol), ":")
	case Mount:
		return strings.TrimPrefix(cmp.Or(known.Volume, known.Source)+":"+known.Target+map[bool]string{true: ":ro"}[known.ReadOnly], ":")
	case Constraint:
		return known.Key + map[bool]string{true: " == ", false: " != "}[known.Equal] + known.Value
	case []byte:
		return fmt.Sprintf("%d bytes", len(known))
	case fmt.Stringer:
		return known.String()
	}
	var parts []string
	switch v.Kind() {
	case reflect.Pointer:
		return valueText(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			parts = append(parts, valueText(v.Index(i)))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case reflect.Map:
		entries := map[string]string{}
		for key, value := range v.Seq2() {
			entries[key.String()] = valueText(value)
		}
		for _, key := range slices.Sorted(maps.Keys(entries)) {
			parts = append(parts, key+": "+entries[key])
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Type().Field(i); field.IsExported() && !v.Field(i).IsZero() {
				parts = append(parts, snakeCase(field.Name)+": "+valueText(v.Field(i)))
			}
		}
	default:
		text := fmt.Sprint(v.Interface())
		if strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
			return strconv.Quote(text)
		}
		return text
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

var wordBoundary = regexp.MustCompile(`([a-z])([A-Z])|([A-Z])([A-Z][a-z])`)

// snakeCase converts a name such as CPULimit to cpu_limit.
func snakeCase(name string) string {
	return strings.ToLower(wordBoundary.ReplaceAllString(name, "${1}${3}_${2}${4}"))
}
