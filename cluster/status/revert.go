package status

import (
	"path"

	"github.com/jaco-sh/jaco/signing"
)

// PullCommand updates a clone, and keeps its edits.
const PullCommand = "git pull -q --rebase --autostash -S"

// CleanPullCommand updates a clone, and first moves its edits to git's stash. A revert would overwrite them, or sign
// them too.
const CleanPullCommand = "git stash -u && git pull -q --rebase -S"

// PushCommand rebases a new commit onto the remote branch, and pushes it.
const PushCommand = PullCommand + " && git push"

// SignEditsCommand returns the command that shows, signs and pushes the edits of a clone. The message may be "".
func SignEditsCommand(message string) string {
	if message == "" {
		return "jaco audit review . --sign"
	}
	return "jaco audit review . --sign -m " + ShellQuote(message)
}

// Revert returns the files of one deployment to a revision. Unlike git revert, it leaves other deployments alone, and
// the folders of other environments.
type Revert struct {
	Folder string
	// Environment is the deployment's folder in env/, or "" if it has none.
	Environment string
	// Shared is set if the files that the environments share return too.
	Shared bool
	To     signing.Hash
}

// Command returns the command that shows the revert, and signs and pushes it after a confirmation.
func (r Revert) Command() string {
	message := "Return " + signing.QualifiedName(r.Folder, r.Environment) + " to " + r.To.Short()
	return CleanPullCommand + " && " + r.StageCommand() + " && " + SignEditsCommand(message)
}

// StageCommand returns the command that only changes and stages the files.
func (r Revert) StageCommand() string {
	dir := path.Join("deployments", r.Folder)
	restore := "git restore -SW --source " + r.To.Short() + " -- "
	if r.Environment == "" {
		return restore + ShellQuote(":/"+dir)
	}
	environments := path.Join(dir, signing.EnvironmentsDir)
	own := restore + ShellQuote(":/"+path.Join(environments, r.Environment))
	if !r.Shared {
		return own
	}
	return restore + ShellQuote(":/"+dir) + " " + ShellQuote(":/!"+environments) + " && " + own
}
