package badinput

import (
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestFullDisk fills the file system of the data directory. Containers must keep running, the node
// must report the problem, and the push must be deployed once space is freed.
func TestFullDisk(t *testing.T) {
	s := stage.New(t, stage.Config{Transport: stage.HTTP, DataSize: 48 << 20})
	web := func(tag string, more string) map[string]string {
		return map[string]string{
			stage.Path("shop"):       stage.Compose(stage.Service{Name: "web", Tag: tag, Replicas: 1}),
			"deployments/shop/notes": more,
			"cluster.yaml":           "sync: {interval: 5s}\n",
		}
	}
	s.Deploy(web("1", ""))
	before := containerIDs(s)

	check(t, s.Daemon.FillDisk(t.Context()))
	commit := s.Commit(web("2", noise(512<<10)))
	s.Push()
	rig.Eventually(t, 30*time.Second, "the log to report a full disk", logged(s.Daemon, "no space left on device"), s.Daemon)
	s.Eventually(30*time.Second, "status to report a full disk", func(st *status.Status) (bool, string) {
		said := st.Sync.Reason + st.Nodes[0].Reason
		return strings.Contains(said, "no space left on device: free space on the file system of "+filepath.Dir(s.Daemon.DataDir)), stage.Summary(st) + "\nnode: " + st.Nodes[0].Reason
	})
	// The raft log's file may still have free space when the git mirror cannot grow, so the node
	// may still be ready.
	if st := s.Status(); st.Nodes[0].State != cluster.NodeReady {
		if code, body := ready(t, s); code != http.StatusServiceUnavailable || !strings.Contains(body, "no space left on device") {
			t.Errorf("/readyz = %d %s, want 503 and \"no space left on device\"", code, body)
		}
	}
	if after := containerIDs(s); !slices.Equal(after, before) {
		t.Errorf("containers changed from %v to %v", before, after)
	}
	if !s.Daemon.Proc().Running() {
		t.Fatal("jacod exited")
	}
	check(t, s.Daemon.FreeDisk(t.Context()))
	s.Converge()
	if got := s.Status().Sync.Accepted; got != commit {
		t.Errorf("accepted is %s, want %s", got, commit)
	}
	if after := containerIDs(s); len(after) != 1 || after[0] == before[0] {
		t.Errorf("containers = %v, want one that replaces %v", after, before)
	}
	readable(t, s.Jaco("audit", "verify", "--anchor", s.Anchor), "verified")

	t.Run("started on a full disk", func(t *testing.T) {
		s := *s
		s.T = t
		running := containerIDs(&s)
		s.Check(s.Daemon.Stop(t.Context()))
		check(t, s.Daemon.FillDisk(t.Context()))
		err := s.Daemon.Start(t.Context())
		if err == nil {
			rig.Eventually(t, 30*time.Second, "the log to report a full disk", logged(s.Daemon, "no space left on device"), s.Daemon)
		} else {
			readable(t, err.Error(), "no space left on device")
		}
		if after := containerIDs(&s); !slices.Equal(after, running) {
			t.Errorf("containers changed from %v to %v", running, after)
		}
		check(t, s.Daemon.FreeDisk(t.Context()))
		if !s.Daemon.Proc().Running() {
			s.Check(s.Daemon.Start(t.Context()))
		}
		s.Eventually(20*time.Second, "a leader", func(st *status.Status) (bool, string) {
			return st.Cluster.Leader != "" && st.Sync.State == cluster.SyncSynced, stage.Summary(st)
		})
		s.Deploy(web("3", ""))
	})
}

// noise returns deterministic text that compresses poorly.
func noise(size int) string {
	var b strings.Builder
	state := uint64(1)
	for b.Len() < size {
		state = state*6364136223846793005 + 1442695040888963407
		b.WriteByte(byte('!' + state>>33%90))
	}
	return b.String()
}
