package agent

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

// TestTemplatesReachTheContainer checks that each replica gets its own values, and that the ID in
// the leader's assignment is not among them.
func TestTemplatesReachTheContainer(t *testing.T) {
	d := shop("1", 2)
	s := &d.Services[0]
	s.TemplateLabels = map[string]string{}
	s.Container.Hostname, s.Container.Environment = "peer-{{.Task.Slot}}", map[string]string{"ID": "{{.Task.ID}}", "NODE": "{{.Node.Hostname}}", "FORMAT": "{{.Other}}"}
	inWorld(t, "", func(w *world) {
		w.state.accept(accepted(rev1, d, nil))
		w.state.assign(assigned("a", "b")...)
		w.advance(time.Second)
		w.expect("a=Running b=Running")
		for _, r := range assigned("a", "b") {
			got := w.engine.created[engine.ContainerName(r)].Container
			want := map[string]string{"ID": cluster.ReplicaID(testCluster, r.Deployment, r.Service, r.Slot, r.Serial), "NODE": r.Node, "FORMAT": "{{.Other}}"}
			if got.Hostname != fmt.Sprintf("peer-%d", r.Slot) || !maps.Equal(got.Environment, want) {
				t.Errorf("slot %d has the host name %s and %v, want %v", r.Slot, got.Hostname, got.Environment, want)
			}
		}
	})
}
