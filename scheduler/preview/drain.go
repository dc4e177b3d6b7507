package preview

import (
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
)

// drains warns about the replicas that stay on nodes that the change drains. w is the simulated
// cluster after the change.
func (p *planner) drains(w *simulation, next *verified.View) {
	for node, d := range scheduler.Drains(w.input(next)) {
		if p.State.View.Cluster.Nodes[node].Availability == desired.NodeDrain {
			continue
		}
		for _, s := range d.Stays {
			p.plan.Warnings = append(p.plan.Warnings, s.Replica+" will stay on drained node "+node+": "+s.Reason)
		}
	}
}
