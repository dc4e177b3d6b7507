package edge

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
	"github.com/jaco-sh/jaco/ingress"
	"github.com/jaco-sh/jaco/mesh"
	"github.com/jaco-sh/jaco/mesh/bridge"
	"github.com/jaco-sh/jaco/mesh/dns"
	"github.com/jaco-sh/jaco/mesh/firewall"
	"github.com/jaco-sh/jaco/mesh/vacant"
	"github.com/jaco-sh/jaco/mesh/wireguard"
)

// fakeHost is a host on which every operation succeeds immediately.
type fakeHost struct {
	mu    sync.Mutex // guards names
	names dns.Config
}

func (*fakeHost) Watch(ctx context.Context, _ func()) error {
	<-ctx.Done()
	return nil
}

type fakeWireGuard struct{ *fakeHost }

func (fakeWireGuard) Set(context.Context, wireguard.Config) (wireguard.Result, error) {
	return wireguard.Result{Mode: wireguard.Userspace, MTU: 1420}, nil
}

func (fakeWireGuard) Read(context.Context) (wireguard.Status, error) { return wireguard.Status{}, nil }

type fakeFirewall struct{ *fakeHost }

func (fakeFirewall) Set(context.Context, firewall.Config) (firewall.Result, error) {
	return firewall.Result{Generation: 1}, nil
}

type fakeBridges struct{ *fakeHost }

func (fakeBridges) Set(_ context.Context, c bridge.Config) (bridge.Result, error) {
	r := bridge.Result{Ready: map[string]string{}}
	for _, n := range c.Networks {
		r.Ready[n.Name] = ""
	}
	return r, nil
}

type fakeDNS struct{ *fakeHost }

func (d fakeDNS) Set(c dns.Config) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.names = c
}

func (fakeDNS) Run(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

func (d fakeDNS) Status() dns.Status {
	d.mu.Lock()
	defer d.mu.Unlock()
	var s dns.Status
	for _, l := range d.names.Listeners {
		s.Listeners = append(s.Listeners, dns.ListenerStatus{Address: l.Address, Serving: true})
	}
	return s
}

func (fakeDNS) Named(netip.Addr) time.Time { return time.Time{} }

type fakeVacant struct{}

func (fakeVacant) Set([]vacant.Bridge) {}
func (fakeVacant) Run(context.Context) {}

type fakeProber struct{}

func (fakeProber) Probe(context.Context, []wireguard.Target, int) ([]mesh.Probe, error) {
	return nil, nil
}

// testIngress holds a test's loopback ingress ports and the function that decrypts user-supplied
// certificates.
type testIngress struct {
	http, https uint16
	open        func(context.Context, edgestate.Certificate) ([]byte, error)
}

// newTestEdge creates an edge on a fakeHost, with its files in directory.
func newTestEdge(t *testing.T, directory string, at testIngress) *process {
	t.Helper()
	host := new(fakeHost)
	logger := slog.New(slog.DiscardHandler)
	store := newStore(directory, logger)
	e := &process{name: "n1", dataDir: directory, store: store, logger: logger, link: rpc.NewStorageLink()}
	var err error
	e.certificates, err = OpenCertificates(directory, t.TempDir(), e.link, logger)
	check(t, err)
	kept, err := openSecretCache(filepath.Join(directory, ownDirectory), t.TempDir(), logger)
	check(t, err)
	// Caddy's registry is global to the process, so each server needs a unique name.
	e.ingress, err = newNodeIngress(ingress.Options{
		Name: "edge" + strings.ToLower(rand.Text()), Host: "127.0.0.1", HTTPPort: at.http, HTTPSPort: at.https,
		Storage: &certmagic.FileStorage{Path: t.TempDir()}, // there is no jacod to serve the cluster's storage
		Log:     logger,
	}, ingress.NewOwnCertificates(at.open, kept, logger))
	check(t, err)
	e.mesh = mesh.New(mesh.Deps{
		WireGuard: fakeWireGuard{host}, Firewall: fakeFirewall{host}, Bridges: fakeBridges{host},
		DNS: fakeDNS{host}, Vacant: fakeVacant{}, Prober: fakeProber{}, Keep: store.saveMemory, Clock: time.Now, Logger: logger,
	}, mesh.Config{
		Local:     mesh.Local{Interface: "jaco0", Key: wireguard.Key{1}, Port: 51820},
		PublicKey: wireguard.Key{2}, Mode: wireguard.Userspace, Version: "v", PID: os.Getpid(), Memory: store.memory(),
	})
	e.keys = keyRotator{directory: directory, setKey: e.mesh.SetKey}
	return e
}

// runTestEdge runs an edge on a fakeHost, with its files in directory. It returns the edge's socket
// and a function that stops it.
func runTestEdge(t *testing.T, directory string, at testIngress) (socket string, stop func()) {
	t.Helper()
	e := newTestEdge(t, directory, at)
	if err := e.resume(t.Context()); err != nil {
		t.Fatal(err)
	}
	socket = filepath.Join(t.TempDir(), "edge.sock")
	ctx, cancel := context.WithCancel(t.Context())
	listener, err := host.ListenSocket(ctx, socket, "")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- e.serve(ctx, listener, socket) }()
	var once sync.Once
	stop = func() {
		once.Do(func() {
			cancel()
			if err := <-ended; err != nil {
				t.Errorf("the edge ended with %v", err)
			}
		})
	}
	t.Cleanup(stop)
	return socket, stop
}

