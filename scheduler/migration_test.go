package scheduler

import (
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

func gateService(version string) desired.Service {
	return svc("migrate", version, 1, job, needs("db", desired.Healthy))
}

func gated(version string) desired.Service {
	return svc("web", version, 1, needs("migrate", desired.Completed))
}

// newGatedShop returns a converged deployment of db, migrate and web. Runs of migrate v1 and v3
// succeed at once; a run of v2 lasts until the test ends it.
func newGatedShop(t *testing.T, more ...desired.Service) *rollbackSim {
	m := newRollbackSim(t, "n1", "n2")
	m.fate["v1-migrate"], m.fate["v3-migrate"] = succeedsF, succeedsF
	m.commit("", append(more, dbService("v1"), gateService("v1"), gated("v1"))...)
	m.run()
	return m
}

func TestCommitWaitsForMigration(t *testing.T) {
	renamed := []desired.Service{dbService("v1"), svc("schema", "v3", 1, job), svc("web", "v3", 1, needs("schema", desired.Completed))}
	for name, tt := range map[string]struct {
		next []desired.Service
		want string
	}{
		"new version":         {[]desired.Service{dbService("v1"), gateService("v3"), gated("v3")}, "v1-db:1 v3-web:1"},
		"new database":        {[]desired.Service{dbService("v3"), gateService("v2"), gated("v2")}, "v2-web:1 v3-db:1"},
		"the gate is removed": {[]desired.Service{dbService("v1"), svc("web", "v1", 1)}, "v1-db:1 v1-web:1"},
		"the gate is renamed": {renamed, "v1-db:1 v3-web:1"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newGatedShop(t)
			m.fate["v3-schema"] = succeedsF
			second := m.commit("", dbService("v1"), gateService("v2"), gated("v2"))
			run := m.await("v2-migrate", cluster.Running)
			run.ContainerID = "0123456789abcdef"
			next := m.commit("", tt.next...)
			m.run()
			m.now = m.now.Add(time.Hour)
			m.run()
			m.wantRunning("v1-db:1 v1-web:1 v2-migrate:1")
			m.wantStatus("waiting for the migration migrate of revision " + second.Short() + " to finish on node " + run.Node + " (if it hangs, run docker stop 0123456789ab ")
			m.report(run, cluster.Failed, "", 0)
			m.run()
			m.wantRunning(tt.want)
			if m.statuses["shop"].Converged != next {
				t.Errorf("recorded %+v", m.statuses["shop"])
			}
		})
	}
}

func TestRollbackWaitsForMigration(t *testing.T) {
	m := newGatedShop(t, svc("api", "v1", 1))
	m.fate["v2-api"] = exitsAfterStart
	m.commit("", dbService("v2", sameImage), gateService("v2"), gated("v2"), svc("api", "v2", 1))
	m.run()
	m.wantRunning("v1-api:1 v1-web:1 v2-db:1 v2-migrate:1")
	m.wantStatus("waiting for the migration migrate")
	m.report(m.inPhase("v2-migrate", cluster.Running), cluster.Failed, "", 0)
	m.run()
	m.wantRunning("v1-api:1 v1-db:1 v1-web:1")
	m.wantStarts("v1-migrate", 2)
}

func TestHungMigrationCanBeEnded(t *testing.T) {
	t.Run("docker stop", func(t *testing.T) {
		m := newGatedShop(t)
		m.commit("", dbService("v1"), gateService("v2"), gated("v2"))
		run := m.await("v2-migrate", cluster.Running)
		m.commit("", dbService("v1"), gateService("v3"), gated("v3"))
		m.run()
		run.Drift = true
		m.report(run, cluster.Failed, "", 143)
		m.run()
		m.wantRunning("v1-db:1 v3-web:1")
		m.wantStarts("v2-migrate", 1)
	})
	t.Run("zero replicas", func(t *testing.T) {
		m := newGatedShop(t)
		m.commit("", dbService("v1"), gateService("v2"), gated("v2"))
		m.await("v2-migrate", cluster.Running)
		m.commit("", dbService("v1"), svc("migrate", "v2", 0, job), gated("v1"))
		m.run()
		m.wantRunning("v1-db:1 v1-web:1")
	})
	t.Run("the run never started", func(t *testing.T) {
		m := newGatedShop(t)
		m.commit("", dbService("v1"), gateService("v2"), gated("v2"))
		run := m.await("v2-migrate", cluster.Preparing)
		m.report(run, cluster.Preparing, "pull migrate:v2: not found", 0)
		m.commit("", dbService("v1"), gateService("v3"), gated("v3"))
		if m.plan(); !run.Stop {
			t.Error("the commit waits for a run that cannot start")
		}
	})
}

