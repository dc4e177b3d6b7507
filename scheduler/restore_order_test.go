package scheduler

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// TestFaultyReleaseNeverSeesRestoredData undoes a release and restores its database in one commit.
func TestFaultyReleaseNeverSeesRestoredData(t *testing.T) {
	for name, crashesWithoutDatabase := range map[string]bool{"it keeps running": false, "it crashes": true} {
		t.Run(name, func(t *testing.T) {
			m := newRollbackSim(t, "n1", "n2")
			release := func(engine, version string) {
				worker := svc("worker", version, 2, needs("db", desired.Healthy))
				m.commit(engine, dbService("v1"), worker, svc("docs", "v1", 1))
			}
			for _, version := range []string{"v1", "v2"} {
				release("", version)
				m.run()
			}
			docs := m.inPhase("v1-docs", cluster.Healthy)
			release("restored", "v1")
			if m.plan(); crashesWithoutDatabase {
				m.report(m.inPhase("v2-worker", cluster.Healthy), cluster.Failed, "", 1)
			}
			for range 50 {
				m.step()
				runs := map[string]bool{}
				for _, r := range m.replicas {
					runs[r.SpecHash] = runs[r.SpecHash] || active(r)
				}
				if runs["v1-db@restored"] && runs["v2-worker"] {
					t.Fatalf("the faulty worker runs beside the restored database: %s", m.runs())
				}
			}
			m.run()
			m.wantRunning("v1-db@restored:1 v1-docs:1 v1-worker:2")
			if m.inPhase("v1-docs", cluster.Healthy).ID != docs.ID {
				t.Error("the unchanged service was restarted")
			}
		})
	}
}
