package agent

import (
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
)

// auditCrash queues an audit event if the outcome of r's exited container is a crash. A job's
// scheduled and requested runs have their own events. Before cluster.FormatRelease3, the leader may
// be a version that refuses the event.
func (l *loop) auditCrash(r cluster.Replica, o outcome) {
	if o.event != "" || o.blameless || o.code == cluster.ReplicaShutdown || !r.Due.IsZero() || l.State.Read().Format() < cluster.FormatRelease3 {
		return
	}
	if spec, _ := specOf(l.Views.View(), r); o.exitCode == 0 && cluster.MayComplete(spec) {
		return
	}
	l.events = append(l.events, cluster.Event{
		Type: cluster.EventReplicaCrashed, Node: l.cfg.Node, Deployment: r.Deployment, Service: r.Service, Replica: r.ID, Revision: r.Revision,
		Message: fmt.Sprintf("%s.%d crashed on node %s: %s", serviceName(r), r.Slot, l.cfg.Node, o.reason),
	})
}
