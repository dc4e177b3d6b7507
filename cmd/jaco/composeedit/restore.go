// Package composeedit edits the compose files of a fleet repository in memory. It keeps the text of the
// lines that an edit does not affect, and compiles each result to check it.
package composeedit

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"reflect"
	"slices"
	"testing/fstest"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/desired"
)

// Files maps the paths in a deployment's folder to their content.
type Files map[string][]byte

// Restore describes the edit that restores volumes of one deployment.
type Restore struct {
	Deployment  string // the deployment's name on the cluster
	Prefix      string // the deployment's folder in the repository
	Environment string // "" for a deployment without environments
	Volumes     []Volume
	// Unnamed lists the deployment's unnamed volumes that have backups.
	Unnamed []desired.UnnamedVolume
}

// Volume describes the changes to one volume.
type Volume struct {
	Name   string
	Value  string   // of x-jaco-restore, as desired.VolumeRestore.Setting returns it; "" for no change
	Remove []string // settings that Obstacles may return
}

// The settings that tie a volume to a node.
const (
	homeSetting = "x-jaco-home"
	nodeSetting = "x-jaco-node"
)

// The settings that tie a volume to existing storage.
const (
	NameSetting     = "name"
	externalSetting = "external"
	DriverSetting   = "driver"
	OptionsSetting  = "driver_opts"
)

// GoneNodeSettings returns the settings of a volume that name a node that is gone.
func GoneNodeSettings(v *desired.Volume, isGone func(node string) bool) (settings []string) {
	if v.Home != "" && isGone(v.Home) {
		settings = append(settings, homeSetting)
	}
	if v.Node != "" && isGone(v.Node) {
		settings = append(settings, nodeSetting)
	}
	return settings
}

// compileWithBackups is like compile, but Deployment.Volume also finds the host paths and the unnamed volumes that are
// backed up by default.
func (r *Restore) compileWithBackups(files Files) (*desired.Deployment, error) {
	d, err := r.compile(files)
	return d.WithDefaultBackups(desired.AssumedTarget(r.Unnamed)), err
}

// Declared returns a volume, or a host path or unnamed volume with backups, as the files declare it.
func (r *Restore) Declared(files Files, name string) (*desired.Volume, error) {
	d, err := r.compileWithBackups(files)
	if err != nil {
		return nil, err
	}
	if v := d.Volume(name); v != nil {
		return v, nil
	}
	return nil, fmt.Errorf("%s does not declare and mount a volume %s", r.Prefix, name)
}

// Removable reports whether a restore may remove a volume's setting wherever the data was. Other settings, such as
// driver_opts, may point at storage that has outlived the nodes and is newer than any backup.
func Removable(setting string) bool { return setting == homeSetting || setting == nodeSetting }

// Apply returns the edited files. It does not change its argument.
func (r *Restore) Apply(files Files) (Files, error) {
	files, err := r.replacePaths(files)
	if err != nil {
		return nil, err
	}
	before, err := r.compile(files)
	if err != nil {
		return nil, err
	}
	volumes, base := r.withCompanions(before), maps.Clone(files)
	paths := make([]string, len(volumes))
	for i, v := range volumes {
		source, err := desired.LocateVolume(files.FS(), r.Deployment, r.Prefix, r.Environment, v.Name)
		switch {
		case err != nil:
		case source.Declaration == "" || !slices.ContainsFunc(before.Volumes, func(o desired.Volume) bool { return o.Name == v.Name }):
			err = fmt.Errorf("%s does not declare and mount a volume %s", r.Prefix, v.Name)
		case r.Environment == "":
			paths[i] = source.Declaration
		case i == 0:
			paths[i], err = r.overrideFile(base, source.Files)
		default:
			paths[i] = paths[0]
		}
		if err != nil {
			return nil, err
		}
	}
	// The tags are needed only if another file or an anchor has one of the settings too.
	for _, tagged := range []bool{false, true} {
		edited := maps.Clone(base)
		for i, file := range paths {
			if edited[file], err = volumes[i].edit(edited[file], tagged); err != nil {
				return nil, fmt.Errorf("edit %s: %w", path.Join(r.Prefix, file), err)
			}
		}
		if err = r.check(before, volumes, edited); err == nil {
			return edited, nil
		}
	}
	return nil, err
}

