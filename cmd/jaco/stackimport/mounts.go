package stackimport

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/jaco-sh/jaco/desired"
)

// keepMounts makes a service find its existing volumes, data folders and files.
func (d *deployment) keepMounts(service *types.ServiceConfig) {
	unnamed := maps.Clone(d.containerOf(service.Name).Mounts)
	for _, v := range service.Volumes {
		actual := unnamed[path.Clean(v.Target)]
		switch {
		case v.Type == types.VolumeTypeVolume && v.Source == "":
			continue
		case v.Type == types.VolumeTypeVolume:
			d.keepVolume(v.Source, cmp.Or(actual.Volume, d.model.Volumes[v.Source].Name))
		case v.Type == types.VolumeTypeBind && !d.isAbsolute(service.Name, v.Target):
			d.keepPath(service.Name, &v, actual.HostPath)
		}
		delete(unnamed, path.Clean(v.Target))
	}
	maps.DeleteFunc(unnamed, func(_ string, m Mount) bool { return m.Volume == "" })
	for i, target := range slices.Sorted(maps.Keys(unnamed)) {
		if !isSingle(service) || d.swarm != nil {
			d.todof("service %s gets a new, empty volume at %s; if the old one has data, declare it as an external volume", service.Name, target)
			continue
		}
		name := fmt.Sprintf("%s-unnamed-%d", service.Name, i+1)
		d.keepVolume(name, unnamed[target].Volume)
		s := d.override.service(service.Name)
		s.Volumes = append(s.Volumes, mountOverride{Type: types.VolumeTypeVolume, Source: name, Target: target})
	}
}

func isSingle(service *types.ServiceConfig) bool {
	return service.GetScale() <= 1 && (service.Deploy == nil || service.Deploy.Mode != string(desired.Global))
}

// keepVolume declares a volume under its name on the engine, if the engine has it.
func (d *deployment) keepVolume(name, engine string) {
	if _, done := d.override.Volumes[name]; done {
		return
	}
	if host := d.options.Host; d.swarm == nil && (host == nil || !host.Volumes[engine]) {
		line := fmt.Sprintf("volume %s starts empty, because this machine has no Docker volume %s; if a node has its data, run the import there", name, engine)
		if declared := d.model.Volumes[name]; !bool(declared.External) && !slices.Contains(d.todo, line) {
			d.todo = append(d.todo, line)
		}
		return
	}
	v := existing{External: true, Name: engine}
	if d.swarm == nil { // each node of a Swarm may have its own copy
		v.Shared = slices.ContainsFunc(d.services(), func(s types.ServiceConfig) bool {
			return !isSingle(&s) && slices.ContainsFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool { return v.Source == name })
		})
		if !v.Shared {
			v.Home = d.options.Node
		}
	}
	d.override.Volumes[name] = replace[existing]{v}
}

// keepPath handles a bind mount with a relative source. Small files are copied if no service can write to them. Anything else stays in
// place, and is mounted by its absolute path. Compose replaces a mount as a whole, so the override repeats its options. The parameter actual is the source in the service's container, or "".
func (d *deployment) keepPath(service string, v *types.ServiceVolumeConfig, actual string) {
	source := cmp.Or(actual, v.Source)
	if _, err := os.Stat(source); errors.Is(err, fs.ErrNotExist) && actual == "" {
		d.todof("%s does not exist on this machine, so service %s gets an empty volume in its place", source, service)
		return
	}
	notCopied := errMayChange
	isReadOnly := !d.isWritten(v.Source) && sameFile(source, v.Source)
	if isReadOnly {
		notCopied = d.copyMounted(v.Source)
	}
	if notCopied == nil || sameFile(source, v.Source) && d.moveFile(service, v) {
		return
	}
	if isReadOnly {
		d.todoOncef("%s stays on this node, because %v; copy it to any node that you move its services to", source, notCopied)
	}
	options := &bindOptions{}
	if v.Bind != nil { // Docker relabels only a path that it may create
		options = &bindOptions{CreateHostPath: v.Bind.SELinux != "", Propagation: v.Bind.Propagation, SELinux: v.Bind.SELinux}
	}
	s, target := d.override.service(service), cmp.Or(d.sources.targets[[2]string{service, v.Target}], v.Target)
	s.Volumes = append(s.Volumes, mountOverride{Type: types.VolumeTypeBind, Source: filepath.ToSlash(source), Target: target, ReadOnly: v.ReadOnly, Bind: options})
}

// isWritten reports whether a writable mount of the stack overlaps a path.
func (d *deployment) isWritten(source string) bool {
	return slices.ContainsFunc(d.services(), func(s types.ServiceConfig) bool {
		return slices.ContainsFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool {
			return v.Type == types.VolumeTypeBind && !v.ReadOnly && desired.PathsOverlap(filepath.ToSlash(v.Source), filepath.ToSlash(source))
		})
	})
}

// isSecretFile reports whether a file is the source of a secret.
func (d *deployment) isSecretFile(file string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(d.model.Secrets)), func(s types.SecretConfig) bool { return s.File == file })
}
