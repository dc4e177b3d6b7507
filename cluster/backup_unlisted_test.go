package cluster

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// TestUnlistedBackupIsNotMissing checks that a record with an incomplete list rules out no backup.
func TestUnlistedBackupIsNotMissing(t *testing.T) {
	record := Backup{Target: "nas", Saved: start, Kept: []time.Time{start}, Entries: []BackupEntry{{At: start}}}
	older := &desired.VolumeRestore{At: start.Add(-time.Hour)}
	if record.MissingBackup(older, "nas", "self", start) == nil {
		t.Fatal("a complete record does not rule out an older backup")
	}
	record.Warnings = []BackupWarning{{Kind: BackupOlderUnlisted}}
	if err := record.MissingBackup(older, "nas", "self", start); err != nil {
		t.Errorf("an incomplete record rules out an older backup: %v", err)
	}
}
