package agent

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

// withBackupDetails is withBackups, five minutes after the hour, so that
// w.pass(time.Hour) covers exactly one backup.
func withBackupDetails(t *testing.T, view *verified.View, scenario func(*world)) {
	t.Helper()
	withBackups(t, view, func(w *world) {
		w.advance(5 * time.Minute)
		scenario(w)
	})
}

// expectStored compares the repository, oldest first, with a list of CONTENT:VERIFICATION.
func (w *world) expectStored(want ...string) {
	w.t.Helper()
	var got []string
	w.archive.set(func() {
		for _, b := range w.archive.saved["main"] {
			got = append(got, fmt.Sprintf("%.20s:%s", strings.TrimPrefix(b.text, "dump of "), b.Verification))
		}
	})
	if !slices.Equal(got, want) {
		w.t.Errorf("the repository has %q, want %q", got, want)
	}
}

func (w *world) expectNoScratch() {
	w.t.Helper()
	w.engine.mu.Lock()
	defer w.engine.mu.Unlock()
	_, volume := w.engine.volumes["jaco-scratch_shop_data"]
	if _, err := w.engine.findLocked("jaco-scratch_shop_data"); volume || err == nil {
		w.t.Errorf("left behind: temporary volume %t, temporary container %t", volume, err == nil)
	}
}

// storeBackup adds a backup to the repository.
func (w *world) storeBackup(clusterID string, name cluster.DataName, at time.Time, text string, v cluster.Verification) {
	w.archive.set(func() {
		saved := backup.Info{ID: "stored " + text, Name: name, Cluster: clusterID, At: at, Size: int64(len(text)), Verification: v}
		w.archive.saved["main"] = append(w.archive.saved["main"], fakeBackup{Info: saved, name: name, text: text})
	})
}

func keepOne(change func(*desired.VolumeBackup)) *verified.View {
	return backedUp(func(b *desired.VolumeBackup) {
		if b.Keep = (desired.BackupKeep{Last: 1}); change != nil {
			change(b)
		}
	})
}

func TestFailedBackupsDoNotEvictVerified(t *testing.T) {
	withBackupDetails(t, keepOne(commands), func(w *world) {
		w.advance(time.Hour)
		good := w.backup().Saved
		w.archive.write("jaco_shop_data", "truncated")
		w.advance(time.Hour)
		w.expectStored("3 orders:checked", "truncated:failed")
		w.advance(6 * time.Hour)
		w.expectStored("3 orders:checked", "truncated:failed", "truncated:failed", "truncated:failed")
		b := w.backup()
		if len(b.Entries) != 4 || b.Entries[0].Verification != cluster.VerificationFailed || !b.Entries[3].At.Equal(good) || !b.Proved.Equal(good) {
			t.Errorf("record: %+v", b)
		}
		w.expectNoScratch()
	})
}

func TestRepairAfterDamage(t *testing.T) {
	withBackupDetails(t, keepOne(nil), func(w *world) {
		w.advance(time.Hour)
		w.archive.set(func() { w.archive.spoilt = true })
		w.advance(time.Hour)
		w.expectStored("3 orders:read-back", "3 orders:failed")
		w.archive.set(func() { w.archive.spoilt = false })
		w.advance(2 * time.Hour)
		if b := w.backup(); w.archive.repairs != 1 || b.Unproved != "" {
			t.Errorf("%d saves with Repair, want 1; record %+v", w.archive.repairs, b)
		}
	})
}

