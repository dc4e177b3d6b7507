package protection

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// This file finds a revert that includes the cluster's state. Only the backup target shows such a revert.

// targetCheck is the result of a copy's last comparison with its backup target.
type targetCheck int

const (
	targetNotChecked targetCheck = iota
	targetUnread
	targetChecked
)

// isUnchecked reports whether a replica has started on a copy while the target could not be read, and the target
// has not been read since.
func (c *copyChecker) isUnchecked(engineName string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.unchecked[engineName]
}

// checkBeforeStart is like checkCopy. Before the first start on an existing copy, it lets the cluster fetch the
// repository, because a reverted cluster does not know the newest backup settings.
func (c *copyChecker) checkBeforeStart(ctx context.Context, engineName string) error {
	if !c.syncedAt(ctx, &cluster.Volume{DockerName: engineName}).IsZero() {
		c.fetchOnce(ctx)
	}
	first := c.targetCheck(engineName) == targetNotChecked
	err := c.checkCopy(ctx, engineName)
	c.mu.Lock()
	defer c.mu.Unlock()
	if first && c.targets[engineName] == targetUnread {
		c.unchecked[engineName] = true
	}
	return err
}

// fetchOnce lets the cluster fetch the repository on its first call. Other calls wait for that fetch, or until their context ends.
func (c *copyChecker) fetchOnce(ctx context.Context) {
	if c.fetchStarted.Swap(true) {
		select {
		case <-c.fetched:
		case <-ctx.Done():
		}
		return
	}
	defer close(c.fetched)
	ctx, cancel := context.WithTimeout(ctx, revertCheckTimeout)
	defer cancel()
	c.fetch(ctx)
}

func (c *copyChecker) targetCheck(engineName string) targetCheck {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.targets[engineName]
}

func (c *copyChecker) setTargetCheck(engineName string, result targetCheck) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.targets[engineName] = result; result == targetChecked {
		delete(c.unchecked, engineName)
	}
}

// checkBeforeBackup is like checkCopy, but always reads the target. A snapshot that includes the memory
// also reverts the result of earlier checks.
func (c *copyChecker) checkBeforeBackup(ctx context.Context, engineName string) error {
	c.setTargetCheck(engineName, targetNotChecked)
	return c.checkCopyWithin(ctx, engineName, backupCheckTimeout)
}

// backupCheckTimeout limits the reading of the target before a backup. Unlike a start, a backup can wait for a slow target.
const backupCheckTimeout = 10 * time.Minute

// endUnchecked records that a backup has succeeded, so that another backup would reveal nothing.
func (c *copyChecker) endUnchecked(engineName string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.unchecked, engineName)
}

// compareWithTarget returns an error if the target has a backup of a copy that is newer than the copy. That
// reveals a revert that included the cluster's state. It reads the target once after jacod starts. An
// unreadable target is no error, because a restart must not depend on it.
func (c *copyChecker) compareWithTarget(ctx context.Context, snapshot Snapshot, held *cluster.Volume, timeout time.Duration) error {
	view := c.lister.views.View()
	deployment, v := backedUpVolume(view, held.DockerName)
	if v == nil || c.targetCheck(held.DockerName) != targetNotChecked {
		return nil
	}
	target, err := backupTargetOf(view, v)
	if err != nil || c.syncedAt(ctx, held).IsZero() {
		return nil //nolint:nilerr // status reports the unknown target
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	w := verified.NewWitness(snapshot, view, time.Now())
	listed := c.lister.readInto(limited, w, target, cluster.DataName{Deployment: deployment, Volume: v.Name}, held.DockerName)
	why := c.revertedObjection(ctx, w, deployment, v, held, listed.own)
	for _, r := range listed.locked {
		// Another cluster that shares the target keeps changing its repository.
		if why == "" && (isRotating(snapshot, view) || c.wasLocked(held.DockerName, false)) && r.Changed.After(c.syncedAt(ctx, held)) && r.Changed.Before(c.started) {
			why = w.LockedObjection(deployment, v, held, target.Name, cluster.BackupListing{Locked: r.Folder, LockedAt: r.Changed})
			c.wasLocked(held.DockerName, true)
		}
	}
	if why != "" {
		c.endUnchecked(held.DockerName)
		return errors.New(why)
	}
	result := targetChecked
	if listed.report.Listing.At.IsZero() {
		result = targetUnread
	}
	c.setTargetCheck(held.DockerName, result)
	return ctx.Err()
}

// wasLocked reports whether this process has ever found, during a rotation, a repository of the volume that no
// password opens. The finding is kept after the rotation ends, because that repository may still hold newer
// backups. If found is true, wasLocked records such a finding first.
func (c *copyChecker) wasLocked(engineName string, found bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if found {
		c.locked[engineName] = true
	}
	return c.locked[engineName]
}

// isRotating reports whether the cluster secret is being rotated in a cluster without environments. Only then
// does a repository that no password opens indicate a revert. For example, a cluster rotates its secret, makes
// backups, and is reverted to the middle of that rotation. It repeats the rotation, gets a different secret, and
// cannot open those backups. In all other cases, such a repository may belong to another cluster.
func isRotating(snapshot Snapshot, view *verified.View) bool {
	secret := snapshot.Secret()
	return len(view.Environments) == 0 && (view.KeyRequests.Secret > secret.Index || secret.OldValid || secret.BackupKeyUnread)
}

// revertedObjection returns why a copy must wait if one of its own backups is newer than its mark, or "".
func (c *copyChecker) revertedObjection(ctx context.Context, w *verified.Witness, deployment string, v *desired.Volume,
	held *cluster.Volume, own []verified.CopyBackup) string {
	synced := c.syncedAt(ctx, held)
	onDisk, _ := c.readMark(ctx, held.DockerName) // x-jaco-home gives a copy a new generation, which the disk gets at its start
	// The backups may be of another replica's copy, if the service had one replica before.
	hasPeer := slices.ContainsFunc(w.Volumes, func(o cluster.Volume) bool {
		return o.DockerName == held.DockerName && o.Node != held.Node && o.State == cluster.VolumePresent && o.Generation == held.Generation
	})
	for _, b := range slices.Backward(own) {
		ofThisCopy := b.Generation > held.Generation ||
			(b.Generation == held.Generation || b.Generation == onDisk.Generation) && (!hasPeer || b.Branch == held.Branch)
		if b.DockerName == held.DockerName && ofThisCopy && !synced.IsZero() && b.At.After(synced) {
			return w.RevertedObjection(deployment, v, held, synced, b)
		}
	}
	return ""
}
