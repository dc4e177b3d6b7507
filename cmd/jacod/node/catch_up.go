package node

import (
	"context"
	"sync"
)

// catchUp tracks whether this node's state holds all entries that were committed when the node started. Until it does,
// no container is started or removed as a stray.
type catchUp struct {
	index   chan uint64   // holds the latest target until run receives it
	current chan struct{} // closed once the state has caught up
	forEdge chan struct{} // like current, but also closed if the state has an old format
}

func newCatchUp() *catchUp {
	return &catchUp{index: make(chan uint64, 1), current: make(chan struct{}), forEdge: make(chan struct{})}
}

// setTarget sets the raft index that the state must reach, without blocking. A follower receives the index from the
// leader, and a leader uses the index at the start of its term. A new value replaces the previous value, because an
// earlier leader may have lied.
func (c *catchUp) setTarget(index uint64) {
	for {
		select {
		case c.index <- index:
			return
		default:
		}
		select {
		case <-c.index: // discard the unread value
		default:
		}
	}
}

// run closes c.current once the state is safe to act on and has reached the target.
func (c *catchUp) run(ctx context.Context, guard *stateGuard) error {
	index, known := uint64(0), false
	releaseEdge := sync.OnceFunc(func() { close(c.forEdge) })
	for {
		state, views := guard.state.Changed(), guard.views.Changed()
		snapshot := guard.state.Read()
		if known && snapshot.Index() >= index && guard.edgeProblem(snapshot) == nil {
			releaseEdge()
			if guard.problem(snapshot) == nil {
				guard.read()
				close(c.current)
				return nil
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case index = <-c.index:
			known = true
		case <-state:
		case <-views:
		}
	}
}

func (c *catchUp) isCurrent() bool {
	select {
	case <-c.current:
		return true
	default:
		return false
	}
}
