package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

const (
	// webPort is the port on which the web service listens, and webRoute is the route to it.
	webPort  = 8080
	webRoute = "routes: [{domain: shop.example.com, service: web, port: 8080, tls: \"off\"}]\n"
	// healthyTime is how long a deployment must be Healthy before its clients must have been answered.
	healthyTime = 30 * time.Second
	// crashLoopInterval is how long a container runs during a crash loop. It exceeds healthyTime, so
	// that the deployment looks Healthy for long enough between two crashes.
	crashLoopInterval = 45 * time.Second
	// toleratedCrashes is how many crashes in a row it takes to recognize a crash loop.
	toleratedCrashes = 3
	// crashRecoveryTime is the longest time for which a deployment stays Degraded after a crash loop.
	crashRecoveryTime = 10 * time.Minute
)

// clients holds the experience of the simulated clients, and the status that they were promised.
type clients struct {
	// failingSince is when each machine's ingress began to fail requests, by machine name.
	failingSince map[string]time.Time
	// healthySince is the time from which the machine named observer has reported Healthy as the
	// leader, or zero.
	healthySince time.Time
	observer     string
	sampledAt    time.Time
	looping      bool // a crash loop is in progress
	looped       bool // a crash loop has been injected
}

// checkClients checks the invariant that a deployment which has been Healthy for healthyTime has
// answered its clients. A client sends a request through every ingress each second. The invariant is
// violated if requests have failed for all of that time, or if a crash drops the requests in flight
// although the slot is in a crash loop.
//
// Only the status and the ingress of a leader with a quorum count, because other nodes may lag. The
// status is expensive, so it is read only while clients have trouble.
func (p *player) checkClients() {
	c, now := &p.clients, time.Now()
	if c.failingSince == nil {
		c.failingSince = map[string]time.Time{}
	}
	for _, m := range p.machines {
		if !m.up || p.request(m) == "" {
			delete(c.failingSince, m.name)
		} else if c.failingSince[m.name].IsZero() {
			c.failingSince[m.name] = now
		}
	}
	if slot := p.takeRepeatedCrash(); slot != "" && !c.healthySince.IsZero() && c.sampledAt.Sub(c.healthySince) >= healthyTime {
		p.fail("shop was Healthy for %s, but %s keeps crashing and dropping requests", healthyTime, slot)
	}
	if len(c.failingSince) == 0 && !c.looping {
		c.healthySince = time.Time{}
		return
	}
	if now.Sub(c.sampledAt) < lookEvery {
		return
	}
	c.sampledAt = now
	m, health := p.leaderHealth()
	switch {
	case health != status.HealthHealthy:
		c.healthySince = time.Time{}
	case c.healthySince.IsZero() || c.observer != m.name:
		c.healthySince, c.observer = now, m.name
	case now.Sub(c.healthySince) >= healthyTime && !c.failingSince[m.name].IsZero() && now.Sub(c.failingSince[m.name]) >= healthyTime:
		p.fail("shop was Healthy on %s for %s, but its clients were not answered: %s", m.name, healthyTime, p.request(m))
	}
}

// leaderHealth returns a leader with a quorum and the health that it reports, or nil and "".
func (p *player) leaderHealth() (*machine, status.HealthAxis) {
	for _, m := range p.machines {
		if !m.up {
			continue
		}
		if st := m.node.Load().Status(); st != nil && st.Cluster.Leader == m.name && st.Cluster.Quorum && len(st.Deployments) > 0 {
			return m, st.Deployments[0].Health
		}
	}
	return nil, ""
}

// request sends a request to each backend that a machine's ingress uses. A request also needs the
// database. It returns the first failure, or "".
func (p *player) request(m *machine) string {
	state := m.edge.told()
	if state == nil || len(state.Routes) == 0 {
		return ""
	}
	failure := "no replica of web is ready"
	for _, b := range state.Routes[0].Backends {
		if !b.Ready {
			continue
		}
		failure = ""
		if !slices.ContainsFunc(p.machines, func(on *machine) bool { return on.name == b.Node && on.engine.accepts(b.Address) }) {
			return fmt.Sprintf("slot %d on %s refuses connections", b.Slot, b.Node)
		}
	}
	if failure == "" && p.holder() == nil {
		return "the database is not running"
	}
	return failure
}

