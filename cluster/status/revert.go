package status

import (
	"path"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// PullCommand updates a clone, and keeps its edits.
const PullCommand = "git pull -q --rebase --autostash -S"

// PushRevert follows the result of RevertCommand.
const PushRevert = "If the plan is right, push the commit, or open a pull request for it."

// RevertCommand returns the command that commits a deployment's files as they were at a revision, and shows the
// plan. Unlike git revert, it leaves other deployments and the files of other environments alone.
func RevertCommand(name string, revision signing.Hash) string {
	message := "Return " + name + " to " + revision.Short()
	return PullCommand + " && " + RestoreFilesCommand(name, revision) +
		" && git commit -q -S -m " + ShellQuote(message) + " && jaco status plan"
}

// RestoreFilesCommand returns the command that stages a deployment's files as they were at a revision. The name is
// FOLDER or FOLDER@ENVIRONMENT.
func RestoreFilesCommand(name string, revision signing.Hash) string {
	folder, environment := signing.SplitQualifiedName(name)
	dir := path.Join("deployments", folder)
	restore := "git restore -SW --source " + revision.Short() + " -- "
	command := restore + ShellQuote(":/"+dir)
	if environment == "" {
		return command
	}
	command += " " + ShellQuote(":/!"+path.Join(dir, signing.EnvironmentsDir))
	return command + " && " + restore + ShellQuote(":/"+path.Join(dir, desired.EnvironmentPath(environment, "")))
}
