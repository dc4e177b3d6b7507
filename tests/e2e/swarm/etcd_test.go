package swarm

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func TestMain(m *testing.M) { rig.Main(m, "swarm") }

const settleTime = 5 * time.Minute

// etcdImage returns an image with the machine's etcd, and with getent to look up names.
func etcdImage(t *testing.T) rig.Image {
	files, err := rig.SharedFiles(t.Context(), "/usr/bin/etcd", "/usr/bin/etcdctl", "/usr/bin/getent")
	if err != nil {
		t.Fatalf("%v; install etcd with build/deps.sh test-all", err)
	}
	delete(files, "/usr/bin/etcd") // the entrypoint is copied separately
	return rig.Image{Ref: "etcd:1", Binary: "/usr/bin/etcd", Copies: files, Env: map[string]string{"PATH": "/usr/bin"}}
}

// members returns the running containers by slot.
func members(t *testing.T, c *stage.Cluster) map[string]stage.Placed {
	t.Helper()
	found := map[string]stage.Placed{}
	for _, placed := range c.Containers() {
		if placed.State == "running" {
			found[placed.Labels["sh.jaco.slot"]] = placed
		}
	}
	if len(found) != 3 {
		t.Fatalf("running slots = %v, want three", found)
	}
	return found
}

// run runs a command in a member until it succeeds with output that the callback accepts.
func run(t *testing.T, c *stage.Cluster, in stage.Placed, accept func(string) bool, command ...string) {
	t.Helper()
	rig.Eventually(t, settleTime, strings.Join(command, " "), func(ctx context.Context) (bool, string) {
		out, err := c.Named(in.Node).Node.Engine.Exec(ctx, in.ID, command...)
		return err == nil && accept(out), fmt.Sprint(out, err)
	}, c)
}

func contains(text string) func(string) bool {
	return func(out string) bool { return strings.Contains(out, text) }
}

// TestEtcd deploys the example, updates it, and restarts all of its members at once.
func TestEtcd(t *testing.T) {
	stage.Full(t)
	example := rig.Must[[]byte](t)(os.ReadFile(filepath.Join(rig.Must[string](t)(rig.ModuleRoot()), "examples", "etcd", "compose.yaml")))
	c := stage.NewCluster(t, stage.ClusterConfig{Images: []rig.Image{etcdImage(t)}})
	c.Deploy(map[string]string{stage.Path("kv"): string(example), "deployments/kv/.env": "ETCD_IMAGE=etcd:1\n"})
	c.Settle(settleTime)
	first := members(t, c)
	run(t, c, first["1"], contains("OK"), "etcdctl", "put", "greeting", "hello")
	for slot := range first {
		run(t, c, first["1"], contains(fmt.Sprintf("started, etcd-%s, http://etcd-%[1]s:2380", slot)), "etcdctl", "member", "list")
		for _, name := range []string{"etcd-" + slot, slot + ".etcd"} {
			run(t, c, first["1"], contains("hello"), "etcdctl", "--endpoints", name+":2379", "get", "greeting")
		}
	}
	for _, name := range []string{"tasks.etcd", "tasks.kv_etcd"} {
		run(t, c, first["2"], func(out string) bool { return strings.Count(out, "STREAM") == 3 }, "getent", "ahostsv4", name)
	}

	// A member's name is stored with its data, so each slot must return to its node.
	wantReplaced := func(before map[string]stage.Placed) map[string]stage.Placed {
		t.Helper()
		after := members(t, c)
		if !maps.EqualFunc(before, after, func(a, b stage.Placed) bool { return a.Node == b.Node && a.ID != b.ID }) {
			t.Errorf("members changed from %v to %v, want a new container on the same node for each slot", before, after)
		}
		for _, member := range after {
			run(t, c, member, contains("hello"), "etcdctl", "get", "greeting")
		}
		return after
	}
	c.Deploy(map[string]string{"deployments/kv/.env": "ETCD_IMAGE=etcd:1\nETCD_LOG_LEVEL=warn\n"})
	c.Settle(settleTime)
	updated := wantReplaced(first)

	for _, member := range updated {
		c.Check(c.Named(member.Node).Node.Engine.Remove(t.Context(), member.ID))
	}
	c.Settle(settleTime)
	wantReplaced(updated)
}
