package chaos

import (
	"context"
	"math/rand/v2"
	"strings"

	"github.com/jaco-sh/jaco/tests/e2e/chaos/observer"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// cloneStreak is the number of writes in a row that each ingress must serve while a clone runs. A
// clone that takes over the original's tunnels makes about half of the writes fail.
const cloneStreak = 40

// bootClone returns a fault that boots a copy of a node at another address. The copy has no
// advertise_address, like a machine that uses DHCP.
func bootClone(followAddress bool) func(*cluster, stage.Member, *rand.Rand) func(context.Context) error {
	return func(c *cluster, m stage.Member, _ *rand.Rand) func(context.Context) error {
		clone := rig.Must[*rig.Daemon](c.t)(c.Rig.Clone(c.t.Context(), m.Daemon, map[string]any{
			"name": m.Name(), "advertise_address": nil, "follow_address": followAddress,
		}))
		c.clone = clone
		c.Check(clone.Start(c.t.Context()))
		c.logf("%s at %s is a clone of %s", clone.Node.Name, clone.Node.Address, m.Name())
		stop := c.observer.WatchClone(c.t.Context(), machineOf(clone))
		return func(ctx context.Context) error {
			defer stop()
			return clone.Node.PowerOff(ctx)
		}
	}
}

// expectCloneIsolated checks that every status names both machines, and that the original keeps its
// address and its traffic.
func expectCloneIsolated(c *cluster, m stage.Member) {
	original, clone := m.Node.Address.String()+":", c.clone.Node.Address.String()+":"
	c.expectStatus("every status to name both machines", c.Members(), func(st *observer.Status) bool {
		warnings := strings.Join(st.Cluster.Warnings, "\n")
		return strings.HasPrefix(st.Node(m.Name()).Address, original) && strings.Contains(warnings, original) && strings.Contains(warnings, clone)
	})
	c.expectWrites(cloneStreak)
}