// accepts reports whether a container accepts connections at an address.
func (e *simEngine) accepts(target netip.AddrPort) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, c := range e.containers {
		for _, address := range c.Networks {
			if address == target.Addr() && c.Status == engine.StatusRunning {
				return target.Port() == webPort && !c.portClosed
			}
		}
	}
	return false
}

// CheckPorts does not depend on the engine's daemon, like the real check.
func (c *client) CheckPorts(_ context.Context, _ engine.Container, address netip.Addr, ports []uint16) (check engine.PortCheck, _ error) {
	for _, port := range ports {
		if c.accepts(netip.AddrPortFrom(address, port)) {
			check.Open = append(check.Open, port)
		}
	}
	return check, nil
}

// freeAddressLocked returns an unused address in a bridge's subnet.
func (e *simEngine) freeAddressLocked(bridge string) netip.Addr {
	used := map[netip.Addr]bool{}
	for _, c := range e.containers {
		used[c.Networks[bridge]] = true
	}
	address := e.subnet(bridge).Addr().Next().Next() // skip the gateway
	for address.IsValid() && used[address] {
		address = address.Next()
	}
	return address
}

// subnet returns the subnet of a bridge that the edge has created.
func (e *edge) subnet(bridge string) netip.Prefix {
	if state := e.told(); state != nil {
		for _, n := range state.Networks {
			for _, s := range n.Slices {
				if cluster.SliceNetwork(n.Name, s.Serial) == bridge {
					return s.Prefix
				}
			}
		}
	}
	return netip.MustParsePrefix("10.200.0.0/16")
}

// convergedImage returns the web image of the last converged revision, or "". Faults affect only
// that image, because a failure of a newer image would roll its revision back.
func (p *player) convergedImage() string {
	m, _ := p.leaderHealth()
	if m == nil {
		return ""
	}
	for _, d := range m.node.Load().Status().Deployments {
		if i := slices.IndexFunc(p.fleet.steps, func(s step) bool { return s.commit == d.Revision }); i >= 0 {
			return p.fleet.steps[i].wants["shop/web"].image
		}
	}
	return ""
}

func closedPort(p *player, m, _ *machine) {
	if image := p.convergedImage(); image != "" {
		p.say("%s: the containers of %s close their port", m.name, image)
		m.engine.closePorts(image)
	}
}

// closePorts closes the port of the existing containers of an image, and opens all other ports.
func (e *simEngine) closePorts(image string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, c := range e.containers {
		c.portClosed = c.spec.Container.Image == image
	}
}

func crashLoop(p *player, _, _ *machine) {
	if image := p.convergedImage(); image != "" {
		p.say("the containers of %s crash every %s", image, crashLoopInterval)
		p.clients.looping, p.clients.looped = true, true
		for _, m := range p.machines {
			m.engine.setCrashing(image)
		}
	}
}

// setCrashing sets the image whose containers crash after crashLoopInterval. Its running containers
// crash at once.
func (e *simEngine) setCrashing(image string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.crashing = image
	for _, c := range e.sortedLocked() {
		e.crashLocked(c)
	}
}

// crashLocked ends a container if its image is in a crash loop.
func (e *simEngine) crashLocked(c *container) {
	if c.spec.Container.Image == e.crashing {
		e.endLocked(c, crashCode)
	}
}

// crashCode is the exit code of a container in a crash loop.
const crashCode = 70

// recordExit counts the consecutive crashes of a container's slot.
func (w *world) recordExit(c *container) {
	w.mu.Lock()
	defer w.mu.Unlock()
	slot := c.Labels[engine.LabelService] + "." + c.Labels[engine.LabelSlot]
	if c.ExitCode != crashCode {
		delete(w.crashes, slot)
		return
	}
	if w.crashes[slot]++; w.crashes[slot] > toleratedCrashes {
		w.repeatedCrash = slot
	}
}

