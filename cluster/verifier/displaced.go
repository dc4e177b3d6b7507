package verifier

import (
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/desired"
)

// displace stops a preview that has lost a port or domain. The revision that ran stays in the record, so that the
// scheduler knows the ports of the stopping replicas.
func (e *Evaluation) displace(name string) {
	before := e.Units[name]
	pin := *before.Active
	pin.Claim = 0 // see Evaluation.Units
	pin.Displaced = true
	after := before.next(&pin)
	after.Invalid = before.Invalid
	e.Units[name] = after
}

// isDisplaced returns Pin.Displaced. The pin may be nil.
func (p *Pin) isDisplaced() bool { return p != nil && p.Displaced }

// runs returns the part of the revision's compiled content that may run.
func (p *Pin) runs(d *desired.Deployment) *desired.Deployment {
	if p.Displaced {
		return claimcheck.StoppedPreview(d)
	}
	return d
}
