package show

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

func TestRenderBackupRequests(t *testing.T) {
	saved := time.Date(2026, 12, 21, 3, 15, 0, 0, time.UTC)
	until := saved.AddDate(0, 0, 14)
	st := &status.Status{BackupRequests: []status.BackupRequest{
		{Deployment: "shop", Volume: "data", Revision: strings.Repeat("ab", 20), Node: "node-1", State: status.BackupRequestFailed, Reason: "the target is full"},
		{Deployment: "shop", Volume: "data", Tag: "backup/shop/1", Signer: "alice", Node: "node-1", State: status.BackupRequestDone, SavedAt: &saved, KeepUntil: &until},
	}}
	var out strings.Builder
	if err := renderBackupRequests(&out, st, true); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"before update abababababab ", "failed", "the target is full", "backup/shop/1", "alice", "done", terminal.TimeText(&until)} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the table lacks %q:\n%s", want, &out)
		}
	}
}
