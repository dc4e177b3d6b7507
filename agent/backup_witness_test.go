package agent

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

func (w *world) wantWait(volume, reason string) {
	w.t.Helper()
	w.wantNoVolume(volume)
	if r := w.state.get("a"); r.Phase.Final() || !strings.Contains(r.Reason, reason) {
		w.t.Errorf("the replica is %s with reason %q, want %q", r.Phase, r.Reason, reason)
	}
}

func TestVolumeIsNotCreatedBesideUnknownBackups(t *testing.T) {
	withRestore(t, func(*desired.Volume) {}, func(w *world) {
		w.archive.breaks("main", backup.ErrTargetUnavailable)
		w.plan("jaco_shop_data")
		w.state.assign(assigned("a")...)
		w.advance(time.Minute)
		w.wantWait("jaco_shop_data", "until JACO can check whether it has backups")

		at := w.store("3 orders", time.Hour, backup.Info{Verification: cluster.VerifiedReadBack})
		w.archive.breaks("main", nil)
		w.advance(time.Minute)
		w.wantWait("jaco_shop_data", "x-jaco-restore: {backup: \""+at.UTC().Format("2006-01-02T15:04:05"))
		if !w.backup().Proved.Equal(at) {
			t.Errorf("the cluster's record lacks the backup: %+v", w.backup())
		}

		view := backedUp(nil)
		view.Deployments["shop"].Desired.Volumes[0].IgnoreBackups = at
		w.state.accept(view)
		w.advance(time.Minute)
		w.expect("a=Running")
	})
}

func TestVolumeStartsEmptyWithoutItsTargetOnRequest(t *testing.T) {
	withRestore(t, func(*desired.Volume) {}, func(w *world) {
		w.store("3 orders", time.Hour, backup.Info{Verification: cluster.VerifiedReadBack})
		w.archive.breaks("main", backup.ErrTargetUnavailable)
		w.plan("jaco_shop_data")
		w.state.assign(assigned("a")...)
		w.advance(time.Minute)
		advised := time.Now().Truncate(time.Hour)
		advice := "to start empty even if backups exist, add `x-jaco-ignore-backups: \"" +
			advised.UTC().Format("2006-01-02T15:04:05")
		ignoreUpTo := func(at time.Time) {
			view := backedUp(nil)
			view.Deployments["shop"].Desired.Volumes[0].IgnoreBackups = at
			w.state.accept(view)
			w.advance(time.Minute)
		}
		ignoreUpTo(advised.AddDate(0, 0, -2)) // the line of an earlier outage
		w.wantWait("jaco_shop_data", advice)

		ignoreUpTo(advised)
		w.expect("a=Running")
		w.wantContent("jaco_shop_data", "")
	})
}

func TestFoundCopyDoesNotAllowAnEmptyStart(t *testing.T) {
	withRestore(t, func(*desired.Volume) {}, func(w *world) {
		w.store("3 orders", time.Hour, backup.Info{Verification: cluster.VerifiedReadBack})
		w.plan("jaco_shop_data")
		w.state.assign(assigned("a")...)
		w.advance(time.Minute)
		w.record(cluster.Volume{Node: "node-2", State: cluster.VolumePresent, HasData: true, Lineage: cluster.Lineage{Origin: cluster.OriginFound}})
		w.advance(time.Minute)
		w.wantWait("jaco_shop_data", "x-jaco-home: node-2")
	})
}

func TestUsedRestoreLineWaits(t *testing.T) {
	withRestore(t, restoresLatest, func(w *world) {
		w.store("4 orders", time.Hour, backup.Info{Engine: latestVolume})
		w.plan(latestVolume)
		w.state.assign(assigned("a")...)
		w.advance(time.Minute)
		w.wantWait(latestVolume, "only once")
	})
}

func TestRestoreKeepsItsChoice(t *testing.T) {
	withRestore(t, restoresLatest, func(w *world) {
		good := w.store("good", 2*time.Hour, backup.Info{Verification: cluster.VerifiedChecked})
		w.store("being verified", time.Hour, backup.Info{Verification: cluster.VerificationPending})
		w.plan(latestVolume)
		w.archive.takes = time.Minute
		w.state.assign(assigned("a")...)
		w.advance(150 * time.Second)
		if record := w.state.Read().Volumes()[0]; record.State != cluster.VolumePlanned || !record.AsOf.Equal(good) {
			t.Fatalf("during the restore, the record is %+v", record)
		}
		w.archive.breaks("main", backup.ErrTargetUnavailable)
		w.advance(time.Minute)
		w.store("newer", time.Minute, backup.Info{Verification: cluster.VerifiedChecked})
		w.archive.breaks("main", nil)
		w.advance(10 * time.Minute)
		w.wantContent(latestVolume, "good")
	})
}

func TestBackupIsPendingUntilVerified(t *testing.T) {
	withBackupDetails(t, backedUp(func(b *desired.VolumeBackup) { b.Every = 2 }), func(w *world) {
		var seen []cluster.Verification
		for range 2 * 60 * 60 {
			w.advance(time.Second)
			w.archive.set(func() {
				if all := w.archive.saved["main"]; len(all) > 0 && (len(seen) == 0 || seen[len(seen)-1] != all[len(all)-1].Verification) {
					seen = append(seen, all[len(all)-1].Verification)
				}
			})
		}
		if got := fmt.Sprintf("%q", seen); got != `["pending" "read-back" "pending" ""]` {
			t.Errorf("the newest backup was %s", got)
		}
	})
}

func TestLongestDueBackupRunsFirst(t *testing.T) {
	view := backedUp(nil)
	other := *view.Deployments["shop"]
	other.Desired = &desired.Deployment{Name: "wiki", Volumes: other.Desired.Volumes}
	view.Deployments["wiki"] = &other
	saved := map[string]time.Time{"shop": noon.Add(-time.Hour), "wiki": noon.Add(-5 * time.Hour)}
	due, _ := backup.Due(backup.Input{
		Node: "node-1", Now: noon.Add(time.Minute), View: view, Last: func(n cluster.DataName) cluster.Backup { return cluster.Backup{Saved: saved[n.Deployment]} },
		Volumes: []cluster.Volume{{Node: "node-1", DockerName: "jaco_shop_data", State: cluster.VolumePresent}, {Node: "node-1", DockerName: "jaco_wiki_data", State: cluster.VolumePresent}},
	})
	if len(due) != 2 || due[0].Name.Deployment != "wiki" {
		t.Errorf("due: %+v", due)
	}
}

func TestDumpWaitsForFirstHealthcheck(t *testing.T) {
	withBackupDetails(t, keepOne(commands), func(w *world) {
		setHealth := func(health engine.Health) {
			w.engine.mu.Lock()
			defer w.engine.mu.Unlock()
			for _, c := range w.engine.containers {
				c.Health = health
			}
		}
		w.advance(time.Until(time.Now().Truncate(time.Hour).Add(time.Hour - time.Second)))
		setHealth(engine.HealthStarting)
		w.advance(30 * time.Second)
		setHealth(engine.HealthHealthy)
		if b := w.backup(); !b.Began.IsZero() {
			t.Fatalf("the backup has not waited: %+v", b)
		}
		w.advance(5 * time.Minute)
		w.expectStored("3 orders:checked")
	})
}
