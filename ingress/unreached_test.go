package ingress

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestUnreachedReplicaIsChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		address := netip.MustParseAddrPort("10.64.0.2:80")
		var accepts, removed atomic.Bool
		var dials, changes atomic.Int32
		u := newUnreached(&Server{})
		u.ready = func() map[netip.AddrPort]bool { return map[netip.AddrPort]bool{address: !removed.Load()} }
		u.changed = func() { changes.Add(1) }
		u.dial = func(context.Context, netip.AddrPort) (net.Conn, error) {
			if dials.Add(1); !accepts.Load() {
				return nil, errors.New("timeout")
			}
			conn, _ := net.Pipe()
			return conn, nil
		}
		go u.run(t.Context())
		want := func(after time.Duration, listed int, wantChanges int32) {
			t.Helper()
			<-time.After(after)
			if synctest.Wait(); len(u.list()) != listed || changes.Load() != wantChanges {
				t.Fatalf("the list is %v after %d changes, want %d entries after %d", u.list(), changes.Load(), listed, wantChanges)
			}
		}
		for round, recovers := range []*atomic.Bool{&accepts, &removed} {
			base := int32(2 * round)
			accepts.Store(false)
			u.suspect(address.String())
			want(redialInterval, 0, base)
			want(redialInterval, 1, base+1)
			recovers.Store(true)
			want(redialInterval, 0, base+2)
			before := dials.Load()
			if want(time.Hour, 0, base+2); dials.Load() != before {
				t.Error("the checks go on after the recovery")
			}
		}
	})
}

func TestFailedConnectionsAreReported(t *testing.T) {
	w := start(t, nil)
	web, db, port := dead(t, "web-1"), dead(t, "db-1"), rig.LoopbackPort(t)
	w.set(Config{Routes: []Route{plain("shop.test", "/", web)}, Streams: []Stream{streamTo(port, db)}})
	w.get("shop.test", "/")
	w.dialStream(port)
	eventually(t, "both replicas are reported", func() bool {
		all := w.server.Status().Unreached
		return slices.Contains(all, web.Address) && slices.Contains(all, db.Address)
	})
}
