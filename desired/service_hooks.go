package desired

import (
	"maps"
	"slices"
	"strconv"

	"github.com/compose-spec/compose-go/v2/types"
)

// Hook is a command that runs inside a container after it starts or before it stops.
type Hook struct {
	Command     []string
	User        string            `json:",omitempty"` // "" means the container's user
	WorkingDir  string            `json:",omitempty"`
	Environment map[string]string `json:",omitempty"` // added to the container's environment
	Privileged  bool              `json:",omitempty"`
}

// hooks reads post_start or pre_stop of a service.
func (b *builder) hooks(service, field string, hooks []types.ServiceHook) []Hook {
	var out []Hook
	for i, h := range hooks {
		at := []string{"services", service, field, strconv.Itoa(i)}
		if len(h.Command) == 0 {
			b.failf(at, "a command is missing")
		}
		hook := Hook{Command: h.Command, User: h.User, WorkingDir: h.WorkingDir, Privileged: h.Privileged}
		for _, name := range slices.Sorted(maps.Keys(h.Environment)) {
			value, ok := b.variablesAt(append(slices.Clone(at), "environment", name)...)[name]
			if v := h.Environment[name]; v != nil {
				value, ok = *v, true
			}
			if err := envNameError(name); err != nil {
				b.failf(append(slices.Clone(at), "environment"), "%s: %s", quoted(name), err)
			}
			if ok && hook.Environment == nil {
				hook.Environment = map[string]string{}
			}
			if ok {
				hook.Environment[name] = value
			}
		}
		if hook.Privileged {
			b.need(PrivilegePrivileged, whyWeakensIsolation, append(slices.Clone(at), "privileged")...)
		}
		out = append(out, hook)
	}
	return out
}

func hookFields(h *Hook) (f encodedFields) {
	f.texts("command", h.Command)
	f.text("user", h.User)
	f.text("working_dir", h.WorkingDir)
	f.pairs("environment", h.Environment)
	f.flag("privileged", h.Privileged)
	return f
}
