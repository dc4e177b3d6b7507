package agent

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// onlyTarget returns a view of shop whose only backup setting is the target.
func onlyTarget(tag string, revision signing.Hash, previous *verified.Accepted) *verified.View {
	d := shop(tag, 1)
	d.Services[0].Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}}
	view := accepted(revision, d, previous)
	view.Rules = signing.RulesNewest
	view.Cluster.Backup = &desired.Backup{Targets: []desired.BackupTarget{{Name: "main", Path: "/backups"}}}
	return view.WithDefaultBackups(nil)
}

// holdUpdate accepts a view whose newest revision waits for a backup. The nodes have its images if isPulled is set.
func (w *world) holdUpdate(view *verified.View, isPulled bool) {
	w.changeState(func(s *fakeState) {
		v := s.volumes["jaco_shop_data"]
		v.HasData = true
		v.Branch = 7
		s.volumes["jaco_shop_data"] = v
		s.demanded.services = []cluster.Service{{Deployment: "shop", Name: "web", Rollout: cluster.Rollout{SpecHash: "hash-1"}}}
		s.statuses = []cluster.DeploymentStatus{{Name: "shop", Converged: rev1}}
		if isPulled {
			s.statuses[0].Pulled = rev2
		}
	})
	w.state.accept(view)
}

func (w *world) countBackups(matches func(fakeBackup) bool) int {
	return len(slices.DeleteFunc(w.savedBackups(), func(b fakeBackup) bool { return !matches(b) }))
}

func TestDefaultBackupIsHourlyAndVerifiedDaily(t *testing.T) {
	withBackups(t, onlyTarget("1", rev1, nil), func(w *world) {
		w.advance(6 * time.Minute)
		w.expectStored("3 orders:read-back")
		w.advance(23*time.Hour + 39*time.Minute)
		isVerified := func(b fakeBackup) bool { return b.Verification.Passed() }
		if all, verified := len(w.savedBackups()), w.countBackups(isVerified); all != 24 || verified != 1 {
			t.Errorf("the first day has %d backups, of which %d are verified", all, verified)
		}
		w.advance(3 * time.Hour)
		if b := w.backup(); time.Since(b.Proved) > 3*time.Hour {
			t.Errorf("the second day has no verified backup: %+v", b)
		}
	})
}

func TestSlowDefaultBackupRunsLessOften(t *testing.T) {
	withBackups(t, onlyTarget("1", rev1, nil), func(w *world) {
		w.archive.set(func() { w.archive.takes = 8 * time.Minute })
		w.advance(24 * time.Hour)
		saved := w.savedBackups()
		took := time.Duration(w.backup().SaveSeconds) * time.Second
		if len(saved) < 4 || took < 16*time.Minute {
			t.Fatalf("%d backups, of which the last took %s", len(saved), took)
		}
		for i := 2; i < len(saved); i++ { // the first backup predicts nothing
			if interval := saved[i].At.Sub(saved[i-1].At); interval < 10*took || interval > 10*took+2*time.Hour {
				t.Errorf("a backup that takes %s is repeated after %s", took, interval)
			}
		}
	})
}

func TestDefaultBackupYieldsToARequest(t *testing.T) {
	withBackups(t, onlyTarget("1", rev1, nil), func(w *world) {
		w.archive.set(func() { w.archive.takes = 5 * time.Hour })
		w.advance(2 * time.Hour)
		w.archive.set(func() { w.archive.takes = time.Second })
		w.holdUpdate(onlyTarget("2", rev2, w.state.View().Deployments["shop"]), true)
		w.advance(time.Minute)
		if r := w.lastResult(); !r.Done() {
			t.Errorf("the update waits for the default backup: %+v", r)
		}
	})
}

func TestDefaultBackupHasItsOwnLane(t *testing.T) {
	view := onlyTarget("1", rev1, nil)
	wiki := *backedUp(func(b *desired.VolumeBackup) { b.Schedule.Cron = "0 2 * * *" }).Deployments["shop"]
	wiki.Name = "wiki"
	wiki.Desired.Name = "wiki"
	view.Deployments["wiki"] = &wiki
	withBackups(t, view, func(w *world) {
		w.kill()
		w.engine.volumes["jaco_wiki_data"] = engine.Volume{Name: "jaco_wiki_data"}
		w.changeState(func(s *fakeState) {
			s.volumes["jaco_wiki_data"] = cluster.Volume{
				Node: "node-1", DockerName: "jaco_wiki_data", Deployment: "wiki", Name: "data",
				State: cluster.VolumePresent, CreatedAt: time.Now(),
			}
		})
		w.start()
		w.archive.set(func() { w.archive.takes = 5 * time.Hour })
		w.advance(115 * time.Minute)
		w.archive.set(func() { w.archive.takes = time.Second })
		w.advance(10 * time.Minute)
		if record, _ := w.state.Read().Backup("wiki", "data"); record.Began.UTC().Format("15:04") != "02:00" {
			t.Errorf("the configured backup is late: %+v", record)
		}
	})
}

