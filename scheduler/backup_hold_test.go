package scheduler

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// holdSim runs a database with before_update, a migration that reaches it over the network, a web
// service, and a second deployment.
type holdSim struct {
	*sim
	test *testing.T
}

func newHoldSim(t *testing.T) holdSim {
	m := holdSim{newSim(t, "n1", "n2", "n3"), t}
	m.view.Cluster.Backup = &desired.Backup{Targets: []desired.BackupTarget{{Name: "main", Path: "/backups"}}}
	m.accept("blog", svc("blog", "v1", 1))
	m.commit("v1", "v1", "v1")
	m.expect("the first deployment", "v1-blog:1 v1-db:1 v1-web:1")
	return m
}

// commit accepts a revision of shop with these versions of its services.
func (m holdSim) commit(db, migrate, web string, change ...func(*desired.Volume)) signing.Hash {
	m.fate[migrate+"-migrate"] = succeedsF
	revision := m.accept("shop", svc("db", db, 1, volume("data")), svc("migrate", migrate, 1, job), svc("web", web, 1))
	v := desired.Volume{Name: "data", Backup: &desired.VolumeBackup{BeforeUpdate: true}, Failover: &desired.VolumeFailover{MaxAge: time.Hour}}
	for _, f := range change {
		f(&v)
	}
	m.options("shop", v)
	return revision
}

// result records the backup for a revision; it succeeded if problem is empty.
func (m holdSim) result(revision signing.Hash, problem string) {
	r := cluster.BackupResult{DataName: cluster.DataName{Deployment: "shop", Volume: "data"}, BackupCause: cluster.BackupCause{Revision: revision}, Problem: problem}
	if problem == "" {
		r.Saved = epoch.Add(-time.Hour) // the node's clock does not matter
	}
	m.results = []cluster.BackupResult{r}
}

func (m holdSim) expect(when, runs string) {
	m.test.Helper()
	m.settled(m.test)
	if got := m.runs(); got != runs {
		m.test.Fatalf("%s: %s runs, want %s", when, got, runs)
	}
}

func (m holdSim) expectHealth(state status.HealthAxis, parts ...string) {
	m.test.Helper()
	h := Health(m.input())[1]
	if h.State != state {
		m.test.Errorf("shop is %s (%s), want %s", h.State, h.Reason, state)
	}
	for _, part := range parts {
		if !strings.Contains(h.Reason, part) {
			m.test.Errorf("reason %q lacks %q", h.Reason, part)
		}
	}
}

func (m holdSim) crashDB() { m.report(m.get(m.test, "shop", "db", 1), cluster.Failed, "killed", 137) }

func TestBeforeUpdateHoldsTheDeployment(t *testing.T) {
	for name, db := range map[string]string{"the database changes": "v2", "only the migration changes": "v1"} {
		t.Run(name, func(t *testing.T) {
			m := newHoldSim(t)
			migrate := map[string]string{"v2": "v1", "v1": "v2"}[db]
			replica := m.get(t, "shop", "db", 1).ID
			revision := m.commit(db, migrate, "v2")
			m.accept("blog", svc("blog", "v2", 1))
			m.expect("before the backup", "v1-db:1 v1-web:1 v2-blog:1")
			m.expectHealth(status.HealthProgressing, "revision "+revision.Short()+" waits for a backup of shop/data on n")

			m.result(revision, "the target is full")
			m.expect("after a failed backup", "v1-db:1 v1-web:1 v2-blog:1")
			m.expectHealth(status.HealthDegraded, "the target is full", "skip_update_from")
			if m.startsOf("v2-migrate") > 0 || m.get(t, "shop", "db", 1).ID != replica || m.statuses["shop"].Converged == revision {
				t.Fatalf("the revision did not wait: started %v", m.created)
			}

			m.result(revision, "")
			m.settled(t)
			if m.startsOf(db+"-db") != 1 || m.startsOf(migrate+"-migrate") != 1 || m.statuses["shop"].Converged != revision {
				t.Errorf("after the backup: started %v", m.created)
			}
			m.expectHealth(status.HealthHealthy)
		})
	}
}

// A new image may migrate the database when it starts, even if it mounts no volume.
func TestBeforeUpdateHoldsOnlyANewImageOfAStatelessService(t *testing.T) {
	m := newHoldSim(t)
	m.commit("v1", "v1", "v2")
	m.view.Deployments["shop"].Desired.Service("web").Container.Image = "web:v1"
	m.expect("after a change of web's settings", "v1-blog:1 v1-db:1 v2-web:1")
	revision := m.commit("v1", "v1", "v3")
	m.expect("with a new image", "v1-blog:1 v1-db:1 v2-web:1")
	m.result(revision, "")
	m.expect("after the backup", "v1-blog:1 v1-db:1 v3-web:1")
}

