package upgrade

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
	"github.com/jaco-sh/jaco/tests/harness/stage/reach"
)

//rig:program peer ./tests/harness/rig/cmd/peer
//rig:program jacod-old ./cmd/jacod -X main.version=v1.0.0
//rig:program jacod-new ./cmd/jacod -X main.version=v1.1.0

func TestMain(m *testing.M) { rig.Main(m, "upgrade") }

const (
	settleTime = 60 * time.Second
	// rolloutTimeout allows for a failed rollout and its rollback on a busy machine.
	rolloutTimeout = 3 * time.Minute
	// wholeLog is a line count that exceeds the length of any jacod log in this suite.
	wholeLog = 1_000_000
	// upgradeTime is the timeout for upgrading three nodes, each with a trial period of almost a
	// minute.
	upgradeTime = 8 * time.Minute
	// singleRoute leads to a service with one replica, so two of the three nodes need the mesh to serve it.
	singleRoute  = "  - {domain: " + singleDomain + ", tls: off, service: single, port: 8080}\n"
	singleDomain = "single.example.com"
	// connectTimeout is how long the ingress waits for a replica to accept a connection.
	connectTimeout = 2 * time.Second
	// broken is a fake jacod that passes the version checks but fails to start.
	broken = `#!/bin/sh
case "$*" in
version) echo jacod v1.2.0 ;;
version*) echo 1000 ;;
*) echo cannot start >&2; exit 1 ;;
esac
`
)

// TestUpgrade upgrades the cluster by commit, first to a working version and then to a broken one,
// which must be rolled back. Meanwhile a service receives requests from containers on every node,
// and from outside through every node's ingress.
func TestUpgrade(t *testing.T) {
	old := rig.Must[string](t)(rig.Bin("jacod-old"))
	c := stage.NewCluster(t, stage.ClusterConfig{Images: []rig.Image{stage.NewPeerImage(t)}, Daemon: func(_ *rig.Node, config *rig.DaemonConfig) { config.Jacod = old }})
	c.Deploy(map[string]string{stage.Path("shop"): stage.PeerCompose(
		stage.Peers{Name: "web", Replicas: 3, Networks: []string{"front"}, Check: 5 * time.Second},
		stage.Peers{Name: "client", Replicas: 3, Networks: []string{"front"}},
		stage.Peers{Name: "single", Replicas: 1, Networks: []string{"front"}},
	), routesFile: routes + singleRoute})
	c.Settle(settleTime)
	c.MeshReady(settleTime)
	running := c.Started("shop")
	program := rig.Must[[]byte](t)(os.ReadFile(rig.Must[string](t)(rig.Bin("jacod-new"))))
	base := serve(t, c, map[string][]byte{"/v1.1.0/jacod-" + runtime.GOARCH: program, "/v1.2.0/jacod-" + runtime.GOARCH: []byte(broken)})

	outside := startBalancer(t, c.Rig.LAN.NetNS, c.Members(), domain)
	single := startBalancer(t, c.Rig.LAN.NetNS, c.Members(), singleDomain)
	all := reach.StartCrowd(t.Context(), "web", false, stage.PeersOf(c.Endpoints(), "shop", "client")...)
	c.Commit(map[string]string{"cluster.yaml": clusterFile(base, "v1.1.0", program)})
	c.Push()
	c.Any().Jaco("status", "--wait", "--timeout", upgradeTime.String()) // also waits while its own node restarts
	for _, n := range c.Any().Status().Nodes {
		if n.Version != "v1.1.0" {
			t.Errorf("--wait returned while node %s runs %s", n.Name, n.Version)
		}
	}
	c.Eventually(upgradeTime, "all nodes to run v1.1.0", func(st *status.Status) (bool, string) { return isUpgraded(st, "v1.1.0", ""), summary(st) })
	for _, m := range c.Members() {
		if !strings.Contains(m.Tail(wholeLog), `msg="connected to the edge process" component=feed version=v1.1.0`) {
			t.Errorf("the edge on %s was not upgraded", m.Name())
		}
	}

	c.Commit(map[string]string{"cluster.yaml": clusterFile(base, "v1.2.0", []byte(broken))})
	c.Push()
	c.Any().Jaco("status", "--wait", "shop") // triggers a fetch
	c.Eventually(upgradeTime, "the upgrade to v1.2.0 to be abandoned", func(st *status.Status) (bool, string) {
		restart(t, c)
		return isUpgraded(st, "v1.1.0", "jacod v1.2.0 failed and was rolled back"), summary(st)
	})
	if out := c.Any().JacoFails(3, "status", "--wait"); !strings.Contains(out, "jacod v1.2.0 failed and was rolled back") {
		t.Errorf("--wait does not report the abandoned upgrade:\n%s", out)
	}
	rig.Eventually(t, settleTime, "one audit entry", func(ctx context.Context) (bool, string) {
		out, err := c.Any().Run(ctx, "audit", "--type", string(cluster.EventUpgradeFailed))
		return err == nil && strings.Count(out, "the upgrade to jacod v1.2.0 was rolled back") == 1, fmt.Sprint(out, err)
	}, c)

	outside.lostNothing(t)
	single.ignoreTimeouts(connectTimeout) // on a busy machine, the edge of the replica's node can take longer to start
	single.lostNothing(t)
	asked, failures := all.End()
	// Without kernel WireGuard, a node cannot reach the other nodes while its edge restarts.
	failures = slices.DeleteFunc(failures, func(text string) bool { return strings.HasSuffix(text, "no route to host") })
	t.Logf("%d requests, %d failed", asked, len(failures))
	if len(failures) > 0 || asked == 0 {
		t.Errorf("%d of %d requests failed:\n%s", len(failures), asked, strings.Join(failures[:min(len(failures), 20)], "\n"))
	}
	if now := c.Started("shop"); !maps.Equal(now, running) {
		t.Errorf("containers changed from %q to %q", running, now)
	}
}

