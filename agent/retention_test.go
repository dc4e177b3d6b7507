package agent

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// agedBackups returns backups a, b, c and so on, started the given numbers of hours before now.
func agedBackups(now time.Time, hours ...int) []SavedData {
	var all []SavedData
	for i, h := range hours {
		all = append(all, SavedData{ID: string(rune('a' + i)), At: now.Add(-time.Duration(h)*time.Hour - time.Duration(i)*time.Second)})
	}
	return all
}

func TestExpiredBackups(t *testing.T) {
	const day = 24
	now := time.Date(2026, 12, 20, 23, 50, 0, 0, time.UTC)
	steady := agedBackups(now, 0, 0, 1, 2, 3, day, day+1, 2*day, 7*day, 14*day, 31*day, 62*day, 365*day, 730*day)
	paused := agedBackups(now, 0, 300*day, 301*day, 302*day)
	early := agedBackups(now, -400*day, 0, day, 2*day, 3*day)
	for _, test := range []struct {
		name string
		all  []SavedData
		keep desired.BackupKeep
		want string
	}{
		{"no rule", steady, desired.BackupKeep{}, "abcdefghijklmn"},
		{"last", steady, desired.BackupKeep{Last: 3}, "abc"},
		{"more than there are", steady, desired.BackupKeep{Last: 100}, "abcdefghijklmn"},
		{"hours", steady, desired.BackupKeep{Hourly: 4}, "acde"},
		{"days", steady, desired.BackupKeep{Daily: 3}, "afh"},
		{"weeks", steady, desired.BackupKeep{Weekly: 3}, "aij"},
		{"months", steady, desired.BackupKeep{Monthly: 3}, "akl"},
		{"years", steady, desired.BackupKeep{Yearly: 2}, "am"},
		{"several rules", steady, desired.BackupKeep{Last: 1, Daily: 2, Monthly: 2}, "afk"},
		{"a negative number", steady, desired.BackupKeep{Last: -1, Daily: 1}, "a"},
		{"only a negative number", paused, desired.BackupKeep{Last: -1}, "abcd"},
		{"days without one do not count", paused, desired.BackupKeep{Daily: 3}, "abc"},
		{"one from the future is not the last", early, desired.BackupKeep{Last: 1}, "ab"},
		{"one from the future takes no day", early, desired.BackupKeep{Daily: 3}, "abcd"},
		{"this clock is behind all others", agedBackups(now, -2*day, -day, 0, 1), desired.BackupKeep{Last: 1}, "abc"},
	} {
		var kept strings.Builder
		expired := expiredBackups(test.keep, test.all, now)
		for _, m := range test.all {
			if !slices.Contains(expired, m.ID) {
				kept.WriteString(m.ID)
			}
		}
		if kept.String() != test.want {
			t.Errorf("%s: %+v keeps %s, want %s", test.name, test.keep, kept.String(), test.want)
		}
	}
}
