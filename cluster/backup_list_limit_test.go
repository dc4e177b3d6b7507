package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// TestFullListReachesBack lists a week of backups every five minutes, and a year of daily backups.
func TestFullListReachesBack(t *testing.T) {
	now := time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)
	var all []BackupEntry
	for at := now; at.After(now.AddDate(0, 0, -7)); at = at.Add(-5 * time.Minute) {
		all = append(all, BackupEntry{At: at, Branch: 2})
	}
	ofOtherCopy := BackupEntry{At: now.Add(-50*time.Hour - time.Second), Branch: 1}
	all = append(all, ofOtherCopy)
	for day := 8; day < 365; day++ {
		all = append(all, BackupEntry{At: now.AddDate(0, 0, -day), Branch: 2})
	}
	b := Backup{Target: "main", Saved: now}
	b.SetEntries(all, now)
	if len(b.Entries) != MaxKeptBackups || !slices.Equal(b.Entries[:24], all[:24]) {
		t.Fatalf("the list lacks recent backups: %v", b.Kept)
	}
	if !slices.Contains(b.Entries, ofOtherCopy) || !slices.Contains(b.Entries, all[len(all)-1]) {
		t.Errorf("the list lacks the other copy's backup or the oldest backup: %v", b.Kept)
	}
	for n := range 12 {
		for layout, at := range map[string]time.Time{time.DateOnly: now.AddDate(0, 0, -n), "2006-01": now.AddDate(0, -n, 0)} {
			if !slices.ContainsFunc(b.Kept, func(k time.Time) bool { return k.Format(layout) == at.Format(layout) }) {
				t.Errorf("no backup of %s is listed", at.Format(layout))
			}
		}
	}

	for _, e := range all {
		line := &desired.VolumeRestore{At: e.At.Truncate(time.Minute), Started: e.At, Exact: true}
		if err := b.MissingBackup(line, "main", "self", now); err != nil {
			t.Fatalf("the stored backup of %s is refused: %v", e.At, err)
		}
		if MayOmit(b.Entries, line, "self") == slices.Contains(b.Entries, e) {
			t.Fatalf("MayOmit is wrong for the backup of %s", e.At)
		}
	}
	mistyped := &desired.VolumeRestore{At: now.Add(-time.Minute), Started: now.Add(-time.Minute), Exact: true}
	if b.MissingBackup(mistyped, "main", "self", now) == nil {
		t.Error("a recent time without a backup is accepted")
	}
}
