package archive

import (
	"fmt"
	"slices"
	"time"

	"github.com/kopia/kopia/repo/manifest"
	"github.com/kopia/kopia/snapshot"
)

// Keep says which snapshots of a source stay: the last ones, and the newest of each of so many
// hours, days, weeks, months and years, in UTC, that have one. The zero value keeps all.
type Keep struct{ Last, Hourly, Daily, Weekly, Monthly, Yearly int }

// rule keeps the newest snapshot of each of so many periods.
type rule struct {
	periods int
	period  func(*snapshot.Manifest) string
}

// rules are those of k that keep something.
func (k Keep) rules() []rule {
	by := func(layout string) func(*snapshot.Manifest) string {
		return func(m *snapshot.Manifest) string { return m.StartTime.ToTime().UTC().Format(layout) }
	}
	return slices.DeleteFunc([]rule{
		{k.Last, func(m *snapshot.Manifest) string { return string(m.ID) }},
		{k.Hourly, by("2006-01-02 15")},
		{k.Daily, by(time.DateOnly)},
		{k.Weekly, func(m *snapshot.Manifest) string { return fmt.Sprint(m.StartTime.ToTime().UTC().ISOWeek()) }},
		{k.Monthly, by("2006-01")},
		{k.Yearly, by("2006")},
	}, func(r rule) bool { return r.periods <= 0 })
}

// expired returns the snapshots that k does not keep, judged for each source by itself. One that
// is dated after now stays and counts for no rule: either clock may be the wrong one.
//
// kopia's own policy counts back from the newest snapshot, so that a single one from a clock that
// was ahead, or the first after a long pause, ends all others.
func (k Keep) expired(all []*snapshot.Manifest, now time.Time) []manifest.ID {
	rules := k.rules()
	if len(rules) == 0 {
		return nil
	}
	past := slices.DeleteFunc(slices.Clone(all), func(m *snapshot.Manifest) bool { return m.StartTime.ToTime().After(now) })
	var ids []manifest.ID
	for _, group := range snapshot.GroupBySource(past) {
		newestFirst := snapshot.SortByTime(group, true)
		kept := map[manifest.ID]bool{}
		for _, r := range rules {
			r.mark(newestFirst, kept)
		}
		for _, m := range newestFirst {
			if !kept[m.ID] && len(m.Pins) == 0 {
				ids = append(ids, m.ID)
			}
		}
	}
	return ids
}

func (r rule) mark(newestFirst []*snapshot.Manifest, kept map[manifest.ID]bool) {
	seen := map[string]bool{}
	for _, m := range newestFirst {
		if period := r.period(m); !seen[period] && len(seen) < r.periods {
			seen[period], kept[m.ID] = true, true
		}
	}
}
