package chaos

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"time"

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

// bootFormerMachine migrates a node to another address, and then boots the node's earlier disks at its earlier address.
func bootFormerMachine(c *cluster, m stage.Member, _ *rand.Rand) func(context.Context) error {
	ctx := c.t.Context()
	former := rig.Must[*rig.Daemon](c.t)(c.Rig.Clone(ctx, m.Daemon, map[string]any{"name": m.Name(), "advertise_address": nil}))
	c.Check(former.Node.PowerOff(ctx))
	c.powerOff(m)
	c.clone, former.Node.Address = former, m.Node.Address
	c.renumber(m, former.Node.SpareAddress())
	c.Check(powerOn(ctx, m))
	var printed []string
	c.expectStatus("status to print the join command", []stage.Member{m}, func(st *observer.Status) bool {
		printed = printedJoin.FindStringSubmatch(strings.Join(st.Cluster.Warnings, "\n"))
		return printed != nil
	})
	if printed == nil {
		c.t.FailNow()
	}
	c.logf("%s: jaco %s\n%s", m.Name(), printed[1], m.Jaco(strings.Fields(printed[1])...))
	c.expectWrites(observer.WebReplicas)

	booted := time.Now()
	c.Check(former.Node.PowerOn(ctx))
	c.Check(former.Start(ctx))
	c.logf("the former machine of %s has booted at %s", m.Name(), former.Node.Address)
	stop := c.observer.WatchClone(ctx, machineOf(former))
	return func(ctx context.Context) error {
		defer stop()
		var interrupted error
		for _, ingress := range c.Members() {
			interrupted = errors.Join(interrupted, c.observer.CheckUninterrupted(ingress.Name(), observer.Store, booted))
		}
		return errors.Join(interrupted, former.Node.PowerOff(ctx))
	}
}

// expectCloneIsolated checks that every status names both machines, and that m keeps its address and its traffic.
func expectCloneIsolated(c *cluster, m stage.Member) {
	original, clone := m.Node.Address.String()+":", c.clone.Node.Address.String()+":"
	c.expectStatus("every status to name both machines", c.Members(), func(st *observer.Status) bool {
		warnings := strings.Join(st.Cluster.Warnings, "\n")
		return strings.HasPrefix(st.Node(m.Name()).Address, original) && strings.Contains(warnings, original) && strings.Contains(warnings, clone)
	})
	c.expectWrites(cloneStreak)
}