// edgeState returns a state with one network on node n1.
func edgeState(index uint64) *edgestate.State {
	key := make([]byte, 32)
	key[0] = 1
	block, slice := netip.MustParsePrefix("10.64.16.0/20"), netip.MustParsePrefix("10.64.16.16/28")
	return &edgestate.State{
		Cluster: "c1", Node: "n1", Index: index, Pool: netip.MustParsePrefix("10.64.0.0/10"),
		Nodes: []edgestate.Node{{Name: "n1", PublicKey: key, Address: block.Addr().Next(), Blocks: []netip.Prefix{block}}},
		Networks: []edgestate.Network{{
			Name: "jaco_shop_front", Deployment: "shop", Network: "front",
			Slices: []edgestate.Slice{{Serial: 1, Prefix: slice}}, Members: []netip.Prefix{slice},
		}},
	}
}

// dialEdge connects to the edge as jacod does.
func dialEdge(t *testing.T, socket string) *rpc.EdgeStream {
	t.Helper()
	stream, err := rpc.DialEdge(t.Context(), socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { stream.Close() })
	return stream
}

// awaitReport returns the first report that satisfies want.
func awaitReport(t *testing.T, stream *rpc.EdgeStream, want func(*edgestate.Report) bool) *edgestate.Report {
	t.Helper()
	for {
		report, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		if want(report) {
			return report
		}
	}
}

func applied(index uint64) func(*edgestate.Report) bool {
	return func(r *edgestate.Report) bool { return r.Applied == index }
}

// TestEdgeFeed sends states to an edge over its socket, replaces the connection with a second one,
// and restarts the edge.
func TestEdgeFeed(t *testing.T) {
	directory := t.TempDir()
	socket, stop := runTestEdge(t, directory, testIngress{})
	info, err := os.Stat(socket)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the socket's mode is %v (%v), want 0600", info.Mode(), err)
	}
	stream := dialEdge(t, socket)
	first, err := stream.Recv()
	if err != nil {
		t.Fatal(err)
	}
	if first.Applied != 0 || first.ResumedFrom != nil || first.Version != "v" || first.PID != os.Getpid() || !bytes.Equal(first.PublicKey[:1], []byte{2}) || first.Port != 51820 || first.Mode != "userspace" || first.Firewall.Ready {
		t.Errorf("an edge without a state reports %+v", first)
	}
	if err := stream.Send(edgeState(7)); err != nil {
		t.Fatal(err)
	}
	report := awaitReport(t, stream, applied(7))
	if len(report.Networks) != 1 || !report.Networks[0].Ready || !report.Firewall.Ready || report.Problem != "" {
		t.Errorf("the state is applied as %+v", report)
	}

	second := dialEdge(t, socket)
	if report, err = second.Recv(); err != nil || report.Applied != 7 { // before this connection has sent a state
		t.Fatalf("the second connection receives %+v (%v)", report, err)
	}
	if k := report.ResumedFrom; k == nil || k.Index != 7 || k.Cluster == "" || k.Node != "n1" || len(k.Networks) != 1 || len(k.Networks[0].Slices) != 1 || k.Networks[0].Members != nil {
		t.Errorf("the second connection gets ResumedFrom %+v", k)
	}
	for { // the first stream delivers its pending reports and then ends
		if _, err := stream.Recv(); err != nil {
			break
		}
	}
	if err := second.Send(edgeState(8)); err != nil {
		t.Fatal(err)
	}
	if report = awaitReport(t, second, applied(8)); report.ResumedFrom != nil {
		t.Error("ResumedFrom was sent more than once")
	}
	stop()

	socket, _ = runTestEdge(t, directory, testIngress{})
	stream = dialEdge(t, socket)
	if report, err = stream.Recv(); err != nil || report.ResumedFrom == nil || report.ResumedFrom.Index != 8 {
		t.Errorf("a restarted edge reports %+v (%v)", report, err)
	}
	if !applied(8)(report) {
		awaitReport(t, stream, applied(8)) // from the saved state
	}
	other := edgeState(9)
	other.Node = "n2"
	if err := stream.Send(other); err != nil {
		t.Fatal(err)
	}
	for {
		report, err := stream.Recv()
		if err == nil && report.Applied != 9 {
			continue
		}
		if err == nil || !strings.Contains(err.Error(), "this is the edge of n1") {
			t.Errorf("another node's state ends with report %+v and error %v", report, err)
		}
		break
	}
}

