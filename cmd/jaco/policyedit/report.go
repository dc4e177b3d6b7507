package policyedit

import (
	"fmt"
	"io"
	"slices"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
)

// Report prints the files that a command has written, and the numbered steps that remain.
type Report struct {
	Out    io.Writer
	Policy *Edit
	Flags  *worktree.SignFlags

	steps      int // the number of steps printed
	hasChanges bool
}

// List prints a heading and its items, unless there are none.
func (r *Report) List(heading string, items []string) {
	if len(items) > 0 {
		fmt.Fprintln(r.Out, heading)
	}
	for _, item := range items {
		fmt.Fprintln(r.Out, "     - "+terminal.Sanitize(item))
	}
}

// Step prints the next numbered step.
func (r *Report) Step(text string, commands ...string) {
	r.steps++
	fmt.Fprintf(r.Out, "\n%d. %s\n", r.steps, text)
	r.Commands(commands...)
}

// Commands prints commands below a step.
func (r *Report) Commands(commands ...string) {
	for _, command := range commands {
		fmt.Fprintln(r.Out, "     "+command)
	}
}

// PrintChanges lists the files that the command has written.
func (r *Report) PrintChanges(others []cli.FileChange) {
	changes := slices.Concat(r.Policy.Changes, others)
	r.hasChanges = len(changes) > 0
	if !r.hasChanges {
		fmt.Fprintln(r.Out, "No file was changed.")
	}
	if r.Flags.Sign { // the review shows the files
		return
	}
	for _, c := range changes {
		verb := "Wrote"
		if c.Remove {
			verb = "Deleted"
		}
		fmt.Fprintln(r.Out, verb, terminal.Sanitize(c.Path))
	}
	fmt.Fprintln(r.Out)
}

// Sign takes the step that puts the edits in force. Without --sign, it prints that step instead.
func (r *Report) Sign(subject string) error {
	if r.Flags.Sign {
		return r.Flags.SignEdits(r.Policy.Dir, subject)
	}
	if r.hasChanges {
		r.Step("Review, sign and push the edits:", worktree.SignCommand(r.Policy.Dir, subject))
	}
	return nil
}
