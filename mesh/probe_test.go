package mesh

import (
	"testing"
	"time"
)

// TestBrokenTunnelIsReportedSoon breaks a tunnel just after a round of probes, which is the worst case.
func TestBrokenTunnelIsReportedSoon(t *testing.T) {
	// Of the 40 s in docs/failures.md, the rest is for two rounds of real probes and a heartbeat.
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
