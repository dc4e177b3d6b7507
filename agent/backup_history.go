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
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// backupHistory lists the backups of one volume in its repository, under the volume's present and
// former names. The lists own and foreign are ordered oldest first.
type backupHistory struct {
	self    string // this cluster's ID
	own     []BackupInfo
	foreign []BackupInfo // made by other clusters
	// unstored lists this cluster's backups whose verification result is not yet in the repository.
	unstored []BackupInfo
	// unconfirmed is true, by backup ID, if the backup's verification result may come from the
	// cluster's backup record. The leader can forge that record, so such a result is not trusted.
	unconfirmed map[string]bool
	// names are the volume's present and former names.
	names []DataName
	// incomplete is the error that prevented listing some backups, or nil.
	incomplete error
}

// readHistory lists a volume's backups from the repository. It adds the verification results and
// retention holds (KeepUntil) that are stored only in the cluster's backup records.
func (k *backupKeeper) readHistory(ctx context.Context, r *backupRun) (*backupHistory, error) {
	snapshot := k.State.Read()
	view, records := k.Views.View().InForce(snapshot.DeploymentStatuses()), snapshot.Backups()
	all, err := listBackups(ctx, k.Archive, r.target, view, records, r.name)
	// The name may have belonged to a volume that another deployment has taken over, together with its backups.
	all = slices.DeleteFunc(all, func(b BackupInfo) bool { return b.Engine != "" && view.LostTo(r.name.Deployment, b.Engine) != "" })
	if err != nil && !errors.Is(err, ErrListIncomplete) {
		return nil, err
	}
	k.mu.Lock()
	verified := k.verified[r.name]
	k.mu.Unlock()
	h := &backupHistory{self: k.cfg.Cluster, unconfirmed: map[string]bool{}, names: view.BackupNames(records, r.name.Deployment, r.name.Volume), incomplete: err}
	for _, b := range all {
		if b.Cluster != k.cfg.Cluster {
			h.foreign = append(h.foreign, b)
			continue
		}
		stored := b.Verification
		b.completeFrom(&r.before)
		if b.Name != r.name {
			former, _ := snapshot.Backup(b.Name.Deployment, b.Name.Volume)
			b.completeFrom(&former)
		}
		h.own = append(h.own, b)
		// Earlier releases stored neither the engine's name nor a result with a backup.
		legacy := b.Engine == "" && !r.isStateBackup()
		// This process verified the backup, and may have failed to store the result.
		own := b.At.Equal(verified.At) && b.Verification == verified.Verification
		h.unconfirmed[b.ID] = b.Verification != stored && !own || legacy && stored == cluster.VerificationFailed
		// In log formats before FormatRelease3, a recorded failure may only mean that the
		// verification could not run, so such a failure is not copied to the repository.
		if b.Verification != stored && (legacy || own) && (b.Verification.Passed() || snapshot.Format() >= cluster.FormatRelease3) {
			h.unstored = append(h.unstored, b)
		}
	}
	return h, nil
}

// listBackups returns the backups of a volume under its present and former names, oldest first.
//
// Another deployment may have used a former name since, so backups under such a name are included only
// if they were taken from the same Docker volume. Old backups do not record that volume. They are included
// if a signed commit implies the name.
//
// If the error wraps ErrListIncomplete, the result holds the backups that could be listed.
func listBackups(ctx context.Context, archive Archive, target *desired.BackupTarget, view *verified.View, records []cluster.Backup, volume DataName) ([]BackupInfo, error) {
	signed := view.SignedBackupNames(volume.Deployment, volume.Volume)
	var all []BackupInfo
	var incomplete error
	for _, name := range view.BackupNames(records, volume.Deployment, volume.Volume) {
		saved, err := archive.List(ctx, target, name)
		if err != nil {
			if err = fmt.Errorf("list the backups of %s: %w", name, err); !errors.Is(err, ErrListIncomplete) {
				return nil, err
			}
			incomplete = cmp.Or(incomplete, err)
		}
		for _, b := range saved {
			b.Name = name
			if name == volume || b.Engine == "" && slices.Contains(signed, name) ||
				desired.BaseVolume(b.Engine) == desired.BaseVolume(view.Deployments[volume.Deployment].Desired.EngineVolume(volume.Volume)) {
				all = append(all, b)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b BackupInfo) int { return a.At.Compare(b.At) })
	return all, incomplete
}

// expired returns the IDs of this cluster's backups that retention deletes. A verification result
// from a backup record can extend a backup's life, but never shorten it.
func (h *backupHistory) expired(keep desired.BackupKeep, now time.Time) []string {
	confirmed := slices.Clone(h.own)
	for i := range confirmed {
		if h.unconfirmed[confirmed[i].ID] {
			confirmed[i].Verification = cluster.NotVerified
		}
	}
	anyway := expiredBackups(confirmed, keep, now)
	return slices.DeleteFunc(expiredBackups(h.own, keep, now), func(id string) bool { return !slices.Contains(anyway, id) })
}

// completeFrom fills in a backup's details from the cluster's backup record. It copies KeepUntil if
// the record's value is later, and the verification result if the repository stores none. Releases
// before FormatRelease3 stored results only in the record's fields Proved and Unproved.
func (b *BackupInfo) completeFrom(record *cluster.Backup) {
	result := cluster.NotVerified
	switch {
	case b.At.Equal(record.Proved):
		result = cluster.VerifiedReadBack
	case b.At.Equal(record.Saved) && record.Unproved != "":
		// Mark only the newest backup as failed. Earlier backups since the last success may never
		// have been verified, and retention soon deletes a backup that is marked as failed.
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
	if b.Verification == cluster.NotVerified || b.Verification == cluster.VerificationPending && result != cluster.NotVerified {
		b.Verification = result
	}
}

// find returns this cluster's backup that started at the given time, or nil.
func (h *backupHistory) find(at time.Time) *BackupInfo {
	if i := slices.IndexFunc(h.own, func(b BackupInfo) bool { return b.At.Equal(at) }); i >= 0 {
		return &h.own[i]
	}
	return nil
}

// before returns this cluster's backups that started before the given time.
func (h *backupHistory) before(at time.Time) []BackupInfo {
	n, _ := slices.BinarySearchFunc(h.own, at, func(b BackupInfo, at time.Time) int { return b.At.Compare(at) })
	return h.own[:n]
}

// entries converts the history to entries for the cluster's backup record. The parameter name is
// the volume's present name.
func (h *backupHistory) entries(name DataName) []cluster.BackupEntry {
	var out []cluster.BackupEntry
	for _, b := range slices.Concat(h.own, h.foreign) {
		out = append(out, b.entry(name, h.self))
	}
	return out
}

// entry describes a backup for the cluster's backup record. The parameter name is the volume's present
// name, and self is this cluster's ID.
func (b *BackupInfo) entry(name DataName, self string) cluster.BackupEntry {
	e := cluster.BackupEntry{At: b.At, Size: b.Size, Branch: b.Branch, Verification: b.Verification, KeepUntil: b.KeepUntil, Reason: engine.Reason(b.Reason)}
	if b.Cluster != self {
		e.Cluster = b.Cluster
	}
	if b.Name != name {
		e.FormerName = b.Name.String()
	}
	return e
}
