package agent

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// A disk that is reverted to a snapshot still has its volumes, with older data. To notice that, a node
// stores the time of each start and backup beside the volume (engine.SyncMarks). A backup of the same copy
// that is newer than this time was made from data that the disk has lost.

// revertCheckTimeout limits how long a start waits for the backup target.
const revertCheckTimeout = 15 * time.Second

// setSynced stores that a copy has all its data up to now. Unless the copy was just backed up, it keeps a mark
// that compareWithTarget has yet to check. A failure is only logged, because it must not stop a start or a
// backup. The receiver may be nil.
func (c *copyChecker) setSynced(ctx context.Context, engineName string, backedUp bool) {
	if c == nil || c.marks == nil || c.lister.state.Read().Format() < cluster.FormatChanges {
		return // an older version would make backups without updating the mark
	}
	if !backedUp && c.targetCheck(engineName) == targetUnread {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	// The clock may have been set back since the last backup.
	at := latest(time.Now(), newestBackupOf(c.lister.state.Read(), c.lister.node, engineName, func(*cluster.BackupEntry) bool { return true }))
	if err := c.marks.SetSyncMark(ctx, engineName, at); err != nil {
		c.log.Debug("cannot store the time of a volume's data", "volume", engineName, "error", err)
	}
}

// syncedAt returns the time of a copy's mark, or zero if the copy has no readable mark.
func (c *copyChecker) syncedAt(ctx context.Context, held *cluster.Volume) (at time.Time) {
	if c.marks != nil {
		at, _ = c.marks.SyncMark(ctx, held.Engine)
	}
	return at
}

// newestBackupOf returns the time of this cluster's newest matching backup in a volume's record. It returns
// zero unless the given copy made the record's last backup.
func newestBackupOf(snapshot Snapshot, node, engineName string, matches func(*cluster.BackupEntry) bool) time.Time {
	for _, record := range snapshot.Backups() {
		if record.Node != node || record.Engine != engineName {
			continue
		}
		for _, e := range record.Listed() {
			if e.Cluster == "" && matches(&e) {
				return e.At
			}
		}
	}
	return time.Time{}
}

// checkReverted returns an error if the cluster has recorded a backup of a copy that is newer than the
// copy. It reads the target only for the advice in that error.
func (c *copyChecker) checkReverted(ctx context.Context, snapshot Snapshot, held *cluster.Volume) error {
	newest := newestBackupOf(snapshot, held.Node, held.Engine, func(e *cluster.BackupEntry) bool { return e.Branch == held.Branch })
	if newest.IsZero() {
		return nil
	}
	if synced := c.syncedAt(ctx, held); synced.IsZero() || !newest.After(synced) {
		return nil
	}
	view := c.lister.views.View()
	deployment, v := backedUpVolume(view, held.Engine)
	if v == nil {
		return nil
	}
	w := snapshot.Witness(view, time.Now())
	if target, err := backupTargetOf(view, v); err == nil {
		c.lister.readInto(ctx, w, target, DataName{Deployment: deployment, Volume: v.Name}, held.Engine)
	}
	if why := w.RevertedObjection(deployment, v, held, newest); why != "" {
		return errors.New(why)
	}
	return nil
}

// targetCheck is the result of a copy's last comparison with its backup target.
type targetCheck int

const (
	targetNotChecked targetCheck = iota
	targetUnread
	targetChecked
)

func (c *copyChecker) targetCheck(engineName string) targetCheck {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.targets[engineName]
}

func (c *copyChecker) setTargetCheck(engineName string, result targetCheck) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.targets[engineName] = result
}

// checkBeforeBackup is like checkCopy, but always reads the target. A snapshot that includes the memory
// also reverts the result of earlier checks. The receiver may be nil.
func (c *copyChecker) checkBeforeBackup(ctx context.Context, engineName string) error {
	if c != nil {
		c.setTargetCheck(engineName, targetNotChecked)
	}
	return c.checkCopy(ctx, engineName)
}

// compareWithTarget returns an error if the target has a backup of a copy that is newer than the copy. That
// reveals a revert that included the cluster's state. It reads the target once after jacod starts. An
// unreadable target is no error, because a restart must not depend on it.
func (c *copyChecker) compareWithTarget(ctx context.Context, snapshot Snapshot, held *cluster.Volume) error {
	view := c.lister.views.View()
	deployment, v := backedUpVolume(view, held.Engine)
	if v == nil || c.targetCheck(held.Engine) != targetNotChecked {
		return nil
	}
	target, err := backupTargetOf(view, v)
	if err != nil || c.syncedAt(ctx, held).IsZero() {
		return nil //nolint:nilerr // status reports the unknown target
	}
	limited, cancel := context.WithTimeout(ctx, revertCheckTimeout)
	defer cancel()
	w := snapshot.Witness(view, time.Now())
	listed := c.lister.readInto(limited, w, target, DataName{Deployment: deployment, Volume: v.Name}, held.Engine)
	if why := c.revertedObjection(ctx, w, deployment, v, held, listed.own); why != "" {
		return errors.New(why)
	}
	result := targetChecked
	if listed.report.Listing.At.IsZero() {
		result = targetUnread
	}
	c.setTargetCheck(held.Engine, result)
	return ctx.Err()
}

// revertedObjection returns why a copy must wait if one of its own backups is newer than its mark, or "".
func (c *copyChecker) revertedObjection(ctx context.Context, w *cluster.Witness, deployment string, v *desired.Volume, held *cluster.Volume, own []cluster.CopyBackup) string {
	synced := c.syncedAt(ctx, held)
	for _, b := range slices.Backward(own) {
		if b.Engine == held.Engine && b.Generation >= held.Generation && !synced.IsZero() && b.At.After(synced) {
			return w.RevertedObjection(deployment, v, held, b.At)
		}
	}
	return ""
}

// checkReplaced returns an error if a volume's backups show that another copy has replaced this node's
// copy, and this node does not know that yet. That happens if the node is cut off from the cluster but
// can reach the target.
func checkReplaced(snapshot Snapshot, view *cluster.View, node string, r *backupRun, own []BackupInfo) error {
	volumes := snapshot.Volumes()
	record, _ := snapshot.Backup(r.name.Deployment, r.name.Volume)
	known := latest(record.Saved, r.volume.IgnoreBackups.Add(time.Second))
	for i := range volumes {
		if v := &volumes[i]; v.Node == node && v.Engine == r.engine {
			known = latest(known, v.CreatedAt)
		}
	}
	for _, b := range own {
		moved := b.Engine == r.engine && b.Generation > r.generation
		restored := b.Engine != r.engine && b.Engine != "" &&
			!slices.ContainsFunc(volumes, func(v cluster.Volume) bool { return v.Engine == b.Engine }) &&
			!slices.ContainsFunc(view.GiveUps, func(g cluster.GiveUp) bool { return g.Volume == b.Engine })
		if (moved || restored) && b.At.After(known) {
			return errors.New("the backup was discarded, because another copy has replaced this node's copy, and was backed up at " + b.At.UTC().Format(time.RFC3339))
		}
	}
	return nil
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
