package chaos

import (
	"net/http"
	"time"

	"github.com/jaco-sh/jaco/tests/e2e/chaos/observer"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// expectCrashHealed kills the store once its node has no leader, and checks that the node restarts it.
func expectCrashHealed(c *cluster, m stage.Member) {
	c.expectStatus(m.Name()+" to have no leader", []stage.Member{m}, func(st *observer.Status) bool { return st.Cluster.Leader == "" })
	containers := rig.Must[[]rig.Container](c.t)(observer.Containers(c.t.Context(), machineOf(m.Daemon), observer.Store))
	if len(containers) != 1 {
		c.t.Fatalf("%s has %d containers of the store, want 1", m.Name(), len(containers))
	}
	c.Check(m.Node.Engine.Do(c.t.Context(), http.MethodPost, "/containers/"+containers[0].ID+"/kill", nil, nil))
	since := time.Now()
	c.expect(m.Name()+" to restart the store without a leader", func() error {
		return c.observer.CheckServed(m.Name(), observer.Store, since, observer.WebReplicas)
	})
}
