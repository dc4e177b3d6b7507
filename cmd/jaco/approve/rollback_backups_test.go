package approve

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
)

func TestRollbackNamesTheBackupBeforeTheRelease(t *testing.T) {
	saved := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	notes := updateBackupNotes(&status.Deployment{Name: "shop", Target: "bad"}, []status.BackupRequest{
		{Deployment: "shop", Volume: "data", Revision: "bad", SavedAt: &saved},
		{Deployment: "shop", Volume: "files", Revision: "earlier", SavedAt: &saved},
		{Deployment: "blog", Volume: "data", Revision: "bad", SavedAt: &saved},
	})
	if len(notes) != 1 || !strings.Contains(notes[0], "damaged data, restore its backup of 2027-01-01 12:00:00") {
		t.Errorf("the notes are %q", notes)
	}
}
