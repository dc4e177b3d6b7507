package status

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// ShellName returns a name such as shop@prod as one word of a command line.
func ShellName(name string) string {
	folder, environment := signing.SplitQualifiedName(name)
	if environment != "" {
		environment = ShellQuote(environment)
	}
	return signing.QualifiedName(ShellQuote(folder), environment)
}

// patchCommand returns the command that applies the fix for a deployment in a clone. The name is "" for the trust policy.
func patchCommand(name string) string {
	if name == "" {
		return "jaco status trust --patch | git apply"
	}
	return "jaco status " + ShellName(name) + " --patch | git apply"
}

// IsEdit reports whether a remedy edits a file, so that it is available as a patch.
func IsEdit(r verified.Remedy) bool {
	return len(r.Set)+len(r.Remove) > 0 || r.Replaces != "" || r.LeaveData != ""
}

// DataPatchSteps returns the step that applies a remedy for the deployment's data as a patch. It returns nil if no
// remedy edits a file.
func (d *Deployment) DataPatchSteps() []Step {
	if !slices.ContainsFunc(d.DataWaits, func(v verified.Verdict) bool { return slices.ContainsFunc(v.Remedies, IsEdit) }) {
		return nil
	}
	return []Step{{Text: "To make the edit in your clone", Command: patchCommand(d.DisplayName())}}
}
