package edgefeed

import (
	"slices"
	"strings"
	"sync"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// overlay holds this node's replica reports that are not applied to the cluster state yet, so that
// the local DNS server can reflect them immediately.
type overlay struct {
	updated wait.Signal // broadcast whenever the reports change

	mu      sync.Mutex // guards the fields below
	next    uint64     // sequence number of the next add
	pending map[string]pendingReport
	local   []cluster.ReplicaReport // see Feed.SetLocal
}

// pendingReport is the merged report for one replica, with the sequence number of its last update.
type pendingReport struct {
	report cluster.ReplicaReport
	number uint64
}

func newOverlay() *overlay {
	return &overlay{pending: map[string]pendingReport{}}
}

// add stores reports that are about to be proposed. The returned function removes these reports
// again. It skips a replica for which a newer report has been added since.
func (o *overlay) add(reports []cluster.ReplicaReport) (forget func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	number := o.next
	o.next++
	for _, r := range reports {
		o.pending[r.ID] = pendingReport{report: r.Over(o.pending[r.ID].report), number: number}
	}
	o.updated.Broadcast()
	return func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		for _, r := range reports {
			if o.pending[r.ID].number == number {
				delete(o.pending, r.ID)
			}
		}
		o.updated.Broadcast()
	}
}

// setLocal replaces the local reports. It drops the pending reports that they have overridden, because those may
// describe a container that has been replaced since.
func (o *overlay) setLocal(reports []cluster.ReplicaReport) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if slices.Equal(o.local, reports) {
		return
	}
	for _, r := range o.local {
		delete(o.pending, r.ID)
	}
	o.local = reports
	o.updated.Broadcast()
}

// reports returns the local and pending reports, sorted by replica ID.
func (o *overlay) reports() []cluster.ReplicaReport {
	o.mu.Lock()
	defer o.mu.Unlock()
	out := slices.Clone(o.local)
	for id, s := range o.pending {
		if !slices.ContainsFunc(o.local, func(r cluster.ReplicaReport) bool { return r.ID == id }) {
			out = append(out, s.report)
		}
	}
	slices.SortFunc(out, func(a, b cluster.ReplicaReport) int { return strings.Compare(a.ID, b.ID) })
	return out
}