// withCompanions returns r.Volumes and the other volumes whose x-jaco-node names the same lost node. The
// volumes of a service must agree on that setting.
func (r *Restore) withCompanions(d *desired.Deployment) []Volume {
	lost := map[string]bool{}
	var others []desired.Volume
	for _, v := range d.Volumes {
		if i := slices.IndexFunc(r.Volumes, func(o Volume) bool { return o.Name == v.Name }); i < 0 {
			others = append(others, v)
		} else if v.Node != "" && slices.Contains(r.Volumes[i].Remove, nodeSetting) {
			lost[v.Node] = true
		}
	}
	all := slices.Clone(r.Volumes)
	for _, v := range others {
		if lost[v.Node] {
			all = append(all, Volume{Name: v.Name, Remove: []string{nodeSetting}})
		}
	}
	return all
}

// overrideFile returns the path of the environment's last compose file. If the last of the listed files is
// shared, it adds a new file to the environment's jaco.yaml in files.
func (r *Restore) overrideFile(files Files, listed []string) (string, error) {
	exists := func(name string) bool { _, found := files[name]; return found }
	if last := desired.EnvironmentPath(r.Environment, listed[len(listed)-1]); exists(last) {
		return last, nil
	}
	name := "override.yaml"
	for n := 2; exists(name) || exists(desired.EnvironmentPath(r.Environment, name)); n++ {
		name = fmt.Sprintf("override-%d.yaml", n)
	}
	overlay := desired.EnvironmentPath(r.Environment, desired.OverlayFile)
	var err error
	files[overlay], err = edit(files[overlay], func(d *document) {
		if own := ownValue(d.root, "files"); own != nil && own.Kind == yaml.SequenceNode && own.Anchor == "" {
			own.Content = append(own.Content, scalar(name))
			return
		}
		list := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
		for _, file := range slices.Concat(listed, []string{name}) {
			list.Content = append(list.Content, scalar(file))
		}
		d.set(d.root, "files", list)
	})
	if err != nil {
		return "", fmt.Errorf("edit %s: %w", path.Join(r.Prefix, overlay), err)
	}
	return desired.EnvironmentPath(r.Environment, name), nil
}

// edit changes the volume in one compose file. If tagged is true, it uses the tags !override and !reset.
func (v *Volume) edit(text []byte, tagged bool) ([]byte, error) {
	value, err := parse([]byte(v.Value))
	if err != nil {
		return nil, fmt.Errorf("x-jaco-restore: %s: %w", v.Value, err)
	}
	return edit(text, func(d *document) {
		volume := d.mapping(d.mapping(d.root, "volumes"), v.Name)
		if old := ownValue(volume, "x-jaco-restore"); tagged || old != nil && old.Tag == "!override" {
			value.Tag = "!override"
		}
		if v.Value != "" {
			d.set(volume, "x-jaco-restore", value)
		}
		for _, setting := range v.Remove {
			if tagged {
				d.set(volume, setting, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!reset", Value: "null"})
			} else {
				d.remove(volume, setting)
			}
		}
	})
}

// check returns an error unless the files make the given changes, and leave all other volume settings as
// they were before.
func (r *Restore) check(before *desired.Deployment, changes []Volume, files Files) error {
	after, err := r.compile(files)
	if err != nil {
		return err
	}
	if !slices.EqualFunc(before.Volumes, after.Volumes, func(want, got desired.Volume) bool {
		var change Volume
		if i := slices.IndexFunc(changes, func(v Volume) bool { return v.Name == want.Name }); i >= 0 {
			change = changes[i]
		}
		if change.Value != "" {
			if !got.Restores() || got.Restore.Setting() != change.Value {
				return false
			}
			want.Restore, want.Engine = got.Restore, got.Engine
		}
		if slices.Contains(change.Remove, homeSetting) {
			want.Home = ""
		}
		if slices.Contains(change.Remove, nodeSetting) {
			want.Node = ""
		}
		if slices.Contains(change.Remove, externalSetting) {
			want.External = false
		}
		if slices.Contains(change.Remove, DriverSetting) {
			want.Driver = ""
		}
		if slices.Contains(change.Remove, OptionsSetting) && len(got.Options) == 0 {
			want.Options = got.Options
		}
		return reflect.DeepEqual(want, got)
	}) {
		return errors.New("the edit would not have the intended effect on the volumes of " + r.Prefix)
	}
	return nil
}

// compile leaves the check of privileges to `jaco status plan`, which has the cluster's trust policy.
func (r *Restore) compile(files Files) (*desired.Deployment, error) {
	return fleet.NewDraft(files.FS(), r.Deployment, path.Base(r.Prefix), r.Environment).Compile()
}

// FS returns the files as a file system.
func (f Files) FS() fstest.MapFS {
	fsys := fstest.MapFS{}
	for name, data := range f {
		fsys[name] = &fstest.MapFile{Data: data}
	}
	return fsys
}