// TestResultsOfEarlierRelease starts from a record whose results are not in the repository.
func TestResultsOfEarlierRelease(t *testing.T) {
	withBackupDetails(t, keepOne(commands), func(w *world) {
		name, good, bad := cluster.DataName{Deployment: "shop", Volume: "data"}, time.Now().Add(-2*time.Hour), time.Now().Add(-time.Minute)
		w.storeBackup(testCluster, name, good, "good", cluster.NotVerified)
		skipped := good.Add(time.Hour)
		w.storeBackup(testCluster, name, skipped, "unknown", cluster.NotVerified)
		w.storeBackup(testCluster, name, bad, "bad", cluster.NotVerified)
		w.state.Backup(t.Context(), &cluster.ReportBackup{Backup: cluster.Backup{
			Deployment: "shop", Volume: "data", Began: bad, Ended: bad, Saved: bad, Proved: good, Unproved: "no orders", Kept: []time.Time{bad, skipped, good},
		}})
		w.archive.write("jaco_shop_data", "truncated")
		w.advance(time.Hour)
		w.expectStored("good:read-back", "unknown:", "bad:failed", "truncated:failed")
	})
}

func TestRetentionCoversFormerNamesOfThisCluster(t *testing.T) {
	view := backedUp(func(b *desired.VolumeBackup) { b.Keep.Last = 2 })
	withBackupDetails(t, view, func(w *world) {
		former, now := cluster.DataName{Deployment: "store", Volume: "data"}, time.Now()
		w.state.Backup(t.Context(), &cluster.ReportBackup{DockerName: "jaco_shop_data", Backup: cluster.Backup{Deployment: "store", Volume: "data", DockerName: "jaco_shop_data"}})
		w.store("oldest", 3*time.Hour, backup.Info{Name: former, Engine: "jaco_shop_data", Verification: cluster.VerifiedReadBack})
		w.store("renamed", 2*time.Hour, backup.Info{Name: former, Engine: "jaco_shop_data", Verification: cluster.VerifiedReadBack})
		w.storeBackup("staging", cluster.DataName{Deployment: "shop", Volume: "data"}, now, "staging", cluster.VerifiedChecked)
		w.advance(time.Hour)
		w.expectStored("renamed:read-back", "staging:checked", "3 orders:read-back")
		if b := w.backup(); len(b.Kept) != 2 || len(b.Entries) != 3 || b.Entries[0].Cluster != "" || b.Entries[1].Cluster != "staging" || b.Entries[2].FormerName != "store/data" {
			t.Errorf("record: %+v", b)
		}
	})
}

func TestRetentionSparesBackupsOfLostVolume(t *testing.T) {
	view := backedUp(func(b *desired.VolumeBackup) { b.Keep.Last = 1 })
	view.CurrentHolders = map[string]string{"jaco_shop_old": "vault"}
	withBackupDetails(t, view, func(w *world) {
		w.store("expired", 3*time.Hour, backup.Info{Engine: "jaco_shop_data", Verification: cluster.VerifiedReadBack})
		w.store("handed over", 2*time.Hour, backup.Info{Engine: "jaco_shop_old", Verification: cluster.VerifiedReadBack})
		w.advance(time.Hour)
		w.expectStored("handed over:read-back", "3 orders:read-back")
	})
}

func TestFormerNameDoesNotAdmitOtherVolumes(t *testing.T) {
	view := backedUp(nil)
	view.Deployments["shop"].Desired.Volumes[0].Engine = "jaco_pilot_data"
	withBackupDetails(t, backedUp(nil), func(w *world) {
		former := cluster.DataName{Deployment: "pilot", Volume: "data"}
		w.store("old", 3*time.Hour, backup.Info{Name: former})
		w.store("own", 2*time.Hour, backup.Info{Name: former, Engine: "jaco_pilot_data"})
		w.store("forged", time.Hour, backup.Info{Name: former, Engine: "jaco_pilot_other"})
		target, _ := view.Cluster.BackupTarget("main")
		all, err := backup.List(w.t.Context(), w.archive, target, view, nil, cluster.DataName{Deployment: "shop", Volume: "data"})
		if err != nil || len(all) != 2 || all[1].Engine != "jaco_pilot_data" {
			t.Errorf("the backups are %+v, %v", all, err)
		}
	})
}

