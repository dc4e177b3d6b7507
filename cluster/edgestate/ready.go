package edgestate

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// trafficRule states when the replicas of a node receive traffic. A node without heartbeats may have lost
// only its jacod, so its replicas are still better than none.
type trafficRule int

const (
	trafficNever trafficRule = iota
	trafficAlways
	// trafficLastResort applies if the service has no ready replica on another node.
	trafficLastResort
	// trafficUnlessFailover is like trafficLastResort, but excludes replicas whose volume may fail over.
	// The failover would lose their writes.
	trafficUnlessFailover
)

func trafficRuleOf(n *cluster.Node) trafficRule {
	switch {
	case n.TakesTraffic():
		return trafficAlways
	case n.State == cluster.NodeSuspect:
		return trafficLastResort
	case n.State == cluster.NodeDown:
		return trafficUnlessFailover
	}
	return trafficNever
}

// readyReplicas returns the IDs of the replicas of one deployment that may receive traffic on their open ports.
func (b *builder) readyReplicas(replicas []cluster.Replica) map[string]bool {
	ready, served := make(map[string]bool, len(replicas)), map[string]bool{}
	var doubtful []*cluster.Replica
	for i := range replicas {
		r := &replicas[i]
		spec, _ := b.view.Spec(r.Deployment, r.Service, r.SpecHash)
		switch rule := b.traffic[r.Node]; {
		case r.Stop || !r.Serving(spec):
		case rule == trafficAlways:
			ready[r.ID], served[r.Service] = true, true
		case b.lastResort && (rule == trafficLastResort || rule == trafficUnlessFailover && !b.mayFailOver(r)):
			doubtful = append(doubtful, r)
		}
	}
	for _, r := range doubtful {
		ready[r.ID] = !served[r.Service]
	}
	return ready
}

// mayFailOver reports whether any revision of a replica's deployment enables failover for one of its volumes.
func (b *builder) mayFailOver(r *cluster.Replica) bool {
	own := verified.View{Deployments: map[string]*verified.Accepted{r.Deployment: b.view.Deployments[r.Deployment]}}
	failsOver := own.FailsOver()
	return slices.ContainsFunc(b.view.EngineVolumes(r), func(name string) bool { return failsOver[name] })
}
