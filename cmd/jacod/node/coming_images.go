package node

import (
	"maps"
	"sync"

	"github.com/jaco-sh/jaco/cluster"
)

// comingImages holds the nodes' image prefetch reports that the leader has received in its term.
type comingImages struct {
	changed chan struct{} // wakes the scheduler; also used for pressure and lost nodes

	mu   *sync.Mutex                   // guards the map
	told map[string]*cluster.ImageBeat // by node; nil if the node's version sends no report
}

func newComingImages() comingImages {
	return comingImages{changed: make(chan struct{}, 1), mu: new(sync.Mutex), told: map[string]*cluster.ImageBeat{}}
}

// take stores a node's report, and signals if it has changed.
func (c comingImages) take(node string, beat *cluster.ImageBeat) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if before, heard := c.told[node]; heard && beat.Same(before) {
		return
	}
	c.told[node] = beat
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

// all returns a copy of the reports, by node.
func (c comingImages) all() map[string]*cluster.ImageBeat {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.told)
}