func TestRestoreIgnoresBackupsAfterItsApproval(t *testing.T) {
	const restored = "jaco_shop_data.latest"
	withBackupDetails(t, backedUp(nil), func(w *world) {
		source := backup.Info{Name: cluster.DataName{Deployment: "billing", Volume: "data"}, Verification: cluster.VerifiedReadBack}
		w.store("approved", 3*time.Hour, source)
		w.store("later", time.Hour, source)
		view := backedUp(nil)
		a := view.Deployments["shop"]
		a.Revision, a.RestoreLimits = rev2, map[string]time.Time{restored: time.Now().Add(-2 * time.Hour)}
		a.Desired.Volumes[0].Restore, a.Desired.Volumes[0].Engine, a.Desired.Services[0].SpecHash = &desired.VolumeRestore{Volume: "billing/data"}, restored, "hash-2"
		w.state.mu.Lock()
		w.state.volumes[restored] = cluster.Volume{Node: "node-1", DockerName: restored, Deployment: "shop", Name: "data", State: cluster.VolumePlanned}
		w.state.mu.Unlock()
		w.state.accept(view)
		w.state.stop("a")
		next := replica("b", cluster.Assigned)
		next.SpecHash, next.Revision = "hash-2", rev2
		w.state.assign(next)
		w.advance(5 * time.Minute)
		w.archive.set(func() {
			if got := w.archive.data[restored]; got != "approved" {
				t.Errorf("the restored volume has %q", got)
			}
		})
	})
}

// TestVerifyEvery verifies every fourth backup although retention keeps fewer than four.
func TestVerifyEvery(t *testing.T) {
	withBackupDetails(t, keepOne(func(b *desired.VolumeBackup) { b.Every = 4 }), func(w *world) {
		w.advance(4 * time.Hour)
		w.expectStored("3 orders:read-back", "3 orders:")
		w.advance(time.Hour)
		w.expectStored("3 orders:read-back")
	})
}

func TestVerificationChecksSpace(t *testing.T) {
	withBackupDetails(t, keepOne(nil), func(w *world) {
		w.advance(time.Hour)
		w.archive.write("jaco_shop_data", "4 orders")
		w.archive.set(func() { w.archive.diskUsed, w.archive.restore = fakeDiskSize-5<<30-5, 0 })
		w.advance(3 * time.Hour)
		w.expectStored("3 orders:read-back", "4 orders:")
		b := w.backup()
		if w.archive.restore != 0 || b.Problem != "" || b.Unproved != "" {
			t.Errorf("%d restores, record %+v", w.archive.restore, b)
		}
		if len(b.Warnings) != 1 || !strings.Contains(b.Warnings[0].Message, "not enough free disk space") {
			t.Errorf("warnings = %+v, want a warning about disk space", b.Warnings)
		}
		w.expectNoScratch()
		w.archive.set(func() { w.archive.diskUsed = 0 })
		w.advance(time.Hour)
		if b := w.backup(); b.Unproved != "" || len(b.Warnings) > 0 || !b.Proved.Equal(b.Saved) {
			t.Errorf("with space again: %+v", b)
		}
	})
}

func TestLoadStopsWhenDiskRunsLow(t *testing.T) {
	withBackupDetails(t, keepOne(commands), func(w *world) {
		w.archive.set(func() {
			w.archive.onLoad = func(ctx context.Context, _ string) error {
				w.archive.set(func() { w.archive.diskUsed = fakeDiskSize - 1<<30 })
				wait.Sleep(ctx, time.Second)
				return ctx.Err()
			}
		})
		w.advance(time.Hour)
		w.expectStored("3 orders:")
		if b := w.backup(); !strings.Contains(fmt.Sprint(b.Warnings), "stopped to leave 1024 MiB") {
			t.Errorf("record: %+v", b)
		}
		w.expectNoScratch()
	})
}

