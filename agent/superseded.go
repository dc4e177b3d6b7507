package agent

import (
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
)

// A node keeps revisions behind the one before the newest for one purpose: to go back to the last
// one that ran whole while several fail in a row. No container of any other one begins.

// lastWhole is, by deployment, the claim of the newest revision that the state was seen to call
// converged. It only goes forward: a leader that begins to lie cannot take it back.
type lastWhole map[string]uint64

// note takes in what the state says now, and forgets deployments that are gone.
func (w lastWhole) note(view *cluster.View, statuses []cluster.DeploymentStatus) {
	for name := range w {
		if view.Deployments[name] == nil {
			delete(w, name)
		}
	}
	for _, s := range statuses {
		var claim uint64
		for a := view.Deployments[s.Name]; a != nil; a = a.Previous {
			if a.Revision == s.Converged {
				claim = a.Claim // the oldest, where a new policy has accepted it again
			}
		}
		if claim > w[s.Name] {
			w[s.Name] = claim
		}
	}
}

// superseded says why a spec that this node accepted may not begin any more; "" when it may.
func (in *input) superseded(r cluster.Replica) string {
	newest := in.view.Deployments[r.Deployment]
	_, a := in.view.Spec(r.Deployment, r.Service, r.SpecHash)
	var why string
	switch {
	case a == nil, a == newest, a == newest.Previous:
		return ""
	case a.NoReturn != "":
		why = a.NoReturn
	case a.Claim < in.lastWhole[r.Deployment]:
		why = "a later one has run whole"
	default:
		return ""
	}
	return fmt.Sprintf("%s/%s does not go back to revision %s: %s", r.Deployment, r.Service, a.Revision.Short(), why)
}