// takeRepeatedCrash returns a slot that has exceeded toleratedCrashes since the last call, or "".
func (w *world) takeRepeatedCrash() (slot string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	slot, w.repeatedCrash = w.repeatedCrash, ""
	return slot
}

// forgetCrashes restarts the count of crashes. Other faults can hide crashes from the leader.
func (w *world) forgetCrashes() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.crashes)
}

func shutDown(p *player, m, _ *machine) {
	if !m.powered() {
		return
	}
	p.say("%s: shuts down", m.name)
	if m.up {
		m.engine.hang(false) // systemd would kill a jacod that waits for the engine
		m.shuttingDown.Store(true)
		m.stop()
		m.shuttingDown.Store(false)
	}
	m.engine.power(false)
}

// lastingFault is a fault that keeps clients from being answered.
type lastingFault struct {
	name   string
	inject fault
	// target is the service on whose machine the fault is injected.
	target string
	// duration is long enough to violate the invariant of checkClients if the fault goes unnoticed.
	duration time.Duration
}

func lastingFaults() []lastingFault {
	return []lastingFault{
		{"crash loop", crashLoop, "shop/web", (toleratedCrashes + 1) * crashLoopInterval},
		{"closed port", closedPort, "shop/web", 2 * healthyTime},
		{"host shutdown", shutDown, "shop/db", 2 * healthyTime},
	}
}

// endure injects a fault into a converged cluster, and waits for the fault's duration.
func (p *player) endure(f lastingFault) {
	p.calm = time.Now()
	p.forgetCrashes()
	f.inject(p, p.hostOf(f.target), nil)
	p.pass(f.duration)
}

// hostOf returns the first machine that runs a service.
func (p *player) hostOf(service string) *machine {
	return p.machines[slices.IndexFunc(p.machines, func(m *machine) bool {
		return slices.ContainsFunc(m.engine.running(), func(c running) bool { return c.service == service })
	})]
}

// TestHealthyMeansServed injects each fault that keeps clients from being answered. The deployment
// must stop being Healthy, and must recover afterwards. A restart of jacod must go unnoticed.
func TestHealthyMeansServed(t *testing.T) {
	f := newFleet(t, extras{routed: true})
	run := func(name string, scenario func(*player)) {
		t.Run(name, func(t *testing.T) {
			playSeeds(t, f, 11, 2, func(*rand.Rand) int { return fewMachines }, func(p *player) {
				p.at = 4 // four replicas of web, and all nodes are active
				if p.settle(); p.failed() == "" {
					scenario(p)
					p.settle()
				}
			})
		})
	}
	wantHealthy := func(p *player, want bool) {
		p.until("no leader", func() bool { m, _ := p.leaderHealth(); return m != nil })
		if m, health := p.leaderHealth(); m != nil && (health == status.HealthHealthy) != want {
			p.fail("%s reports shop as %s", m.name, health)
		}
	}
	for _, fault := range lastingFaults() {
		run(fault.name, func(p *player) {
			p.endure(fault)
			wantHealthy(p, false)
		})
	}
	for name, inject := range map[string]fault{"shutdown is reported at once": shutDown, "stopped engine": engineAway} {
		run(name, func(p *player) {
			p.endure(lastingFault{inject: inject, target: "shop/db", duration: 3 * time.Second})
			wantHealthy(p, false)
		})
	}
	run("restart of jacod", func(p *player) {
		m, before := p.hostOf("shop/db"), p.changes()
		m.stop()
		for second := range 40 {
			if second == 5 {
				m.start()
			}
			wantHealthy(p, true)
			if why := p.request(m); why != "" || p.changes() != before {
				p.fail("the restart caused %d container changes; request: %q", p.changes()-before, why)
			}
			p.pass(time.Second)
		}
	})
}