// TestVerificationYieldsMemory makes memory run low at each stage. The backup must not count as bad.
func TestVerificationYieldsMemory(t *testing.T) {
	const low = fakeMemorySize - 300<<20
	for name, c := range map[string]struct {
		usedBefore, usedByLoad int64
		wantLoad               bool
	}{
		"before the start": {usedBefore: fakeMemorySize - 450<<20},
		"during the load":  {usedByLoad: low, wantLoad: true},
	} {
		t.Run(name, func(t *testing.T) {
			withBackupDetails(t, keepOne(commands), func(w *world) {
				hasLoaded := false
				w.archive.set(func() {
					w.archive.memoryUsed = c.usedBefore
					w.archive.onLoad = func(ctx context.Context, _ string) error {
						hasLoaded = true
						w.archive.set(func() { w.archive.memoryUsed = c.usedByLoad })
						wait.Sleep(ctx, time.Second)
						return ctx.Err()
					}
				})
				w.advance(time.Hour)
				w.expectStored("3 orders:")
				if b := w.backup(); hasLoaded != c.wantLoad || !strings.Contains(fmt.Sprint(b.Warnings), "not enough free memory") {
					t.Errorf("loaded: %t, record: %+v", hasLoaded, b)
				}
				w.expectNoScratch()
			})
		})
	}
}

// TestFullDiskDoesNotFailBackup fills the disk between two checks, so that the load itself fails.
func TestFullDiskDoesNotFailBackup(t *testing.T) {
	withBackupDetails(t, keepOne(func(b *desired.VolumeBackup) { commands(b); b.Check = []string{"fail"} }), func(w *world) {
		w.archive.set(func() {
			w.archive.takes = 0
			w.archive.onLoad = func(context.Context, string) error {
				w.archive.set(func() { w.archive.diskUsed = fakeDiskSize })
				return nil
			}
		})
		w.advance(time.Hour)
		w.expectStored("3 orders:")
	})
}

func TestDumpWaitsForInitialization(t *testing.T) {
	withBackupDetails(t, keepOne(commands), func(w *world) {
		var loadedAt time.Time
		w.archive.set(func() {
			w.archive.initTime = 2 * time.Minute
			w.archive.onLoad = func(context.Context, string) error { loadedAt = time.Now(); return nil }
		})
		w.advance(time.Hour)
		w.expectStored("3 orders:checked")
		if after := loadedAt.Sub(w.backup().Saved); after < 2*time.Minute {
			t.Errorf("the dump was loaded after %s, during initialization", after)
		}
		w.archive.set(func() { w.archive.initTime = time.Hour })
		w.advance(time.Hour + 10*time.Minute)
		if b := w.backup(); !strings.Contains(fmt.Sprint(b.Warnings), "must start the server with exec") {
			t.Errorf("with an entrypoint that never ends: %+v", b)
		}
	})
}

func TestKilledContainerFailsRestore(t *testing.T) {
	withBackupDetails(t, keepOne(func(b *desired.VolumeBackup) { commands(b); b.Check = nil }), func(w *world) {
		w.archive.set(func() {
			w.archive.onLoad = func(_ context.Context, id string) error {
				w.engine.mu.Lock()
				defer w.engine.mu.Unlock()
				w.engine.dieLocked(w.engine.containers[id], 137)
				return nil
			}
		})
		w.advance(time.Hour)
		if b := w.backup(); !b.Proved.IsZero() || !strings.Contains(fmt.Sprint(b.Warnings), "service web was killed") {
			t.Errorf("record: %+v", b)
		}
		w.archive.set(func() { w.archive.idle = true })
		w.advance(time.Hour)
		if b := w.backup(); b.Proved.IsZero() {
			t.Errorf("a container without a server must be allowed to be killed: %+v", b)
		}
		w.expectNoScratch()
	})
}

