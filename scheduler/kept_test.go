package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// rollbackSim is a sim of the deployment shop that keeps the messages of rollback events.
type rollbackSim struct {
	*sim
	t      failer
	events []string
}

func newRollbackSim(t failer, nodes ...string) *rollbackSim {
	return &rollbackSim{sim: newSim(t, nodes...), t: t}
}

// commit accepts a revision in which the volume "data" is the engine's volume of the given name,
// as after x-jaco-restore; "" is the original. As in desired, that name is part of the spec hash
// of each service that mounts the volume.
func (m *rollbackSim) commit(engine string, services ...desired.Service) signing.Hash {
	services = slices.Clone(services)
	for i, s := range services {
		if engine != "" && slices.ContainsFunc(s.Container.Mounts, func(at desired.Mount) bool { return at.Volume == "data" }) {
			services[i].SpecHash += "@" + engine
		}
	}
	revision := m.accept("shop", services...)
	if engine != "" && engine == desired.BaseVolume(engine) {
		engine += ".20261219T0315"
	}
	m.options("shop", desired.Volume{Name: "data", Engine: engine})
	a := m.view.Deployments["shop"]
	a.ClaimIndex = m.index + 1
	if engine != "" {
		a.Desired.Volumes[0].Restore = &desired.VolumeRestore{At: epoch}
	}
	a.RequestedAt = m.now
	m.dropUnusedRevisions(a)
	return revision
}

// dropUnusedRevisions unlinks the revisions that a node would not retain.
func (m *rollbackSim) dropUnusedRevisions(newest *verified.Accepted) {
	used := newest.Previous.InUse(verified.UsageOf(m.state.Read(), "shop"))
	for a, n := newest, 1; a.Previous != nil; n++ {
		if n < verified.RecentRevisions || slices.Contains(used, a.Previous.Revision) {
			a = a.Previous
		} else {
			a.Previous = a.Previous.Previous
		}
	}
}

// step runs one round, and checks that each replica names a revision that contains its spec.
func (m *rollbackSim) step() bool {
	result, busy := m.round()
	for _, e := range result.Events {
		if e.Type == cluster.EventRolledBack {
			m.events = append(m.events, e.Message)
		}
	}
	if result.Plan == nil {
		return busy
	}
	m.log.WriteString(result.String())
	for _, r := range result.Plan.Create {
		a := m.view.Deployments["shop"].Find(r.Revision)
		if a == nil || a.Desired.Service(r.Service) == nil || a.Desired.Service(r.Service).SpecHash != r.SpecHash {
			m.t.Fatalf("revision %s does not contain spec %s", r.Revision.Short(), r.SpecHash)
		}
	}
	return busy
}

// run runs enough rounds for any rollout, or until the cluster is idle.
func (m *rollbackSim) run() {
	for i := 0; i < 300 && m.step(); i++ {
	}
}

func (m *rollbackSim) runUntil(what string, done func() bool) {
	for range 300 {
		if done() {
			return
		}
		m.step()
	}
	m.t.Fatalf("timed out waiting for %s:\n%s", what, m.log.String())
}

// inPhase returns a replica of a spec in a phase, or nil.
func (m *rollbackSim) inPhase(spec string, phase cluster.Phase) *cluster.Replica {
	for _, r := range byValue(m.replicas) {
		if r.SpecHash == spec && r.Phase == phase {
			return r
		}
	}
	return nil
}

func (m *rollbackSim) await(spec string, phase cluster.Phase) *cluster.Replica {
	m.runUntil(spec+" to be "+string(phase), func() bool { return m.inPhase(spec, phase) != nil })
	return m.inPhase(spec, phase)
}

func (m *rollbackSim) wantRunning(want string) {
	if got := m.runs(); got != want {
		m.t.Fatalf("running: %s, want %s\n%s", got, want, tail(m.log.String()))
	}
}

func (m *rollbackSim) wantStarts(spec string, want int) {
	if got := m.startsOf(spec); got != want {
		m.t.Fatalf("%s was started %d times, want %d\n%s", spec, got, want, tail(m.log.String()))
	}
}

func (m *rollbackSim) wantStatus(text string) {
	if got := Health(m.input())[0].Reason; !strings.Contains(got, text) {
		m.t.Fatalf("status is %q, want it to contain %q", got, text)
	}
}

