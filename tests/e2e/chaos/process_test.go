package chaos

import (
	"context"
	"math/rand/v2"

	"github.com/jaco-sh/jaco/tests/e2e/chaos/observer"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// pausedStreak is the number of writes in a row that each ingress must serve while the store's node is Down.
const pausedStreak = 10

func pauseEngine(c *cluster, m stage.Member, _ *rand.Rand) func(context.Context) error {
	c.Check(m.Node.Engine.Pause(c.t.Context()))
	return m.Node.Engine.Resume
}

func pauseDaemon(c *cluster, m stage.Member, _ *rand.Rand) func(context.Context) error {
	c.Check(m.Pause(c.t.Context()))
	return m.Resume
}

// expectStoreKeepsTraffic checks that the store's only replica is still served after its node has
// become Down.
func expectStoreKeepsTraffic(c *cluster, m stage.Member) {
	c.expectStatus(m.Name()+" to be Down", except(c.Members(), m.Name()), func(st *observer.Status) bool {
		return st.Node(m.Name()).State == "Down"
	})
	c.expectWrites(pausedStreak)
}
