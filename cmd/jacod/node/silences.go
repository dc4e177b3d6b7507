package node

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

const (
	// lookForLost is how often a machine is asked for whose data may begin elsewhere, and lookForLostLater
	// how often after lookForLostSoon times: then its data waits for something else.
	lookForLost      = 5 * time.Second
	lookForLostLater = time.Minute
	lookForLostSoon  = 120
)

// silences is for how long nodes have been silent whose data may begin elsewhere.
func (t *term) silences() map[string]cluster.Silence {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.quiet.All()
}

// lostWithData lists the nodes that are Down and fence a volume that is live or may still be in use.
func (t *term) lostWithData() []string {
	snapshot, lost := t.member.state.Read(), map[string]bool{}
	for _, n := range snapshot.Nodes() {
		if n.State != cluster.NodeDown {
			continue
		}
		active := slices.ContainsFunc(snapshot.ReplicasOnNode(n.Name), func(r cluster.Replica) bool { return !r.Phase.Final() })
		if slices.ContainsFunc(snapshot.VolumesOnNode(n.Name), func(v cluster.Volume) bool { return v.Fenced && (v.Binds() || active) }) {
			lost[n.Name] = true
		}
	}
	return slices.Sorted(maps.Keys(lost))
}

// lookForMachines finds out whether the machines of such nodes are there. While none is lost it sleeps.
func (t *term) lookForMachines(ctx context.Context) error {
	for looks := 0; ; looks++ {
		changed := t.member.state.Changed()
		lost := t.lostWithData()
		for _, node := range lost {
			unanswered := t.member.unanswered(ctx, node)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			t.mu.Lock()
			t.quiet.Asked(node, !unanswered, time.Now())
			t.mu.Unlock()
		}
		if len(lost) > 0 {
			poke(t.images.changed)
			wait := lookForLost
			if looks >= lookForLostSoon {
				wait = lookForLostLater
			}
			if !pause(ctx, wait) {
				return ctx.Err()
			}
			continue
		}
		looks = 0
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}
