package sim

import "time"

// fault injects one fault into m, or between m and other.
type fault func(p *player, m, other *machine)

// faults returns all faults. They are equally likely.
func faults() []fault {
	return []fault{
		stopped, killed, unpowered, cutOff, slowNetwork, engineAway, engineHangs, noRegistry, noArchive, diskFull, wrongClock, unsigned, takenOver,
		crashLoop, closedPort, shutDown, diskHangs, cloned,
	}
}

// disturb injects a random fault, or ends all faults.
func (p *player) disturb() {
	if p.dice.IntN(4) == 0 {
		p.repair()
		return
	}
	p.calm = time.Now()
	p.forgetCrashes()
	all := faults()
	all[p.dice.IntN(len(all))](p, p.machines[p.dice.IntN(len(p.machines))], p.machines[p.dice.IntN(len(p.machines))])
}

func stopped(p *player, m, _ *machine) {
	if m.up {
		p.say("%s: jacod is stopped", m.name)
		m.stop()
	}
}

func killed(p *player, m, _ *machine) {
	if m.up {
		p.say("%s: jacod is killed", m.name)
		m.crash()
	}
}

func unpowered(p *player, m, _ *machine) {
	if !m.powered() {
		return
	}
	p.say("%s: loses power", m.name)
	m.engine.power(false)
	if m.up {
		m.crash()
	}
	if p.dice.IntN(2) == 0 {
		p.say("%s: unsynced writes are lost", m.name)
		if err := m.disk.lose(); err != nil {
			p.t.Fatal(err)
		}
	}
}

func cutOff(p *player, m, other *machine) {
	if m != other {
		p.say("network: %s cannot reach %s", m.name, other.name)
		p.network.set(way{m.address, other.address}, false)
	}
}

func slowNetwork(p *player, _, _ *machine) {
	delay := []time.Duration{10 * time.Millisecond, 100 * time.Millisecond, time.Second}[p.dice.IntN(3)]
	p.say("network: latency is %s", delay)
	p.network.slow(delay)
}

func engineAway(p *player, m, _ *machine) {
	p.say("%s: the engine is unavailable", m.name)
	m.engine.answer(false)
}

func engineHangs(p *player, m, _ *machine) {
	p.say("%s: the engine hangs", m.name)
	m.engine.hang(true)
}

func noRegistry(p *player, m, _ *machine) {
	p.say("%s: image pulls fail", m.name)
	m.engine.registry(false)
}

func noArchive(p *player, _, _ *machine) {
	p.say("the backup target is unreachable")
	p.reachArchive(false)
}

func diskFull(p *player, m, _ *machine) {
	p.say("%s: the disk is full", m.name)
	m.disk.fill(true)
}

func diskHangs(p *player, m, _ *machine) {
	p.say("%s: the disk hangs", m.name)
	m.disk.hang(true)
}

// cloned boots a copy of a machine without follow_address. With that setting, the copy would rightly replace an
// original that another fault has stopped. With fewer than three voters, so would any copy.
func cloned(p *player, m, _ *machine) {
	if m.up && p.copy == nil && !p.intruded && m.voters() > 2 {
		p.clone(m, false)
	}
}

func wrongClock(p *player, m, _ *machine) {
	const year = 366 * 24 * time.Hour
	skew := []time.Duration{-year, -time.Hour, -10 * time.Minute, -time.Minute, time.Minute, 10 * time.Minute, time.Hour, year}[p.dice.IntN(8)]
	p.say("%s: the clock is %s ahead", m.name, skew)
	m.skew.Store(int64(skew))
}

func unsigned(p *player, _, _ *machine) {
	p.say("git: an unsigned commit is pushed")
	p.move(p.fleet.steps[p.at].unsigned)
}

func takenOver(p *player, m, _ *machine) {
	if m.up && len(p.machines) > 2 {
		p.takeOver(m)
	}
}

// repair ends every fault.
func (p *player) repair() {
	p.calm = time.Now()
	p.clients.looping = false
	p.dropCopy()
	p.network.heal()
	p.reachArchive(true)
	for _, m := range p.machines {
		if !m.powered() {
			p.say("%s: power is restored", m.name)
			m.engine.power(true)
		}
		m.engine.answer(true)
		m.engine.hang(false)
		m.engine.registry(true)
		m.engine.closePorts("")
		m.engine.setCrashing("")
		m.disk.fill(false)
		m.disk.hang(false)
		// Restart jacod when its clock is set back. A real process would still have a monotonic
		// clock, which the simulation cannot provide.
		if m.skew.Swap(0) > 0 && m.up {
			m.crash()
		}
		if !m.up {
			p.say("%s: jacod is started", m.name)
			m.start()
		}
	}
}