func TestHeldRevisionReportsMigration(t *testing.T) {
	for name, first := range map[string][]desired.Service{
		"changed gate": {dbService("v1"), gateService("v1"), gated("v1")},
		"new gate":     {dbService("v1"), svc("web", "v1", 1)},
	} {
		t.Run(name, func(t *testing.T) {
			m := newRollbackSim(t, "n1")
			m.fate["v1-migrate"], m.fate["v2-migrate"], m.fate["v2-web"] = succeedsF, succeedsF, exitsAfterStart
			m.commit("", first...)
			m.run()
			held := m.commit("", dbService("v1"), gateService("v2"), gated("v2"))
			m.run()
			m.wantRunning("v1-db:1 v1-web:1")
			m.wantStatus("the migration migrate of revision " + held.Short() + " has run")
			if m.inPhase("v2-migrate", cluster.Failed) == nil {
				t.Error("the record of the run is gone")
			}
			m.commit("", first...)
			m.run()
			if m.inPhase("v2-migrate", cluster.Failed) != nil {
				t.Error("the record of the run outlives the next converged revision")
			}
		})
	}
}

func TestGateRunsAgainOnOtherVolume(t *testing.T) {
	m := newGatedShop(t)
	for i, engine := range []string{"restored", ""} { // a restore, then the switch back
		web := gated("v1")
		web.SpecHash += string(rune('a' + i))
		revision := m.commit(engine, dbService("v1"), gateService("v1"), web)
		if engine == "" {
			m.view.Deployments["shop"].Desired.Volumes[0].Restore = &desired.VolumeRestore{Abandoned: true}
		}
		db := m.view.Deployments["shop"].Desired.Service("db").SpecHash
		m.runUntil("the gate to run", func() bool { return m.startsOf("v1-migrate") == i+2 })
		if m.inPhase(db, cluster.Healthy) == nil || m.startsOf(web.SpecHash) > 0 {
			t.Fatalf("the gate runs together with %s", m.runs())
		}
		m.run()
		m.wantStarts("v1-migrate", i+2)
		if h := Health(m.input())[0]; h.State != status.HealthHealthy || m.statuses["shop"].Converged != revision {
			t.Errorf("health %+v, recorded %+v", h, m.statuses["shop"])
		}
	}
}

func TestGateFindsItsData(t *testing.T) {
	uploads := func(version string) desired.Service { return svc("uploads", version, 1, volume("data")) }
	for name, tt := range map[string]struct {
		services []desired.Service
		runs     int
	}{
		"behind a proxy": {[]desired.Service{
			dbService("v1"), svc("proxy", "v1", 1, needs("db", desired.Started)), svc("migrate", "v1", 1, job, needs("proxy", desired.Healthy)),
		}, 2},
		"without depends_on":       {[]desired.Service{dbService("v1"), svc("migrate", "v1", 1, job)}, 2},
		"an unrelated volume":      {[]desired.Service{svc("db", "v1", 1, volume("other")), gateService("v1"), uploads("v1")}, 1},
		"a job that is not a gate": {[]desired.Service{dbService("v1"), gateService("v3"), svc("seed", "v1", 1, job, needs("db", desired.Healthy))}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			m := newRollbackSim(t, "n1")
			m.fate["v1-migrate"], m.fate["v3-migrate"], m.fate["v1-seed"], m.fate["v1-db@restored"] = succeedsF, succeedsF, succeedsF, hangs
			services := append(slices.Clone(tt.services), gated("v1"))
			m.commit("", services...)
			m.run()
			seeds := m.startsOf("v1-seed")
			m.commit("restored", services...)
			m.run()
			m.wantStarts("v1-migrate", min(tt.runs, 1))
			delete(m.fate, "v1-db@restored")
			m.run()
			m.wantStarts("v1-migrate", tt.runs)
			m.wantStarts("v1-seed", seeds)
		})
	}
}

func TestGateRunsAgainOnlyForExchangedVolume(t *testing.T) {
	m := newGatedShop(t)
	logs := func(s *desired.Service) {
		s.Container.Mounts = append(s.Container.Mounts, desired.Mount{Kind: desired.VolumeMount, Volume: "logs", Target: "/logs"})
	}
	m.commit("", dbService("v2", logs), gateService("v1"), gated("v1"))
	m.run()
	m.wantStarts("v1-migrate", 1)
	leaves := func(s *desired.Service) { s.LeaveData = []string{"/data"} }
	m.commit("", svc("db", "v3", 1, logs, volume("copy"), leaves), gateService("v1"), gated("v1"))
	m.options("shop", desired.Volume{Name: "copy", Engine: "restored"})
	m.run()
	m.wantStarts("v1-migrate", 2)
}

func TestGateDoesNotRunAfterFailedRestore(t *testing.T) {
	m := newGatedShop(t)
	m.fate["v1-db@restored"] = crashes
	m.commit("restored", dbService("v1"), gateService("v1"), gated("v1"))
	m.run()
	m.wantRunning("v1-db:1 v1-web:1")
	m.wantStarts("v1-migrate", 1)
}

// TestOldGateRunsOnKeptCopy rolls back a revision that restored the data and changed the gate. The
// old gate must run once on the restored data.
func TestOldGateRunsOnKeptCopy(t *testing.T) {
	for _, outcome := range []fate{exitsAfterStart, succeedsF} {
		m := newGatedShop(t)
		m.fate["v2-migrate"], m.fate["v2-web"] = outcome, exitsAfterStart
		m.commit("restored", dbService("v1"), gateService("v2"), gated("v2"))
		m.run()
		m.wantRunning("v1-db@restored:1 v1-web:1")
		m.wantStarts("v1-migrate", 2)
	}
}

