package verified

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// UncompilableRevision is a revision that another version of jacod has accepted, and that this version cannot
// compile. The node has no spec from which to restart its replicas.
type UncompilableRevision struct {
	Unit     string // a deployment, or signing.ClusterUnit
	Revision signing.Hash
	IsNewest bool   // no accepted revision has replaced it
	Reason   string // includes file:line
}

// Runs reports whether the revision is the newest, or has a live replica whose spec is in no other revision of the view.
func (u UncompilableRevision) Runs(state *cluster.Snapshot, view *View) bool {
	return u.IsNewest || slices.ContainsFunc(state.ReplicasOf(u.Unit), func(r cluster.Replica) bool {
		spec, _ := view.Spec(r.Deployment, r.Service, r.SpecHash)
		return r.Revision == u.Revision && !r.Phase.Final() && spec == nil
	})
}