func dbService(version string, change ...func(*desired.Service)) desired.Service {
	return svc("db", version, 1, append(change, volume("data"))...)
}

func frontend(version string, change ...func(*desired.Service)) desired.Service {
	return svc("web", version, 1, append(change, needs("db", desired.Healthy))...)
}

// sameImage makes a spec differ from v1 in something other than its image.
func sameImage(s *desired.Service) { s.Container.Image = s.Name + ":v1" }

func pauses(s *desired.Service) { s.Update.FailureAction = desired.Pause }

// newShop returns a converged deployment of db and web, in which every later web fails.
func newShop(t failer, more ...desired.Service) *rollbackSim {
	m := newRollbackSim(t, "n1", "n2")
	m.commit("", append(more, dbService("v1"), frontend("v1"))...)
	m.run()
	m.fate["v2-web"], m.fate["v3-web"] = exitsAfterStart, exitsAfterStart
	return m
}

func TestRollbackKeepsDatabase(t *testing.T) {
	for name, tt := range map[string]struct {
		engine string
		db     desired.Service
		want   string
	}{
		"restored volume": {"restored", dbService("v1"), "v1-db@restored"},
		"new image":       {"", dbService("v2"), "v2-db"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newShop(t)
			held := m.commit(tt.engine, tt.db, frontend("v2"))
			m.run()
			m.wantStarts("v1-db", 1)
			m.wantStarts(tt.want, 1)
			note := "db is not rolled back and stays at " + held.Short() + ": it has already run healthy"
			m.wantStatus(note)
			if len(m.events) != 1 || !strings.Contains(m.events[0], note) || m.inPhase("v1-web", cluster.Healthy) == nil {
				t.Errorf("events %q, running %s", m.events, m.runs())
			}

			m.report(m.inPhase(tt.want, cluster.Healthy), cluster.Failed, "killed", 137)
			m.run()
			if r := m.inPhase(tt.want, cluster.Healthy); r == nil || r.Revision != held {
				t.Fatalf("after a crash db is %+v", r)
			}

			fixed := m.commit(tt.engine, tt.db, frontend("v4"))
			m.run()
			m.wantRunning(tt.want + ":1 v4-web:1")
			m.wantStarts(tt.want, 2)
			if st := m.statuses["shop"]; st.Converged != fixed || st.Kept != nil {
				t.Errorf("after the fix: %+v", st)
			}
		})
	}
}

func TestRollbackDoesNotLeaveNewHostPath(t *testing.T) {
	onPath := dbService("v2", sameImage)
	onPath.Container.Mounts[0] = desired.Mount{Kind: desired.BindMount, Source: "/srv/db", Target: onPath.Container.Mounts[0].Target}
	revision := func(s desired.Service) *verified.Accepted {
		return &verified.Accepted{Desired: &desired.Deployment{Name: "shop", Services: []desired.Service{s}}}
	}
	if !verified.ChangesData(revision(dbService("v1")), revision(onPath), "db", nil) || verified.ChangesData(revision(onPath), revision(onPath), "db", nil) {
		t.Error("only the switch to the host path must keep db from a rollback")
	}
}

func TestRollbackKeepsUnnamedVolume(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.commit("", svc("db", "v1", 1), frontend("v1"))
	m.run()
	m.volumes.records["n1/jaco_shop_db.1"] = &cluster.Volume{
		Node: "n1", DockerName: "jaco_shop_db.1", Deployment: "shop", Service: "db",
		Slot: 1, Target: "/data", State: cluster.VolumePresent, HasData: true, UsedAt: m.now,
	}
	m.fate["v2-web"] = exitsAfterStart
	m.commit("", svc("db", "v2", 1), frontend("v2"))
	m.run()
	m.wantRunning("v1-web:1 v2-db:1")
}

