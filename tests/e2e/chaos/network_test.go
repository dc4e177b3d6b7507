package chaos

import (
	"context"
	"math/rand/v2"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// blockUDP breaks a node's tunnels, so at least one ingress cannot reach the store.
func blockUDP(c *cluster, m stage.Member, _ *rand.Rand) func(context.Context) error {
	for _, other := range except(c.Members(), m.Name()) {
		c.Check(c.Rig.BlockUDP(c.t.Context(), m.Node, other.Node))
	}
	return c.Rig.Heal
}

func blockOneWay(c *cluster, m stage.Member, random *rand.Rand) func(context.Context) error {
	others := except(c.Members(), m.Name())
	to := others[random.IntN(len(others))]
	c.logf("dropping packets from %s to %s", m.Name(), to.Name())
	c.Check(c.Rig.BlockOneWay(c.t.Context(), m.Node, to.Node))
	return c.Rig.Heal
}

func partition(c *cluster, m stage.Member, _ *rand.Rand) func(context.Context) error {
	c.Check(c.Rig.Partition(c.t.Context(), []*rig.Node{m.Node}))
	return c.Rig.Heal
}
