package signing

import (
	"cmp"
	"slices"
)

// The files named explain*.go describe a finished verdict for people: the waiting units, the eligible
// signers and the commands. They never change a Position, so an audit of the decisions can skip them.

// rootRequest is a reanchor, or a trust change before RulesChanges, that has too few root signatures.
type rootRequest interface {
	pending(rv *rangeVerifier) *Pending
}

// explain sets Verdict.Pending, Verdict.Unsigned and Refusal.Advice. It runs after all decisions have been made.
func (rv *rangeVerifier) explain(v *Verdict) {
	v.Pending = rv.pending()
	if rv.dropped != nil {
		v.Unsigned = rv.dropped.describeUnsigned()
	}
	if v.Refusal == nil {
		return
	}
	v.Refusal.Advice = rv.adviceFor(v.Refusal)
	if rv.awaits != nil {
		v.Pending = append(v.Pending, *rv.awaits.pending(rv))
		slices.SortFunc(v.Pending, func(a, b Pending) int { return cmp.Compare(a.Unit, b.Unit) })
	}
}
