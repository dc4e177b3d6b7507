package histories

import (
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/scheduler/receipt"
)

// checkReceipts compares the receipts of a cluster at rest with the engines. A receipt must name the
// image of each replica's container, and its period must not begin before that container started.
func (w *world) checkReceipts() {
	w.mu.Lock()
	defer w.mu.Unlock()
	snapshot, view := w.cluster.state.Read(), w.cluster.views[len(w.cluster.views)-1]
	for name := range view.Deployments {
		draft, err := receipt.Draft(diagnosis.Input{Snapshot: snapshot, View: view, Now: time.Now()}, name)
		if err != nil {
			continue // the deployment is not healthy
		}
		digests := map[string]string{}
		for _, image := range draft.Images {
			digests[image.Service] = image.Digest
		}
		for _, r := range snapshot.Replicas() {
			n := w.named(r.Node)
			if r.Deployment != name || !r.Phase.Live() || r.Stop || n == nil {
				continue
			}
			switch c := n.containers[r.ContainerID]; {
			case c == nil || c.Status != engine.StatusRunning:
				w.fail("a false receipt: replica %s of %s does not run", r.ID, name)
			case c.ImageID != digests[r.Service] && c.ImageID != imageOf(digests[r.Service]).ID:
				w.fail("a false receipt: %s runs %s, not %s", c.Name, c.ImageID, digests[r.Service])
			case draft.From.Before(c.StartedAt) && draft.From.Before(draft.Until):
				w.fail("a false receipt: %s started %s after the period began", c.Name, c.StartedAt.Sub(draft.From))
			}
		}
	}
}
