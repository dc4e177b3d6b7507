package chaos

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/tests/e2e/chaos/observer"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const (
	// Commits continue for a random time between minHold and maxHold after a round's last fault has
	// started. The faults last longer, until their checks have finished.
	minHold = 10 * time.Second
	maxHold = 30 * time.Second
	// maxLead is the longest time between a commit and the first fault, which thus often hits a rollout.
	maxLead = 4 * time.Second

	// expectTimeout is twice the longest documented detection time, that of a hung Docker Engine.
	expectTimeout   = 4 * time.Minute
	recoveryTimeout = 5 * time.Minute
	// actionTimeout limits the start or the end of a fault.
	actionTimeout = 3 * time.Minute
)

// runRound runs a round's faults and waits for the cluster to recover. No commit is pushed during
// that wait, because a commit could repair a stuck rollout.
func (c *cluster) runRound(r round, random *rand.Rand) {
	if err := rig.LoopMissing(); err != nil && r[0].needsLoop {
		c.t.Skip(err)
	}
	defer c.reportViolations()
	c.runFaults(r, random)
	c.awaitRecovery()
	if r[0].afterwards != nil {
		r[0].afterwards(c)
		c.awaitRecovery()
	}
}

// runFaults starts the faults, and ends them in a random order. It also ends them if the test fails.
func (c *cluster) runFaults(r round, random *rand.Rand) {
	lead := time.Duration(random.Int64N(int64(maxLead)))
	hold := minHold + time.Duration(random.Int64N(int64(maxHold-minHold)))
	reverse := random.IntN(2) == 0
	var ends []func(context.Context) error
	defer func() {
		if reverse {
			slices.Reverse(ends)
		}
		c.logf("ending %s", r)
		ctx, cancel := context.WithTimeout(context.WithoutCancel(c.t.Context()), actionTimeout)
		defer cancel()
		var errs error
		for _, end := range ends {
			errs = errors.Join(errs, end(ctx))
		}
		c.Check(errs)
	}()

	c.roll()
	c.keepRolling(lead)
	free := c.Members()
	var started time.Time
	for _, f := range r {
		m := f.target(c, free, random)
		free = except(free, m.Name())
		c.logf("starting %s on %s (leader: %t)", f.name, m.Name(), c.isLeader(m))
		ends = append(ends, f.inject(c, m, random))
		started = time.Now()
		c.roll()
		if f.expect != nil {
			f.expect(c, m)
		}
	}
	c.keepRolling(hold - time.Since(started))
	c.awaitHealthCheck()
}

// awaitHealthCheck stops the commits and gives the last rollout time to finish. If a deployment is then
// Healthy but not served, it waits until that ends or the observer reports a violation.
func (c *cluster) awaitHealthCheck() {
	err := c.await(expectTimeout, "the status to match the traffic", func(context.Context) error {
		if c.observer.Suspects(observer.Web) || c.observer.Suspects(observer.Store) {
			return errors.New("a deployment is Healthy although requests fail")
		}
		if time.Since(c.rolledAt) < rollInterval {
			return errors.New("the last commit is too recent")
		}
		return nil
	})
	if err != nil {
		c.t.Error(err)
	}
}

// keepRolling lets time pass while the regular commits continue.
func (c *cluster) keepRolling(d time.Duration) {
	until := time.Now().Add(d)
	c.Check(c.await(d+actionTimeout, "time to pass", func(context.Context) error {
		if c.rollIfDue(); time.Now().Before(until) {
			return errors.New("too early")
		}
		return nil
	}))
}

// expect waits for check to return nil while the regular commits continue. After a timeout the test
// has failed, but the round goes on.
func (c *cluster) expect(desc string, check func() error) {
	c.t.Helper()
	start := time.Now()
	err := c.await(expectTimeout, desc, func(context.Context) error {
		c.rollIfDue()
		return check()
	})
	if err != nil {
		c.t.Error(err)
		return
	}
	c.logf("waited %s for %s", time.Since(start).Round(time.Second), desc)
}

// awaitRecovery waits until the cluster runs and serves the latest commit, and verifies the store.
func (c *cluster) awaitRecovery() {
	c.t.Helper()
	start, writes := time.Now(), 0
	c.Check(c.await(recoveryTimeout, "the cluster to recover", func(ctx context.Context) (err error) {
		if err = c.observer.CheckRecovered(ctx, c.head, c.release, start); err == nil {
			writes, err = c.observer.VerifyWrites(ctx)
		}
		return err
	}))
	c.logf("converged after %s; checked %d acknowledged writes", time.Since(start).Round(time.Second), writes)
}

// await polls check until it returns nil. In the meantime it restarts daemons that have exited.
func (c *cluster) await(within time.Duration, desc string, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), within)
	defer cancel()
	return rig.WaitFor(ctx, desc, func(ctx context.Context) (bool, string) {
		c.restartExited()
		if err := check(ctx); err != nil {
			return false, err.Error()
		}
		return true, ""
	})
}

func (c *cluster) reportViolations() {
	for _, violation := range c.observer.TakeViolations() {
		c.t.Error(violation)
	}
}
