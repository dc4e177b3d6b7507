package agent

import (
	"cmp"
	"fmt"
	"maps"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// This file prevents the leader from starting containers of outdated revisions. A node remembers
// revisions older than the previous revision for only one purpose: after several failed rollouts in
// a row, it must be able to roll back to the last revision that converged (ran completely and was
// healthy). A rollback tag can make an earlier revision the converged revision again. No other old
// revision may start.

// convergedClaims records the newest revision of each deployment that the cluster state has shown
// as converged (fully running and healthy). The value is the number of the claim that approved the
// revision. A leader that turns malicious cannot lower a number, because only a rollback tag does so.
type convergedClaims map[string]uint64

// update updates w from the current statuses, and forgets removed deployments. The function requested
// reports whether valid tags request the rollback in a status.
func (w convergedClaims) update(view *verified.View, statuses []cluster.DeploymentStatus, requested func(cluster.DeploymentStatus) bool) {
	maps.DeleteFunc(w, func(name string, _ uint64) bool { return view.Deployments[name] == nil })
	for _, s := range statuses {
		var claim uint64
		for a := view.Deployments[s.Name]; a != nil; a = a.Previous {
			if a.Revision == s.Converged {
				claim = a.Claim // use the oldest claim if a policy change accepted the revision again
			}
		}
		if claim > w[s.Name] || claim < w[s.Name] && s.OnRequest && requested(s) {
			w[s.Name] = claim
		}
	}
}

// isRequested reports whether enough signers have requested the rollback in a status, with tags that
// this node accepts.
func (l *loop) isRequested(snapshot Snapshot, view *verified.View, s cluster.DeploymentStatus) bool {
	q, found := snapshot.TagRequest(s.Request)
	if !found || q.Deployment != s.Name || q.Revision != s.Converged || l.VerifyTag(&q) != nil {
		return false
	}
	_, met := view.RollbackSigners(&q, snapshot.TagRequests(), func(o *cluster.TagRequest) bool { return l.VerifyTag(o) == nil })
	return met
}

// superseded checks whether r's spec, which this node once accepted, is too old to start. It
// returns the reason if so, and "" if any revision with that spec may start.
func (in *input) superseded(r cluster.Replica) (reason string) {
	newest, service := in.view.Deployments[r.Deployment], cluster.DeclaredService(r.Service)
	for a := newest.WithSpec(service, r.SpecHash); a != nil; a = a.Previous.WithSpec(service, r.SpecHash) {
		why := a.NoReturn
		if why == "" && a.Claim < in.lastConverged[r.Deployment] {
			why = "a later revision has converged"
		}
		if why == "" || a == newest || a == newest.Previous {
			return ""
		}
		reason = cmp.Or(reason, fmt.Sprintf("%s/%s cannot be rolled back to revision %s: %s", r.Deployment, r.Service, a.Revision.Short(), why))
	}
	return reason
}