// TestEdgeStore loads valid, missing and damaged state files.
func TestEdgeStore(t *testing.T) {
	for _, test := range []struct {
		name, file string // "-" means no file
		index      uint64 // 0 means that no state is loaded
		aside      bool
	}{
		{"none", "-", 0, false},
		{"as it was written", "", 7, false},
		{"with fields of a later version", `{"node": "n1", "index": 5, "pool": "10.64.0.0/10", "more": {"x": [1]}}`, 5, false},
		{"empty", " ", 0, true},
		{"cut off", `{"node": "n1", "index": 7, "po`, 0, true},
		{"zeros, as after a power cut", strings.Repeat("\x00", 512), 0, true},
		{"another type", `{"node": "n1", "index": "seven"}`, 0, true},
		{"invalid prefix", `{"node": "n1", "pool": "10.64.0.0/99"}`, 0, true},
		{"no node name", `{}`, 0, false},
		{"null", `null`, 0, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newStore(t.TempDir(), slog.New(slog.DiscardHandler))
			path := filepath.Join(s.directory, datadir.EdgeStateFile)
			switch test.file {
			case "-":
			case "":
				s.queueState(edgeState(6))
				s.queueState(edgeState(7))
				s.writeState()
			default:
				if err := os.WriteFile(path, []byte(test.file), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			var index uint64
			if state := s.state(); state != nil {
				index = state.Index
			}
			if index != test.index {
				t.Errorf("the state read has index %d, want %d", index, test.index)
			}
			data, err := os.ReadFile(path + corruptSuffix)
			if aside := err == nil; aside != test.aside || aside && string(data) != test.file {
				t.Errorf("set aside: %t with %q, want %t with the original content", aside, data, test.aside)
			}
			if _, err := os.Stat(path); test.aside && !errors.Is(err, fs.ErrNotExist) {
				t.Error("the damaged file is still there")
			}
			if entries, err := os.ReadDir(s.directory); err != nil || len(entries) > 1 {
				t.Errorf("left in the directory: %v, %v", entries, err)
			}
		})
	}
}

// The memory is on disk when saveMemory returns nil.
func TestEdgeMemory(t *testing.T) {
	s := newStore(t.TempDir(), slog.New(slog.DiscardHandler))
	want := mesh.Memory{Next: 9, Generation: 4, Events: []edgestate.Event{{Number: 8, Event: cluster.Event{Type: cluster.EventMeshRepaired, Message: "x"}}}}
	if err := s.saveMemory(want); err != nil {
		t.Fatal(err)
	}
	if got := newStore(s.directory, s.logger).memory(); got.Next != 9 || got.Generation != 4 || len(got.Events) != 1 || got.Events[0] != want.Events[0] {
		t.Errorf("read back %+v", got)
	}
	info, err := os.Stat(filepath.Join(s.directory, memoryFile))
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file's mode is %v (%v), want 0600", info.Mode(), err)
	}
	s.directory = filepath.Join(s.directory, "none")
	if err := s.saveMemory(want); err == nil {
		t.Error("saveMemory succeeded although the directory is missing")
	}
}

// While an edge runs, a second edge and CleanUp are both refused.
func TestEdgeLock(t *testing.T) {
	config := config.Default("n1")
	config.DataDir = filepath.Join(t.TempDir(), "data")
	config.Edge.Socket = filepath.Join(t.TempDir(), "edge.sock")
	directory, held, err := lock(config.DataDir, nil)
	if err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(directory)
	if err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the directory's mode is %v (%v), want 0700", info.Mode(), err)
	}
	if _, _, err := lock(config.DataDir, nil); !errors.Is(err, errAlreadyRunning) {
		t.Errorf("a second edge gets %v", err)
	}
	err = CleanUp(t.Context(), config, slog.New(slog.DiscardHandler), io.Discard)
	if !errors.Is(err, errAlreadyRunning) || !strings.Contains(err.Error(), "stop it first") {
		t.Errorf("CleanUp while an edge runs returned %v", err)
	}
	held.Close()
	if _, held, err = lock(config.DataDir, nil); err != nil {
		t.Errorf("after the first has ended the next gets %v", err)
	} else {
		held.Close()
	}
}

// removeEdgeFiles leaves only the lock file.
func TestRemoveEdgeFiles(t *testing.T) {
	directory, held, err := lock(t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()
	for _, name := range []string{keyFile, datadir.EdgeStateFile, memoryFile, datadir.EdgeStateFile + corruptSuffix} {
		if err := os.WriteFile(filepath.Join(directory, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 { // a second call succeeds too
		if err := removeEdgeFiles(directory, filepath.Join(directory, "none.sock"), io.Discard); err != nil {
			t.Fatal(err)
		}
	}
	entries, err := os.ReadDir(directory)
	if err != nil || len(entries) != 1 || entries[0].Name() != lockFile {
		t.Errorf("left: %v, %v", entries, err)
	}
}
