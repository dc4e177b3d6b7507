package mesh

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/mesh/dns"
)

// TestCachedReplicas checks that a stopping replica is reported as cached for exactly as long as a DNS
// answer can be in use. A replica without a recent answer is not reported.
func TestCachedReplicas(t *testing.T) {
	inBubble(t, "", Memory{}, func(tr *trial) {
		tr.set(func(h *fakeHost) {
			h.named = map[netip.Addr]time.Time{
				netip.MustParseAddr("10.64.16.34"): time.Now(),
				netip.MustParseAddr("10.64.16.18"): time.Now().Add(-time.Minute),
				netip.MustParseAddr("10.64.32.18"): time.Now().Add(-time.Minute),
			}
		})
		want := func(index uint64, named ...string) {
			t.Helper()
			synctest.Wait()
			if r := tr.mesh.Report(); r.Names != index || !slices.Equal(r.Named, named) {
				t.Errorf("DNS index %d, cached replicas %v; want %d, %v", r.Names, r.Named, index, named)
			}
		}
		tr.mesh.Update(shop())
		want(40)
		s := at(41, shop())
		for i := range s.Services[1].Endpoints {
			s.Services[1].Endpoints[i].Ready, s.Services[1].Endpoints[i].Stopping = false, true
		}
		tr.mesh.Update(s)
		want(41, "r1")
		changed := tr.mesh.Changed()
		tr.pass(dns.Forgotten - time.Millisecond)
		want(41, "r1")
		tr.pass(time.Millisecond)
		want(41)
		select {
		case <-changed:
		default:
			t.Error("Changed was not signaled")
		}
	})
}