func TestEmptyDumpFails(t *testing.T) {
	withBackupDetails(t, keepOne(func(b *desired.VolumeBackup) { commands(b); b.Dump, b.Check = []string{"print", ""}, nil }), func(w *world) {
		w.advance(time.Hour)
		w.expectStored()
		if b := w.backup(); !strings.Contains(b.Problem, "the dump is empty") || strings.Contains(b.Problem, "no such database") {
			t.Errorf("record: %+v", b)
		}
	})
}

func TestShrunkenBackupHoldsLastGood(t *testing.T) {
	withBackupDetails(t, keepOne(nil), func(w *world) {
		w.archive.write("jaco_shop_data", strings.Repeat("many ", 1000))
		w.advance(time.Hour)
		good := w.backup().Saved
		w.archive.write("jaco_shop_data", "few")
		w.advance(2 * time.Hour)
		w.kill() // the hold is in the cluster's record
		w.start()
		w.advance(backup.ShrinkHold - 2*time.Hour)
		w.expectStored("many many many many :read-back", "few:read-back")
		if b := w.backup(); len(b.Warnings) != 1 || b.Warnings[0].Kind != cluster.BackupShrank || !b.Warnings[0].Baseline.Equal(good) {
			t.Errorf("record: %+v", b)
		}
		w.advance(2 * time.Hour)
		w.expectStored("few:read-back")
		if b := w.backup(); len(b.Warnings) > 0 {
			t.Errorf("after the hold: %+v", b.Warnings)
		}
	})
}

func TestShrinkHoldSurvivesLostReport(t *testing.T) {
	withBackupDetails(t, keepOne(nil), func(w *world) {
		w.archive.write("jaco_shop_data", strings.Repeat("many ", 1000))
		w.advance(time.Hour)
		w.storeBackup(testCluster, cluster.DataName{Deployment: "shop", Volume: "data"}, time.Now(), "unreported", cluster.VerifiedReadBack)
		w.archive.write("jaco_shop_data", "just a few")
		w.advance(time.Hour)
		w.expectStored("many many many many :read-back", "just a few:read-back")
	})
}

func TestSourceWarnings(t *testing.T) {
	const volume, unnamed = "jaco_shop_data", "unnamed"
	paused := func(b *desired.VolumeBackup) { b.Pause = true }
	misplaced := fakeInspection{scans: map[string]engine.FileScan{unnamed: {Bytes: 100}}}
	for _, test := range []struct {
		name   string
		change func(*desired.VolumeBackup)
		found  fakeInspection
		want   string
	}{
		{"plain files", nil, fakeInspection{}, ""},
		{"data in an unnamed volume", paused, misplaced, "misses-path /var/lib/app"},
		{"a dump that would be loaded into an unnamed volume", commands, misplaced, "misses-path /var/lib/app"},
		{"a cache in an unnamed volume", commands, fakeInspection{scans: map[string]engine.FileScan{volume: {Bytes: 1 << 20}, unnamed: {Bytes: 1 << 30}}}, ""},
		{"data in the layer", nil, fakeInspection{layerSize: 1 << 20, layerPaths: []string{"/data", "/srv/app/db", "/srv/app", "/srv/app.log"}}, "misses-path /srv/app/db"},
		{"temporary files in the layer", nil, fakeInspection{layerSize: 1 << 20, layerPaths: []string{"/data", "/tmp/upload", "/var/lib", "/var/lib/app"}}, ""},
	} {
		withBackupDetails(t, keepOne(test.change), func(w *world) {
			w.archive.set(func() { w.archive.fakeInspection = test.found })
			w.engine.manually("mounts", "a", func(c *fakeContainer) {
				w.engine.volumes[unnamed] = engine.Volume{Name: unnamed}
				c.Mounts = slices.Insert(c.Mounts, 0, engine.Mount{Volume: unnamed, Target: "/var/lib/app", Writable: true})
			})
			w.advance(time.Hour)
			var got []string
			b := w.backup()
			for _, warning := range b.Warnings {
				got = append(got, string(warning.Kind)+" "+warning.Path)
			}
			if strings.Join(got, ", ") != test.want || b.Proved.IsZero() {
				t.Errorf("%s: warnings %q, want %q; record %+v", test.name, got, test.want, b)
			}
		})
	}
}

