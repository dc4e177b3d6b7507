package chaos

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/tests/e2e/chaos/observer"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// powerOff cuts the power of several nodes at the same time.
func (c *cluster) powerOff(members ...stage.Member) {
	ctx, cancel := context.WithTimeout(c.t.Context(), actionTimeout)
	defer cancel()
	var group errgroup.Group
	for _, m := range members {
		group.Go(func() error { return m.CutPower(ctx) })
	}
	c.Check(group.Wait())
}

// powerOn boots several nodes at the same time.
func powerOn(ctx context.Context, members ...stage.Member) error {
	var group errgroup.Group
	for _, m := range members {
		group.Go(func() error {
			if err := m.Node.PowerOn(ctx); err != nil {
				return err
			}
			return m.Start(ctx)
		})
	}
	return group.Wait()
}

func cutPower(c *cluster, m stage.Member, _ *rand.Rand) func(context.Context) error {
	c.powerOff(m)
	return func(ctx context.Context) error { return powerOn(ctx, m) }
}

func cutAllPower(c *cluster, _ stage.Member, _ *rand.Rand) func(context.Context) error {
	c.powerOff(c.Members()...)
	return func(ctx context.Context) error { return powerOn(ctx, c.Members()...) }
}

// bootAlone cuts the power of all nodes, and boots only m. It first lets the rollout finish, so that
// the containers on m are exactly its replicas.
func bootAlone(c *cluster, m stage.Member, _ *rand.Rand) func(context.Context) error {
	c.awaitRecovery()
	c.powerOff(c.Members()...)
	c.Check(powerOn(c.t.Context(), m))
	return func(ctx context.Context) error { return powerOn(ctx, except(c.Members(), m.Name())...) }
}

// expectServingAlone checks that a node serves each deployment of which it has a container.
func expectServingAlone(c *cluster, m stage.Member) {
	since, own := time.Now(), []string{observer.Store}
	if len(rig.Must[[]rig.Container](c.t)(observer.Containers(c.t.Context(), machineOf(m.Daemon), observer.Web))) > 0 {
		own = append(own, observer.Web)
	}
	c.logf("%s has replicas of %v", m.Name(), own)
	c.expect(m.Name()+" to serve its own replicas without a leader", func() (err error) {
		for _, deployment := range own {
			err = errors.Join(err, c.observer.CheckServed(m.Name(), deployment, since, observer.WebReplicas))
		}
		return err
	})
}
