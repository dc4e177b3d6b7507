package verifier

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// UnitRecord holds the revisions of a unit (a deployment or cluster.yaml) that may run. Active is
// the newest approved revision that compiles, and Previous is its predecessor. Earlier holds the
// other recent revisions, and the older revisions that are in use; see verified.Accepted.InUse.
type UnitRecord struct {
	Active   *Pin        `json:"active,omitempty"`
	Previous *Pin        `json:"previous,omitempty"`
	Earlier  []*Pin      `json:"earlier,omitempty"` // newest first
	Invalid  *InvalidPin `json:"invalid,omitempty"`
	// Removed is verified.Accepted.Removed.
	Removed bool `json:"removed,omitempty"`
}

// recentEarlier is the number of recent revisions in UnitRecord.Earlier.
const recentEarlier = verified.RecentRevisions - 2

// pins returns the unit's retained revisions, newest first.
func (u UnitRecord) pins() []*Pin {
	return slices.DeleteFunc(slices.Concat([]*Pin{u.Active, u.Previous}, u.Earlier), func(p *Pin) bool { return p == nil })
}

// next returns a copy of u in which the given revision is active, and the older revisions are
// shifted back.
func (u UnitRecord) next(pin *Pin) UnitRecord {
	n := UnitRecord{Active: pin, Previous: u.Active}
	if u.Previous != nil {
		n.Earlier = slices.Concat([]*Pin{u.Previous}, u.Earlier)
	}
	return n
}

// retain returns a copy of u that has only the recent revisions and the given revisions.
func (u UnitRecord) retain(inUse []signing.Hash) UnitRecord {
	all := u.Earlier
	u.Earlier = nil
	for i, pin := range all {
		if i < recentEarlier || slices.Contains(inUse, pin.Revision) {
			u.Earlier = append(u.Earlier, pin)
		}
	}
	return u
}

// revisionsInUse returns the revisions of a unit that the cluster state refers to. A node that catches up
// reads a state that is newer than the claim that it verifies. That is enough, because the scheduler never
// returns to an old revision that the state has stopped referring to.
func (v *Verifier) revisionsInUse(unit string) []signing.Hash {
	view := v.View()
	if view == nil {
		return nil
	}
	return view.Deployments[unit].InUse(verified.UsageOf(v.config.State.Read(), unit))
}