// restart starts every jacod that has exited, as a service manager would. A failed start is only
// logged, because the next call retries it.
func restart(t *testing.T, c *stage.Cluster) {
	for _, m := range c.Members() {
		if !m.Running() {
			if err := m.Start(t.Context()); err != nil {
				t.Logf("%s: %v", m.Name(), err)
			}
		}
	}
}

// isUpgraded reports whether all three nodes are ready on version and past their trial period. Unless
// reason is empty, exactly one node must also report it.
func isUpgraded(st *status.Status, version, reason string) bool {
	told := 0
	for i := range st.Nodes {
		n := &st.Nodes[i]
		if n.State != cluster.NodeReady || n.Version != version || strings.Contains(n.Reason, "on trial") {
			return false
		}
		if reason != "" && strings.Contains(n.Reason, reason) {
			told++
		}
	}
	return len(st.Nodes) == 3 && (reason == "" || told == 1)
}

func summary(st *status.Status) string {
	var b strings.Builder
	for i := range st.Nodes {
		n := &st.Nodes[i]
		fmt.Fprintf(&b, "%s %s %s %s; ", n.Name, n.Version, n.State, n.Reason)
	}
	return b.String()
}

func clusterFile(base, version string, program []byte) string {
	sum := sha256.Sum256(program)
	return fmt.Sprintf("upgrade:\n  version: %s\n  url: %s/%s/jacod-{arch}\n  insecure: true\n  sha256: {%s: %s}\n",
		version, base, version, runtime.GOARCH, hex.EncodeToString(sum[:]))
}

// serve starts a web server in the LAN that serves files, and returns its URL.
func serve(t *testing.T, c *stage.Cluster, files map[string][]byte) string {
	t.Helper()
	lan := &c.Rig.LAN.Space
	listener := rig.Must[net.Listener](t)(lan.NetNS.Listen(t.Context(), "tcp", net.JoinHostPort(lan.Address.String(), "0")))
	server := &http.Server{ReadHeaderTimeout: settleTime, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		data, found := files[r.URL.Path]
		if !found {
			http.NotFound(w, r)
			return
		}
		_, _ = w.Write(data) // fails only if the client has disconnected
	})}
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(listener) }()
	t.Cleanup(func() {
		if err := errors.Join(server.Close(), <-ended); !errors.Is(err, http.ErrServerClosed) {
			t.Error(err)
		}
	})
	return "http://" + listener.Addr().String()
}
