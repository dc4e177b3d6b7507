package composeedit

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired"
)

// VolumeEdit sets and removes the keys that select a volume's data. Its keys and values may come from an untrusted node.
type VolumeEdit struct {
	Deployment  string // the deployment's name on the cluster
	Prefix      string // the deployment's folder in the repository
	Environment string // "" for a deployment without environments
	Volume      string
	Set         map[string]string
	Remove      []string
}

// dataKey describes a key that a VolumeEdit may change.
type dataKey struct {
	// valid matches the values that may be written. It is nil for a key that may only be removed.
	valid *regexp.Regexp
	// has reports whether a compiled volume has the value. An empty value means that the key is absent.
	has func(v *desired.Volume, value string) bool
}

const fromSetting = "x-jaco-from"

var defaultComposeName = regexp.MustCompile(`^(docker-)?compose\.ya?ml$`)

var plainName = regexp.MustCompile(`^[a-zA-Z0-9][\w.-]{0,254}$`)

var dataKeys = map[string]dataKey{
	"name": {plainName, func(v *desired.Volume, value string) bool {
		return v.Engine == value || value == "" && (v.FromEngine() != "" || v.Restores())
	}},
	fromSetting: {regexp.MustCompile(`^(none|[\w.@-]+/[\w.-]+|/[\pL\pN _./@+=,~-]+)$`), func(v *desired.Volume, value string) bool {
		return (v.From == "") == (value == "") // the compiler adds the environment to the value
	}},
	"x-jaco-restore": {regexp.MustCompile(`^(none|\{[\w :,"/.@-]+\})$`), func(v *desired.Volume, value string) bool {
		switch {
		case v.Restores():
			return v.Restore.Setting() == value
		case v.Restore != nil:
			return value == "none"
		}
		return value == ""
	}},
	homeSetting:       {plainName, func(v *desired.Volume, value string) bool { return v.Home == value }},
	nodeSetting:       {plainName, func(v *desired.Volume, value string) bool { return v.Node == value }},
	"external":        {nil, func(v *desired.Volume, _ string) bool { return !v.External }},
	"driver_opts":     {nil, func(v *desired.Volume, _ string) bool { return len(v.Options) == 0 }},
	"x-jaco-failover": {nil, func(v *desired.Volume, _ string) bool { return v.Failover == nil }},
}

// Validate returns an error unless the edit has only known keys and plain values.
func (e *VolumeEdit) Validate() error {
	for _, key := range slices.Sorted(maps.Keys(e.Set)) {
		if valid := dataKeys[key].valid; valid == nil || !valid.MatchString(e.Set[key]) {
			return fmt.Errorf("a patch cannot set %q to %q", key, e.Set[key])
		}
	}
	for _, key := range e.Remove {
		if _, known := dataKeys[key]; !known {
			return fmt.Errorf("a patch cannot remove %q", key)
		}
	}
	return nil
}

// Apply returns the edited files. It edits the file that wins, which for an environment is a file of that environment.
func (e *VolumeEdit) Apply(files Files) (Files, error) {
	if err := e.Validate(); err != nil {
		return nil, err
	}
	folder := &Restore{Deployment: e.Deployment, Prefix: e.Prefix, Environment: e.Environment, Volumes: []Volume{{Name: e.Volume}}}
	files, err := folder.replacePaths(files)
	if err != nil {
		return nil, err
	}
	before, err := folder.compile(files)
	if err != nil {
		return nil, err
	}
	source, err := desired.LocateVolume(files.FS(), e.Deployment, e.Prefix, e.Environment, e.Volume)
	if err != nil {
		return nil, err
	}
	if source.Declaration == "" || before.Volume(e.Volume) == nil {
		return nil, fmt.Errorf("%s does not declare and mount a volume %q", e.Prefix, e.Volume)
	}
	file := source.Declaration
	if e.Environment != "" {
		if file, err = folder.overrideFile(files, source.Files); err != nil {
			return nil, err
		}
	}
	rest := e
	if e.Environment == "" {
		if rest, err = e.editTakeOver(files, source); err != nil {
			return nil, fmt.Errorf("edit %s: %w", e.Prefix, err)
		}
	}
	// The tags are needed only if another file or an anchor has one of the keys too.
	for _, tagged := range []bool{false, true} {
		edited := maps.Clone(files)
		if edited[file], err = rest.edit(files[file], tagged); err != nil {
			return nil, fmt.Errorf("edit %s: %w", path.Join(e.Prefix, file), err)
		}
		var after *desired.Deployment
		if after, err = folder.compile(edited); err == nil && e.hasEffect(before, after) {
			return edited, nil
		}
	}
	return nil, errors.Join(fmt.Errorf("the edit would not have the intended effect on volume %s of %s", e.Volume, e.Prefix), err)
}

