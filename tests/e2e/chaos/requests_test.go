package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/jaco-sh/jaco/tests/e2e/chaos/observer"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// failRequests makes the store respond to every write with an error, although its container stays healthy.
func failRequests(c *cluster, m stage.Member, _ *rand.Rand) func(context.Context) error {
	c.awaitQuietPager()
	c.Check(c.observer.SetStoreFailing(c.t.Context(), m.Name(), true))
	return func(ctx context.Context) error { return c.observer.SetStoreFailing(ctx, m.Name(), false) }
}

// expectFailureOutlastsLeader restarts the leader's jacod once the failure is known. The observer must then check every
// node's surfaces under the new leader, before that leader has counted enough requests itself.
func expectFailureOutlastsLeader(c *cluster, _ stage.Member) {
	c.expectStatus("the store's requests to be reported", c.Members(), func(st *observer.Status) bool {
		return st.Deployment(observer.Store).Outcome.Code == "failing-requests"
	})
	c.expectAlarms("one alarm", "A")
	c.expectSurfaceChecks()
	c.Kill(c.Leader())
	c.Start()
	c.expectSurfaceChecks()
	c.expectAlarms("no message from the next leader", "A")
}

// expectSurfaceChecks waits until the observer has checked the surfaces of every node again.
func (c *cluster) expectSurfaceChecks() {
	before := map[string]int{}
	for _, m := range c.Members() {
		before[m.Name()] = c.observer.SurfaceChecks(m.Name())
	}
	c.expect("the surfaces of every node to be checked", func() (err error) {
		for name, count := range before {
			if c.observer.SurfaceChecks(name) < count+2 {
				err = errors.Join(err, fmt.Errorf("%s was not checked", name))
			}
		}
		return err
	})
}
