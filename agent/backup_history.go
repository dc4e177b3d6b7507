package agent

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// backupHistory lists the backups of one volume in its repository, under its present and former
// names. Both lists are ordered oldest first.
type backupHistory struct {
	own     []SavedData
	foreign []SavedData // made by other clusters
	// unstored are the own backups whose verification result is known only from a backup record.
	unstored []SavedData
}

// readHistory lists a volume's backups, and adds the results and holds that only backup records have.
func (k *backupKeeper) readHistory(ctx context.Context, r *backupRun) (*backupHistory, error) {
	snapshot := k.State.Read()
	names := []DataName{r.name}
	if !r.ofState() {
		names = k.Views.View().InForce(snapshot.DeploymentStatuses()).BackupNames(snapshot.Backups(), r.name.Deployment, r.name.Volume)
	}
	h := &backupHistory{}
	for _, name := range names {
		all, err := k.Archive.List(ctx, r.target, name)
		if err != nil {
			return nil, fmt.Errorf("list the backups of %s: %w", name, err)
		}
		former, _ := snapshot.Backup(name.Deployment, name.Volume)
		for _, b := range all {
			b.Name = name
			if b.Cluster != k.cfg.Cluster {
				h.foreign = append(h.foreign, b)
				continue
			}
			stored := b.Verification
			b.completeFrom(&r.before)
			if name != r.name {
				b.completeFrom(&former)
			}
			h.own = append(h.own, b)
			// Before FormatLineage, Unproved may also mean that the verification could not run.
			if b.Verification != stored && (b.Verification.Passed() || snapshot.Format() >= cluster.FormatLineage) {
				h.unstored = append(h.unstored, b)
			}
		}
	}
	byTime := func(a, b SavedData) int { return a.At.Compare(b.At) }
	slices.SortStableFunc(h.own, byTime)
	slices.SortStableFunc(h.foreign, byTime)
	return h, nil
}

// completeFrom copies a backup's hold and, if the repository has none, its verification result from a
// record. Releases before FormatLineage stored results only in the record's Proved and Unproved.
func (b *SavedData) completeFrom(record *cluster.Backup) {
	result := cluster.NotVerified
	switch {
	case b.At.Equal(record.Proved):
		result = cluster.VerifiedReadBack
	case b.At.Equal(record.Saved) && record.Unproved != "":
		// Backups between Proved and Saved may never have been verified, and a failed backup is soon deleted.
		result = cluster.VerificationFailed
	}
	for _, e := range record.Entries {
		if e.Cluster == "" && e.At.Equal(b.At) {
			result = e.Verification
			if e.KeepUntil.After(b.KeepUntil) {
				b.KeepUntil = e.KeepUntil
			}
		}
	}
	if b.Verification == cluster.NotVerified {
		b.Verification = result
	}
}

// find returns the own backup that started at the given time, or nil.
func (h *backupHistory) find(at time.Time) *SavedData {
	if i := slices.IndexFunc(h.own, func(b SavedData) bool { return b.At.Equal(at) }); i >= 0 {
		return &h.own[i]
	}
	return nil
}

// before returns the own backups that started before the given time.
func (h *backupHistory) before(at time.Time) []SavedData {
	n, _ := slices.BinarySearchFunc(h.own, at, func(b SavedData, at time.Time) int { return b.At.Compare(at) })
	return h.own[:n]
}

// entries converts the history for the backup record of the volume with the given name.
func (h *backupHistory) entries(name DataName) []cluster.BackupEntry {
	var out []cluster.BackupEntry
	for i, b := range slices.Concat(h.own, h.foreign) {
		e := cluster.BackupEntry{At: b.At, Size: b.Size, Branch: b.Branch, Verification: b.Verification, KeepUntil: b.KeepUntil, Reason: clip(clean(b.Reason), reasonBytes)}
		if i >= len(h.own) {
			e.Cluster = b.Cluster
		}
		if b.Name != name {
			e.FormerName = b.Name.String()
		}
		out = append(out, e)
	}
	return out
}