func TestUpgradeHoldsNoRevisionByDefault(t *testing.T) {
	m := newHoldSim(t)
	m.commit("v2", "v1", "v1", func(v *desired.Volume) { v.Backup.DefaultBeforeUpdate = true })
	m.view.Deployments["shop"].Rules = signing.RulesRelease8
	m.expect("under the previous release's rules", "v1-blog:1 v1-web:1 v2-db:1")
}

func TestBackupBeforeUpdateWaitsForTheImages(t *testing.T) {
	m := newHoldSim(t)
	revision := m.commit("v2", "v1", "v1")
	beat := &liveness.PrefetchStatus{Claim: m.view.Claim}
	m.images = map[string]*liveness.PrefetchStatus{m.get(t, "shop", "db", 1).Node: beat}
	for problem, want := range map[string]status.HealthAxis{"": status.HealthProgressing, "no space": status.HealthDegraded} {
		beat.Missing = map[string]string{"db:v2": problem}
		m.settled(t)
		if m.statuses["shop"].Pulled == revision {
			t.Fatalf("the backup may begin during the pull (%q)", problem)
		}
		m.expectHealth(want, "db:v2", problem)
	}
	beat.Missing = nil
	m.settled(t)
	if m.statuses["shop"].Pulled != revision {
		t.Error("the backup may not begin after the pull")
	}
}

func TestRetryRepeatsTheBackup(t *testing.T) {
	m := newHoldSim(t)
	m.fate["v2-db"] = crashes
	revision := m.commit("v2", "v1", "v1")
	m.result(revision, "")
	m.expect("after the rollback", "v1-blog:1 v1-db:1 v1-web:1")
	recorded := *m.statuses["shop"]
	if !recorded.Pulled.IsZero() || !m.view.Deployments["shop"].CanRetry(recorded) {
		t.Errorf("want a revision that can be retried with a new backup: %+v", recorded)
	}
}

func TestBeforeUpdateIgnoresNewPassword(t *testing.T) {
	for rules, want := range map[signing.Rules]string{signing.RulesRelease6: "v1-db", signing.RulesNewest: "v2-db"} {
		m := newHoldSim(t)
		database := func(password string) desired.Container {
			c := svc("db", "v1", 1, volume("data")).Container
			c.Secrets = []desired.Secret{{Name: "password", File: desired.EncryptedFile{Data: password}}}
			return c
		}
		m.view.Deployments["shop"].Desired.Service("db").Container = database("old")
		m.commit("v2", "v1", "v1")
		m.view.Deployments["shop"].Desired.Service("db").Container = database("new")
		m.view.Deployments["shop"].Rules = rules
		m.settled(t)
		if !strings.Contains(m.runs(), want) {
			t.Errorf("under rules %d, %s runs, want %s", rules, m.runs(), want)
		}
	}
}

// A backup for an earlier revision does not release a later one, and a crashed replica restarts
// from the running revision, not from a held one in between.
func TestBeforeUpdateWithSeveralCommits(t *testing.T) {
	m := newHoldSim(t)
	second := m.commit("v2", "v1", "v1")
	m.settled(t)
	third := m.commit("v3", "v1", "v1")
	m.result(second, "")
	m.crashDB()
	m.expect("after a crash", "v1-blog:1 v1-db:1 v1-web:1")
	m.result(third, "")
	m.expect("after the backup", "v1-blog:1 v1-web:1 v3-db:1")
}

func TestBeforeUpdateDoesNotHoldARollback(t *testing.T) {
	m := newHoldSim(t)
	m.fate["v2-db"] = crashes
	m.result(m.commit("v2", "v1", "v1"), "")
	m.expect("after the rollback", "v1-blog:1 v1-db:1 v1-web:1")
	if m.startsOf("v2-db") == 0 {
		t.Fatal("the revision did not start")
	}
	fix := m.commit("v3", "v1", "v1")
	m.crashDB()
	m.expect("with the fix held", "v1-blog:1 v1-db:1 v1-web:1")
	m.result(fix, "")
	m.expect("after the backup", "v1-blog:1 v1-web:1 v3-db:1")
}

func TestBeforeUpdateCanBeTurnedOff(t *testing.T) {
	m := newHoldSim(t)
	m.result(m.commit("v2", "v1", "v1"), "service db is not running")
	m.expect("while the dump fails", "v1-blog:1 v1-db:1 v1-web:1")
	m.commit("v2", "v1", "v1", func(v *desired.Volume) { v.Backup.BeforeUpdate = false })
	m.expect("with before_update: false", "v1-blog:1 v1-web:1 v2-db:1")
}

