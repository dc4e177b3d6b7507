package status

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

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

// Summary states who must approve a waiting change. If an approval is not the whole remedy, it returns p.Reason.
func (p *Pending) Summary() string {
	if p.Review == "" {
		return p.Reason
	}
	awaited := signing.MissingSigners(p.Need, p.Have, p.Eligible)
	if awaited == "" {
		return p.Reason
	}
	text := awaited + " must approve it"
	if len(p.Have) > 0 {
		text += "; signed by " + strings.Join(p.Have, ", ")
	}
	if len(p.Unsigned) > 0 {
		text += fmt.Sprintf("; commit %.12s has no valid signature", p.Unsigned[0])
	}
	return text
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
