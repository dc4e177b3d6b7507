package policyedit

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
	"github.com/jaco-sh/jaco/signing"
)

// Report prints the files that a command has written, and the numbered steps that remain.
type Report struct {
	Out    io.Writer
	Policy *Edit
	steps  int // the number of steps printed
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

// PrintChanges lists the files, and names the directory for the printed commands if the user is elsewhere.
func (r *Report) PrintChanges(others []cli.FileChange) {
	changes := slices.Concat(r.Policy.Changes, others)
	for _, c := range changes {
		verb := "Wrote"
		if c.Remove {
			verb = "Deleted"
		}
		fmt.Fprintln(r.Out, verb, terminal.Sanitize(c.Path))
	}
	here, _ := os.Stat(".")
	root, _ := os.Stat(r.Policy.Dir)
	if len(changes) == 0 {
		fmt.Fprintln(r.Out, "No file was changed.")
	} else if !os.SameFile(here, root) {
		fmt.Fprintln(r.Out, "Run the git commands below in", terminal.Sanitize(r.Policy.Dir))
	}
}

// PrintPolicySteps prints how to commit and approve the policy. Its change must meet the old and the new root threshold.
func (r *Report) PrintPolicySteps(subject string) {
	p := r.Policy
	if len(p.Changes) == 0 {
		return
	}
	commit := fmt.Sprintf("git commit -S -m %q trust.yaml", subject)
	if len(p.Changes) > 1 || p.hasChangedKeys {
		commit = fmt.Sprintf("git add keys && git commit -S -m %q trust.yaml keys", subject)
	}
	if p.InForce.Unverified != nil {
		r.Step("Check the earlier change of trust.yaml, which lacks approvals in this clone. Your edit builds on it.\n"+
			"   If that change waits, approve or revert it first:", "jaco audit review trust")
	}
	r.Step("Commit the trust policy on its own:", commit+" && "+worktree.Push("git"))
	fmt.Fprintln(r.Out, "   If the git host refuses the push, see docs/approve/git-hosts.md#protected-branches.")
	user := OwnerOf(p.InForce.Trust, p.UserKey)
	var missing []string
	for _, trust := range []*signing.Trust{p.InForce.Trust, p.After} {
		need := trust.RootThreshold
		others := slices.DeleteFunc(slices.Clone(trust.Root), func(name string) bool { return name == user })
		if len(others) < len(trust.Root) || p.UserKey == "" { // assume that an unknown user is a root signer
			need--
		}
		if need > 0 {
			missing = append(missing, fmt.Sprintf("%d of %s", need, strings.Join(others, ", ")))
		}
	}
	if len(missing) == 2 && p.After.RootThreshold == p.InForce.RootThreshold && len(p.After.Root) != len(p.InForce.Root) {
		missing = r.smallerRoot(missing)
	}
	if len(missing) > 0 {
		r.Step("Wait until "+strings.Join(slices.Compact(missing), " and ")+" (besides you) has approved the policy with:",
			"jaco audit review trust --sign")
	}
}

// smallerRoot returns the requirement of the policy whose root signers are a subset of the other policy's. It returns both
// requirements if neither is a subset.
func (r *Report) smallerRoot(requirements []string) []string {
	roots := [][]string{r.Policy.InForce.Root, r.Policy.After.Root}
	for i, root := range roots {
		if !slices.ContainsFunc(root, func(name string) bool { return !slices.Contains(roots[1-i], name) }) {
			return requirements[i : i+1]
		}
	}
	return requirements
}