func TestDatabaseRollsBackWhenSafe(t *testing.T) {
	for name, tt := range map[string]struct {
		engine string
		db     desired.Service
		fate   fate
	}{
		"same image and volume":       {"", dbService("v2", sameImage), ""},
		"the restore fails":           {"restored", dbService("v2", sameImage), crashes},
		"unhealthy on the new copy":   {"restored", dbService("v2", sameImage), turnsUnhealthy},
		"unhealthy on the new image":  {"", dbService("v2"), turnsUnhealthy},
		"exits without a healthcheck": {"", dbService("v2", noCheck), exitsAfterStart},
		"now only reads the volume":   {"", svc("db", "v2", 1, readOnly("data")), ""},
	} {
		t.Run(name, func(t *testing.T) {
			m := newShop(t)
			m.fate["v2-db"], m.fate["v2-db@restored"] = tt.fate, tt.fate
			held := m.commit(tt.engine, tt.db, frontend("v2"))
			m.run()
			m.wantRunning("v1-db:1 v1-web:1")
			if st := m.statuses["shop"]; st.RolledBack != held && st.Hold.Revision != held || len(st.Kept) > 0 {
				t.Errorf("recorded %+v", st)
			}
		})
	}
}

// TestRollbackWhileDatabaseStarts fails web before db has either become healthy or failed.
func TestRollbackWhileDatabaseStarts(t *testing.T) {
	for outcome, want := range map[fate]string{"": "v1-db@restored:1 v1-web:1", turnsUnhealthy: "v1-db:1 v1-web:1", exitsAfterStart: "v1-db:1 v1-web:1"} {
		t.Run("db "+string(outcome), func(t *testing.T) {
			m := newShop(t)
			m.fate["v1-db@restored"] = hangs
			m.commit("restored", dbService("v1"), svc("web", "v2", 1))
			m.run()
			m.wantRunning("v1-db@restored:1 v1-web:1")
			m.wantStatus("rolls back only if that fails")
			m.fate["v1-db@restored"] = outcome
			m.run()
			m.wantRunning(want)
			m.wantStarts("v1-db@restored", 1)
			if repeated := len(m.events) == 2 && strings.Contains(m.events[1], "db no longer stays at revision"); repeated != (outcome != "") {
				t.Errorf("events %q", m.events)
			}
		})
	}
}

func TestRollbackKeepsSharersOnOneCopy(t *testing.T) {
	m := newShop(t, svc("export", "v1", 1, readOnly("data")), svc("api", "v1", 1))
	m.commit("restored", dbService("v1"), frontend("v2"), svc("export", "v2", 1, readOnly("data")), svc("api", "v2", 1))
	m.run()
	m.wantRunning("v1-api:1 v1-db@restored:1 v1-web:1 v2-export@restored:1")
	m.wantStatus("export is not rolled back")

	// The failing service shares the volume: its old spec mounts the old copy and must not start.
	m = newShop(t, svc("export", "v1", 1, readOnly("data")))
	m.fate["v2-export@restored"] = exitsAfterStart
	m.commit("restored", dbService("v1"), frontend("v1"), svc("export", "v2", 1, readOnly("data")))
	m.run()
	m.wantStarts("v1-export", 1)
	m.wantStarts("v1-db", 1)
}

func TestRollbackKeepsRenamedDatabase(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.commit("", dbService("v1"), svc("web", "v1", 1))
	m.run()
	m.fate["v2-web"] = exitsAfterStart
	m.commit("", svc("store", "v2", 1, volume("data")), svc("web", "v2", 1))
	m.run()
	m.wantRunning("v1-web:1 v2-store:1")
}

// TestRollbackKeepsRenamedDatabaseOnNewStorage renames a service and replaces its storage in one revision.
func TestRollbackKeepsRenamedDatabaseOnNewStorage(t *testing.T) {
	target := dbService("v1").Container.Mounts[0].Target
	revision := func(n byte, service, storage string) *verified.Accepted {
		s, d := svc(service, "v1", 1), &desired.Deployment{Name: "shop"}
		s.Container.Mounts = []desired.Mount{{Kind: desired.BindMount, Source: storage, Target: target}}
		if !strings.HasPrefix(storage, "/") {
			s.Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: storage, Target: target}}
			d.Volumes = []desired.Volume{{Name: storage}}
		}
		d.Services = []desired.Service{s}
		return &verified.Accepted{Revision: signing.Hash{n}, Desired: d}
	}
	for _, change := range [][2]string{{"/srv/a", "/srv/a/new"}, {"data", "/srv/a"}, {"/srv/a", "data"}, {"data", "other"}} {
		before, after := revision(1, "db", change[0]), revision(2, "pg", change[1])
		after.Previous = before
		if !verified.ChangesData(before, after, "pg", nil) {
			t.Errorf("%s to %s: a rollback would hide the writes of pg", change[0], change[1])
		}
		status := cluster.DeploymentStatus{Converged: before.Revision, Kept: []cluster.KeptService{{Service: "pg", Healthy: after.Revision}}}
		if back := after.RollbackTarget(status).Desired; back.Service("pg") == nil || back.Service("db") != nil {
			t.Errorf("%s to %s: the rollback runs %v, want only pg", change[0], change[1], back.Services)
		}
	}
}

