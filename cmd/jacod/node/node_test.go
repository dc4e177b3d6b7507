package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
	"github.com/jaco-sh/jaco/cmd/preflight"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const testTimeout = 3 * time.Minute

var noTime time.Time

// testNode is a daemon in this process, without an engine.
type testNode struct {
	config config.Config
	clock  func() time.Time
	log    *safeBuffer
	daemon *Node
	client *rpc.Client
	cancel context.CancelFunc
	ended  chan error
	// conflicts are the routes that overlap any pool.
	conflicts []string
	// routesTo is a prefix that the machine has a route to, or "".
	routesTo string
	// noNetwork leaves the machine without any address.
	noNetwork bool
	// findings are the results of the preflight checks.
	findings []preflight.Finding
	// adjust, if set, changes the machine before each start.
	adjust func(*Machine)
	// retention is Machine.Retention.
	retention cluster.Retention
}

func newTestNode(t testing.TB) *testNode {
	t.Helper()
	if os.Getenv("JACO_QUICK") != "" {
		t.Skip("on purpose: make quick omits the tests that run whole nodes in real time")
	}
	dir := t.TempDir()
	c := config.Default("n1")
	c.DataDir, c.Socket = filepath.Join(dir, "data"), filepath.Join(dir, "run", "jaco.sock")
	c.Listen, c.AdvertiseAddress, c.HTTPListen = freePort(t), "127.0.0.1", freePort(t)
	c.Edge.Socket = filepath.Join(dir, "edge.sock")
	c.Engine = "unix://" + filepath.Join(dir, "no-engine.sock")
	c.Raft = config.Raft{Heartbeat: 100 * time.Millisecond, Election: 100 * time.Millisecond, Lease: 50 * time.Millisecond, Commit: 5 * time.Millisecond}
	return &testNode{config: c, clock: time.Now, log: &safeBuffer{}}
}

// freePort returns an unused loopback address.
func freePort(t testing.TB) string {
	t.Helper()
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(int(rig.LoopbackPort(t))))
}

func (n *testNode) start(t testing.TB) {
	t.Helper()
	logger := slog.New(slog.NewTextHandler(n.log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	ctx, cancel := context.WithCancel(t.Context())
	n.cancel, n.ended = cancel, make(chan error, 1)
	machine := ThisMachine()
	machine.Retention = n.retention
	machine.Routes = func(pool netip.Prefix) ([]string, error) {
		if n.routesTo != "" && netip.MustParsePrefix(n.routesTo).Overlaps(pool) {
			return []string{n.routesTo + " via eth0"}, nil
		}
		return n.conflicts, nil
	}
	machine.Check = func(context.Context, preflight.Node) []preflight.Finding { return n.findings }
	if n.noNetwork {
		machine.Addresses = func() ([]host.Address, error) { return nil, nil }
	}
	if n.adjust != nil {
		n.adjust(&machine)
	}
	d := New(n.config, logger, n.clock, machine)
	n.daemon = d
	go func() { n.ended <- d.Run(ctx) }()
	t.Cleanup(cancel)
	// The ports are opened concurrently, in any order.
	for address, network := range map[string]string{n.config.Socket: "unix", n.config.HTTPListen: "tcp", n.config.Webhook.Listen: "tcp"} {
		if address == "" {
			continue
		}
		n.eventually(t, "a listener at "+address, func() bool {
			conn, err := net.Dial(network, address)
			if err == nil {
				conn.Close()
			}
			return err == nil
		})
	}
	var err error
	n.client, err = rpc.DialSocket(n.config.Socket)
	check(t, err)
}

// eventually waits for a condition, unless the daemon ends first.
func (n *testNode) eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	ticker, over := time.NewTicker(10*time.Millisecond), time.After(testTimeout)
	defer ticker.Stop()
	for !holds() {
		select {
		case err := <-n.ended:
			t.Fatalf("the daemon ended before %s: %v\n%s", what, err, n.log)
		case <-over:
			t.Fatalf("timed out waiting for %s\n%s", what, n.log)
		case <-ticker.C:
		}
	}
}

// stop stops the daemon as a signal would.
func (n *testNode) stop(t testing.TB) {
	t.Helper()
	check(t, n.client.Close())
	n.cancel()
	select {
	case err := <-n.ended:
		if err != nil {
			t.Errorf("the daemon ended with %v\n%s", err, n.log)
		}
	case <-time.After(testTimeout):
		t.Fatalf("the daemon did not exit\n%s", n.log)
	}
}

func (n *testNode) get(t *testing.T, path string) (int, string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.config.HTTPListen+path, nil)
	check(t, err)
	response, err := http.DefaultClient.Do(request)
	check(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	check(t, err)
	return response.StatusCode, string(body)
}

// waitLeader waits until the daemon is the leader and has synced its repository.
func (n *testNode) waitLeader(t testing.TB) *status.Status {
	t.Helper()
	var st *status.Status
	n.eventually(t, "a leader", func() bool {
		var err error
		st, err = n.client.Status(t.Context())
		return err == nil && st.Cluster.Leader == "n1" && st.Sync.State == cluster.SyncSynced && st.Sync.Accepted != ""
	})
	return st
}

// TestDaemon starts, initializes, stops and restarts a node without an engine.
func TestDaemon(t *testing.T) {
	n := newTestNode(t)
	n.start(t)
	if code, body := n.get(t, "/healthz"); code != http.StatusOK {
		t.Errorf("/healthz returned %d %s", code, body)
	}
	if code, body := n.get(t, "/readyz"); code != http.StatusServiceUnavailable || !strings.Contains(body, "jaco bootstrap init") {
		t.Errorf("before init, /readyz returned %d %s", code, body)
	}
	if _, err := n.client.Status(t.Context()); !errors.Is(err, rpc.ErrNotInitialized) {
		t.Errorf("before init, status returned %v", err)
	}
	alice := rig.Must[*rig.Key](t)(rig.StartGit(t).NewSSHKey(t.Context(), "alice", "ed25519"))
	bad := &rpc.InitRequest{ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte("nonsense")}}}
	if _, err := n.client.Init(t.Context(), bad); err == nil {
		t.Fatal("init accepted an invalid key")
	}
	if got := names(t, n.config.DataDir); len(got) != 1 || got[0] != "lock" {
		t.Errorf("a refused init leaves %q", got)
	}
	good := &rpc.InitRequest{ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte(alice.Public)}}}
	result, err := n.client.Init(t.Context(), good)
	check(t, err)
	if _, err := n.client.Init(t.Context(), good); err == nil || !strings.Contains(err.Error(), "already belongs to cluster "+result.ClusterID) {
		t.Errorf("a second init: %v", err)
	}
	first := n.waitLeader(t)
	if first.Cluster.ID != result.ClusterID || first.Sync.Anchor != result.Anchor || first.Sync.Accepted != result.Anchor {
		t.Errorf("init returned %+v, but status has %+v", result, first.Sync)
	}
	n.eventually(t, "the newest format of the log", func() bool {
		format, err := datadir.LoadFormat(n.config.DataDir, n.config.Version)
		return err == nil && format == datadir.Format{Format: cluster.FormatNewest, Jacod: n.config.Version}
	})
	if head, contains, err := n.client.Refresh(t.Context(), result.Anchor[:8]); err != nil || head != result.Anchor || !contains {
		t.Errorf("refresh: %s, %v, %v", head, contains, err)
	}
	n.eventually(t, "the reason of an engine that is not there", func() bool {
		code, body := n.get(t, "/readyz")
		return code == http.StatusServiceUnavailable && strings.Contains(body, "NotReady: Docker Engine is unreachable")
	})
	n.verify(t, result.Anchor)
	n.stop(t)
	if _, err := os.Lstat(n.config.Socket); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the socket is left: %v", err)
	}

	// Simulate a crash before the last step of init.
	check(t, os.WriteFile(filepath.Join(n.config.DataDir, datadir.UnfinishedFile), nil, 0o600))
	n.start(t)
	second := n.waitLeader(t)
	if second.Cluster.ID != first.Cluster.ID || second.Sync.Accepted != first.Sync.Accepted || second.Cluster.Term <= first.Cluster.Term {
		t.Errorf("status after a restart is %+v, want %+v", second.Cluster, first.Cluster)
	}
	if _, err := os.Lstat(filepath.Join(n.config.DataDir, datadir.UnfinishedFile)); !errors.Is(err, fs.ErrNotExist) {
		t.Error("the init marker was not removed from a member's data directory")
	}
	n.verify(t, result.Anchor)
	n.stop(t)
}

