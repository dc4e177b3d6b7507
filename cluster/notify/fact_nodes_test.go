package notify

import (
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

func TestReturningNodeNamesHiddenWrites(t *testing.T) {
	backup := time.Date(2026, 3, 1, 3, 15, 0, 0, time.UTC)
	volume := func(node, engine string, used time.Duration) status.Volume {
		return status.Volume{Node: node, Engine: engine, Deployment: "shop", Name: "data", UsedAt: new(backup.Add(used))}
	}
	live := volume("n2", "jaco_shop_data.2", 2*time.Hour)
	live.Live, live.Origin, live.AsOf = true, cluster.OriginBackup, &backup
	in := &input{status: &status.Status{Volumes: []status.Volume{
		volume("n1", "jaco_shop_data", -time.Hour),
		volume("n3", "jaco_shop_data.0", -time.Hour),
		volume("n1", "jaco_shop_data.1", -time.Minute), // n1 was cut off before it made the backup
		live,
	}}}
	for node, want := range map[string]int{"n1": 1, "n2": 0, "n3": 0} {
		text := livenessFact(in, &cluster.Node{Name: node, State: cluster.NodeReady}).notice.Text
		named := strings.Count(text, "Its volume jaco_shop_data.1 may have writes since 2026-03-01 03:15:00 UTC")
		if named != want || strings.Count(text, "\n") != want {
			t.Errorf("the message about %s is %q, want %d volumes", node, text, want)
		}
	}
}

// TestFullDiskCommandFindsTheFile runs the printed command on a directory in place of the root file system.
func TestFullDiskCommandFindsTheFile(t *testing.T) {
	root := t.TempDir()
	for name, size := range map[string]int{"debug.log": 24 << 20, "small.log": 1 << 10} {
		content := make([]byte, size)
		_, _ = rand.Read(content) // it returns no error; a file system may compress zeros
		if err := os.WriteFile(filepath.Join(root, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, cause := range []cluster.NodeCause{cluster.NodeDiskLow, cluster.NodeDiskFull} {
		command := diskFact(&cluster.Node{Name: "n1", Cause: cause}).notice.Command
		command = strings.Replace(command, " / /var/lib/docker /var/lib/jaco ", " "+status.ShellQuote(root)+" ", 1)
		out, err := exec.CommandContext(t.Context(), "sh", "-c", command).Output()
		if err != nil || !strings.Contains(string(out), "debug.log") || strings.Contains(string(out), "small.log") {
			t.Errorf("%s: %q: %v\n%s", cause, command, err, out)
		}
	}
}