// TestLaterFailureReturnsToKeptSpec breaks db itself after a revision that restored it.
func TestLaterFailureReturnsToKeptSpec(t *testing.T) {
	for name, tt := range map[string]struct {
		web    fate
		engine string
		change func(*desired.Service)
		runs   string
	}{
		"after a held revision":         {exitsAfterStart, "restored", func(*desired.Service) {}, "v1-web"},
		"after an unconverged revision": {hangs, "restored", func(*desired.Service) {}, "v1-web"},
		"on the old volume":             {exitsAfterStart, "", func(*desired.Service) {}, "v1-web"},
		"paused after a held revision":  {exitsAfterStart, "restored", pauses, "v1-web"},
		// The restore has stopped v1-web, and the paused db keeps web from being updated again.
		"paused after an unconverged commit": {hangs, "restored", pauses, "v2-web"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newShop(t)
			m.fate["v2-web"] = tt.web
			restore := m.commit("restored", dbService("v1"), frontend("v2"))
			m.run()
			m.fate["v3-db"], m.fate["v3-db@restored"] = turnsUnhealthy, turnsUnhealthy
			m.commit(tt.engine, dbService("v3", tt.change), frontend("v1"))
			m.run()
			m.wantRunning("v1-db@restored:1 " + tt.runs + ":1")
			m.wantStarts("v1-db", 1)
			if r := m.inPhase("v1-db@restored", cluster.Healthy); r.Revision != restore {
				t.Errorf("db has revision %s, want %s", r.Revision.Short(), restore.Short())
			}
		})
	}
}

func TestRolloutPausesWithoutKeptSpec(t *testing.T) {
	m := newShop(t)
	m.commit("restored", dbService("v1"), frontend("v2"))
	m.run()
	m.fate["v3-db@restored"] = turnsUnhealthy
	last := m.commit("restored", dbService("v3"), frontend("v1"))
	m.view.Deployments["shop"].Previous.NoReturn = "the old revision's signer is revoked"
	m.run()
	m.wantStarts("v1-db", 1)
	m.wantStatus("rollout paused")
	if m.statuses["shop"].RolledBack == last {
		t.Error("the revision was rolled back")
	}
}

func TestKeptSpecOutlastsFailures(t *testing.T) {
	m := newShop(t)
	m.commit("restored", dbService("v1"), frontend("v2"))
	m.run()
	for _, version := range []string{"v3", "v4", "v5", "v6", "v7"} {
		m.fate[version+"-db"] = turnsUnhealthy
		m.commit("", dbService(version), frontend("v1"))
		m.run()
	}
	m.wantStarts("v1-db", 1)
	m.wantRunning("v1-db@restored:1 v1-web:1")
	m.wantStatus("db is not rolled back")
}

// TestDatabaseFailsAfterServing fails db within monitor, after it was healthy on the new image.
func TestDatabaseFailsAfterServing(t *testing.T) {
	for _, action := range []desired.FailureAction{desired.Rollback, desired.Pause} {
		m := newShop(t)
		m.commit("", dbService("v2", updates(func(u *desired.Update) {
			u.Monitor, u.MonitorGiven, u.FailureAction = time.Hour, true, action
		})), frontend("v1"))
		r := m.await("v2-db", cluster.Healthy)
		m.fate["v2-db"] = turnsUnhealthy
		m.report(r, cluster.Unhealthy, "connection refused", 0)
		m.run()
		m.wantRunning("v1-web:1 v2-db:1")
		m.wantStarts("v1-db", 1)
		if state := m.services["shop/db"].Rollout.State; state != cluster.RolloutPaused {
			t.Errorf("with %s the rollout of db is %s", action, state)
		}
	}
}

