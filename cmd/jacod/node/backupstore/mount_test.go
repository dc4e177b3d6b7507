//go:build !race

package backupstore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestUnmountedTargetIsRefused(t *testing.T) {
	f := newArchiveFixture(t)
	expectRefusal := func(err error) {
		t.Helper()
		if !errors.Is(err, backup.ErrTargetUnavailable) || !strings.Contains(err.Error(), "backup.targets.nas.local") {
			t.Fatalf("got %v, want a refusal that names the field local", err)
		}
	}
	f.target.Local = false
	_, err := f.save()
	expectRefusal(err)
	if entries, _ := os.ReadDir(f.nas); len(entries) > 0 {
		t.Errorf("the refused backup wrote %v into the mount point", entries)
	}

	// Release 0.8.0 wrote to such a target. Its backups stay readable.
	f.target.Local = true
	saved, err := f.save()
	f.must(err)
	f.target.Local = false
	_, err = f.save()
	expectRefusal(err)
	var restored strings.Builder
	f.must(f.Restore(t.Context(), f.target, saved.ID, backup.Destination{Stream: &restored}))
	if restored.String() != "dump" {
		t.Errorf("restored %q", restored.String())
	}

	mounted := rig.MountedDir(t)
	f.target.Path = filepath.Join(mounted, "jaco")
	f.records = nil
	_, err = f.Save(t.Context(), f.target, archivedVolume, backup.Contents{Directory: mounted})
	expectRefusal(err)
	_, err = f.save()
	f.must(err)
}
