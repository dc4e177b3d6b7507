package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

// runSet saves the volumes of a set. For each volume, it then verifies the backup, applies
// retention, and reports the result.
func (k *backupKeeper) runSet(ctx context.Context, set backupSet) {
	began := time.Now()
	for i, result := range k.save(ctx, set) {
		r := set.runs[i]
		b := r.before
		b.Listing = cluster.BackupListing{}
		b.Deployment, b.Volume, b.Began = r.name.Deployment, r.name.Volume, began
		if result.err == nil || b.Saved.IsZero() || b.Target == r.target.Name {
			b.Target = r.target.Name
		} else { // the record still describes the backups in the previous target
			result.err = fmt.Errorf("new target %s: %w", r.target.Name, result.err)
		}
		if result.err == nil {
			result.err = k.complete(ctx, r, &result.saved, &b)
		}
		b.Problem, b.Ended = engine.ErrorReason(result.err), time.Now()
		k.finish(ctx, r, b)
	}
}

// save saves the volumes of a set, and returns the results in the order of its runs.
func (k *backupKeeper) save(ctx context.Context, set backupSet) (results []saveResult) {
	var result saveResult
	for _, r := range set.runs {
		if r.isStateBackup() {
			continue
		}
		// The record of a copy that was found after a recovery can have a lower generation than its data.
		if mark, err := k.Data.VolumeMark(ctx, r.engine); err == nil {
			r.generation = max(r.generation, mark.Generation)
		}
		if err := k.checker.checkBeforeBackup(ctx, r.engine); err != nil {
			return slices.Repeat([]saveResult{{err: err}}, set.due) // its backup would hide the newer data
		}
	}
	defer func() {
		saved := slices.ContainsFunc(results, func(r saveResult) bool { return r.err == nil })
		for _, r := range set.runs {
			if !r.isStateBackup() {
				k.checker.markSaved(context.WithoutCancel(ctx), r.engine, saved)
			}
		}
	}()
	switch r := set.runs[0]; {
	case r.isStateBackup():
		result.saved, result.err = k.saveState(ctx, r)
	case r.volume.Backup.Dump != nil:
		result.saved, result.err = k.saveDump(ctx, r, r.contents())
	case r.volume.Backup.Pause:
		return k.savePaused(ctx, set)
	default:
		result.saved, result.err = k.saveFiles(ctx, r, r.contents())
	}
	return []saveResult{result}
}

// contents returns the options for saving a run's backup.
func (r *backupRun) contents() Contents {
	return Contents{Repair: r.before.Unproved != "", Engine: r.engine, Branch: r.branch, Generation: r.generation, KeepUntil: r.keepUntil, Reason: r.reason, Pending: r.markPending}
}

func (k *backupKeeper) saveFiles(ctx context.Context, r *backupRun, contents Contents) (saved BackupInfo, err error) {
	if contents.Directory, err = k.Data.VolumePath(ctx, r.engine); err != nil {
		return BackupInfo{}, fmt.Errorf("volume %s: %w", r.engine, err)
	}
	k.checker.markSaving(ctx, r.engine)
	saved, err = k.Archive.Save(ctx, r.target, r.name, contents)
	if errors.Is(err, ErrBackupDamaged) && !contents.Repair { // the previous backup is damaged
		contents.Repair = true
		k.checker.markSaving(ctx, r.engine)
		return k.Archive.Save(ctx, r.target, r.name, contents)
	}
	return saved, err
}

// complete finishes a backup that was just saved. It verifies the backup if a verification is due,
// then applies retention, and updates the backup record b.
func (k *backupKeeper) complete(ctx context.Context, r *backupRun, saved *BackupInfo, b *cluster.Backup) error {
	h, err := k.readHistory(ctx, r)
	if err == nil && !r.isStateBackup() {
		if err := checkReplaced(k.State.Read(), k.Views.View(), k.cfg.Node, r, h.own); err != nil {
			return cmp.Or(k.Archive.Remove(ctx, r.target, r.name, []string{saved.ID}), err)
		}
	}
	b.Saved, b.Size, b.Added, b.Repository, b.Place = saved.At, saved.Size, saved.Added, saved.Repository, saved.Place
	b.Folder = saved.Folder
	if isInFuture(b.Proved, saved.At) {
		b.Proved = time.Time{}
	}
	b.Warnings = k.inspectSource(ctx, r, saved)
	if err == nil && !slices.ContainsFunc(h.own, func(o BackupInfo) bool { return o.ID == saved.ID }) {
		err = cmp.Or(h.incomplete, fmt.Errorf("the new backup is missing from the listing of target %s", r.target.Name))
	}
	if err != nil {
		if w := r.before.Warning(cluster.BackupShrank); w != nil {
			b.Warnings = append(b.Warnings, *w)
		}
		entry := cluster.BackupEntry{At: saved.At, Size: saved.Size, Branch: r.branch, KeepUntil: r.keepUntil, Reason: r.reason}
		if r.markPending {
			entry.Verification = cluster.VerificationPending
		}
		b.SetEntries(append(slices.Clone(r.before.Listed()), entry), time.Now())
		return fmt.Errorf("the backup was saved, but not verified: %w", err)
	}
	if h.incomplete != nil {
		b.Warnings = append(b.Warnings, cluster.BackupWarning{
			Kind: cluster.BackupOlderUnlisted, Message: "older backups could not be listed: " + engine.ErrorReason(h.incomplete),
			Remedy: "they cannot be restored or deleted until that is fixed; see docs/operate/troubleshooting.md#older-backups-cannot-be-read",
		})
	}
	b.Proved = time.Time{} // recomputed, because an earlier release may have deleted the verified backup
	if verified := newestVerified(h.before(saved.At)); verified != nil {
		b.Proved = verified.At
	}
	saved.Verification = cluster.NotVerified
	if r.verificationDue(h, saved, b.Proved) {
		saved.Verification = k.verify(ctx, r, saved, b)
	}
	if saved.Verification != cluster.NotVerified || r.markPending {
		h.own[slices.IndexFunc(h.own, func(o BackupInfo) bool { return o.ID == saved.ID })].Verification = saved.Verification
		h.unstored = append(h.unstored, *saved)
		k.mu.Lock()
		k.verified[r.name] = *saved
		k.mu.Unlock()
	}
	b.Warnings = append(b.Warnings, h.checkGaps(saved)...)
	if !r.isStateBackup() { // the state shrinks whenever its log is compacted
		previous := r.before.Warnings
		for _, earlier := range h.before(saved.At) {
			if earlier.At.After(r.before.Saved) { // this backup's report was lost, so repeat its check
				previous = h.checkShrinkage(&earlier, previous)
			}
		}
		b.Warnings = append(b.Warnings, h.checkShrinkage(saved, previous)...)
	}
	err = k.applyRetention(ctx, r, h)
	b.SetEntries(h.entries(r.name), time.Now())
	return err
}

