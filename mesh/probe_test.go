package mesh

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/edgestate"
)

// TestBrokenTunnelIsReportedSoon breaks a tunnel just after a round of probes, which is the worst case.
func TestBrokenTunnelIsReportedSoon(t *testing.T) {
	// Status must report a broken tunnel within a minute. The rest is for two rounds of real probes and a heartbeat.
	const limit = 44 * time.Second
	inBubble(t, "", Memory{}, func(tr *trial) {
		working := Probe{Answered: true, MTU: 1420}
		tr.set(func(h *fakeHost) { h.probes = map[string]Probe{"n2": working, "n3": working} })
		tr.mesh.Update(shop())
		tr.pass(earlyProbeDelay + time.Second)
		if peers := tr.mesh.Report().Peers; len(peers) != 2 || peers[0].Reason != "" {
			t.Fatalf("after the first round: %+v", peers)
		}
		tr.set(func(h *fakeHost) { delete(h.probes, "n2") })
		tr.pass(limit - time.Second)
		if peers := tr.mesh.Report().Peers; !peers[0].Unreachable || peers[1].Unreachable {
			t.Errorf("only n2 should be unreachable: %+v", peers)
		}
	})
}

func TestLossOfLargePacketsIsConfirmed(t *testing.T) {
	inBubble(t, "", Memory{}, func(tr *trial) {
		tr.set(func(h *fakeHost) {
			h.probes = map[string]Probe{"n2": {Answered: true, MTU: 1200, Reason: "lost"}, "n3": {Answered: true, MTU: 1420}}
		})
		tr.mesh.Update(shop())
		for _, want := range []bool{false, true} {
			tr.pass(earlyProbeDelay + earlyProbeDelay/4)
			if peers := tr.mesh.Report().Peers; peers[0].LosesLarge != want || peers[0].Unreachable || peers[1].LosesLarge {
				t.Errorf("LosesLarge of n2 should be %t: %+v", want, peers)
			}
		}
	})
}

func TestDisabledForwardingIsReported(t *testing.T) {
	inBubble(t, "", Memory{}, func(tr *trial) {
		tr.mesh.Update(shop())
		for _, off := range []bool{true, false} {
			tr.forwardingOff.Store(off)
			tr.pass(probeInterval + earlyProbeDelay)
			if f := tr.mesh.Report().Firewall; f.NoForwarding != off || (f.Blocked != "") != off {
				t.Errorf("forwarding is off: %t, and the report has %+v", off, f)
			}
		}
	})
}

func TestIgnoredPingsAreReported(t *testing.T) {
	inBubble(t, "", Memory{}, func(tr *trial) {
		tr.set(func(h *fakeHost) { h.inside, h.sending = true, []string{"n2", "n3"} })
		tr.mesh.Update(shop())
		for range 60 {
			if tr.pass(time.Second); slices.ContainsFunc(tr.mesh.Report().Peers, func(p edgestate.PeerStatus) bool { return p.Reason != "" || p.Unreachable }) {
				t.Fatalf("a working tunnel is reported: %+v", tr.mesh.Report().Peers)
			}
		}
		tr.set(func(h *fakeHost) { h.unreached = map[string]bool{"n2": true} })
		tr.pass(probeInterval)
		if p := tr.mesh.Report().Peers[0]; !p.IgnoresPings || !p.Unreachable || p.Reason != blockedForwardingMessage {
			t.Errorf("with unreachable containers: %+v", p)
		}

		tr.mesh.Update(withDownNode(41))
		for _, sending := range [][]string{{"n2"}, nil} {
			tr.set(func(h *fakeHost) { h.sending = sending })
			tr.pass(probeInterval)
			tr.set(func(h *fakeHost) {
				if rejected := len(h.rules.Down) > 0; rejected != (sending == nil) {
					t.Errorf("packets arrive from %q, and connections to %v are rejected", sending, h.rules.Down)
				}
			})
		}
	})
}

func TestLostPingsOfAbsentPeerAreDiscarded(t *testing.T) {
	inBubble(t, "", Memory{}, func(tr *trial) {
		tr.mesh.Update(withDownNode(40))
		tr.pass(probeInterval)
		if p := tr.mesh.Report().Peers[0]; p.Unreachable || p.Reason != edgestate.NoPackets {
			t.Errorf("while n2 is Down: %+v", p)
		}
		tr.mesh.Update(at(41, shop()))
		tr.pass(2 * brokenProbeInterval) // n3 is silent too, so rounds are frequent
		if p := tr.mesh.Report().Peers[0]; p.Unreachable || p.Reason != "" {
			t.Errorf("just after its return: %+v", p)
		}
		tr.pass(probeInterval)
		if p := tr.mesh.Report().Peers[0]; !p.Unreachable || !strings.Contains(p.Reason, "UDP port") {
			t.Errorf("later: %+v", p)
		}
	})
}

// withDownNode returns a state in which n2 is Down.
func withDownNode(index uint64) *edgestate.State {
	s := at(index, shop())
	s.Nodes[1].Down = true
	return s
}
