package backup

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// agedBackups returns backups a, b, c and so on, started the given numbers of hours before now.
func agedBackups(now time.Time, hours ...int) []Info {
	var all []Info
	for i, h := range hours {
		all = append(all, Info{ID: string(rune('a' + i)), At: now.Add(-time.Duration(h)*time.Hour - time.Duration(i)*time.Second)})
	}
	return all
}

func TestExpiredBackups(t *testing.T) {
	const day = 24
	now := time.Date(2026, 12, 20, 23, 50, 0, 0, time.UTC)
	steady := agedBackups(now, 0, 0, 1, 2, 3, day, day+1, 2*day, 7*day, 14*day, 31*day, 62*day, 365*day, 730*day)
	paused := agedBackups(now, 0, 300*day, 301*day, 302*day)
	early := agedBackups(now, -400*day, 0, day, 2*day, 3*day)
	// marked has one backup per letter, newest first: verified, failed, held, with a hold that
	// ended, or requested, held and failed.
	marked := func(marks string) []Info {
		all := agedBackups(now, make([]int, len(marks))...)
		for i, mark := range marks {
			all[i].Verification = map[rune]cluster.Verification{'v': cluster.VerifiedReadBack, 'f': cluster.VerificationFailed, 'r': cluster.VerificationFailed}[mark]
			all[i].KeepUntil = map[rune]time.Time{'h': now.Add(time.Hour), 'e': now.Add(-time.Hour), 'r': now.Add(time.Hour)}[mark]
			all[i].Reason = map[rune]string{'r': cluster.BeforeUpdate}[mark]
		}
		return all
	}
	withGaps := func(all []Info, gaps ...int) []Info {
		for i := range all {
			all[i].Gaps = gaps[i]
		}
		return all
	}
	for _, test := range []struct {
		name string
		all  []Info
		keep desired.BackupKeep
		want string
	}{
		{"no rule", steady, desired.BackupKeep{}, "abcdefghijklmn"},
		{"last", steady, desired.BackupKeep{Last: 3}, "abc"},
		{"keep exceeds the number of backups", steady, desired.BackupKeep{Last: 100}, "abcdefghijklmn"},
		{"hours", steady, desired.BackupKeep{Hourly: 4}, "acde"},
		{"days", steady, desired.BackupKeep{Daily: 3}, "afh"},
		{"weeks", steady, desired.BackupKeep{Weekly: 3}, "aij"},
		{"months", steady, desired.BackupKeep{Monthly: 3}, "akl"},
		{"years", steady, desired.BackupKeep{Yearly: 2}, "am"},
		{"several rules", steady, desired.BackupKeep{Last: 1, Daily: 2, Monthly: 2}, "afk"},
		{"days without a backup do not count", paused, desired.BackupKeep{Daily: 3}, "abc"},
		{"future-dated backup does not count as the last", early, desired.BackupKeep{Last: 1}, "ab"},
		{"future-dated backup does not count as a daily", early, desired.BackupKeep{Daily: 3}, "abcd"},
		{"unverified backups do not evict the verified one", marked("---vv"), desired.BackupKeep{Last: 1}, "ad"},
		{"failed backup does not count towards keep", marked("fvvv"), desired.BackupKeep{Last: 2}, "abc"},
		{"failed backup does not count as a daily", marked("f--"), desired.BackupKeep{Daily: 7}, "ab"},
		{"failed backups do not pile up", marked("fffffv"), desired.BackupKeep{Last: 9}, "abcf"},
		{"held backup does not count towards keep", marked("hvvh"), desired.BackupKeep{Last: 1}, "abd"},
		{"only the last failed attempt is held", marked("vvvrrr"), desired.BackupKeep{Last: 1}, "ad"},
		{"a hold ends", marked("ve"), desired.BackupKeep{Last: 1}, "a"},
		{"the last backup before each loss of history is kept", withGaps(marked("v-----"), 2, 2, 1, 1, 0, 0), desired.BackupKeep{Last: 1}, "ace"},
		{"a failed backup does not replace the last complete backup", withGaps(marked("v--f-"), 1, 1, 1, 0, 0), desired.BackupKeep{Last: 1}, "ae"},
		{"a repaired history releases older backups", withGaps(marked("v--"), 0, 1, 0), desired.BackupKeep{Last: 1}, "a"},
		{"local clock is behind every backup", agedBackups(now, -2*day, -day, 0, 1), desired.BackupKeep{Last: 1}, "abc"},
	} {
		var kept strings.Builder
		oldestFirst := slices.Clone(test.all)
		slices.Reverse(oldestFirst)
		expired := expiredBackups(oldestFirst, test.keep, now)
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