// verify exports the audit log and verifies it offline.
func (n *testNode) verify(t *testing.T, anchor string) {
	t.Helper()
	var records []string
	check(t, n.client.Audit(t.Context(), rpc.AuditRequest{}, func(r cluster.AuditRecord) error {
		records = append(records, r.Type)
		return nil
	}))
	if len(records) == 0 || records[0] != string(cluster.KindInitCluster) {
		t.Errorf("the audit log begins with %q", records)
	}
	var bundle bytes.Buffer
	check(t, n.client.Export(t.Context(), &bundle))
	report, err := proof.VerifyBundle(&bundle, proof.BundleOptions{})
	check(t, err)
	if report.Anchor.String() != anchor || len(report.Signatures) != 1 {
		t.Errorf("unexpected bundle: %+v", report)
	}
}

func TestWebhookPortServesNothingElse(t *testing.T) {
	n := newTestNode(t)
	n.config.Webhook.Listen = freePort(t)
	n.config.Webhook.SecretFile = filepath.Join(t.TempDir(), "secret")
	check(t, os.WriteFile(n.config.Webhook.SecretFile, []byte("secret\n"), 0o600))
	n.start(t)
	n.config.HTTPListen = n.config.Webhook.Listen // get uses HTTPListen
	for path, want := range map[string]int{"/webhook": http.StatusMethodNotAllowed, "/metrics": http.StatusNotFound, "/healthz": http.StatusNotFound, "/": http.StatusNotFound} {
		if code, body := n.get(t, path); code != want {
			t.Errorf("%s returned %d %s, want %d", path, code, body, want)
		}
	}
	n.stop(t)
}

// safeBuffer is a buffer that is safe for concurrent use.
type safeBuffer struct {
	mu   sync.Mutex // guards the field below
	text bytes.Buffer
}

// Write implements io.Writer.
func (b *safeBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

// String implements fmt.Stringer.
func (b *safeBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// TestStatusOfNode checks that the JSON status of a real member has no null where docs/reference/json.md
// documents a list.
func TestStatusOfNode(t *testing.T) {
	n := newTestNode(t)
	n.start(t)
	alice := rig.Must[*rig.Key](t)(rig.StartGit(t).NewSSHKey(t.Context(), "alice", "ed25519"))
	_, err := n.client.Init(t.Context(), &rpc.InitRequest{ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte(alice.Public)}}})
	check(t, err)
	data, err := json.Marshal(n.waitLeader(t))
	check(t, err)
	for _, list := range []string{"deployments", "nodes", "routes", "certificates", "signers", "pending", "refused", "peers"} {
		if strings.Contains(string(data), `"`+list+`":null`) {
			t.Errorf("%s is null:\n%s", list, data)
		}
	}
	n.stop(t)
}
