package traffic

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// BadReplica is a replica that keeps failing most of its requests, while the other replicas do not.
type BadReplica struct {
	ID     string `json:"id"`
	Slot   int    `json:"slot"`
	Node   string `json:"node"`
	Recent Counts `json:"recent"` // totals for the last Window
	// Manner says how its requests have failed, such as "with status 500".
	Manner string `json:"manner,omitempty"`
}

func (r *BadReplica) describe(service string) string {
	return fmt.Sprintf("replica %s.%d on node %s failed %d of %d requests in the last 2 minutes, %s",
		service, r.Slot, r.Node, r.Recent.failed(), r.Recent.Requests, r.Manner)
}

// replicaWindows holds the recent requests of each replica of one service that has failed a request, by replica ID.
type replicaWindows map[string]*replicaWindow

// replicaWindow holds the requests of one replica. A node reports them only after it has seen the replica fail, so they are
// compared only with the other requests of those nodes.
type replicaWindow struct {
	own, others  history
	nodes        map[string]bool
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
			w[id] = &replicaWindow{own: history{isUnusual: true}, nodes: map[string]bool{}}
		}
		w[id].own.add(counts, Failures{Statuses: in.Failures.Statuses}, now)
		w[id].nodes[node] = true
	}
	for id, r := range w {
		if r.nodes[node] && in.Replicas[id].isPossible() {
			r.others.add(in.minus(in.Replicas[id]), Failures{}, now)
		}
	}
}

// bad returns the bad replicas, sorted by slot. It forgets the replicas that have stopped, or have no recent requests.
func (w replicaWindows) bad(state State, now time.Time) (bad []BadReplica) {
	for id, window := range w {
		r, found := state.Replica(id)
		buckets := window.own.recent(now)
		if !found || isLeaving(&r) || len(buckets) == 0 {
			delete(w, id)
			continue
		}
		if window.update(now) {
			recent := sum(buckets)
			manner := describeFailures(recent, failuresOf(buckets))
			bad = append(bad, BadReplica{ID: id, Slot: r.Slot, Node: r.Node, Recent: recent, Manner: manner})
		}
	}
	slices.SortFunc(bad, func(a, b BadReplica) int { return cmp.Or(cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.ID, b.ID)) })
	return bad
}

// update reports whether the replica is bad. It stays bad until its own requests recover.
func (w *replicaWindow) update(now time.Time) bool {
	if v := w.own.mostFail(now); v != nil {
		others := sum(w.others.since(v.since))
		othersServe := 2*others.failed() < others.total()
		w.isSingledOut = w.isSingledOut || othersServe && isClearlyWorse(v.counts, others)
	} else if w.own.hasRecovered(mostSpan, 1, now) {
		w.isSingledOut = false
	}
	return w.isSingledOut
}

func isLeaving(r *cluster.Replica) bool { return r.Stop || r.Phase.Final() }
