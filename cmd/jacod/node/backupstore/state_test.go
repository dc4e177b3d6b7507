package backupstore

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/archive"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// TestRestoreChoosesBackup checks which backup a restore request selects.
func TestRestoreChoosesBackup(t *testing.T) {
	at := time.Date(2026, 12, 21, 3, 0, 30, 0, time.UTC)
	saved := func(id, cluster, node string, hours int) archive.Snapshot {
		return archive.Snapshot{ID: id, Source: archive.Source{Cluster: cluster, Deployment: "cluster", Volume: node}, At: at.Add(time.Duration(hours) * time.Hour)}
	}
	all := []archive.Snapshot{saved("a0", "a", "n1", 0), saved("b0", "b", "n2", 0), saved("a1", "a", "n1", 1), saved("a2", "a", "n2", 2), saved("b3", "b", "n2", 3)}
	for name, c := range map[string]struct {
		node    string
		request rpc.RestoreRequest
		want    string
	}{
		"the newest":             {"n1", rpc.RestoreRequest{}, "a1"},
		"of that minute":         {"n1", rpc.RestoreRequest{Before: at.Truncate(time.Minute)}, "a0"},
		"the one that was shown": {"n1", rpc.RestoreRequest{Backup: "a0"}, "a0"},
		"of one cluster":         {"n2", rpc.RestoreRequest{Cluster: "a"}, "a2"},
		"of several clusters":    {"n2", rpc.RestoreRequest{}, "choose one with --cluster a or b"},
		"it is gone":             {"n1", rpc.RestoreRequest{Backup: "a9"}, "no longer exists: run the command again"},
	} {
		got, err := chooseState(all, c.node, &c.request)
		if err == nil && got.ID != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %s, %v, want %s", name, got.ID, err, c.want)
		}
	}
}
