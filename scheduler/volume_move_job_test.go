package scheduler

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// newMoveJobSim starts the services with their volume on n1. The returned function asks for a
// move to a node.
func newMoveJobSim(t *testing.T, takes time.Duration, services ...desired.Service) (*jobSim, func(node string)) {
	m := newJobSim(t, services...)
	m.takes = takes
	m.options("shop", desired.Volume{Name: "data", Node: "n1"})
	return m, func(node string) {
		m.accept("shop", services...)
		m.options("shop", desired.Volume{Name: "data", Node: node})
	}
}

// copyFor lets time pass while nodes copy volumes, and calls check after each step.
func (m *jobSim) copyFor(duration time.Duration, check func()) {
	data := &simData{holds: map[string]int{}}
	for end := m.now.Add(duration); m.now.Before(end); m.now = m.now.Add(10 * time.Second) {
		m.planUntilIdle()
		check()
		data.copy(m.sim, never)
	}
}

func TestMoveWaitsForRunningJob(t *testing.T) {
	m, moveTo := newMoveJobSim(t, 15*time.Minute,
		svc("app", "v1", 1, volume("data")), svc("import", "v1", 1, volume("data"), every("1 12 * * *")))
	m.elapse(2 * time.Minute)
	app := m.get(t, "shop", "app", 1)
	moveTo("n2")
	m.copyFor(13*time.Minute, func() {
		if app.Stop {
			t.Fatalf("app was stopped at %s while the job ran", m.now)
		}
	})
	if reason := m.reasonOf("shop/app"); !strings.Contains(reason, "waiting for job shop/import to finish on node n1") {
		t.Errorf("status does not name the job: %q", reason)
	}
	m.copyFor(3*time.Minute, func() {})
	if r := m.get(t, "shop", "app", 1); r.Node != "n2" || r.Phase != cluster.Healthy {
		t.Errorf("after the job, app is %s on %s: %s", r.Phase, r.Node, m.reasonOf("shop/app"))
	}
	if run := m.get(t, "shop", "import", 1); !run.Succeeded() || run.Stop {
		t.Errorf("the run did not finish: %+v", run)
	}
}

// TestFrequentJobsDoNotStarveMove uses two jobs whose runs overlap, so that the volume is never
// idle.
func TestFrequentJobsDoNotStarveMove(t *testing.T) {
	m, moveTo := newMoveJobSim(t, 0, svc("app", "v1", 1, volume("data")),
		svc("even", "v1", 1, volume("data"), every("*/2 * * * *")), svc("odd", "v1", 1, volume("data"), every("1-59/2 * * * *")))
	data := &simData{holds: map[string]int{}}
	for step := range 120 {
		if step == 30 {
			moveTo("n2")
		}
		m.plan()
		target := m.volumes.records[cluster.VolumeKey("n2", "jaco_shop_data")]
		for _, r := range byValue(m.replicas) {
			if r.Due.IsZero() || r.Phase.Final() {
				m.advance(r)
				continue
			}
			if target != nil && target.IsFollowing() && target.Step != cluster.CopyRuns && target.Step != cluster.CopyReady {
				t.Fatalf("job %s runs during the final pass", r.Service)
			}
			if m.advance(r); m.now.Sub(r.CreatedAt) >= 100*time.Second {
				m.report(r, cluster.Failed, "", 0)
			}
		}
		if step%3 == 0 {
			data.copy(m.sim, never)
		}
		m.now = m.now.Add(10 * time.Second)
	}
	for _, name := range []string{"app", "even", "odd"} {
		if r := m.get(t, "shop", name, 1); r.Node != "n2" {
			t.Errorf("%s last ran on %s: %s", name, r.Node, m.reasonOf("shop/"+name))
		}
	}
}

// TestMoveWaitsForMigration moves a database while a gate migrates it over the network.
func TestMoveWaitsForMigration(t *testing.T) {
	m := newGatedShop(t)
	d := &simData{holds: map[string]int{}, acked: map[string]int{}}
	m.commit("", dbService("v1"), gateService("v2"), gated("v2"))
	run, db := m.await("v2-migrate", cluster.Running), m.inPhase("v1-db", cluster.Healthy)
	to := map[string]string{"n1": "n2", "n2": "n1"}[db.Node]
	m.commit("", dbService("v1"), gateService("v2"), gated("v2"))
	m.options("shop", desired.Volume{Name: "data", Node: to})
	for range 20 {
		m.round()
		d.copy(m.sim, never)
	}
	if why := m.reasonOf("shop/db"); db.Stop || run.Phase != cluster.Running || !strings.Contains(why, "waiting for job shop/migrate") {
		t.Errorf("db is stopped: %t, the migration is %s: %s", db.Stop, run.Phase, why)
	}
}
