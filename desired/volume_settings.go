package desired

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// SettingsFile is the compose file in which to change a volume's settings for one deployment. With
// environments it is a file of the deployment's environment, so that an edit affects no other environment.
type SettingsFile struct {
	// Path is the file's path in the repository.
	Path string
	// Overlay is set if the file must be created. It is the path of the jaco.yaml in which `files`
	// must then be set to Files.
	Overlay string
	Files   []string
	// Merged is set if the file is merged with earlier files, so that removing a setting takes !reset.
	Merged bool
	// Volumes holds the file of each volume that another file declares last. It is set only in
	// Deployment.Settings.
	Volumes map[string]SettingsFile
}

// SettingsFile returns the file in which to put the settings of the deployment's volumes.
func (d *Deployment) SettingsFile() SettingsFile {
	if d.Settings.Path == "" {
		return SettingsFile{Path: path.Join(d.Path(), composeFiles()[0])}
	}
	return d.Settings
}

// VolumeFile returns the file whose settings of a volume win after all overrides.
func (d *Deployment) VolumeFile(volume string) SettingsFile {
	if f, found := d.Settings.Volumes[volume]; found {
		return f
	}
	f := d.SettingsFile()
	f.Volumes, f.Merged = nil, d.Environment != ""
	return f
}

// settingsFile chooses the SettingsFile. The parameter tree is the result of merging the compose files.
func (c *compilation) settingsFile(tree *value) SettingsFile {
	files := c.listed
	if c.environmentName == "" {
		first := c.repositoryPath(files[0])
		return SettingsFile{Path: first, Volumes: c.volumesDeclaredOutside(first, tree)}
	}
	if last := files[len(files)-1]; c.isOverrideFile(last) {
		return SettingsFile{Path: c.repositoryPath(last)}
	}
	name := "override.yaml"
	for n := 2; c.exists(name); n++ {
		name = fmt.Sprintf("override-%d.yaml", n)
	}
	dir := path.Join(c.prefix, c.fsys.dir)
	return SettingsFile{Path: path.Join(dir, name), Overlay: path.Join(dir, OverlayFile), Files: append(slices.Clone(files), name)}
}

// volumesDeclaredOutside returns the value of SettingsFile.Volumes for the file with the given path.
func (c *compilation) volumesDeclaredOutside(file string, tree *value) (files map[string]SettingsFile) {
	volumes := tree.child("volumes")
	if volumes == nil {
		return nil
	}
	for _, e := range volumes.entries {
		last := c.sourceOf(e.line).file
		if last == file {
			continue
		}
		if files == nil {
			files = map[string]SettingsFile{}
		}
		files[e.key] = SettingsFile{Path: last, Merged: e.value.tag != overrideTag && c.hasInheritedSettings(e.key, last)}
	}
	return files
}

// hasInheritedSettings reports whether a compose file other than the given file has a setting of a volume that a
// remedy may have to remove.
func (c *compilation) hasInheritedSettings(volume, file string) bool {
	return slices.ContainsFunc(c.rep.trace.definitions, func(d *definition) bool {
		key, found := strings.CutPrefix(d.id, definitionID("volumes", volume, ""))
		return found && d.file != file && slices.Contains(dataSettings, key)
	})
}

// dataSettings are the keys of a volume that select its data. Many of them exclude each other.
var dataSettings = []string{"external", "name", "driver_opts", "x-jaco-from", "x-jaco-home", "x-jaco-node", "x-jaco-restore"}

// nameConflictingFiles extends the problems of a volume with the other compose files that select its data.
func (b *builder) nameConflictingFiles(volume string, problems Problems) {
	for i := range problems {
		keys := map[string][]string{} // by file
		for _, key := range dataSettings {
			if e := b.tree.child("volumes").child(volume).get(key); e != nil && b.sourceOf(e.line).file != problems[i].File {
				keys[b.sourceOf(e.line).file] = append(keys[b.sourceOf(e.line).file], key)
			}
		}
		for _, file := range slices.Sorted(maps.Keys(keys)) {
			problems[i].Message += sanitize(fmt.Sprintf(" (%s sets %s)", file, strings.Join(keys[file], ", ")))
		}
	}
}

// isOverrideFile reports whether a compose file belongs to the environment, and has no default name.
func (c *compilation) isOverrideFile(name string) bool {
	return c.fsys.resolve(name) != name && !slices.Contains(composeFiles(), name)
}

// VolumePlace describes where to put a setting of a volume, as in "under volumes.data in FILE".
// For the backups of a host path, it also describes how the volume replaces the path.
func (d *Deployment) VolumePlace(volume string) string {
	f, v := d.VolumeFile(volume), d.Volume(volume)
	if v == nil || v.MountAdvice() == "" {
		return f.Place(volume)
	}
	if d.Environment == "" && v.HostPath != nil {
		f.Path = cmp.Or(v.HostPath.File, f.Path)
	}
	return f.Place(volume) + ", and there " + v.MountAdvice()
}

// MountAdvice returns how to mount a declared volume in place of a host path or an unnamed volume, as a restore
// requires. It returns "" for a declared volume.
func (v *Volume) MountAdvice() string {
	switch {
	case v.HostPath != nil:
		return fmt.Sprintf("give each mount of %s `type: volume` and `source: %s`", v.HostPath.Path, v.Name)
	case v.Unnamed != nil:
		return fmt.Sprintf("give service %s the mount `%s:%s`", v.Unnamed.Service, v.Name, v.Unnamed.Target)
	}
	return ""
}

// Place describes the position of a volume's settings in the file, and how to create the file.
func (f SettingsFile) Place(volume string) string { return f.place("volumes." + volume) }

// ServicePlace is like Place, for the settings of a service.
func (f SettingsFile) ServicePlace(service string) string { return f.place("services." + service) }

func (f SettingsFile) place(key string) string {
	if f.Overlay == "" {
		return fmt.Sprintf("under %s in %s", key, f.Path)
	}
	return fmt.Sprintf("under %s in %s (create that file, and set `files: [%s]` in %s)", key, f.Path, strings.Join(f.Files, ", "), f.Overlay)
}

// RemovalAdvice describes how to remove settings of a volume in the SettingsFile. An environment
// cancels the settings, because they may be in a file that other environments share.
func (d *Deployment) RemovalAdvice(settings []string) string {
	if d.Environment == "" {
		return "remove its " + strings.Join(settings, " and ")
	}
	return "set `" + strings.Join(settings, ": !reset null` and `") + ": !reset null` there"
}

// TakeOverLine returns the line for the SettingsFile with which a volume takes over a Docker volume.
func (d *Deployment) TakeOverLine(engine string) string {
	from := VolumeFrom(engine)
	if from == "" {
		return "name: " + engine
	}
	if d.furtherEnvironment() != "" && !strings.Contains(path.Dir(from), environmentSeparator) {
		from = strings.Replace(from, "/", environmentSeparator+"/", 1)
	}
	return "x-jaco-from: " + from
}

// VolumeGrantAdvice explains how a root signer allows the deployment to use a Docker volume. The
// parameter granted lists the deployment's current privileges.
func (d *Deployment) VolumeGrantAdvice(granted []string, engine string) string {
	return grantAdvice(d.Reference(), granted, privilegeVolume+engine)
}

// ComposeVolume returns the Docker name that Docker Compose gives a volume of the deployment. A further
// environment ignores the project's `name`, which would lead it to production's volume.
func (d *Deployment) ComposeVolume(volume string) string {
	if d.Project == "" || d.furtherEnvironment() != "" {
		return d.Name + "_" + volume
	}
	return d.Project + "_" + volume
}
