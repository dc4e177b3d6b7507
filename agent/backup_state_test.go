package agent

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/protection"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// fakeCluster implements ClusterState with a directory of the fake archive.
type fakeCluster struct {
	archive *fakeArchive
	votes   bool
	gaps    atomic.Int64
	keys    cluster.Keyring
	tokens  []cluster.Token
}

var _ protection.ClusterState = (*fakeCluster)(nil)

func (c *fakeCluster) Complete() bool { return c.votes }

func (c *fakeCluster) Keys() cluster.Keyring { return c.keys }

func (c *fakeCluster) Tokens() []cluster.Token { return c.tokens }

func (c *fakeCluster) Save(_ context.Context, save func(string, int) error) error {
	c.archive.write("state", "entry 78")
	return save("state", int(c.gaps.Load()))
}

func (c *fakeCluster) Verify(_ context.Context, restore func(string) error) error {
	if err := restore("proof"); err != nil {
		return err
	}
	c.archive.mu.Lock()
	defer c.archive.mu.Unlock()
	if c.archive.data["proof"] != "entry 78" {
		return errors.New("it is damaged")
	}
	return nil
}

// TestStateBackups checks that only a voter backs up the cluster's state, first immediately and
// then on schedule, that the last backup with the whole history is kept, and that verification
// detects damage.
func TestStateBackups(t *testing.T) {
	view := backedUp(nil)
	view.Cluster.Backup.Cluster = &desired.VolumeBackup{Schedule: desired.Schedule{Cron: "*/30 * * * *", Timezone: "UTC"}, Keep: desired.BackupKeep{Last: 2}, Every: 1}
	inWorld(t, "", func(w *world) {
		w.kill()
		w.archive = newFakeArchive()
		w.clusterState = &fakeCluster{archive: w.archive}
		w.state.accept(view)
		w.start()
		own := func() cluster.Backup {
			w.state.mu.Lock()
			defer w.state.mu.Unlock()
			return w.state.backups[cluster.DataName{Deployment: cluster.StateBackup, Volume: "node-1"}]
		}
		w.advance(time.Hour)
		if b := own(); !b.Began.IsZero() {
			t.Errorf("a worker backed up the cluster state: %+v", b)
		}
		w.kill()
		w.clusterState.votes = true
		w.start()
		w.advance(time.Minute)
		first := own()
		if first.Saved.IsZero() || !first.Proved.Equal(first.Saved) || first.Problem != "" {
			t.Fatalf("the first backup is not saved and verified: %+v", first)
		}
		w.advance(2 * time.Hour)
		if b := own(); len(b.Kept) != 3 || !b.Kept[2].Equal(first.Saved) || b.Saved.Minute()%30 != 0 || !b.Proved.Equal(first.Saved) { // the last two, plus the verified backup
			t.Errorf("after two hours: %+v", b)
		}
		complete := own().Saved
		w.clusterState.gaps.Store(1)
		w.advance(48 * time.Hour)
		if b := own(); !slices.ContainsFunc(b.Kept, complete.Equal) || b.Warning(cluster.BackupLacksHistory) == nil || !b.Warning(cluster.BackupLacksHistory).Baseline.Equal(complete) {
			t.Errorf("two days after a segment was lost, want a warning and the backup of %s: %+v", complete, b)
		}
		w.clusterState.gaps.Store(0)
		w.advance(time.Hour)
		if b := own(); slices.ContainsFunc(b.Kept, complete.Equal) || len(b.Warnings) > 0 {
			t.Errorf("after the repair, want no warning and no backup of %s: %+v", complete, b)
		}
		w.archive.mu.Lock()
		w.archive.spoilt = true
		w.archive.mu.Unlock()
		w.advance(24 * time.Hour)
		if b := own(); b.Unproved != "it is damaged" {
			t.Errorf("after a day with a damaged target, want a failed verification: %+v", b)
		}
	})
}

// TestNewKeysStartStateBackup changes each key while the agent is stopped. Each change must cause exactly
// one backup.
func TestNewKeysStartStateBackup(t *testing.T) {
	view := backedUp(nil)
	view.Cluster.Backup.Cluster = &desired.VolumeBackup{Schedule: desired.Schedule{Cron: "0 0 29 2 *", Timezone: "UTC"}, Keep: desired.BackupKeep{Last: 10}, Every: 1}
	inWorld(t, "", func(w *world) {
		w.kill()
		w.archive = newFakeArchive()
		w.clusterState = &fakeCluster{archive: w.archive, votes: true}
		w.state.accept(view)
		for _, step := range []struct {
			name    string
			change  func()
			backups int
		}{
			{"the first start", func() {}, 1},
			{"a restart", func() {}, 1},
			{"a new secret", func() { w.clusterState.keys.Secret.Index = 70 }, 2},
			{"a new CA", func() { w.clusterState.keys.CAs = make([]cluster.CA, 1) }, 3},
			{"a new password", func() { view.Cluster.Backup.Targets[0].Password = "encrypted" }, 4},
			{"new recovery keys", func() { view.Cluster.Backup.RecoveryKeys = []string{"a", "b"} }, 5},
			{"a removed recovery key", func() { view.Cluster.Backup.RecoveryKeys = []string{"a"} }, 6},
			{"a previous password", func() { view.Cluster.Backup.Targets[0].PreviousPasswords = []string{"old"} }, 7},
			{"another restart", func() {}, 7},
			{"no recovery keys", func() { view.Cluster.Backup.RecoveryKeys = []string{} }, 8},
			{"a new token", func() { w.clusterState.tokens = []cluster.Token{{ID: "01"}} }, 8},
			{"a revoked token", func() { w.clusterState.tokens[0].RevokeReason = "leaked" }, 9},
		} {
			step.change()
			w.start()
			w.advance(time.Hour)
			w.kill()
			if kept := w.state.backups[cluster.DataName{Deployment: cluster.StateBackup, Volume: "node-1"}].Kept; len(kept) != step.backups {
				t.Errorf("after %s there are %d backups, want %d", step.name, len(kept), step.backups)
			}
		}
		w.start()
	})
}
