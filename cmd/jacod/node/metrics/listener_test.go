package metrics

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// idlePort is a listener that receives no connections. Unlike a real port, it works in virtual time.
type idlePort struct {
	closed chan struct{}
	close  func()
}

func (p idlePort) Accept() (net.Conn, error) { <-p.closed; return nil, net.ErrClosed }
func (p idlePort) Close() error              { p.close(); return nil }
func (idlePort) Addr() net.Addr              { return new(net.TCPAddr) }

// TestListenerFollowsConfig enables the listener, moves it to a port that is taken for a while, and
// disables it.
func TestListenerFollowsConfig(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var config atomic.Pointer[edgestate.Metrics]
		var changed wait.Signal
		var taken atomic.Bool
		var open, problem atomic.Pointer[string]
		open.Store(new(""))
		problem.Store(new(""))
		l := Listener{
			Handler: http.NotFoundHandler(), Logger: slog.New(slog.DiscardHandler), Report: func(text string) { problem.Store(&text) },
			Config: func() (*edgestate.Metrics, <-chan struct{}) { next := changed.Changed(); return config.Load(), next },
			Listen: func(_ context.Context, address string) (net.Listener, error) {
				if taken.Load() {
					return nil, syscall.EADDRINUSE
				}
				closed := make(chan struct{})
				open.Store(&address)
				return idlePort{closed, sync.OnceFunc(func() { open.Store(new("")); close(closed) })}, nil
			},
		}
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- l.Run(ctx) }()
		defer func() { stop(); check(t, <-done) }()
		want := func(after time.Duration, address, reason string) {
			t.Helper()
			changed.Broadcast()
			wait.Sleep(ctx, after)
			synctest.Wait()
			if got := *problem.Load(); *open.Load() != address || (got == "") != (reason == "") || !strings.Contains(got, reason) {
				t.Fatalf("listening on %q with the problem %q, want %q and %q", *open.Load(), got, address, reason)
			}
		}
		want(time.Minute, "", "")
		config.Store(&edgestate.Metrics{Listen: netip.MustParseAddrPort("10.32.0.1:7081")})
		want(0, "10.32.0.1:7081", "")
		taken.Store(true)
		want(time.Minute, "10.32.0.1:7081", "") // an unrelated change does not reopen the port
		config.Store(&edgestate.Metrics{Listen: netip.MustParseAddrPort("10.32.0.1:9999")})
		want(listenGrace/2, "", "")
		want(time.Minute, "", "address already in use")
		taken.Store(false)
		want(time.Minute, "10.32.0.1:9999", "")
		config.Store(nil)
		want(0, "", "")
	})
}
