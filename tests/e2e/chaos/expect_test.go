package chaos

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/tests/e2e/chaos/observer"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// expectStatus waits until cond holds for the statuses of the given nodes at the same time.
func (c *cluster) expectStatus(desc string, on []stage.Member, cond func(*observer.Status) bool) {
	c.t.Helper()
	c.expect(desc, func() (err error) {
		for _, m := range on {
			if st := c.observer.Status(m.Name()); st == nil {
				err = errors.Join(err, fmt.Errorf("%s returns no status", m.Name()))
			} else if !cond(st) {
				err = errors.Join(err, fmt.Errorf("status on %s: %s", m.Name(), st))
			}
		}
		return err
	})
}

// expectWrites waits until every ingress has served n new writes in a row.
func (c *cluster) expectWrites(n int) {
	c.t.Helper()
	since := time.Now()
	c.expect(fmt.Sprintf("every ingress to serve %d writes in a row", n), func() (err error) {
		for _, m := range c.Members() {
			err = errors.Join(err, c.observer.CheckServed(m.Name(), observer.Store, since, n))
		}
		return err
	})
}

// expectCause returns a check that every status shows the broken node as not Ready, with a reason that
// contains cause.
func expectCause(cause string) func(*cluster, stage.Member) {
	return func(c *cluster, m stage.Member) {
		c.expectStatus(fmt.Sprintf("every status to give %q as the reason for %s", cause, m.Name()), c.Members(), func(st *observer.Status) bool {
			node := st.Node(m.Name())
			return node.State != "Ready" && strings.Contains(node.Reason, cause)
		})
	}
}
