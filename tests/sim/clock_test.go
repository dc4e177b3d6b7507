package sim

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// TestLeaderWithWrongClock skews the leader's clock. Another node must take over, and the other
// nodes must accept the next commit while the clock is still wrong. After the clock is fixed, the
// commit must be deployed.
func TestLeaderWithWrongClock(t *testing.T) {
	f := newFleet(t, extras{})
	three := func(*rand.Rand) int { return 3 }
	playSeeds(t, f, 5, 4, three, func(p *player) {
		p.at = 1
		p.push(p.at)
		p.until("the first commit was not deployed", func() bool { return p.differs() == "" })
		leader := p.leader()
		skew := []time.Duration{time.Hour, -time.Hour, 10 * time.Minute, -10 * time.Minute}[p.dice.IntN(4)]
		p.say("%s (leader): the clock is %s ahead", leader.name, skew)
		leader.skew.Store(int64(skew))
		for end := time.Now().Add(10 * time.Second); p.leader() == leader; p.pass(time.Second) {
			if time.Now().After(end) {
				p.fail("%s is still the leader despite its clock skew", leader.name)
				return
			}
		}
		p.at++
		p.push(p.at)
		accepted := func() bool {
			for _, m := range p.machines {
				if m != leader && m.node.Load().Status().Sync.Accepted != p.fleet.steps[p.at].commit {
					return false
				}
			}
			return true
		}
		p.until("the other nodes did not accept the commit", accepted)
		if led := p.leader(); led == leader {
			p.fail("%s became the leader again", leader.name)
		}
		leader.skew.Store(0)
		p.until("the commit was not deployed", func() bool { return p.wrong() == "" })
	})
}

// TestWrongClockComesToLead elects a node that refused two commits because its clock is wrong. It
// must not return to the last revision that it accepted, and no node may accuse a leader. Seed 1127
// of TestSimulation found this bug.
func TestWrongClockComesToLead(t *testing.T) {
	f := newFleet(t, extras{})
	three := func(*rand.Rand) int { return 3 }
	playSeeds(t, f, 12, 4, three, func(p *player) {
		p.at = 1
		p.push(p.at)
		p.until("the first commit was not deployed", func() bool { return p.differs() == "" })
		late := p.machines[slices.IndexFunc(p.machines, func(m *machine) bool { return m != p.leader() })]
		skew := []time.Duration{time.Hour, -time.Hour}[p.dice.IntN(2)]
		p.say("%s: the clock is %s ahead", late.name, skew)
		late.skew.Store(int64(skew))
		for range 2 {
			p.at++
			p.push(p.at)
			p.pass(2 * time.Minute)
		}
		newest := func() (count int) {
			for _, m := range p.machines {
				for _, c := range m.engine.running() {
					if c.service == "shop/web" && c.image == p.fleet.steps[p.at].wants[c.service].image {
						count++
					}
				}
			}
			return count
		}
		before := newest()
		for end := time.Now().Add(10 * time.Minute); p.leader() != late && p.failed() == ""; p.pass(time.Second) {
			if time.Now().After(end) {
				p.fail("%s did not become the leader", late.name)
			}
			if leader := p.leader(); leader != nil && leader != late {
				p.say("%s: jacod is killed and restarted", leader.name)
				leader.crash()
				leader.start()
			}
		}
		for range 60 {
			if now := newest(); now < before || now == 0 {
				p.fail("running replicas of the newest revision = %d, want at least one and no fewer than the previous %d", now, before)
			}
			p.pass(time.Second)
		}
		p.settle()
		p.blameless()
	})
}

// TestClockJump gives one node a clock that is wrong by years, either while it runs or from its boot. After the correction, the
// cluster must deploy a commit on all nodes, and show the right time for it.
func TestClockJump(t *testing.T) {
	const year = 366 * 24 * time.Hour
	f := newFleet(t, extras{})
	playSeeds(t, f, 5, 8, func(dice *rand.Rand) int { return 1 + 2*dice.IntN(2) }, func(p *player) {
		p.at = 1
		p.push(p.at)
		p.until("the first commit was not deployed", func() bool { return p.differs() == "" })
		m, skew := p.machines[p.dice.IntN(len(p.machines))], []time.Duration{year, year, -2 * year}[p.dice.IntN(3)]
		boots := p.dice.IntN(2) == 0
		p.say("%s: the clock is %s ahead; from its boot: %t", m.name, skew, boots)
		if boots {
			m.crash()
		}
		if m.skew.Store(int64(skew)); boots {
			m.start()
		}
		p.pass(90 * time.Second)
		p.repair()

		p.at++
		p.push(p.at)
		p.until("the commit was not deployed", func() bool { return p.wrong() == "" })
		for _, n := range m.node.Load().Status().Nodes {
			if n.State != cluster.NodeReady {
				p.fail("node %s is %s: %s", n.Name, n.State, n.Reason)
			}
		}
	})
}
