package stackimport

import (
	"maps"
	"os"
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

// copyComposeFiles copies the compose files, and the files that they name as configs or labels.
func (d *deployment) copyComposeFiles() {
	const advice = "or pass --allow-plaintext"
	for _, file := range slices.Sorted(maps.Keys(d.sources.compose)) {
		d.checkLiterals(file)
		d.copyFile(file, d.sources.compose[file])
	}
	var others []string
	for _, service := range d.services() {
		others = append(others, service.LabelFiles...)
		for _, config := range service.Configs {
			if file := d.model.Configs[config.Source].File; file != "" {
				others = append(others, file)
			}
		}
	}
	for _, file := range slices.Compact(slices.Sorted(slices.Values(others))) {
		switch data, err := os.ReadFile(file); {
		case err != nil:
			d.failf("%v", err)
		case !d.options.AllowPlaintext && !d.git.has(file):
			d.failf("%s is not committed to git, so it may hold secrets; make it a secret, %s", file, advice)
		default:
			d.copyFile(file, data)
		}
	}
}

func (d *deployment) copyFile(file string, data []byte) {
	name, ok := d.inside(file)
	switch {
	case !ok:
		d.failf("%s is outside of the stack's folder %s; move it inside, because a deployment reads only its own folder", file, d.dir)
	case name == overrideFile || name == desired.OverlayFile:
		d.failf("the stack has a file %s of its own; rename it", name)
	default:
		d.out[name] = File{Data: data, Private: !d.git.has(file)}
	}
}
