package mesh

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/edgestate"
)

// TestDNSAvoidsUnreachableNodes changes n2 just after a round of probes, which is the worst case.
func TestDNSAvoidsUnreachableNodes(t *testing.T) {
	const soon = earlyProbeDelay + time.Second
	for name, test := range map[string]struct {
		notReady, answers bool
		after             time.Duration
		want              bool
	}{
		"a stopped edge":                       {notReady: true, after: soon, want: true},
		"a stopped edge with kernel WireGuard": {notReady: true, answers: true, after: time.Minute},
		"one lost ping":                        {after: probeInterval},
		"a broken tunnel":                      {after: 44 * time.Second, want: true},
	} {
		inBubble(t, "", Memory{}, func(tr *trial) {
			working := Probe{Answered: true, MTU: 1420}
			avoided := func() bool { return tr.names().Services[1].Endpoints[1].Unreachable }
			tr.set(func(h *fakeHost) { h.probes = map[string]Probe{"n2": working, "n3": working} })
			tr.mesh.Update(shop())
			tr.pass(soon)
			if !test.answers {
				tr.set(func(h *fakeHost) { delete(h.probes, "n2") })
			}
			tr.mesh.Update(withNode(at(41, shop()), 1, func(n *edgestate.Node) { n.NotReady = test.notReady }))
			if tr.pass(test.after); avoided() != test.want {
				t.Errorf("%s: the replica on n2 should be avoided: %t", name, test.want)
			}
			tr.set(func(h *fakeHost) { h.probes["n2"] = working })
			tr.mesh.Update(at(42, shop()))
			if tr.pass(brokenProbeInterval + time.Second); avoided() {
				t.Errorf("%s: the replica on n2 is still avoided after the repair", name)
			}
		})
	}
}
