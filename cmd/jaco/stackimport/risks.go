package stackimport

import (
	"slices"

	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/desired"
)

// answerRisks writes the lines that keep the stack's behavior, so that its first revision is not refused.
func (d *deployment) answerRisks() error {
	files := composeedit.Files{}
	for name, file := range d.out {
		files[name] = file.Data
	}
	for _, risk := range d.compiled.Risks {
		at := slices.IndexFunc(risk.Choices, d.keepsBehavior)
		if at < 0 {
			continue
		}
		choice := risk.Choices[at]
		answer := composeedit.RiskAnswer{Deployment: d.name, Prefix: d.compiled.Path(), Key: risk.Key, Edit: choice.Edit}
		var err error
		if files, err = answer.Apply(files); err != nil {
			return err
		}
		if _, isVolume := choice.Edit.(desired.ShareVolume); !isVolume {
			d.todoOncef("%s; the imported files accept that; %s", risk.Problem.Message, risk.Choices[0])
		}
	}
	for name, file := range d.out {
		file.Data = files[name]
		d.out[name] = file
	}
	return nil
}

// keepsBehavior reports whether a choice describes the running stack. Compose shares a volume between replicas, while
// each node of a Swarm has its own copy. An open route or port is open under the old proxy too.
func (d *deployment) keepsBehavior(choice desired.RiskChoice) bool {
	switch edit := choice.Edit.(type) {
	case desired.ShareVolume:
		return edit.Shared == (d.swarm == nil)
	case desired.BindPort:
		return !choice.IsDefault
	case desired.OpenRoute:
		return true
	}
	return false
}