func TestRollbackDoesNotMoveDataBack(t *testing.T) {
	m, data := newDataSim(t, "n1", "n2")
	for _, revision := range []struct{ web, node string }{{"v1", "n1"}, {"v2", "n2"}} {
		m.fate["v2-web"] = hangs
		m.accept("shop", dbService("v1"), svc("web", revision.web, 1))
		m.options("shop", desired.Volume{Name: "data", Node: revision.node})
		if err := m.settleData(data); err != nil {
			t.Fatal(err)
		}
	}
	m.fate["v2-web"] = turnsUnhealthy
	if err := m.settleData(data); err != nil {
		t.Fatal(err)
	}
	if db := m.get(t, "shop", "db", 1); db.Node != "n2" || m.statuses["shop"].RolledBack.IsZero() || m.runs() != "v1-db:1 v1-web:1" {
		t.Errorf("db is on %s; running %s, %+v", db.Node, m.runs(), m.statuses["shop"])
	}
}

func TestRollbackDoesNotSwitchCopies(t *testing.T) {
	for _, action := range []func(*desired.Service){func(*desired.Service) {}, pauses} {
		m := newRollbackSim(t, "n1", "n2")
		m.found("n1", "jaco_shop_data", "db", 1)
		m.found("n2", "jaco_shop_data", "db", 1)
		m.fate["v3-db"] = turnsUnhealthy
		for _, revision := range []struct {
			db   desired.Service
			home string
		}{{dbService("v1"), "n1"}, {dbService("v3", action), "n2"}} {
			m.accept("shop", revision.db)
			m.options("shop", desired.Volume{Name: "data", Home: revision.home})
			m.run()
		}
		m.wantRunning("v1-db:1")
		if db := m.inPhase("v1-db", cluster.Healthy); db.Node != "n2" {
			t.Errorf("db went back to the copy on %s", db.Node)
		}
	}
}

// TestNoRollbackUndoesDataChange pushes random revisions at random moments. Once db has been
// healthy on an image and volume, it is never started on those of an earlier revision.
func TestNoRollbackUndoesDataChange(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newShop(t, svc("export", "v1", 1, readOnly("data")))
		type use struct {
			claim         uint64
			image, engine string
		}
		useOf := func(r *cluster.Replica) use {
			a := m.view.Deployments["shop"].Find(r.Revision)
			return use{a.Claim, a.Desired.Service("db").Container.Image, a.Desired.EngineVolume("data")}
		}
		var served use
		uses := map[string]use{}
		version := rapid.SampledFrom([]string{"v1", "v2", "v3"})
		for range rapid.IntRange(1, 7).Draw(t, "commits") {
			action := updates(func(u *desired.Update) {
				u.FailureAction = rapid.SampledFrom([]desired.FailureAction{desired.Rollback, desired.Rollback, desired.Pause}).Draw(t, "action")
			})
			m.commit(rapid.SampledFrom([]string{"", "a", "b"}).Draw(t, "engine"), dbService(version.Draw(t, "db"), action),
				svc("web", version.Draw(t, "web"), 1), svc("export", "v1", 1, readOnly("data")))
			db := m.view.Deployments["shop"].Desired.Service("db")
			m.fate[db.SpecHash] = rapid.SampledFrom([]fate{"", "", turnsUnhealthy, exitsAfterStart, hangs}).Draw(t, "fate")
			for range rapid.IntRange(1, 60).Draw(t, "rounds") {
				known := len(m.created)
				before := served
				m.step()
				for _, r := range byValue(m.replicas) {
					if _, seen := uses[r.ID]; r.Service == "db" && !seen && len(m.created) > known && r.StartedAt.IsZero() {
						u := useOf(r)
						if uses[r.ID] = u; u.claim < before.claim && (u.image != before.image || u.engine != before.engine) {
							t.Fatalf("db starts with %+v after it served with %+v\n%s", u, before, tail(m.log.String()))
						}
					}
					if u, seen := uses[r.ID]; seen && r.Phase == cluster.Healthy && u.claim > served.claim {
						served = u
					}
				}
			}
		}
	})
}
