package desired

import (
	"cmp"
	"path"
	"slices"
	"strconv"

	"github.com/compose-spec/compose-go/v2/types"
)

// configs adds a service's configs to its mounts.
func (b *builder) configs(svc types.ServiceConfig, mounts *[]Mount) {
	for i, config := range svc.Configs {
		steps := []string{"services", svc.Name, "configs", strconv.Itoa(i)}
		target, file := b.fileReference(types.FileReferenceConfig(config), "/", steps)
		declared, ok := b.project.Configs[config.Source]
		if !ok {
			b.failf(steps, "config %s is not declared under configs", quoted(config.Source))
			continue
		}
		at := []string{"configs", config.Source}
		b.checkObjectName("configs", config.Source)
		source := "content"
		switch {
		case declared.File != "":
			file.Data, _ = b.referencedFile(declared.File, append(at, "file"))
			source = b.resolvePathAt(declared.File, append(at, "file"))
			if isEncrypted(declared.File) {
				b.warnf(append(at, "file"), "the container gets %s still encrypted; to decrypt it, declare it under secrets", quoted(declared.File))
			}
		case declared.Environment != "":
			file.Data, source = b.variable(declared.Environment, append(at, "environment")), "environment"
			b.secretChecks.refuseSecret(file.Data, append(at, "environment")...)
		case declared.Content != "" || b.has(append(at, "content")):
			file.Data = declared.Content
		default:
			b.failf(at, "one of file, content and environment must be set")
		}
		b.mountFile(mounts, source, target, file, steps)
	}
}

// fileReference returns the target path, owner and mode of an entry in a service's configs or
// secrets. A relative target is resolved against the given directory.
func (b *builder) fileReference(config types.FileReferenceConfig, directory string, steps []string) (target string, file File) {
	target = cmp.Or(config.Target, config.Source)
	if !path.IsAbs(target) {
		target = path.Join(directory, target)
	}
	if target = path.Clean(target); target == "/" || target == secretsDirectory {
		b.failf(append(steps, "target"), "%s is not a valid file path in the container", quoted(config.Target))
	}
	file = File{Mode: defaultSecretMode, UID: b.ownerID(config.UID, append(steps, "uid")), GID: b.ownerID(config.GID, append(steps, "gid"))}
	if config.Mode != nil {
		if *config.Mode < 0 || *config.Mode > 0o777 {
			b.failf(append(steps, "mode"), "must be a file mode from 0 to 0777")
		}
		file.Mode = uint32(*config.Mode) & 0o777
	}
	return target, file
}

// mountFile adds a read-only mount of a single file.
func (b *builder) mountFile(mounts *[]Mount, source, target string, file File, steps []string) {
	b.budget.spend(len(file.Data), 1)
	b.checkTargetUnused(*mounts, target, steps)
	*mounts = append(*mounts, Mount{Kind: FilesMount, Source: source, Target: target, ReadOnly: true, Files: []File{file}})
}

func (b *builder) checkTargetUnused(mounts []Mount, target string, steps []string) {
	if slices.ContainsFunc(mounts, func(m Mount) bool { return m.Target == target }) {
		b.failf(append(steps, "target"), "something is already mounted at %s", quoted(target))
	}
}

// referencedFile returns the content of the file that a config or secret names.
func (b *builder) referencedFile(name string, steps []string) (string, bool) {
	at := locate(b.tree, steps)
	name = b.resolvePath(at.line, name)
	if !b.checkInsideFolder(name, at.line, at.name, b.rep) {
		return "", false
	}
	files, err := b.folderFiles(path.Clean(name))
	if err != nil || len(files) != 1 || files[0].Path != "" {
		why := "not a file"
		if err != nil {
			why = readError(err)
		}
		b.rep.addf(at.line, at.name, "%s: %s", quoted(name), why)
		return "", false
	}
	return files[0].Data, true
}

// variable returns the value of a variable from the environment file, and reports a problem if it
// is not set.
func (b *builder) variable(name string, steps []string) string {
	value, ok := b.variablesAt(steps...)[name]
	if !ok {
		b.failf(steps, "variable %s is not set in the environment file", quoted(name))
	}
	return value
}

// variablesAt returns the variables of the compose file that contains the given field.
func (b *builder) variablesAt(steps ...string) map[string]string {
	return b.sourceOf(locate(b.tree, steps).line).variables
}

// resolvePathAt converts a relative path in a compose field to a clean path relative to the
// deployment's folder. The parameter steps locates the field.
func (b *builder) resolvePathAt(name string, steps []string) string {
	return path.Clean(b.resolvePath(locate(b.tree, steps).line, name))
}
