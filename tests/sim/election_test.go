package sim

import (
	"math/rand/v2"
	"testing"
	"time"
)

// TestLostLeaderIsReplacedSoon checks that a cluster of three or five nodes elects a new leader
// quickly. Raft's own timers are random and cannot be seeded. Rarely, one of them fires during
// another voter's turn and splits the vote, so one of the four elections may need a second round.
func TestLostLeaderIsReplacedSoon(t *testing.T) {
	const (
		soon    = 950 * time.Millisecond // the timeout, two candidates' turns, and an election
		atWorst = 5 * time.Second
	)
	f := newFleet(t, extras{})
	nodes := func(dice *rand.Rand) int { return 3 + 2*dice.IntN(2) }
	playSeeds(t, f, 11, 4, nodes, func(p *player) {
		var slow []time.Duration
		for range 4 {
			p.pass(time.Minute) // until the voters are promoted and have the whole log
			leader := p.leader()
			p.say("%s crashes", leader.name)
			leader.crash()
			lost := time.Now()
			for ; p.leader() == nil; <-time.After(10 * time.Millisecond) {
				if time.Since(lost) > atWorst {
					p.fail("no leader %s after %s was lost", atWorst, leader.name)
					return
				}
			}
			if took := time.Since(lost); took > soon {
				slow = append(slow, took)
			}
			leader.start()
		}
		if len(slow) > 1 {
			p.fail("elections took %v, want at most one above %s", slow, soon)
		}
	})
}
