package stackimport

import (
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/desired"
)

// answerRisks writes x-jaco-shared for each volume of several replicas that lacks it. Compose shares such a volume,
// while each node of a Swarm has its own copy.
func (d *deployment) answerRisks() error {
	files := composeedit.Files{}
	for name, file := range d.out {
		files[name] = file.Data
	}
	for _, risk := range d.compiled.Risks {
		for _, choice := range risk.Choices {
			if edit, ok := choice.Edit.(desired.ShareVolume); !ok || edit.Shared != (d.swarm == nil) {
				continue
			}
			answer := composeedit.RiskAnswer{Deployment: d.name, Prefix: d.compiled.Path(), Key: risk.Key, Edit: choice.Edit}
			var err error
			if files, err = answer.Apply(files); err != nil {
				return err
			}
		}
	}
	for name, file := range d.out {
		file.Data = files[name]
		d.out[name] = file
	}
	return nil
}
