package docker

import (
	"cmp"
	"slices"
	"strings"
)

// securityFeatures are the engine's security settings that affect mounts.
type securityFeatures struct {
	selinux     bool // the engine confines containers with SELinux
	remapsUsers bool // the engine runs containers in a user namespace
}

// parseSecurityOptions reads the SecurityOptions of an engine's info, such as "name=selinux".
func parseSecurityOptions(options []string) *securityFeatures {
	has := func(name string) bool {
		return slices.ContainsFunc(options, func(o string) bool { return slices.Contains(strings.Split(o, ","), "name="+name) })
	}
	return &securityFeatures{selinux: has("selinux"), remapsUsers: has("userns") || has("rootless")}
}

// security returns the settings from the latest call of Info, which the agent makes whenever it
// connects to the engine.
func (e *Engine) security() securityFeatures {
	return *cmp.Or(e.features.Load(), &securityFeatures{})
}
