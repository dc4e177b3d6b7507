package node

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// fakePort is a placeholder for an open listener.
type fakePort struct{ net.Listener }

// TestOpenPort opens a port that another process holds for ten seconds.
func TestOpenPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &safeBuffer{}
		w := newWaitReporter(slog.New(slog.NewTextHandler(log, nil)))
		var told []string
		w.notify = func(_ context.Context, state ...string) error {
			told = append(told, state...)
			return nil
		}
		began, tries := time.Now(), 0
		port, err := w.open(t.Context(), "http_listen", func(context.Context) (net.Listener, error) {
			tries++
			if time.Since(began) < 10*time.Second {
				return nil, &net.OpError{Op: "listen", Err: os.NewSyscallError("bind", syscall.EADDRINUSE)}
			}
			return fakePort{}, nil
		})
		if err != nil || port != (fakePort{}) {
			t.Fatalf("opened %v, %v", port, err)
		}
		if waited := time.Since(began); waited > 15*time.Second || tries > 8 {
			t.Errorf("opening the port took %s and %d attempts", waited, tries)
		}
		want := []string{"STATUS=waiting: listen: bind: address already in use", "STATUS="}
		if !slices.Equal(told, want) {
			t.Errorf("systemd received %q, want %q", told, want)
		}
		if n := strings.Count(log.String(), "\n"); n != 2 {
			t.Errorf("want one log line at the start of the wait and one at its end, got:\n%s", log)
		}
	})
}

func TestOpenPortGivesUp(t *testing.T) {
	w := newWaitReporter(slog.New(slog.DiscardHandler))
	_, err := w.open(t.Context(), "http_listen", func(context.Context) (net.Listener, error) {
		return nil, os.NewSyscallError("bind", syscall.EACCES)
	})
	if !errors.Is(err, fs.ErrPermission) {
		t.Errorf("opening a forbidden port returned %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = w.open(ctx, "http_listen", func(context.Context) (net.Listener, error) {
		return nil, os.NewSyscallError("bind", syscall.EADDRNOTAVAIL)
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("at shutdown, open returned %v", err)
	}
}

// occupyPort occupies a port until the test closes the listener.
func occupyPort(t *testing.T, address string) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", address)
	check(t, err)
	return l
}

// TestStartWithPortsInUse starts a member while its ports are in use and the network is not up.
func TestStartWithPortsInUse(t *testing.T) {
	n := newTestNode(t)
	n.start(t)
	alice := rig.Must[*rig.Key](t)(rig.StartGit(t).NewSSHKey(t.Context(), "alice", "ed25519"))
	request := &rpc.InitRequest{ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte(alice.Public)}}}

	control := occupyPort(t, n.config.Listen)
	if _, err := n.client.Init(t.Context(), request); err == nil || !strings.Contains(err.Error(), "another process listens there") {
		t.Errorf("init without a control port: %v", err)
	}
	control.Close()
	_, err := n.client.Init(t.Context(), request)
	check(t, err)
	before := n.waitLeader(t)
	n.stop(t)

	control = occupyPort(t, n.config.Listen)
	local := occupyPort(t, n.config.HTTPListen)
	n.config.AdvertiseAddress, n.noNetwork = "", true
	n.start(t)
	n.eventually(t, "a reason in status", func() bool {
		_, err := n.client.Status(t.Context())
		return err != nil && strings.Contains(err.Error(), "another process listens there")
	})
	if _, err := n.client.Init(t.Context(), request); err == nil || !strings.Contains(err.Error(), "already belongs to a cluster") {
		t.Errorf("init of a member that is starting: %v", err)
	}
	control.Close()
	if after := n.waitLeader(t); after.Nodes[0].Address != before.Nodes[0].Address {
		t.Errorf("the node's address was %s, and is now %s", before.Nodes[0].Address, after.Nodes[0].Address)
	}
	local.Close()
	n.eventually(t, "the HTTP port", func() bool {
		response, err := http.Get("http://" + n.config.HTTPListen + "/healthz")
		if err == nil {
			response.Body.Close()
		}
		return err == nil
	})
	n.stop(t)
}

// TestStartWithoutNetwork checks that a node without a cluster starts without an address. Only
// creating or joining a cluster needs the address.
func TestStartWithoutNetwork(t *testing.T) {
	n := newTestNode(t)
	n.config.AdvertiseAddress, n.noNetwork = "", true
	n.start(t)
	if _, err := n.client.Init(t.Context(), &rpc.InitRequest{ClusterName: "test"}); err == nil || !strings.Contains(err.Error(), "pass --advertise-address") {
		t.Errorf("init without an address: %v", err)
	}
	n.stop(t)
}
