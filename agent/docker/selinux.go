package docker

import (
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"github.com/jaco-sh/jaco/agent/engine"
)

// relabel adds the options z and Z to a request's bind mounts. They make the engine label the source
// so that SELinux lets the container use it. A host path gets only the option that the compose file
// sets. If SELinux is enabled, a replica's own secrets and repository files default to Z, which is
// private to the container.
//
// Only HostConfig.Binds has these options, so relabel moves mounts there. It moves no other mounts,
// because the engine creates a missing source of Binds instead of failing.
func relabel(host *container.HostConfig, spec engine.ContainerSpec, selinux bool) {
	for i, bind := range host.Binds {
		if option := spec.Relabel[strings.Split(bind, ":")[1]]; option != "" {
			host.Binds[i] += "," + option
		}
	}
	own := slices.Collect(maps.Values(spec.Files))
	for _, secret := range spec.Secrets {
		own = append(own, secret.Source)
	}
	host.Mounts = slices.DeleteFunc(host.Mounts, func(m mount.Mount) bool {
		option := spec.Relabel[m.Target]
		if option == "" && selinux {
			option = "Z"
		}
		if option == "" || m.Type != mount.TypeBind || !slices.Contains(own, m.Source) || strings.Contains(m.Source+m.Target, ":") {
			return false
		}
		mode := "rw"
		if m.ReadOnly {
			mode = "ro"
		}
		host.Binds = append(host.Binds, m.Source+":"+m.Target+":"+mode+","+option)
		return true
	})
}
