package sim

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

// migrate replaces a machine with a copy at another address, and leaves the original off. The original must never
// start a container again.
func (p *player) migrate(original *machine) (current *machine) {
	p.calm = time.Now()
	p.clone(original, false)
	current, p.copy = p.copy, nil
	current.crash()
	unpowered(p, original, nil)
	clear(p.stored) // the simulated clients wrote to the original after it was copied
	clear(current.engine.written)
	current.engine.watch = original.engine.watch
	original.engine.watch = func(started *container, _ engine.EventAction) {
		p.fail("the former machine of %s started %s", original.name, started.Name)
	}
	p.machines[slices.Index(p.machines, original)] = current
	<-time.After(time.Minute)
	current.start()
	p.pass(30 * time.Second)
	p.mustRejoin(p.printedServer(current), p.machines...)
	p.pass(time.Minute)
	p.settle()
	return current
}

// TestOriginalBootsAfterMigration boots the original of a node that the cluster knows at another address.
func TestOriginalBootsAfterMigration(t *testing.T) {
	f := newFleet(t, extras{routed: true})
	for name, test := range map[string]struct {
		nodes  int
		cutOff bool // the original reaches only one follower, so it finds no majority
	}{"three nodes": {3, false}, "cut off from most nodes": {5, true}} {
		t.Run(name, func(t *testing.T) {
			playOnce(t, f, test.nodes, func(p *player) {
				original := p.hostOf("shop/db")
				current := p.migrate(original)
				informed := append(slices.Clone(p.machines), original)
				if test.cutOff {
					follower := p.others(current, p.leader())[0]
					for _, m := range p.others(follower) {
						p.cutLink(original, m)
					}
					informed = []*machine{original}
				}
				original.engine.power(true)
				original.start()
				p.copy = original
				p.pass(2 * time.Minute)
				for _, m := range informed {
					p.wantInStatus(m, "two machines run as node "+current.name, "bootstrap recover")
					p.wantInStatus(m, current.address.String()+":7000, and the node's former machine is at "+original.address.String(), "bootstrap join")
				}
				p.wantState(current, cluster.NodeReady, "")
				p.dropCopy() // as the warning advises
				p.pass(time.Minute)
				p.wantInStatus(current, "", "two machines")
				p.settle()
			})
		})
	}
}

// TestStatusBeforeStateIsLoaded checks the status of a node that has restarted, and has not heard from a leader.
func TestStatusBeforeStateIsLoaded(t *testing.T) {
	playOnce(t, newFleet(t, extras{routed: true}), 3, func(p *player) {
		p.renumber(9, p.machines...)
		for _, m := range p.machines {
			st := m.node.Load().Status()
			text, _ := json.Marshal(st)
			if len(st.Nodes) != 0 || len(st.Deployments) == 0 {
				p.fail("%s should show deployments, and no nodes: %s", m.name, text)
			}
			for _, d := range st.Deployments {
				if d.Code != status.CodeNoLeader || !strings.Contains(d.Reason, "has not loaded") || len(d.Services)+len(st.Routes)+len(st.Volumes) > 0 {
					p.fail("%s assesses %s without a state: %s", m.name, d.Name, text)
				}
			}
		}
		p.mustRejoin(p.printedServer(p.machines[0]), p.machines...)
		p.pass(time.Minute)
		p.settle()
	})
}
