package traffic

import (
	"cmp"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// BadReplica is a replica that has failed most of its requests for two minutes, while the other replicas have not.
type BadReplica struct {
	ID     string `json:"id"`
	Slot   int    `json:"slot"`
	Node   string `json:"node"`
	Recent Counts `json:"recent"` // totals for the last Window
}

// replicaWindows holds the recent requests of each replica of one service that has failed a request, by replica ID.
type replicaWindows map[string]*replicaWindow

// replicaWindow holds the requests of one replica. A node reports them only after it has seen the replica fail, so they are
// compared only with the other requests of those nodes.
type replicaWindow struct {
	window
	nodes        map[string]bool
	others       window
	isSingledOut bool // the replica is a BadReplica
}

// record adds the counts of a sample's replicas.
func (w replicaWindows) record(node string, in *ServiceSample, state State, now time.Time) {
	for id, counts := range in.Replicas {
		r, found := state.Replica(id)
		isOfService := found && r.Deployment == in.Deployment && r.Service == in.Service
		if !isOfService || !counts.isPossible() {
			continue
		}
		if w[id] == nil {
			w[id] = &replicaWindow{nodes: map[string]bool{}}
		}
		w[id].add(counts, now)
		w[id].nodes[node] = true
	}
	for id, r := range w {
		if r.nodes[node] && in.Replicas[id].isPossible() {
			r.others.add(in.minus(in.Replicas[id]), now)
		}
	}
}

// bad returns the bad replicas, sorted by slot. The parameter "all" holds the service's recent requests. It forgets the
// replicas that have stopped, or that have no recent failures while the service is in use.
func (w replicaWindows) bad(all Counts, state State, now time.Time) (bad []BadReplica) {
	for id, window := range w {
		r, found := state.Replica(id)
		recent, others := window.advance(now), window.others.advance(now)
		isQuiet := recent.Requests == 0 && (!window.isSingledOut || all.served() > 0)
		if !found || isLeaving(&r) || isQuiet {
			delete(w, id)
			continue
		}
		// A replica that was reported stays bad until its own requests recover.
		window.isSingledOut = window.failing && (window.isSingledOut || isClearlyWorse(recent, others))
		if window.isSingledOut {
			bad = append(bad, BadReplica{ID: id, Slot: r.Slot, Node: r.Node, Recent: recent})
		}
	}
	slices.SortFunc(bad, func(a, b BadReplica) int { return cmp.Or(cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.ID, b.ID)) })
	return bad
}

func isLeaving(r *cluster.Replica) bool { return r.Stop || r.Phase.Final() }
