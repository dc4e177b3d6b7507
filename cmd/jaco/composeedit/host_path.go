package composeedit

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired"
)

// declare mounts a declared volume in place of a host path or an unnamed volume.
func (d *document) declare(before *desired.Deployment, v *desired.Volume) {
	if v.HostPath != nil {
		d.replacePath(before, v.HostPath.Path, v.Name)
		return
	}
	d.mapping(d.mapping(d.root, "volumes"), v.Name)
	mount := d.mount(d.service(before.Service(v.Unnamed.Service)), desired.Mount{Target: v.Unnamed.Target})
	d.set(mount, "type", scalar("volume"))
	d.set(mount, "source", scalar(v.Name))
}

// replacePath mounts a volume in place of each mount of a host path, and declares the volume. A mount that the file
// lacks is added, and then overrides the mount of an earlier file.
func (d *document) replacePath(before *desired.Deployment, hostPath, volume string) {
	d.mapping(d.mapping(d.root, "volumes"), volume)
	for i := range before.Services {
		s := &before.Services[i]
		for _, m := range s.Container.Mounts {
			if m.Kind != desired.BindMount || m.Source != hostPath {
				continue
			}
			mount := d.mount(d.service(s), m)
			d.set(mount, "type", scalar("volume"))
			d.set(mount, "source", scalar(volume))
			d.remove(mount, "bind")
		}
	}
}

// service returns the mapping of a service or job, and adds it if the file lacks it.
func (d *document) service(s *desired.Service) *yaml.Node {
	return d.mapping(d.mapping(d.root, sectionOf(s)), s.Name)
}

// sectionOf returns the top-level key under which a service is written.
func sectionOf(s *desired.Service) string {
	if s.Triggered() {
		return "jobs"
	}
	return "services"
}

// mounts returns a service's list of mounts, and the index of the mount at a target or -1. No other part of the
// document shares the list or that mount.
func (d *document) mounts(service *yaml.Node, target string) (list *yaml.Node, at int) {
	list = &yaml.Node{Kind: yaml.SequenceNode}
	if old := mergedValue(service, "volumes"); old != nil && !isNull(resolve(old)) {
		list = clone(resolve(old))
	}
	d.set(service, "volumes", list)
	at = slices.IndexFunc(list.Content, func(item *yaml.Node) bool { return path.Clean(targetOf(item)) == target })
	if at >= 0 {
		list.Content[at] = clone(resolve(list.Content[at]))
	}
	return list, at
}

// mount returns a service's mount as a mapping that no other part of the document shares.
func (d *document) mount(service *yaml.Node, m desired.Mount) *yaml.Node {
	list, at := d.mounts(service, m.Target)
	if at >= 0 && list.Content[at].Kind == yaml.MappingNode {
		return list.Content[at]
	}
	mount := &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle, Content: []*yaml.Node{
		scalar("type"), scalar(""), scalar("source"), scalar(""), scalar("target"), scalar(strings.ReplaceAll(m.Target, "$", "$$")),
	}}
	if m.ReadOnly {
		d.set(mount, "read_only", scalar("true"))
	}
	if at < 0 {
		list.Content = append(list.Content, mount)
	} else {
		list.Content[at] = mount
	}
	return mount
}

// resolve returns the node that an alias refers to, or the node itself.
func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// targetOf returns the target of a mount in the short or the long syntax, or "".
func targetOf(item *yaml.Node) string {
	if target := mergedValue(item, "target"); target != nil {
		return target.Value
	}
	parts := strings.Split(resolve(item).Value, ":")
	if len(parts) > 2 && !path.IsAbs(parts[len(parts)-1]) { // options such as ro
		parts = parts[:len(parts)-1]
	}
	return parts[len(parts)-1]
}

// keepsBackups reports whether a volume has replaced a host path in all services, and has the path's backup settings.
func keepsBackups(after *desired.Deployment, was *desired.Volume) bool {
	now := after.Volume(was.Name)
	return now != nil && now.HostPath == nil && now.Backup != nil && !slices.ContainsFunc(after.Services, func(s desired.Service) bool {
		return slices.ContainsFunc(s.Container.Mounts, func(m desired.Mount) bool {
			return m.Kind == desired.BindMount && (m.Source == was.HostPath.Path || strings.HasPrefix(m.Source, was.HostPath.Path+"/"))
		})
	})
}

// replacePaths returns the files in which volumes have replaced the host paths and unnamed volumes among
// r.Volumes. It edits the last compose file, because its mounts win.
func (r *Restore) replacePaths(files Files) (Files, error) {
	before, err := r.compileWithBackups(files)
	if err != nil {
		return nil, err
	}
	files = maps.Clone(files)
	for _, change := range r.Volumes {
		v := before.Volume(change.Name)
		if v == nil || v.MountAdvice() == "" {
			continue
		}
		file, err := r.lastFile(files)
		if err != nil {
			return nil, err
		}
		if files[file], err = edit(files[file], func(d *document) { d.declare(before, v) }); err != nil {
			return nil, fmt.Errorf("edit %s: %w", path.Join(r.Prefix, file), err)
		}
		if v.HostPath == nil {
			continue
		}
		if after, err := r.compileWithBackups(files); err != nil || !keepsBackups(after, v) {
			return nil, errors.Join(fmt.Errorf("cannot replace every mount of host path %s, or of a path inside it, with the volume %s", v.HostPath.Path, v.Name), err)
		}
	}
	return files, nil
}

// lastFile returns the path of the compose file that is merged last. For an environment, it may add that file.
func (r *Restore) lastFile(files Files) (string, error) {
	source, err := desired.LocateVolume(files.FS(), r.Deployment, r.Prefix, r.Environment, "")
	switch {
	case err != nil:
		return "", err
	case r.Environment != "":
		return r.overrideFile(files, source.Files)
	}
	return source.Files[len(source.Files)-1], nil
}
