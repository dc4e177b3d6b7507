package desired

import (
	"io/fs"
	"strings"
)

// VolumeSource describes the compose files that determine a volume's settings.
type VolumeSource struct {
	// Files lists the deployment's compose files as `files` in jaco.yaml would, without included files.
	Files []string
	// Declaration is the file with the highest precedence that declares the volume, as a path below the
	// deployment's folder. It is "" if no file declares the volume.
	Declaration string
}

// LocateVolume returns the source of a volume. See CompileWith for the other parameters.
func LocateVolume(fsys fs.FS, name, prefix, environment, volume string) (VolumeSource, error) {
	c := newCompilation(fsys, name, prefix).in(environment)
	over, _, tree, err := c.read()
	if err != nil {
		return VolumeSource{}, err
	}
	source := VolumeSource{Files: c.findCompose(over)}
	if at := locate(tree, []string{"volumes", volume}); at.found {
		source.Declaration = strings.TrimPrefix(c.sourceOf(at.line).file, prefix+"/")
	}
	return source, nil
}
