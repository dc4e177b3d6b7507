package chaos

import (
	"context"
	cryptorand "crypto/rand"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/jaco-sh/jaco/tests/e2e/chaos/observer"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const (
	// largeCommitSize is the size in bytes of the commits that are pushed to a node without free space.
	largeCommitSize = 512 << 10
	// refillInterval is the time between these commits.
	refillInterval = 10 * time.Second
)

func fillDisk(c *cluster, m stage.Member, _ *rand.Rand) func(context.Context) error {
	c.Check(m.FillDisk(c.t.Context()))
	return m.FreeDisk
}

// expectFullDiskSurvived checks that a node with a full disk uses its reserve to accept a new commit. It
// then uses up the reserve too, after which every status must name the cause.
func expectFullDiskSurvived(c *cluster, m stage.Member) {
	pushed := map[string]bool{}
	c.expectStatus(m.Name()+" to accept a commit although its disk is full", []stage.Member{m}, func(st *observer.Status) bool {
		pushed[c.head] = true
		return pushed[st.Node(m.Name()).Accepted]
	})

	var filledAt time.Time
	c.expect(m.Name()+" to run out of space", func() error {
		if st := c.observer.Status(m.Name()); st != nil && !filledAt.IsZero() && st.Node(m.Name()).State == "NotReady" {
			return nil
		}
		if time.Since(filledAt) >= refillInterval {
			c.Check(os.Truncate(filepath.Join(m.DataDir, "reserve"), 0))
			c.Check(m.FillDisk(c.t.Context()))
			// A small commit could fit into the free pages of the node's databases.
			noise := make([]byte, largeCommitSize/2)
			cryptorand.Read(noise)
			c.push(map[string]string{"deployments/" + observer.Web + "/noise": hex.EncodeToString(noise)})
			filledAt = time.Now()
		}
		return errors.New("its status does not show it as NotReady")
	})
	expectCause("no space left on device")(c, m)
	c.roll()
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
