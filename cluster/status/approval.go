package status

import "cmp"

// ReviewCommand shows the changes, releases and one-off commands that wait for the user, and approves them.
const ReviewCommand = "jaco audit review --sign"

// NextStep returns the command that a signer should run for a waiting change, or "".
func (p *Pending) NextStep() string {
	switch {
	case p.Patchable:
		return PatchCommand("")
	case p.Review != "":
		return ReviewCommand
	}
	return p.Command
}

// NamedStep is like NextStep, but its command approves no other change.
func (p *Pending) NamedStep() string { return cmp.Or(p.Review, p.NextStep()) }

// AwaitsApproval reports whether the action is a one-off command or a rollback that lacks an approval.
func (a Action) AwaitsApproval() bool { return a.NextStep() != "" }

// NextStep returns the command that adds a missing approval, or "".
func (a Action) NextStep() string {
	if a.Review != "" {
		return ReviewCommand
	}
	return a.Approve
}
