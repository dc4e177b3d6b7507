package badinput

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestMain(m *testing.M) { rig.Main(m, "badinput") }

// refuseTimeout is the time that jacod has to report that it cannot start.
const refuseTimeout = 20 * time.Second

// node is a host that runs jacod without an engine.
type node struct {
	*rig.Node
	daemon *rig.Daemon
	jacod  string
}

func newNode(t *testing.T) *node {
	t.Helper()
	n := &node{Node: rig.Start(t, rig.Config{NoEngine: true}).Node(), jacod: rig.Must[string](t)(rig.Bin("jacod"))}
	n.daemon = rig.Must[*rig.Daemon](t)(rig.NewDaemon(n.Node, rig.DaemonConfig{Settings: n.settings()}))
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(n.daemon.Tail(40))
		}
	})
	return n
}

// settings returns overrides for the rig's jacod.yaml. They point to an engine socket that does not
// exist.
func (n *node) settings() map[string]any {
	return map[string]any{"engine": "unix://" + filepath.Join(n.Dir, "no-engine.sock")}
}

// config writes a copy of the daemon's jacod.yaml with the given changes, and returns its path.
func (n *node) config(t *testing.T, changes map[string]any) string {
	t.Helper()
	settings := map[string]any{}
	data := rig.Must[[]byte](t)(os.ReadFile(n.daemon.ConfigFile))
	check(t, yaml.Unmarshal(data, &settings))
	maps.Copy(settings, changes)
	path := filepath.Join(t.TempDir(), "jacod.yaml")
	check(t, os.WriteFile(path, rig.Must[[]byte](t)(yaml.Marshal(settings)), 0o600))
	return path
}

// refuses runs jacod and checks that it exits with status 1 and a message that contains all parts.
func (n *node) refuses(t *testing.T, config string, parts ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), refuseTimeout)
	defer cancel()
	_, err := n.Run(ctx, n.jacod, "--config", config)
	if ctx.Err() != nil {
		t.Fatalf("jacod kept running, want it to exit with %q\n%v", parts, err)
	}
	if rig.ExitCode(err) != 1 {
		t.Fatalf("jacod exit code = %d, want 1: %v", rig.ExitCode(err), err)
	}
	readable(t, err.Error(), parts...)
}

// readable checks that text contains all parts, and no internal details such as stack traces or raw
// RPC errors.
func readable(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("output does not contain %q:\n%s", part, text)
		}
	}
	for _, noise := range []string{"panic", "goroutine ", "rpc error", "nil pointer", "%!", "0xc0"} {
		if strings.Contains(text, noise) {
			t.Errorf("output unexpectedly contains %q:\n%s", noise, text)
		}
	}
}

// standing is the node state that must survive a failure.
type standing struct {
	Cluster, Anchor, Accepted string
	Claim                     uint64
	Entries                   int // number of audit records; may grow but not shrink
}

func (n *node) standing(t *testing.T) standing {
	t.Helper()
	var st status.Status
	rig.Eventually(t, 20*time.Second, "a leader", func(ctx context.Context) (bool, string) {
		st = status.Status{}
		if err := n.daemon.Status(ctx, &st); err != nil {
			return false, err.Error()
		}
		// A node that has just started becomes leader before it has applied its log, so also wait
		// for the cluster ID.
		return st.Cluster.Leader != "" && st.Cluster.ID != "", fmt.Sprintf("%+v", st.Cluster)
	}, n.daemon)
	var records []cluster.AuditRecord
	check(t, json.Unmarshal([]byte(rig.Must[string](t)(n.daemon.Run(t.Context(), "audit", "-o", "json"))), &records))
	return standing{st.Cluster.ID, st.Sync.Anchor, st.Sync.Accepted, st.Sync.Claim, len(records)}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// logged returns a condition that is true when the last 200 log lines contain all parts.
func logged(s interface{ Tail(int) string }, parts ...string) func(context.Context) (bool, string) {
	return func(context.Context) (bool, string) {
		text := s.Tail(200)
		for _, part := range parts {
			if !strings.Contains(text, part) {
				return false, "no " + part
			}
		}
		return true, ""
	}
}
