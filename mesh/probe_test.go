package mesh

import (
	"testing"
	"time"
)

// TestBrokenTunnelIsReportedSoon breaks a tunnel just after a round of probes, which is the worst case.
func TestBrokenTunnelIsReportedSoon(t *testing.T) {
	// Of the 40 s in docs/operate/failures.md, the rest is for two rounds of real probes and a heartbeat.
	const limit = 34 * time.Second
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
		tr.pingsOff.Store(true)
		tr.mesh.Update(shop())
		tr.pass(probeInterval)
		if got := tr.mesh.Report().Firewall.Blocked; got != noPingsMessage {
			t.Errorf("the report has %q", got)
		}
	})
}