// TestBackupBeforeUpdateHasAllWrites lets the old replica write during the pull, and until it stops.
func TestBackupBeforeUpdateHasAllWrites(t *testing.T) {
	withBackups(t, onlyTarget("1", rev1, nil), func(w *world) {
		update := onlyTarget("2", rev2, w.state.View().Deployments["shop"])
		w.holdUpdate(update, false)
		w.advance(time.Minute)
		w.expectStored()
		w.archive.write("jaco_shop_data", "4 orders")
		w.holdUpdate(update, true)
		w.advance(time.Minute)
		w.expectStored("4 orders:")

		w.archive.write("jaco_shop_data", "5 orders")
		w.state.stop("a")
		w.advance(time.Minute)
		next := assigned("b")
		next[0].Revision = rev2
		next[0].SpecHash = "hash-2"
		w.state.assign(next...)
		for range 60 {
			if w.advance(time.Second / 2); w.state.get("b").Phase == cluster.Running {
				w.archive.write("jaco_shop_data", "destroyed")
			}
		}
		w.expect("a=Stopped b=Running")
		w.expectStored("4 orders:", "5 orders:")
	})
}

func TestSlowLastPassDoesNotBlockTheUpdate(t *testing.T) {
	withBackups(t, onlyTarget("1", rev1, nil), func(w *world) {
		w.holdUpdate(onlyTarget("2", rev2, w.state.View().Deployments["shop"]), true)
		w.advance(time.Minute)
		w.state.stop("a")
		w.advance(time.Minute)
		w.archive.set(func() { w.archive.takes = 5 * time.Minute })
		next := assigned("b")
		next[0].Revision = rev2
		next[0].SpecHash = "hash-2"
		w.state.assign(next...)
		w.advance(time.Minute)
		w.expect("a=Stopped b=Running")
		w.archive.write("jaco_shop_data", "destroyed")
		w.advance(10 * time.Minute)
		w.expectStored("3 orders:")
	})
}

// TestFailingDumpDoesNotBlockItsRepair updates a database whose dump fails.
func TestFailingDumpDoesNotBlockItsRepair(t *testing.T) {
	broken := func(b *desired.VolumeBackup) {
		commands(b)
		b.Dump = []string{"fail"}
		b.BeforeUpdate = true
		b.DefaultBeforeUpdate = true
	}
	withDemands(t, broken, func(w *world) {
		view := rarelyBackedUp(broken)
		next := view.Deployments["shop"]
		next.Revision = rev2
		next.Previous = w.state.View().Deployments["shop"]
		next.Desired.Services[0].SpecHash = "hash-2"
		w.holdUpdate(view, true)
		w.advance(time.Minute)
		if r := w.lastResult(); !r.Done() || strings.HasPrefix(w.savedBackups()[0].text, "dump") {
			t.Errorf("saved %+v, reported %+v", w.savedBackups(), r)
		}
	})
}

// TestFailureEndsWithoutItsRequest drops an update whose backup has failed, and repairs the target.
func TestFailureEndsWithoutItsRequest(t *testing.T) {
	withBackups(t, onlyTarget("1", rev1, nil), func(w *world) {
		w.advance(10 * time.Minute)
		running := w.state.View()
		w.archive.breaks("main", errors.New("the target is full"))
		w.holdUpdate(onlyTarget("2", rev2, running.Deployments["shop"]), true)
		w.advance(30 * time.Second)
		w.state.accept(running)
		w.archive.breaks("main", nil)
		if w.backup().Problem == "" {
			t.Fatal("the backup has not failed")
		}
		w.advance(20 * time.Minute)
		if problem := w.backup().Problem; problem != "" {
			t.Errorf("status still shows %q", problem)
		}
	})
}
