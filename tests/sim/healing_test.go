package sim

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/status"
)

// eachRunning calls visit for the machine's running containers, with the engine's lock held.
func (m *machine) eachRunning(visit func(*container)) {
	m.engine.mu.Lock()
	defer m.engine.mu.Unlock()
	for _, c := range m.engine.sortedLocked() {
		if c.Status == engine.StatusRunning {
			visit(c)
		}
	}
}

func (m *machine) crashContainers() { m.eachRunning(func(c *container) { m.engine.endLocked(c, 137) }) }

// hostNames returns the sorted host names of the machine's running containers.
func (m *machine) hostNames() (names []string) {
	m.eachRunning(func(c *container) { names = append(names, c.Hostname) })
	slices.Sort(names)
	return names
}

// ownEndpoints returns the number of the machine's own replicas that its DNS server returns.
func (m *machine) ownEndpoints() (count int) {
	for _, s := range m.edge.told().Services {
		count += len(slices.DeleteFunc(slices.Clone(s.Endpoints), func(e edgestate.Endpoint) bool { return !e.Ready || e.Node != m.name }))
	}
	return count
}

// leaveAlone cuts the power of all machines except m.
func (p *player) leaveAlone(m *machine) {
	p.calm = time.Now()
	for _, other := range p.others(m) {
		unpowered(p, other, nil)
	}
}

func TestCrashWithoutLeader(t *testing.T) {
	heals := func(p *player, m *machine) {
		addresses, names, endpoints, routed := m.addresses(), m.hostNames(), m.ownEndpoints(), m.routesTo(m)
		p.leaveAlone(m)
		for round := range 2 { // the first crash comes before the node has noticed the loss
			m.crashContainers()
			p.pass(time.Duration(5-4*round) * time.Second)
			d := m.node.Load().Status().Deployments[0]
			if d.Health == status.HealthHealthy || !strings.Contains(d.Reason, "exited with code 137") || round > 0 && m.ownEndpoints() > 0 {
				p.fail("after crash %d, %s has %d endpoints, and shop is %s: %s", round, m.name, m.ownEndpoints(), d.Health, d.Reason)
			}
			p.pass(30 * time.Second)
			if len(names) == 0 || !maps.Equal(addresses, m.addresses()) || !slices.Equal(names, m.hostNames()) {
				p.fail("%s ran %v as %v, and runs %v as %v", m.name, addresses, names, m.addresses(), m.hostNames())
			}
			if m.ownEndpoints() != endpoints || m.routesTo(m) != routed {
				p.fail("%s has %d of %d endpoints; routed: %t", m.name, m.ownEndpoints(), endpoints, m.routesTo(m))
			}
		}
		p.settle()
	}
	f := newFleet(t, extras{routed: true})
	t.Run("database", func(t *testing.T) {
		playOnce(t, f, fewMachines, func(p *player) { heals(p, p.hostOf("shop/db")) })
	})
	t.Run("worker of two nodes", func(t *testing.T) {
		playOnce(t, f, 2, func(p *player) { heals(p, p.others(p.leader())[0]) })
	})
	t.Run("fenced", func(t *testing.T) {
		playOnce(t, newFleet(t, extras{routed: true, volume: backedUp + failsOver, cluster: somewhere}), fewMachines, func(p *player) {
			m := p.hostOf("shop/db")
			p.leaveAlone(m)
			m.crashContainers()
			p.pass(3 * time.Minute)
			before := p.changes()
			if p.pass(time.Minute); p.holder() != nil || p.changes() != before {
				p.fail("%s runs a database that may have failed over", m.name)
			}
			p.settle()
		})
	})
}

func TestRestartsKeepHostNames(t *testing.T) {
	playOnce(t, newFleet(t, extras{routed: true}), 1, func(p *player) {
		m := p.leader()
		before := m.hostNames()
		for i, end := range []fault{unpowered, shutDown, func(*player, *machine, *machine) { m.crashContainers() }} {
			p.calm = time.Now()
			end(p, m, nil)
			if p.settle(); !slices.Equal(before, m.hostNames()) {
				p.fail("fault %d changed the host names from %v to %v", i, before, m.hostNames())
			}
		}
	})
}

func TestHungReplicasAreReplaced(t *testing.T) {
	playOnce(t, newFleet(t, extras{routed: true}), fewMachines, func(p *player) {
		p.calm = time.Now()
		before, hung := p.changes(), 0
		for _, m := range p.machines {
			m.eachRunning(func(c *container) {
				if c.Health == engine.HealthHealthy {
					hung++
					c.Health = engine.HealthUnhealthy
					m.engine.emitLocked(c, engine.ActionHealth)
				}
			})
		}
		if p.pass(25 * time.Second); p.changes() != before {
			p.fail("a replica had no time to recover")
		}
		p.pass(time.Minute)
		if shop := p.leader().node.Load().Status().Deployments[0]; hung == 0 || shop.Health != status.HealthHealthy || shop.Services[1].Restarts != hung {
			p.fail("shop is %s after %d of %d restarts: %s", shop.Health, shop.Services[1].Restarts, hung, shop.Reason)
		}
	})
}
