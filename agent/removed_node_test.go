package agent

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

func TestRemovedNodeStartsNothing(t *testing.T) {
	inWorld(t, "", func(w *world) {
		accept := func(removed ...string) {
			view := accepted(rev1, shop("1", 3), nil)
			view.Cluster.Nodes = map[string]desired.NodeSettings{}
			for _, node := range removed {
				view.Cluster.Nodes[node] = desired.NodeSettings{Availability: desired.NodeRemoved}
			}
			w.state.accept(view)
			w.advance(time.Minute)
		}
		replicas := assigned("a", "b")
		w.state.assign(replicas[0])
		accept()
		accept("node-1")
		w.state.assign(replicas[1])
		w.advance(time.Minute)
		w.expect("a=Running b=Assigned")

		accept("node-1", "node-2") // a removal of all nodes has no effect
		w.expect("a=Running b=Running")
	})
}
