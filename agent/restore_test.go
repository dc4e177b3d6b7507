package agent

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

const latestVolume = "jaco_shop_data.latest"

// withRestore runs a scenario on a node that has not started a replica yet. change edits the volume
// of the accepted file.
func withRestore(t *testing.T, change func(*desired.Volume), scenario func(*world)) {
	t.Helper()
	inWorld(t, "", func(w *world) {
		w.kill()
		w.archive = newFakeArchive()
		view := backedUp(nil)
		change(&view.Deployments["shop"].Desired.Volumes[0])
		w.state.accept(view)
		w.start()
		scenario(w)
	})
}

func restoresLatest(v *desired.Volume) { v.Restore, v.Engine = &desired.VolumeRestore{}, latestVolume }
func enableFailover(v *desired.Volume) { v.Failover = &desired.VolumeFailover{MaxAge: 24 * time.Hour} }

// store puts a backup of shop/data into the target, made by this cluster unless s names another.
func (w *world) store(text string, age time.Duration, s backup.Info) time.Time {
	w.archive.mu.Lock()
	defer w.archive.mu.Unlock()
	s.ID, s.At = text, time.Now().Add(-age)
	if s.Name == (cluster.DataName{}) {
		s.Name = cluster.DataName{Deployment: "shop", Volume: "data"}
	}
	if s.Cluster == "" {
		s.Cluster = testCluster
	}
	w.archive.saved["main"] = append(w.archive.saved["main"], fakeBackup{Info: s, name: s.Name, text: text})
	return s.At
}

func (w *world) plan(engineName string) {
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	w.state.volumes[engineName] = cluster.Volume{Node: "node-1", DockerName: engineName, Deployment: "shop", Name: "data", State: cluster.VolumePlanned}
	w.state.changedLocked()
}

// planFailover records that node-2 was lost with branch 7 of the volume, and that this node
// replaces it.
func (w *world) planFailover(from time.Time) {
	w.record(cluster.Volume{
		Node: "node-2", State: cluster.VolumePresent, Lineage: cluster.Lineage{Branch: 7},
		VolumeCopy: cluster.VolumeCopy{Step: cluster.CopyLost, SteppedAt: time.Now(), Restored: from},
	})
	w.record(cluster.Volume{Node: "node-1", State: cluster.VolumePlanned, VolumeCopy: cluster.VolumeCopy{Generation: 1, Restored: from}})
}

func (w *world) content(volume string) (text string, exists bool) {
	w.engine.mu.Lock()
	_, exists = w.engine.volumes[volume]
	w.engine.mu.Unlock()
	w.archive.mu.Lock()
	defer w.archive.mu.Unlock()
	return w.archive.data[volume], exists
}

func (w *world) wantContent(volume, want string) {
	w.t.Helper()
	if got, exists := w.content(volume); got != want || !exists {
		w.t.Errorf("volume %s holds %q (exists: %t), want %q; replica a: %s", volume, got, exists, want, w.state.get("a").Reason)
	}
}

func (w *world) wantNoVolume(volume string) {
	w.t.Helper()
	if _, exists := w.content(volume); exists {
		w.t.Errorf("volume %s exists", volume)
	}
}

func TestFailoverChoosesOwnBackup(t *testing.T) {
	withRestore(t, enableFailover, func(w *world) {
		known := w.store("known to the leader", 5*time.Hour, backup.Info{Branch: 7})
		w.store("newer", 4*time.Hour, backup.Info{Branch: 7})
		w.store("failed", 3*time.Hour, backup.Info{Branch: 7, Verification: cluster.VerificationFailed})
		w.store("another branch", 2*time.Hour, backup.Info{Branch: 8})
		w.store("staging", time.Hour, backup.Info{Branch: 7, Cluster: "staging"})
		w.planFailover(known)
		w.state.assign(assigned("a")...)
		w.advance(time.Minute)
		w.wantContent(movedVolume, "newer")
	})
}

func TestFailoverNeedsSignedSetting(t *testing.T) {
	withRestore(t, func(*desired.Volume) {}, func(w *world) {
		w.planFailover(w.store("old", time.Hour, backup.Info{Branch: 7}))
		w.state.assign(assigned("a")...)
		w.advance(time.Minute)
		w.expect("a=Failed")
		w.wantNoVolume(movedVolume)
	})
}

func TestCancelledFailoverLeavesNothing(t *testing.T) {
	withRestore(t, enableFailover, func(w *world) {
		w.planFailover(w.store("old", time.Hour, backup.Info{Branch: 7}))
		w.archive.takes = time.Minute
		w.state.assign(assigned("a")...)
		w.advance(90 * time.Second)
		if !w.mark(movedVolume).Restoring {
			t.Fatal("the restore is not in progress")
		}
		w.kill()
		w.record(cluster.Volume{Node: "node-1", State: cluster.VolumeCopying, VolumeCopy: cluster.VolumeCopy{Generation: 1}})
		w.state.stop("a")
		w.start()
		w.advance(time.Minute)
		w.expect("a=Stopped")
		w.wantNoVolume(movedVolume)
	})
}