// TestAdviceSkipsOnlyOneBackup applies the advice for a failing backup, and leaves the setting in the file.
func TestAdviceSkipsOnlyOneBackup(t *testing.T) {
	m := newHoldSim(t)
	m.result(m.commit("v2", "v1", "v1"), "the target is full")
	m.settled(t)
	_, advice, _ := strings.Cut(Health(m.input())[1].Reason, `skip_update_from: "`)
	running, _, _ := strings.Cut(advice, `"`)
	skip := func(v *desired.Volume) { v.Backup.SkipUpdateFrom = running }
	m.commit("v2", "v1", "v1", skip)
	m.expect("after the advice", "v1-blog:1 v1-web:1 v2-db:1")
	m.commit("v3", "v1", "v1", skip)
	m.expect("with the next update", "v1-blog:1 v1-web:1 v2-db:1")
}

func TestBeforeUpdateWhileTheNodeIsLost(t *testing.T) {
	lose := func(t *testing.T) (m holdSim, revision signing.Hash, node string) {
		m = newHoldSim(t)
		m.reportFencing()
		node = m.get(t, "shop", "db", 1).Node
		m.powerOff(node)
		revision = m.commit("v2", "v1", "v1")
		m.settled(t)
		m.expectHealth(status.HealthDegraded, "node "+node+" has the volume and is down", "x-jaco-restore")
		return m, revision, node
	}
	t.Run("a restore does not wait", func(t *testing.T) {
		m, _, _ := lose(t)
		m.commit("v3", "v1", "v1", func(v *desired.Volume) { v.Restore, v.Engine = &desired.VolumeRestore{}, "jaco_shop_data.latest" })
		m.settled(t)
		if m.startsOf("v3-db") != 1 {
			t.Errorf("the restore did not start: %s", m.reasonOf("shop/db"))
		}
	})
	t.Run("failover takes precedence", func(t *testing.T) {
		m, revision, node := lose(t)
		m.now = m.now.Add(time.Minute)
		m.backups = []cluster.Backup{{Deployment: "shop", Volume: "data", Target: "main", Saved: m.now}}
		m.lose(node, time.Hour)
		m.settled(t)
		if db := m.get(t, "shop", "db", 1); db.Node == node || db.SpecHash != "v1-db" || m.startsOf("v2-db") > 0 {
			t.Fatalf("after the failover, %s runs on %s: %s", db.SpecHash, db.Node, m.reasonOf("shop/db"))
		}
		m.result(revision, "")
		m.settled(t)
		if m.startsOf("v2-db") != 1 {
			t.Errorf("the update did not follow: %s", m.reasonOf("shop/db"))
		}
	})
}

// If the running revision may not start again, unchanged services still restart.
func TestBeforeUpdateAboveARollbackFloor(t *testing.T) {
	m := newHoldSim(t)
	revision := m.commit("v1", "v2", "v2")
	m.view.Deployments["shop"].Previous.NoReturn = "the running revision is below a rollback floor"
	m.crashDB()
	m.expect("after a crash", "v1-blog:1 v1-db:1 v1-web:1")
	m.expectHealth(status.HealthProgressing, "waits for a backup")
	if m.startsOf("v2-migrate") > 0 {
		t.Fatal("the migration did not wait")
	}
	m.result(revision, "")
	m.expect("after the backup", "v1-blog:1 v1-db:1 v2-web:1")
}

// A database that a rollback left on its new image stays on it while the next revision waits.
func TestBeforeUpdateAfterAPartialRollback(t *testing.T) {
	for name, failsDuringHold := range map[string]bool{"before the hold": false, "during the hold": true} {
		t.Run(name, func(t *testing.T) {
			m := newHoldSim(t)
			m.fate["v2-web"] = hangs
			m.result(m.commit("v2", "v1", "v2"), "")
			m.expect("with web starting", "v1-blog:1 v1-web:1 v2-db:1 v2-web:1")
			m.fate["v2-web"] = turnsUnhealthy
			if !failsDuringHold {
				m.expect("after the rollback", "v1-blog:1 v1-web:1 v2-db:1")
			}
			third := m.commit("v3", "v1", "v3")
			m.expect("with the next revision held", "v1-blog:1 v1-web:1 v2-db:1")
			m.crashDB()
			m.expect("after a crash", "v1-blog:1 v1-web:1 v2-db:1")
			m.result(third, "")
			m.expect("after the backup", "v1-blog:1 v3-db:1 v3-web:1")
		})
	}
}
