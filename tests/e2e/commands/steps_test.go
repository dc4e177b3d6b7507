package commands

import (
	"regexp"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// printedStep matches the commands that patch files, or that sign and push them.
var printedStep = regexp.MustCompile(`(?m)^ {2,5}jaco status plan --patch.*|jaco audit review \. --sign.*`)

// followSteps runs the steps that an editing command has printed, and calls prepare before each command line. A
// review may refuse a deployment that lacks privileges only if another step follows.
func (f *fleet) followSteps(edit result, prepare func()) {
	f.t.Helper()
	steps := printedStep.FindAllString(edit.stdout, -1)
	for i, step := range steps {
		if !strings.Contains(step, "--sign") {
			prepare()
			f.run(f.alice, step)
			continue
		}
		if strings.Contains(step, "--patch") { // with --yes, it refuses untracked files
			f.run(f.alice, "git add -A")
		}
		r := f.signEdits(step, prepare)
		needsNextStep := i < len(steps)-1 && strings.Contains(r.stderr, "needs the privilege")
		if r.code != 0 && !needsNextStep {
			f.t.Fatal(r)
		}
	}
}

// signEdits runs a review of alice's edits. If secrets are missing, it sets them as printed, and runs the review again.
func (f *fleet) signEdits(command string, prepare func()) result {
	f.t.Helper()
	prepare()
	r := f.try(f.alice, command+" --yes")
	f.t.Log(r)
	secrets := stage.MissingSecrets(r.stderr)
	if len(secrets) == 0 {
		return r
	}
	for _, line := range secrets {
		prepare()
		f.run(f.alice, "echo a token | "+line)
	}
	prepare()
	return f.try(f.alice, status.SignEditsCommand("")+" --yes")
}
