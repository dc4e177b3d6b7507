package backup

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// failedBackupWindow is the number of newer backups that must exist before a backup that failed
// verification is deleted. The backup is kept that long because the fault may be in verify.check
// rather than in the data.
const failedBackupWindow = 3

// expiredBackups returns the IDs of the backups that retention deletes. The input is this cluster's
// backups of one volume, oldest first. If the retention policy is the zero value, no backup
// expires.
//
// The newest verified backup never expires, nor does a backup that fullerBackups returns. These
// backups do not count towards the policy's limits:
//   - backups whose KeepUntil has not passed
//   - backups that failed verification
//   - backups dated in the future, because it is unknown which clock was wrong
func expiredBackups(backups []Info, keep desired.BackupKeep, now time.Time) []string {
	if keep == (desired.BackupKeep{}) {
		return nil
	}
	past := slices.DeleteFunc(slices.Clone(backups), func(b Info) bool { return b.At.After(now) })
	kept := map[string]bool{}
	if verified := NewestVerified(past); verified != nil {
		kept[verified.ID] = true
	}
	rules := retentionRules(keep)
	for i, b := range slices.Backward(past) {
		switch {
		case b.Verification == cluster.VerificationFailed:
			// A requested backup is retried until it passes verification. KeepUntil protects only
			// the last of its failed attempts.
			retried := slices.ContainsFunc(past[i+1:], func(later Info) bool { return later.Reason == b.Reason })
			kept[b.ID] = len(past)-i <= failedBackupWindow || b.KeepUntil.After(now) && !retried
		case b.KeepUntil.After(now):
			kept[b.ID] = true
		default:
			for _, rule := range rules {
				if period := rule.period(b.At.UTC()); !rule.seen[period] && len(rule.seen) < rule.count {
					rule.seen[period], kept[b.ID] = true, true
				}
			}
		}
	}
	for _, b := range fullerBackups(past) {
		kept[b.ID] = true
	}
	var expired []string
	for _, b := range past {
		if !kept[b.ID] {
			expired = append(expired, b.ID)
		}
	}
	return expired
}

// fullerBackups returns the backups that have fewer Gaps than every newer backup, newest first.
// They may hold the last copy of a part of the cluster's history. The input is ordered oldest first.
// The newest backup is never included, and backups that failed verification are ignored.
func fullerBackups(backups []Info) (fuller []Info) {
	fewest := -1
	for _, b := range slices.Backward(backups) {
		switch {
		case b.Verification == cluster.VerificationFailed:
		case fewest < 0:
			fewest = b.Gaps
		case b.Gaps < fewest:
			fuller, fewest = append(fuller, b), b.Gaps
		}
	}
	return fuller
}

// retentionRule keeps one backup per period, such as a day or a week: the newest backup in that
// period. The field count is the number of recent periods to cover. Periods without a backup are
// skipped, so an outage does not expire old backups.
type retentionRule struct {
	count  int
	period func(time.Time) string
	seen   map[string]bool
}

func retentionRules(keep desired.BackupKeep) []retentionRule {
	by := func(count int, layout string) retentionRule {
		return retentionRule{count, func(at time.Time) string { return at.Format(layout) }, map[string]bool{}}
	}
	return []retentionRule{
		by(keep.Last, time.RFC3339Nano), by(keep.Hourly, "2006-01-02 15"), by(keep.Daily, time.DateOnly),
		{keep.Weekly, func(at time.Time) string { return fmt.Sprint(at.ISOWeek()) }, map[string]bool{}},
		by(keep.Monthly, "2006-01"), by(keep.Yearly, "2006"),
	}
}

// NewestVerified returns the last backup that passed verification, or nil.
func NewestVerified(backups []Info) *Info {
	for i := range slices.Backward(backups) {
		if backups[i].Verification.Passed() {
			return &backups[i]
		}
	}
	return nil
}
