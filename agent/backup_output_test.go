package agent

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// TestOutputOfFailedBackupCommandIsSaved checks that the output reaches the saved logs, and not the cluster's record.
func TestOutputOfFailedBackupCommandIsSaved(t *testing.T) {
	for name, change := range map[string]func(*desired.VolumeBackup){
		"dump":         func(b *desired.VolumeBackup) { commands(b); b.Dump = []string{"fail"} },
		"verification": func(b *desired.VolumeBackup) { commands(b); b.Restore = []string{"fail"} },
	} {
		withBackupDetails(t, keepOne(change), func(w *world) {
			w.kill()
			w.saved = newFakeLogFiles()
			w.start()
			w.advance(time.Hour)
			b := w.backup()
			if reason := b.Problem + b.Unproved; reason == "" || strings.Contains(reason, "asked to fail") {
				t.Errorf("%s: the record has the reason %q", name, reason)
			}
			logs, _ := w.saved.Saved("shop")
			if len(logs) != 1 || logs[0].Replica != "backup-data" || w.saved.texts(logs[0].Container) != "asked to fail" {
				t.Errorf("%s: the saved logs are %+v", name, logs)
			}
		})
	}
}
