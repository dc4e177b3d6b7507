package status

import (
	"fmt"

	"github.com/jaco-sh/jaco/signing"
)

// Withdrawal offers to remove unapproved image tags that hold back other changes of a deployment.
type Withdrawal struct {
	Promotions []Promotion `json:"promotions"` // oldest first
	Command    string      `json:"command"`
}

// Promotion is an unapproved change of only a deployment's images.env, from the commit Base to the commit Revision.
type Promotion struct {
	Base     string `json:"base"`
	Revision string `json:"revision"`
}

// NewWithdrawal returns the offer for a result of signing.BlockingPromotions, or nil if that is empty.
func NewWithdrawal(displayName string, promotions []signing.Change) *Withdrawal {
	if len(promotions) == 0 {
		return nil
	}
	w := &Withdrawal{Command: "jaco audit review " + ShellName(displayName) + " --withdraw --sign"}
	for _, c := range promotions {
		w.Promotions = append(w.Promotions, Promotion{Base: hashText(c.Parent), Revision: hashText(c.Commit)})
	}
	return w
}

// Steps returns the explanation and the command. A nil Withdrawal has no steps.
func (w *Withdrawal) Steps() []Step {
	if w == nil || len(w.Promotions) == 0 {
		return nil
	}
	commits := fmt.Sprintf("commit %.12s", w.Promotions[0].Revision)
	if more := len(w.Promotions) - 1; more > 0 {
		commits += fmt.Sprintf(" and %d more", more)
	}
	return []Step{
		{Text: "The unapproved image tags of " + commits + " hold back the other changes."},
		{Text: "To deploy those changes without these tags", Command: w.Command},
	}
}
