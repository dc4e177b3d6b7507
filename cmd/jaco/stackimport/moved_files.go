package stackimport

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
)

// secretOverride mounts a secret in place of a file.
type secretOverride struct {
	Source string `yaml:"source"`
	Target string `yaml:"target"`
	UID    string `yaml:"uid"`
	GID    string `yaml:"gid"`
	Mode   string `yaml:"mode"` // in octal
}

// settingsFile is a mounted file of a stack that looks like configuration, and that the import does not copy unasked.
type settingsFile struct {
	name     string // the path in the stack's folder
	file     File
	info     fs.FileInfo
	isSecret bool
}

// readSettingsFile returns a mounted file if it can move into the repository. It rejects databases, logs and
// certificates.
func (d *deployment) readSettingsFile(source string) (_ settingsFile, ok bool) {
	name, inside := d.inside(source)
	info, err := os.Lstat(source)
	if err != nil || !inside {
		return settingsFile{}, false
	}
	if !info.Mode().IsRegular() || info.Size() > maxPrivateBytes {
		return settingsFile{}, false
	}
	data, err := os.ReadFile(source)
	isText := len(data) > 0 && utf8.Valid(data) && bytes.IndexByte(data, 0) < 0
	if err != nil || !isText || changingFileName.MatchString(name) {
		return settingsFile{}, false
	}
	_, file, notPlain := d.readMounted(source, info)
	if notPlain != nil {
		return settingsFile{name: name, file: File{Data: data}, info: info, isSecret: true}, true
	}
	return settingsFile{name: name, file: file}, true
}

// moveFile puts a mounted settings file into the repository if Options.MoveFiles names it, and reports whether it
// did. Otherwise it offers that option. The mount becomes read-only, because a write to the copy would be lost.
func (d *deployment) moveFile(service string, v *types.ServiceVolumeConfig) bool {
	f, ok := d.readSettingsFile(v.Source)
	if !ok {
		return false
	}
	if !slices.ContainsFunc(d.options.MoveFiles, func(name string) bool { return sameFile(name, v.Source) }) {
		how := "copies it"
		if f.isSecret {
			how = "encrypts it"
		}
		d.todoOncef("%s stays on this node, and keeps its service there; unless its service changes it, "+
			"import the stack with `--move-files %s`, which %s into the repository", v.Source, status.ShellQuote(v.Source), how)
		return false
	}
	d.movedFiles = append(d.movedFiles, v.Source)
	target := cmp.Or(d.sources.targets[[2]string{service, v.Target}], v.Target)
	if !f.isSecret {
		d.out[f.name] = f.file
		s := d.override.service(service)
		s.Volumes = append(s.Volumes, mountOverride{
			Type: types.VolumeTypeBind, Source: "./" + f.name, Target: target, ReadOnly: true,
		})
		return true
	}
	if !d.removeMount(service, target) {
		d.todoOncef("%s stays on this node, because service %s inherits its mount; make it a secret manually", v.Source,
			service)
		return false
	}
	name := d.secretFor(f)
	s := d.override.service(service)
	uid, gid := ownerOf(f.info)
	s.Secrets = append(s.Secrets, secretOverride{
		Source: name, Target: target,
		UID: fmt.Sprint(uid), GID: fmt.Sprint(gid), Mode: fmt.Sprintf("%#o", f.info.Mode().Perm()),
	})
	return true
}

// checkMovedFiles returns an error if Options.MoveFiles names a file that cannot move. The file may belong to a stack
// that is left out, which the import reports instead.
func (f *importedFleet) checkMovedFiles() error {
	for _, name := range f.MoveFiles {
		isNamed := func(source string) bool { return sameFile(name, source) }
		hasMoved := func(d *deployment) bool { return slices.ContainsFunc(d.movedFiles, isNamed) }
		if len(f.leftOut) == 0 && !slices.ContainsFunc(f.deployments, hasMoved) {
			return fmt.Errorf("--move-files: %s is not a settings file that would stay on this node: "+
				"import without the flag, which lists those files", name)
		}
	}
	return nil
}

// removeMount deletes a mount from the copies of the compose files, because an override file cannot. It reports
// whether it did.
func (d *deployment) removeMount(service, target string) (isRemoved bool) {
	for _, source := range slices.Sorted(maps.Keys(d.sources.compose)) {
		name, _ := d.inside(source)
		copied := d.out[name]
		edited, found, err := composeedit.RemoveMount(copied.Data, service, target)
		if err == nil && found {
			copied.Data = edited
			d.out[name] = copied
			isRemoved = true
		}
	}
	return isRemoved
}

var unusableInSecretName = regexp.MustCompile(`[^a-zA-Z0-9]+`)

// secretFor returns the name of the secret that holds a file, and declares it at the first call.
func (d *deployment) secretFor(f settingsFile) string {
	if d.fileSecrets[f.name] == "" {
		stem := "file_" + unusableInSecretName.ReplaceAllString(path.Base(f.name), "_")
		name := stem
		for n := 2; d.hasSecret(name); n++ {
			name = fmt.Sprint(stem, "_", n)
		}
		d.addSecret(name, f.file.Data)
		d.fileSecrets[f.name] = name
	}
	return d.fileSecrets[f.name]
}

func (d *deployment) hasSecret(name string) bool {
	_, isDeclared := d.model.Secrets[name]
	_, isAdded := d.override.Secrets[name]
	return isDeclared || isAdded
}
