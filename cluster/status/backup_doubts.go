package status

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// Doubt is a reason why a restore of the selected backup may not return the data that the user wants. The restore
// command, the plan and status print the same doubts.
type Doubt struct {
	Text string // a clause in lower case
	// Instead is the time of an earlier backup to which the doubt does not apply, or zero. InsteadName describes that
	// backup. If it exists, the restore command has no default.
	Instead     time.Time
	InsteadName string
}

// Doubts returns the doubts about restoring one of the listed backups. The parameter isLatest is true if the user has
// named no time.
func (s *Backup) Doubts(chosen *BackupEntry, isLatest bool) (doubts []Doubt) {
	if s.MissingAfter != nil && chosen.At.After(*s.MissingAfter) {
		doubts = append(doubts, Doubt{
			Text:        "URLs went missing after " + doubtTime(*s.MissingAfter) + ", so the backup may not have their data",
			Instead:     s.newestGood(func(e *BackupEntry) bool { return !e.At.After(*s.MissingAfter) }).At,
			InsteadName: "the last backup from before that",
		})
	}
	if chosen.OtherCopy {
		doubts = append(doubts, Doubt{
			Text:        "the backup is of another copy than the one in use, so earlier writes may be missing too",
			Instead:     s.newestGood(func(e *BackupEntry) bool { return !e.OtherCopy }).At,
			InsteadName: "the last backup of the current data",
		})
	}
	for _, w := range s.Warnings {
		larger := s.newestGood(func(e *BackupEntry) bool { return e.At.Equal(w.Baseline) && !e.OtherCopy })
		hasShrunk := chosen.At.After(larger.At) && chosen.Size < larger.Size/2
		if w.Kind == cluster.BackupShrank && hasShrunk {
			doubts = append(doubts, Doubt{Text: w.Message, Instead: larger.At, InsteadName: "the last backup from before that"})
		}
	}
	if !isLatest {
		return doubts
	}
	isNewer := func(e BackupEntry) bool { return e.Cluster == chosen.Cluster && e.At.After(chosen.At) }
	if i := slices.IndexFunc(s.Entries, isNewer); i >= 0 {
		doubts = append(doubts, Doubt{Text: "this skips the newer backup of " + doubtTime(s.Entries[i].At) +
			" (verification: " + s.Entries[i].Verification.Describe() + ")"})
	}
	// A new copy is backed up at once, so its backup is the newest even if its data is much older.
	previous := s.newestGood(func(e *BackupEntry) bool { return e.At.Before(chosen.At) })
	if previous.OtherCopy && !chosen.OtherCopy {
		doubts = append(doubts, Doubt{Text: "the backup is the first since the service switched copies, " +
			"and lacks the writes that the previous copy's backup of " + doubtTime(previous.At) + " has"})
	}
	return doubts
}

// newestGood returns this cluster's newest good backup that matches, or a zero entry.
func (s *Backup) newestGood(matches func(*BackupEntry) bool) BackupEntry {
	for _, e := range s.Entries {
		if e.Cluster == "" && !e.Verification.Doubtful() && matches(&e) {
			return e
		}
	}
	return BackupEntry{}
}

func doubtTime(at time.Time) string { return at.UTC().Format(time.DateTime) + " UTC" }