// verificationDue reports whether a new backup must be verified. verifiedAt is the time of the
// newest verified backup.
func (r *backupRun) verificationDue(h *backupHistory, saved *BackupInfo, verifiedAt time.Time) bool {
	switch {
	case r.before.Unproved != "" || r.before.Warning(cluster.BackupNotVerified) != nil || r.reason != "":
		return true
	case r.isStateBackup():
		return saved.At.Sub(verifiedAt) >= verifyStateInterval
	}
	// Count the backups since the last verification. Retention may have deleted some of them, so
	// also count the scheduled times in that period, and use the larger number.
	schedule, at, scheduled := &r.volume.Backup.Schedule, verifiedAt, 0
	for ; scheduled < r.volume.Backup.Every; scheduled++ {
		if at = schedule.Next(at); verifiedAt.IsZero() || at.IsZero() || at.After(saved.At) {
			break
		}
	}
	listed := len(h.before(saved.At)) - len(h.before(verifiedAt.Add(time.Nanosecond))) + 1
	return verifiedAt.IsZero() || max(listed, scheduled) >= r.volume.Backup.Every
}

// verify verifies a backup and records the outcome in b. It returns NotVerified if the verification
// could not run.
func (k *backupKeeper) verify(ctx context.Context, r *backupRun, saved *BackupInfo, b *cluster.Backup) cluster.Verification {
	verify := k.scratch.verify
	if r.isStateBackup() {
		verify = k.verifyState
	}
	b.Unproved = ""
	switch err := verify(ctx, r, saved); {
	case err == nil && r.volume.Backup.Check != nil:
		b.Proved = saved.At
		return cluster.VerifiedChecked
	case err == nil:
		b.Proved = saved.At
		return cluster.VerifiedReadBack
	case isBadBackup(err) && ctx.Err() == nil:
		b.Unproved = engine.ErrorReason(err)
		return cluster.VerificationFailed
	default:
		b.Warnings = append(b.Warnings, cluster.BackupWarning{
			Kind: cluster.BackupNotVerified, Message: "the verification could not run: " + engine.ErrorReason(err),
			Remedy: "fix the cause, and the next backup will be verified",
		})
		return cluster.NotVerified
	}
}

// applyRetention stores new verification results, then deletes expired backups from the repository
// and from h.
func (k *backupKeeper) applyRetention(ctx context.Context, r *backupRun, h *backupHistory) error {
	for _, b := range h.unstored {
		if err := k.Archive.SetVerification(ctx, r.target, b.ID, b.Verification); err != nil {
			return fmt.Errorf("the backup was saved, but storing a verification result failed: %w", err)
		}
	}
	expired := h.expired(r.volume.Backup.Keep, time.Now())
	// A replaced copy on a node that is cut off may have made a later backup.
	own := slices.DeleteFunc(slices.Clone(h.own), func(b BackupInfo) bool { return b.Engine != r.engine || b.Generation != r.generation })
	if newest := newestVerified(own); newest != nil && !h.unconfirmed[newest.ID] {
		expired = slices.DeleteFunc(expired, func(id string) bool { return id == newest.ID })
	}
	var err error
	for _, name := range h.names {
		var ids []string
		for _, b := range h.own {
			if b.Name == name && slices.Contains(expired, b.ID) {
				ids = append(ids, b.ID)
			}
		}
		err = cmp.Or(err, k.Archive.Remove(ctx, r.target, name, ids))
	}
	// Drop the expired backups from the history even after an error. They may already be deleted,
	// so a failover must not choose them.
	h.own = slices.DeleteFunc(h.own, func(b BackupInfo) bool { return slices.Contains(expired, b.ID) })
	if err != nil {
		return fmt.Errorf("the backup was saved, but deleting old backups failed: %w", err)
	}
	return nil
}
