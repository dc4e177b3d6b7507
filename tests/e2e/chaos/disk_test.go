package chaos

import (
	"context"
	"math/rand/v2"

	"github.com/jaco-sh/jaco/tests/e2e/chaos/observer"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func fillDisk(c *cluster, m stage.Member, _ *rand.Rand) func(context.Context) error {
	c.Check(m.FillDisk(c.t.Context()))
	return m.FreeDisk
}

// expectCommitAccepted checks that a node with a full disk uses its reserve to accept a commit that was
// pushed after the disk had filled up.
func expectCommitAccepted(c *cluster, m stage.Member) {
	pushed := map[string]bool{}
	c.expectStatus(m.Name()+" to accept a commit although its disk is full", []stage.Member{m}, func(st *observer.Status) bool {
		pushed[c.head] = true
		return pushed[st.Node(m.Name()).Accepted]
	})
}

func freezeDisk(c *cluster, m stage.Member, _ *rand.Rand) func(context.Context) error {
	c.Check(m.FreezeDisk(c.t.Context()))
	return m.ThawDisk
}

// failDisk makes the data disk read-only. As on a real machine, only a reboot ends that.
func failDisk(c *cluster, m stage.Member, _ *rand.Rand) func(context.Context) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), actionTimeout)
	defer cancel()
	c.Check(m.FailDisk(ctx))
	return func(ctx context.Context) error {
		if err := m.CutPower(ctx); err != nil {
			return err
		}
		return powerOn(ctx, m)
	}
}