func TestFailedRestoreIsRemoved(t *testing.T) {
	withRestore(t, restoresLatest, func(w *world) {
		w.store("3 orders", time.Hour, backup.Info{})
		w.plan(latestVolume)
		w.archive.takes = time.Minute
		w.state.assign(assigned("a")...)
		w.advance(150 * time.Second) // two listings, and half of the restore
		if !w.mark(latestVolume).Restoring {
			t.Fatal("the restore is not in progress")
		}
		w.archive.breaks("main", errors.New("no space left on device"))
		w.advance(time.Minute)
		w.expect("a=Failed")
		w.wantNoVolume(latestVolume)
	})
}

// TestRestoredDataIsKept records a volume as planned again after a replica has written to it, as
// a cluster that was restored from an older state does.
func TestRestoredDataIsKept(t *testing.T) {
	withRestore(t, restoresLatest, func(w *world) {
		w.store("3 orders", time.Hour, backup.Info{})
		w.plan(latestVolume)
		w.state.assign(assigned("a")...)
		w.advance(time.Minute)
		w.wantContent(latestVolume, "3 orders")
		w.archive.write(latestVolume, "4000 orders")
		w.state.stop("a")
		w.advance(time.Minute)
		w.plan(latestVolume)
		w.state.assign(assigned("b")...)
		w.advance(time.Minute)
		w.expect("a=Stopped b=Running")
		w.wantContent(latestVolume, "4000 orders")
	})
}

// TestRestoreKeepsUnmarkedVolume finds a volume that an earlier version restored, without a mark.
func TestRestoreKeepsUnmarkedVolume(t *testing.T) {
	withRestore(t, restoresLatest, func(w *world) {
		w.store("3 orders", time.Hour, backup.Info{})
		w.plan(latestVolume)
		w.engine.volume(engine.ActionCreate, engine.Volume{Name: latestVolume, Labels: map[string]string{engine.LabelDeployment: "shop", engine.LabelRestored: "2026-01-01T00:00:00Z"}})
		w.archive.write(latestVolume, "4000 orders")
		w.state.assign(assigned("a")...)
		w.advance(time.Minute)
		w.expect("a=Failed")
		w.wantContent(latestVolume, "4000 orders")
	})
}

func TestRestoreSources(t *testing.T) {
	old := cluster.DataName{Deployment: "old", Volume: "data"}
	for name, change := range map[string]func(*desired.Volume){
		"after a rename":    func(v *desired.Volume) { v.From, v.Engine = "old/data", "jaco_old_data.latest" },
		"of another volume": func(v *desired.Volume) { v.Restore.Volume = "old/data" },
	} {
		t.Run(name, func(t *testing.T) {
			var engineName string
			withRestore(t, func(v *desired.Volume) { restoresLatest(v); change(v); engineName = v.Engine }, func(w *world) {
				w.store("older", 2*time.Hour, backup.Info{})
				w.store("3 orders", time.Hour, backup.Info{Name: old})
				w.plan(engineName)
				w.state.assign(assigned("a")...)
				w.advance(time.Minute)
				w.wantContent(engineName, "3 orders")
			})
		})
	}
}

func TestRestoreRefusesDriverOptions(t *testing.T) {
	withRestore(t, func(v *desired.Volume) { restoresLatest(v); v.Options = map[string]string{"device": "/srv/db"} }, func(w *world) {
		w.store("3 orders", time.Hour, backup.Info{})
		w.plan(latestVolume)
		w.state.assign(assigned("a")...)
		w.advance(time.Minute)
		if r := w.state.get("a"); r.Phase != cluster.Failed || !strings.Contains(r.Reason, "driver_opts") {
			t.Errorf("the replica is %s: %s", r.Phase, r.Reason)
		}
		w.wantNoVolume(latestVolume)
	})
}

// TestMoveKeepsLiveData records a move onto a volume whose data was never moved away from this
// node.
func TestMoveKeepsLiveData(t *testing.T) {
	withCopies(t, "node-1", func(w *world) {
		refused := func(want string) {
			t.Helper()
			w.advance(time.Minute)
			if problem := w.recorded().Problem; len(w.copies.passes) > 0 || !strings.Contains(problem, want) {
				t.Errorf("%d passes, problem %q, want none and %q", len(w.copies.passes), problem, want)
			}
		}
		w.state.assign(assignmentOf("web", "a", 1))
		w.advance(5 * time.Second)
		w.record(copying(cluster.CopyRuns, 99))
		refused("can write to volume")
		w.state.stop("a")
		refused("holds data that was never moved away")

		w.markMovedAway(movedVolume)
		w.advance(time.Minute)
		if len(w.copies.passes) == 0 {
			t.Error("the move did not overwrite a volume that had been moved away")
		}
	})
}

// TestRestartClearsMovedAway restarts a service on the source of a move that was cancelled.
func TestRestartClearsMovedAway(t *testing.T) {
	withCopies(t, "node-2", func(w *world) {
		w.state.assign(assignmentOf("web", "a", 1))
		w.advance(5 * time.Second)
		w.state.stop("a")
		w.advance(time.Minute)
		w.markMovedAway(movedVolume)
		w.state.assign(assignmentOf("web", "b", 1))
		w.advance(time.Minute)
		w.expect("a=Stopped b=Running")
		if mark := w.mark(movedVolume); mark.MovedAway {
			t.Errorf("the mark is %+v", mark)
		}
	})
}

// markMovedAway sets the mark that the final pass of a move leaves on its source.
func (w *world) markMovedAway(name string) {
	mark := w.mark(name)
	mark.MovedAway = true
	if err := w.agent.Data.MarkVolume(w.t.Context(), name, mark); err != nil {
		w.t.Fatal(err)
	}
}