// withSecondPausedVolume adds the volume "wal", which has another schedule and target, to the
// service.
func withSecondPausedVolume() *verified.View {
	view := backedUp(func(b *desired.VolumeBackup) { b.Pause, b.Target = true, "main" })
	d := view.Deployments["shop"].Desired
	plan := *d.Volumes[0].Backup
	plan.Schedule, plan.Target = desired.Schedule{Cron: "0 0 1 6 *", Timezone: "UTC"}, "nas"
	d.Volumes = append(d.Volumes, desired.Volume{Name: "wal", Backup: &plan})
	d.Services[0].Container.Mounts = append(d.Services[0].Container.Mounts, desired.Mount{Kind: desired.VolumeMount, Volume: "wal", Target: "/wal"})
	view.Cluster.Backup.Targets = append(view.Cluster.Backup.Targets, desired.BackupTarget{Name: "nas", Path: "/nas"})
	return view
}

func TestPausedVolumesShareOneFreeze(t *testing.T) {
	withBackupDetails(t, withSecondPausedVolume(), func(w *world) {
		w.advance(time.Hour)
		data := w.backup()
		wal, _ := w.state.Read().Backup("shop", "wal")
		if data.Saved.IsZero() || !wal.Saved.Equal(data.Saved) || !wal.Proved.Equal(data.Proved) {
			t.Errorf("data %+v, wal %+v", data, wal)
		}
		if len(w.archive.frozen) != 2 || w.archive.freezes != 1 {
			t.Errorf("%d volumes were read during %d freezes, want 2 during 1", len(w.archive.frozen), w.archive.freezes)
		}
		w.archive.breaks("main", backup.ErrTargetUnavailable)
		w.advance(time.Hour)
		if later, _ := w.state.Read().Backup("shop", "wal"); w.backup().Problem == "" || !later.Began.Equal(wal.Began) || w.archive.freezes != 1 {
			t.Errorf("retries for the failing volume disturbed the other: %+v", later)
		}
		w.expect("a=Running")
	})
}

// TestRecordOfAnotherVolumeIsIgnored does not let a record about other data postpone a backup.
func TestRecordOfAnotherVolumeIsIgnored(t *testing.T) {
	withBackupDetails(t, keepOne(nil), func(w *world) {
		w.kill()
		w.advance(time.Hour)
		now := time.Now()
		w.state.Backup(t.Context(), &cluster.ReportBackup{DockerName: "other", Backup: cluster.Backup{Deployment: "shop", Volume: "data", DockerName: "other", Began: now, Ended: now, Saved: now}})
		w.start()
		w.advance(time.Minute)
		w.expectStored("3 orders:read-back")
	})
}

func TestVerificationIsKilledFirst(t *testing.T) {
	failing := keepOne(func(b *desired.VolumeBackup) { commands(b); b.Check = []string{"fail"} })
	withBackups(t, failing, func(w *world) {
		w.kill()
		w.configure = func(d *Deps) { d.RecentOOMKill = func(time.Time) bool { return true } }
		w.start()
		var score int64
		w.archive.set(func() {
			w.archive.onLoad = func(_ context.Context, id string) error {
				w.engine.mu.Lock()
				defer w.engine.mu.Unlock()
				score = w.engine.containers[id].oomScore
				return nil
			}
		})
		w.advance(time.Hour + 5*time.Minute)
		w.expectStored("3 orders:")
		if b := w.backup(); score != 1000 || !strings.Contains(fmt.Sprint(b.Warnings), "ran out of memory") {
			t.Errorf("oom_score_adj %d, record: %+v", score, b)
		}
	})
}
