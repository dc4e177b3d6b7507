package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// olderJacod builds the first release from the git history, unless JACOD_813DD17 names a built
// binary. It skips the test if there is no history, as in a module archive.
func olderJacod(t *testing.T) string {
	t.Helper()
	if built := os.Getenv("JACOD_813DD17"); built != "" {
		return built
	}
	if testing.Short() {
		t.Skip("on purpose: -short; builds another jacod")
	}
	if exec.CommandContext(t.Context(), "git", "cat-file", "-e", rig.FirstRelease).Run() != nil {
		t.Skip("the git history does not contain " + rig.FirstRelease)
	}
	bin, err := rig.BuildRelease(t.Context(), rig.FirstRelease, t.TempDir())
	check(t, err)
	return filepath.Join(bin, "jacod")
}

// countingEngine listens on an engine socket, and counts and closes all connections.
func countingEngine(t *testing.T, path string) *atomic.Int32 {
	t.Helper()
	listener, err := net.Listen("unix", path)
	check(t, err)
	calls := new(atomic.Int32)
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			calls.Add(1)
			conn.Close()
		}
	}()
	t.Cleanup(func() { listener.Close() })
	return calls
}

// TestOlderJacodRefusesNewerData checks that the first release can still use its data directory
// after this version has opened it. Once the format is raised, the first release must refuse the
// directory before it contacts the engine.
func TestOlderJacodRefusesNewerData(t *testing.T) {
	older, n := olderJacod(t), newTestNode(t)
	data := filepath.Join(unpackData(t), "data")
	engine := filepath.Join(t.TempDir(), "engine.sock")
	calls := countingEngine(t, engine)
	file := filepath.Join(t.TempDir(), "jacod.yaml")
	check(t, os.WriteFile(file, fmt.Appendf(nil,
		"name: node-1\ndata_dir: %s\nsocket: %s\nlisten: %s\nadvertise_address: 127.0.0.1\nhttp_listen: %s\nengine: unix://%s\nedge: {socket: %s}\n",
		data, n.config.Socket, n.config.Listen, n.config.HTTPListen, engine, n.config.Edge.Socket), 0o600))
	start := func(until func() bool) (string, error) {
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		var out safeBuffer
		jacod := exec.CommandContext(ctx, older, "--config", file)
		jacod.Stderr, jacod.Cancel = &out, func() error { return jacod.Process.Signal(os.Interrupt) }
		check(t, jacod.Start())
		ended := make(chan error, 1)
		go func() { ended <- jacod.Wait() }()
		for ticker := time.NewTicker(20 * time.Millisecond); ; {
			select {
			case err := <-ended:
				ticker.Stop()
				return out.String(), err
			case <-ticker.C:
				if until() {
					cancel()
				}
			}
		}
	}

	_, stop := openStores(t, data)
	stop()
	if out, _ := start(func() bool { return calls.Load() > 0 }); calls.Load() == 0 {
		t.Fatalf("the older jacod does not work on its own data any more:\n%s", out)
	}

	m, stop := openStores(t, data)
	check(t, m.raftLog.ProposeAsLeader(t.Context(), &cluster.SetFormat{Format: cluster.FormatNewest}))
	stop()
	before := calls.Load()
	out, err := start(func() bool { return false })
	var exit *exec.ExitError
	if !errors.As(err, &exit) || !strings.Contains(out, "written by a newer jacod") {
		t.Errorf("the older jacod ends with %v:\n%s", err, out)
	}
	if calls.Load() != before {
		t.Error("the older jacod contacted the engine before it refused to start")
	}

	m, stop = openStores(t, data)
	if format := m.state.Read().Format(); format != cluster.FormatNewest {
		t.Errorf("the log is of format %d", format)
	}
	stop()
}
