package request

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

func mounts(ms []desired.Mount, spec engine.ContainerSpec) []mount.Mount {
	var out []mount.Mount
	for _, m := range ms {
		if m.Kind == desired.TmpfsMount && len(m.Options) > 0 || isBind(m, spec) {
			continue // see tmpfsOptions and binds
		}
		to := mount.Mount{Target: m.Target, ReadOnly: m.ReadOnly}
		switch m.Kind {
		case desired.TmpfsMount:
			to.Type = mount.TypeTmpfs
			// The engine prints the mode in octal without converting it, so it must hold Unix mode
			// bits, not os.FileMode bits.
			to.TmpfsOptions = &mount.TmpfsOptions{SizeBytes: m.Size, Mode: os.FileMode(m.FileMode)}
		case desired.BindMount:
			if root := RootOf(m, spec); root != "" {
				out = append(out, rootedMount(m, root))
				continue
			}
			to.Type, to.Source = mount.TypeBind, m.Source
			if m.Propagation != "" {
				to.BindOptions = &mount.BindOptions{Propagation: mount.Propagation(m.Propagation)}
			}
		case desired.FilesMount:
			to.Type, to.Source = mount.TypeBind, spec.Files[m.Target]
		default:
			to.Type = mount.TypeVolume
			if m.Volume != "" {
				to.Source = spec.Volumes[m.Volume]
			}
			if m.NoCopy || m.Subpath != "" {
				to.VolumeOptions = &mount.VolumeOptions{NoCopy: m.NoCopy, Subpath: m.Subpath}
			}
		}
		out = append(out, to)
	}
	return out
}

// isBind reports whether a mount belongs in HostConfig.Binds instead of HostConfig.Mounts. For
// Binds, the engine creates a missing source directory. The syntax of Binds cannot express a path
// that contains a colon.
func isBind(m desired.Mount, spec engine.ContainerSpec) bool {
	return m.Kind == desired.BindMount && !m.MustExist && RootOf(m, spec) == "" && !strings.Contains(m.Source+m.Target, ":")
}

func binds(ms []desired.Mount, spec engine.ContainerSpec) []string {
	var out []string
	for _, m := range ms {
		if !isBind(m, spec) {
			continue
		}
		options := []string{"rw"}
		if m.ReadOnly {
			options[0] = "ro"
		}
		if m.Propagation != "" {
			options = append(options, m.Propagation)
		}
		out = append(out, m.Source+":"+m.Target+":"+strings.Join(options, ","))
	}
	return out
}

// tmpfsOptions returns the value of HostConfig.Tmpfs, which maps mount paths to their options. It
// covers only the tmpfs mounts that have options. The other tmpfs mounts are in HostConfig.Mounts.
func tmpfsOptions(ms []desired.Mount) map[string]string {
	var out map[string]string
	for _, m := range ms {
		if m.Kind != desired.TmpfsMount || len(m.Options) == 0 {
			continue
		}
		options := slices.Clone(m.Options)
		if m.Size > 0 {
			options = append(options, fmt.Sprintf("size=%d", m.Size))
		}
		if m.FileMode > 0 {
			options = append(options, fmt.Sprintf("mode=%o", m.FileMode))
		}
		if m.ReadOnly {
			options = append(options, "ro")
		}
		if out == nil {
			out = map[string]string{}
		}
		out[m.Target] = strings.Join(options, ",")
	}
	return out
}

// secretMounts returns a bind mount for each secret file. With this kind of mount, the engine fails
// on a missing source instead of creating an empty directory.
func secretMounts(ms []engine.SecretMount) []mount.Mount {
	var out []mount.Mount
	for _, m := range ms {
		out = append(out, mount.Mount{Type: mount.TypeBind, Source: m.Source, Target: m.Target, ReadOnly: true})
	}
	return out
}