// changeLiveCopy edits the record of the live copy of the volume "data".
func (m *rollbackSim) changeLiveCopy(change func(*cluster.Volume)) {
	live := cluster.LiveCopy(m.input().Volumes, "jaco_shop_data")
	m.index++
	change(live)
	live.ModifyIndex = m.index
	m.volumes.records[cluster.VolumeKey(live.Node, live.DockerName)] = live
}

func TestGateAfterFailover(t *testing.T) {
	for name, tt := range map[string]struct {
		backup time.Duration // after the run
		runs   int
	}{"older backup": {-time.Minute, 2}, "newer backup": {time.Minute, 1}} {
		t.Run(name, func(t *testing.T) {
			m := newGatedShop(t)
			m.changeLiveCopy(func(v *cluster.Volume) { v.Branch = max(v.Branch, 1) })
			m.run()
			m.wantStarts("v1-migrate", 1)
			ended := m.inPhase("v1-migrate", cluster.Failed).FinishedAt
			m.now = m.now.Add(time.Hour)
			m.changeLiveCopy(func(v *cluster.Volume) {
				v.Branch, v.Origin, v.AsOf = v.Branch+1, cluster.OriginBackup, ended.Add(tt.backup)
			})
			m.run()
			m.wantStarts("v1-migrate", tt.runs)
			m.wantStarts("v1-web", 1)
		})
	}
}

// TestGateAcrossFailoverAndBack migrates after the last backup, loses the database's node, and
// later returns to the copy on that node.
func TestGateAcrossFailoverAndBack(t *testing.T) {
	lossSim, lost := newLossSim(t)
	m := &rollbackSim{sim: lossSim, t: t}
	m.fate["v1-migrate"] = succeedsF
	data := m.view.Deployments["shop"].Desired.Volumes[0]
	commit := func() {
		m.accept("shop", dbService("v1"), gateService("v1"), gated("v1"))
		m.options("shop", data)
		m.run()
	}
	commit()
	m.lose(lost, 2*time.Minute)
	m.runUntil("the gate to run again", func() bool { return m.startsOf("v1-migrate") == 2 })
	if db := m.get(t, "shop", "db", 1); db.Node == lost || db.Phase != cluster.Healthy {
		t.Fatalf("the gate runs while db is %s on %s", db.Phase, db.Node)
	}
	m.node(lost, cluster.NodeReady)
	m.silences = nil
	m.run()
	m.wantStarts("v1-migrate", 2)
	data.Home = lost
	commit()
	m.wantStarts("v1-migrate", 3)
	m.wantRunning("v1-db:1 v1-web:1")
}

func TestRestartWaitsForGateToRunAgain(t *testing.T) {
	m := newGatedShop(t)
	m.fate["v1-migrate"] = hangs
	m.commit("restored", dbService("v1"), gateService("v1"), gated("v1"))
	run := m.await("v1-migrate", cluster.Running)
	m.report(m.inPhase("v1-web", cluster.Healthy), cluster.Failed, "no such column", 1)
	m.run()
	m.wantRunning("v1-db@restored:1 v1-migrate:1")
	m.report(run, cluster.Failed, "", 0)
	m.run()
	m.wantRunning("v1-db@restored:1 v1-web:1")
}

func TestUpgradeAndMoveRunNoGate(t *testing.T) {
	m, data := newDataSim(t, "n1", "n2")
	m.fate["v1-migrate"] = succeedsF
	for step, node := range []string{"n1", "n1", "n2"} {
		if step == 1 {
			m.services["shop/migrate"].GateData = nil // as release 0.2 stored it
		}
		m.accept("shop", dbService("v1"), gateService("v1"), gated("v1"))
		m.options("shop", desired.Volume{Name: "data", Node: node})
		if err := m.settleData(data); err != nil {
			t.Fatal(err)
		}
		gate := m.services["shop/migrate"]
		if m.startsOf("v1-migrate") != 1 || m.get(t, "shop", "db", 1).Node != node || gate.GateData == nil {
			t.Fatalf("step %d: created %v, recorded %+v", step, m.created, gate)
		}
	}
}

// A migration's image may declare a volume, as the image of a database does.
func TestFirstMigrationWithUnnamedVolume(t *testing.T) {
	m := newRollbackSim(t, "n1")
	image := func(s *desired.Service) { s.Container.Image = "postgres:17" }
	m.commit("", svc("migrate", "v1", 1, job, image), svc("web", "v1", 1, needs("migrate", desired.Completed)))
	run := m.await("v1-migrate", cluster.Running)
	m.index++
	m.volumes.records["n1/x"] = &cluster.Volume{
		Node: "n1", DockerName: "x", Deployment: "shop", Service: "migrate", Slot: 1, Target: "/data", State: cluster.VolumePresent, ModifyIndex: m.index,
	}
	m.volumes.disks["n1/x"] = true
	m.run()
	m.report(run, cluster.Failed, "", 0)
	m.run()
	m.wantRunning("v1-web:1")
}
