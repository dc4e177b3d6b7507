package backup

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

const (
	// ShrinkHold is how long the last good backup is protected from retention when a newer backup
	// is less than half its size. At most maxShrinkHolds backups of a volume are protected for this
	// reason.
	ShrinkHold     = 7 * 24 * time.Hour
	maxShrinkHolds = 3
	// minShrinkSize is the smallest backup size against which shrinkage is detected.
	minShrinkSize = 1 << 10
)

// CheckShrinkage returns a warning if a new backup is less than half the size of the last good
// backup. It then protects the good backup from retention by setting its KeepUntil. Later backups
// repeat the warning until the size recovers or the protection expires.
func (h *History) CheckShrinkage(saved *Info, previous []cluster.BackupWarning) []cluster.BackupWarning {
	shrankFrom := func(b *Info) bool {
		return b != nil && b.Stream == saved.Stream && b.Size >= minShrinkSize && saved.Size < b.Size/2
	}
	var warned *Info
	if i := slices.IndexFunc(previous, func(w cluster.BackupWarning) bool { return w.Kind == cluster.BackupShrank }); i >= 0 {
		warned = h.find(previous[i].Baseline)
	}
	baseline := lastGood(h.Before(saved.At))
	if shrankFrom(baseline) {
		if until := saved.At.Add(ShrinkHold); until.After(baseline.KeepUntil) {
			baseline.KeepUntil = until
		}
		h.limitShrinkHolds(saved.At)
	} else if baseline = warned; !shrankFrom(baseline) || !baseline.KeepUntil.After(saved.At) {
		return nil
	}
	return []cluster.BackupWarning{{
		Kind: cluster.BackupShrank, Baseline: baseline.At,
		Message: fmt.Sprintf("the backup shrank from %d to %d bytes", baseline.Size, saved.Size),
		Remedy: fmt.Sprintf("if data was lost, restore the backup of %s, which is kept until %s",
			baseline.At.UTC().Format(time.RFC3339), baseline.KeepUntil.UTC().Format(time.RFC3339)),
	}}
}

// lastGood returns the newest verified backup. If no backup is verified, it returns the newest
// backup that has not failed verification, or nil.
func lastGood(backups []Info) *Info {
	if verified := NewestVerified(backups); verified != nil {
		return verified
	}
	for i := range slices.Backward(backups) {
		if backups[i].Verification != cluster.VerificationFailed {
			return &backups[i]
		}
	}
	return nil
}

// limitShrinkHolds clears KeepUntil on all but the newest maxShrinkHolds scheduled backups that
// have it set. Otherwise a volume that is emptied regularly would accumulate protected backups.
func (h *History) limitShrinkHolds(now time.Time) {
	holds := 0
	for i := range slices.Backward(h.Own) {
		if b := &h.Own[i]; b.Reason == "" && b.KeepUntil.After(now) {
			if holds++; holds > maxShrinkHolds {
				b.KeepUntil = time.Time{}
			}
		}
	}
}

// CheckGaps returns a warning if a new backup of the cluster's state lacks a part of the history.
func (h *History) CheckGaps(saved *Info) []cluster.BackupWarning {
	if saved.Gaps == 0 {
		return nil
	}
	warning := cluster.BackupWarning{
		Kind: cluster.BackupLacksHistory, Message: "the backup lacks a part of the cluster's history, because no node has an intact copy",
		Remedy: "repair the history as described in docs/security/audit.md#incomplete-or-damaged-history",
	}
	if fuller := fullerBackups(h.Own); len(fuller) > 0 {
		warning.Baseline = fuller[0].At
		warning.Remedy += fmt.Sprintf("; the backup of %s lacks fewer files, and is kept until then", fuller[0].At.UTC().Format(time.RFC3339))
	}
	return []cluster.BackupWarning{warning}
}
