package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

// offPeriod is a third of the time for which machines stay off. Three periods exceed a node certificate's lifetime.
const offPeriod = 31 * 24 * time.Hour

// TestNodeBootsAfter90Days keeps one node off, while the others deploy commits, rotate the keys and retire the
// history. To save time, the others are also off between the commits.
func TestNodeBootsAfter90Days(t *testing.T) {
	f := newFleet(t, extras{rotates: true})
	for _, tt := range []struct {
		what  string
		nodes int
		voter bool
	}{{"voter", 3, true}, {"worker", 4, false}} {
		t.Run(tt.what, func(t *testing.T) {
			playOnce(t, f, tt.nodes, func(p *player) {
				nodes := p.machines[0].node.Load().Status().Nodes
				i := slices.IndexFunc(p.machines[1:], func(m *machine) bool { // the first machine has the repository
					return slices.ContainsFunc(nodes, func(n status.Node) bool { return n.Name == m.name && (n.Role == "voter") == tt.voter })
				})
				absent := p.machines[1+i]
				others := p.others(absent)
				p.switchOff(absent)
				for range 3 {
					p.switchOff(others...)
					<-time.After(offPeriod)
					p.boot(others...)
					p.at++
					p.push(p.at)
					p.pass(3 * time.Minute)
					if got := others[0].node.Load().Status().Sync.Accepted; got != p.fleet.steps[p.at].commit {
						p.fail("the running nodes did not accept the commit")
					}
				}
				p.boot(absent)
				p.settle()
				p.wantState(absent, cluster.NodeReady, "")
			})
		})
	}
}

// TestClusterBootsAfter90Days switches all nodes off. Meanwhile a tag is pushed, and a commit that rotates the keys.
func TestClusterBootsAfter90Days(t *testing.T) {
	const monthly = "jobs:\n  tick: {image: tick-job, triggers: {schedule: ['0 0 15 * *']}}\n"
	f := newFleet(t, extras{compose: monthly, rotates: true})
	for what, nodes := range map[string]int{"one node": 1, "three voters and a worker": 4} {
		t.Run(what, func(t *testing.T) {
			playOnce(t, f, nodes, func(p *player) {
				runs := p.countRuns()
				p.switchOff(p.machines...)
				p.ask(0, true)
				p.at++
				p.push(p.at)
				<-time.After(3 * offPeriod)
				p.boot(p.machines...)
				p.pass(2 * time.Minute)
				p.settle()
				if runs.Load() != 1 {
					p.fail("the job ran %d times, want one run for the three missed times, and none for the expired tag", runs.Load())
				}
			})
		})
	}
}
