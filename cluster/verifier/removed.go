package verifier

import (
	"maps"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// retainRemoved puts the removed deployments that may have been renamed back into r.Units, with UnitRecord.Removed
// set. A retained deployment that returns while it still runs keeps its earlier revisions.
// The parameter "before" holds the units before the claim.
//
// Only signed files decide whether a deployment may be retained, so a leader cannot keep any other removed deployment running.
func (r *Record) retainRemoved(before map[string]UnitRecord, state *cluster.Snapshot) {
	for name, unit := range before {
		if returned := r.Units[name].Active; unit.Removed && returned != nil && runsOnData(state, name) {
			r.Units[name] = unit.next(returned)
		}
	}
	for _, l := range r.LeftVolumes {
		unit := before[l.From]
		if _, stays := r.Units[l.From]; stays || unit.Active == nil || r.Units[l.Deployment].Active == nil {
			continue
		}
		if runsOnData(state, l.From) {
			unit.Removed, unit.Invalid = true, nil
			r.Units[l.From] = unit
		}
	}
}

// withoutReplaced applies verified.View.WithoutReplaced, once the state has caught up with the view.
func withoutReplaced(view *verified.View, state *cluster.Snapshot, now func() time.Time) *verified.View {
	if view == nil || state.Index() < view.ClaimIndex {
		return view
	}
	return view.WithoutReplaced(func() *verified.DataGate {
		return verified.NewDataGate(verified.NewWitness(state, view, now()), verified.NewHoldState(state, now()))
	})
}

func runsOnData(state *cluster.Snapshot, deployment string) bool {
	return verified.RunsOnData(deployment, state.ServicesOf(deployment), state.VolumesOf(deployment), state.HostPaths())
}

// withoutRemoved returns the units without the retained deployments, which hold no names and no volumes. It does not
// modify its argument.
func withoutRemoved(units map[string]UnitRecord) map[string]UnitRecord {
	isRemoved := func(_ string, unit UnitRecord) bool { return unit.Removed }
	for name, unit := range units {
		if isRemoved(name, unit) {
			rest := maps.Clone(units)
			maps.DeleteFunc(rest, isRemoved)
			return rest
		}
	}
	return units
}

// isLeaving reports whether the branch no longer has an approved unit.
func isLeaving(u signing.Unit) bool {
	return !u.Tree.IsZero() && u.Blocked == nil && !claimcheck.IsOnBranch(u)
}
