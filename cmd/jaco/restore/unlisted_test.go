package restore

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

// TestRestoreOfUnlistedBackup selects backups of a volume whose list is full. It has a backup for every second hour.
func TestRestoreOfUnlistedBackup(t *testing.T) {
	const other = "0123456789abcdef"
	for flags, want := range map[backupFlags]string{
		{time: "2026-11-01T03:15:02"}:              `{backup: "2026-11-01T03:15:02", exact: true, from: main}`,
		{time: "2026-11-19T03:15"}:                 `{backup: "2026-11-19T03:15", from: main}`,
		{time: "2026-11-19T02:00:00"}:              `{backup: "2026-11-19T02:00:00", exact: true, from: main}`,
		{time: "2026-11-23T03:15"}:                 `{backup: "2026-11-23T02:00:00", exact: true, from: main}`,
		{time: "2026-11-23T03:15:02"}:              "no good backup matches",
		{time: "2026-11-01T03:15", cluster: other}: `{backup: "2026-11-01T03:15", from: main, cluster: "` + other + `"}`,
	} {
		f := newRestoreFixture(t, "", map[string]string{"compose.yaml": restoreCompose})
		b := &f.status.Backups[0]
		b.Entries = nil
		for i := range time.Duration(cluster.MaxKeptBackups) {
			b.Entries = append(b.Entries, status.BackupEntry{At: noon.Add(-2 * i * time.Hour)})
			if i < 16 {
				b.Entries = append(b.Entries, status.BackupEntry{At: noon.Add(-2 * i * time.Hour), Cluster: other})
			}
		}
		out, err := f.restore("shop/data", flags)
		if err != nil {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%+v: %v; want %s", flags, err, want)
			}
			continue
		}
		if got := f.compile("").Volume("data").Restore.Setting(); got != want {
			t.Errorf("%+v: the line is %s, want %s", flags, got, want)
		}
		if isListed := strings.Contains(want, "T02:00:00"); strings.Contains(out, "was not checked") == isListed {
			t.Errorf("%+v: the output is:\n%s", flags, out)
		}
	}
}