// editTakeOver handles x-jaco-from if an overlay declares the volume. Only a compose file with a default name may have
// that key, unless its value is a host path. It edits files, and returns the edit that remains for the overlay.
func (e *VolumeEdit) editTakeOver(files Files, source desired.VolumeSource) (rest *VolumeEdit, err error) {
	value, sets := e.Set[fromSetting]
	at := slices.IndexFunc(source.Files, defaultComposeName.MatchString)
	concerned := sets && !path.IsAbs(value) || slices.Contains(e.Remove, fromSetting)
	if !concerned || at < 0 || defaultComposeName.MatchString(source.Declaration) {
		return e, nil
	}
	base, overlay := source.Files[at], source.Declaration
	var baseKeys []string
	files[base], err = edit(files[base], func(d *document) {
		if !sets && mergedValue(mergedValue(mergedValue(d.root, "volumes"), e.Volume), fromSetting) == nil {
			return
		}
		volume := d.mapping(d.mapping(d.root, "volumes"), e.Volume)
		d.remove(volume, fromSetting)
		for pair := range slices.Chunk(volume.Content, 2) {
			baseKeys = append(baseKeys, pair[0].Value)
		}
		if sets {
			d.set(volume, fromSetting, scalar(value))
		}
	})
	if err != nil {
		return nil, err
	}
	files[overlay], err = edit(files[overlay], func(d *document) {
		volume := d.mapping(d.mapping(d.root, "volumes"), e.Volume)
		d.remove(volume, fromSetting)
		if sets && volume.Tag == "!override" {
			d.overrideEachKey(volume, baseKeys)
		}
	})
	remaining := *e
	remaining.Set, remaining.Remove = maps.Clone(e.Set), slices.DeleteFunc(slices.Clone(e.Remove), func(key string) bool { return key == fromSetting })
	delete(remaining.Set, fromSetting)
	return &remaining, err
}

// overrideEachKey replaces the tag !override of a mapping with tags that cancel only the given keys of earlier files.
func (d *document) overrideEachKey(mapping *yaml.Node, keys []string) {
	mapping.Tag = ""
	mapping.Style &^= yaml.TaggedStyle
	for _, key := range keys {
		if own := ownValue(mapping, key); own == nil {
			d.set(mapping, key, reset())
		} else if own.Kind != yaml.ScalarNode {
			own.Tag = "!override"
		}
	}
}

func reset() *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!reset", Value: "null"} }

// edit changes the volume in one compose file. If tagged is true, it uses the tags !override and !reset.
func (e *VolumeEdit) edit(text []byte, tagged bool) ([]byte, error) {
	values := map[string]*yaml.Node{}
	for key, value := range e.Set {
		values[key] = &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value}
		if strings.HasPrefix(value, "{") {
			mapping, err := parse([]byte(value))
			if err != nil {
				return nil, fmt.Errorf("%s: %w", key, err)
			}
			if values[key] = mapping; tagged {
				mapping.Tag = "!override"
			}
		}
	}
	return edit(text, func(d *document) {
		volume := d.mapping(d.mapping(d.root, "volumes"), e.Volume)
		for _, key := range e.Remove {
			if tagged {
				d.set(volume, key, reset())
			} else {
				d.remove(volume, key)
			}
		}
		for _, key := range slices.Sorted(maps.Keys(values)) {
			d.set(volume, key, values[key])
		}
	})
}

// hasEffect reports whether the volume has the new settings and keeps its other settings, and no other volume has changed.
func (e *VolumeEdit) hasEffect(before, after *desired.Deployment) bool {
	return slices.EqualFunc(before.Volumes, after.Volumes, func(was, is desired.Volume) bool {
		if was.Name != e.Volume {
			return reflect.DeepEqual(was, is)
		}
		for _, key := range slices.AppendSeq(slices.Clone(e.Remove), maps.Keys(e.Set)) {
			if !dataKeys[key].has(&is, e.Set[key]) {
				return false
			}
		}
		return was.Driver == is.Driver && was.Prune == is.Prune && was.Shared == is.Shared && maps.Equal(was.Labels, is.Labels) &&
			reflect.DeepEqual(was.Backup, is.Backup)
	})
}
