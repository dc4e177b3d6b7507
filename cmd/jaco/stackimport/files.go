package stackimport

import (
	"maps"
	"os"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/jaco-sh/jaco/desired"
)

// copyComposeFiles copies the compose files, and the files that they name as configs or labels.
func (d *deployment) copyComposeFiles() {
	const advice = "or pass --allow-plaintext"
	for _, file := range slices.Sorted(maps.Keys(d.sources.compose)) {
		d.checkLiterals(file)
		d.copyFile(file, d.sources.compose[file])
	}
	for _, file := range configAndLabelFiles(d.model, d.services()) {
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

// configAndLabelFiles returns the files that the services name as configs or labels.
func configAndLabelFiles(model *types.Project, services []types.ServiceConfig) (files []string) {
	for _, service := range services {
		files = append(files, service.LabelFiles...)
		for _, config := range service.Configs {
			if file := model.Configs[config.Source].File; file != "" {
				files = append(files, file)
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(files)))
}

// copiedFiles returns the files that copyComposeFiles copies.
func (s *stack) copiedFiles() []string {
	return slices.AppendSeq(configAndLabelFiles(s.model, slices.Collect(maps.Values(s.model.Services))), maps.Keys(s.sources.compose))
}

func (d *deployment) copyFile(file string, data []byte) {
	name, _ := d.inside(file) // arrangeStacks has chosen a folder that contains it
	if name == overrideFile || name == desired.OverlayFile {
		d.failf("the stack has a file %s of its own; rename it", name)
		return
	}
	isGenerated := len(d.members) > 0 && file == d.files[0]
	d.out[name] = File{Data: data, Private: !isGenerated && !d.git.has(file)}
}
