package agent

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// retentionRule keeps the newest backup in each of the most recent periods that have a backup.
type retentionRule struct {
	periods int
	period  func(*SavedData) string
}

// retentionRules returns the rules that keep at least one backup. Periods are in UTC.
func retentionRules(k desired.BackupKeep) []retentionRule {
	by := func(layout string) func(*SavedData) string {
		return func(b *SavedData) string { return b.At.UTC().Format(layout) }
	}
	return slices.DeleteFunc([]retentionRule{
		{k.Last, func(b *SavedData) string { return b.ID }},
		{k.Hourly, by("2006-01-02 15")},
		{k.Daily, by(time.DateOnly)},
		{k.Weekly, func(b *SavedData) string { return fmt.Sprint(b.At.UTC().ISOWeek()) }},
		{k.Monthly, by("2006-01")},
		{k.Yearly, by("2006")},
	}, func(r retentionRule) bool { return r.periods <= 0 })
}

// expiredBackups returns the IDs of the backups of one volume that no rule keeps. Without rules,
// nothing expires. A backup dated after now is kept and counts for no rule, because either clock
// may be the wrong one.
func expiredBackups(keep desired.BackupKeep, all []SavedData, now time.Time) []string {
	rules := retentionRules(keep)
	if len(rules) == 0 {
		return nil
	}
	newestFirst := slices.DeleteFunc(slices.Clone(all), func(b SavedData) bool { return b.At.After(now) })
	slices.SortStableFunc(newestFirst, func(a, b SavedData) int { return b.At.Compare(a.At) })
	kept := map[string]bool{}
	for _, r := range rules {
		r.mark(newestFirst, kept)
	}
	var ids []string
	for i := range newestFirst {
		if id := newestFirst[i].ID; !kept[id] {
			ids = append(ids, id)
		}
	}
	return ids
}

// mark adds the backups that the rule keeps to kept.
func (r retentionRule) mark(newestFirst []SavedData, kept map[string]bool) {
	seen := map[string]bool{}
	for i := range newestFirst {
		b := &newestFirst[i]
		if period := r.period(b); !seen[period] && len(seen) < r.periods {
			seen[period], kept[b.ID] = true, true
		}
	}
}
