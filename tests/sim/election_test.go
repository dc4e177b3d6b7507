package sim

import (
	"math/rand/v2"
	"testing"
	"time"
)

// TestLostLeaderIsReplacedSoon checks that a cluster of three or five nodes elects a new leader in
// the first round. A split vote takes at least two timeouts of 720 ms.
func TestLostLeaderIsReplacedSoon(t *testing.T) {
	const (
		soon       = 1100 * time.Millisecond // the timeout, the turns of four voters, and an election
		statusTime = 50 * time.Millisecond   // for reading the status of all nodes
	)
	f := newFleet(t, extras{})
	nodes := func(dice *rand.Rand) int { return 3 + 2*dice.IntN(2) }
	playSeeds(t, f, 11, 4, nodes, func(p *player) {
		for range 4 {
			p.pass(time.Minute) // until the voters are promoted and have the whole log
			leader := p.leader()
			p.say("%s crashes", leader.name)
			// crash reconnects the machine when it returns. A heartbeat that was in flight would arrive
			// then, and restart a voter's timeout.
			for _, m := range p.machines {
				p.network.set(way{leader.address, m.address}, m == leader)
			}
			lost := time.Now()
			leader.crash()
			<-time.After(soon - time.Since(lost))
			// A node that still follows the lost leader takes a second to return its status.
			if p.leader() == nil || time.Since(lost) > soon+statusTime {
				p.fail("no leader %s after %s was lost", soon, leader.name)
				return
			}
			p.network.heal()
			leader.start()
		}
	})
}
