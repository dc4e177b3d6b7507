package sim

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const (
	failsOver = `, x-jaco-failover: {max_age: 30m}`
	// shopVolume is the database's volume.
	shopVolume = "jaco_shop_data"
	// failoverTime limits the wait for a failover. The volume's node must be unreachable for 100 s,
	// and a new leader starts counting from zero.
	failoverTime = 8 * time.Minute
	// watchEvery is the interval between checks of the writers.
	watchEvery = 200 * time.Millisecond
)

// TestFailover loses the database's machine through a power failure or a network cut in one or both
// directions. Meanwhile jacod may be restarted and the leader killed. The newest backup must be
// restored on another machine exactly once, and must never run while the old copy can still be
// written.
func TestFailover(t *testing.T) {
	f := newFleet(t, extras{volume: backedUp + failsOver, cluster: somewhere})
	playSeeds(t, f, 4, 3, func(dice *rand.Rand) int { return max(3, machines(dice)) }, func(p *player) {
		p.at, p.moves, p.calm = 1, true, time.Now()
		p.push(p.at)
		p.until("the first commit was not deployed", func() bool { return p.differs() == "" })
		p.pass(backupEvery + time.Duration(20+p.dice.IntN(400))*time.Second)
		if p.failed() == "" {
			(&failover{player: p, holder: p.holder()}).play()
		}
	})
}

// failover is one run of TestFailover.
type failover struct {
	*player
	holder *machine // the machine that clients last wrote to
	// moved is true once the database has started on another machine. restores is the number of
	// restores up to then.
	moved    bool
	restores int
}

func (f *failover) play() {
	lost := f.holder
	f.calm = time.Now()
	if f.dice.IntN(3) == 0 {
		f.maintain(lost)
	}
	short := f.dice.IntN(5) == 0
	f.lose(lost)
	if f.dice.IntN(2) == 0 {
		f.watch(time.Duration(f.dice.IntN(120)) * time.Second)
		f.killOneLeader(lost)
	}
	if f.dice.IntN(3) == 0 { // a clock jump must not lengthen the measured outage
		m := f.machines[f.dice.IntN(len(f.machines))]
		f.say("%s: the clock is 10 minutes ahead", m.name)
		m.skew.Store(int64(10 * time.Minute))
	}
	if short { // the node returns after it has fenced its containers, or as the failover begins
		f.watch(time.Duration(50+f.dice.IntN(70)) * time.Second)
	} else {
		f.await("the database did not fail over to another machine", func() bool { return f.moved })
	}
	f.say("%s is back", lost.name)
	f.repair()
	f.await("the database is not running", func() bool { return f.writers() == 1 })
	f.watch(2 * time.Minute)
	for range 2 { // restarts must not repeat the failover
		if f.failed() != "" {
			return
		}
		f.killOneLeader(nil)
		f.holder.crash()
		f.holder.start()
		f.watch(time.Minute)
	}
	f.await("the cluster did not converge on the last commit", func() bool { return f.writers() == 1 && f.wrong() == "" })
}

// maintain stops jacod for minutes while its machine stays up. The database must keep running.
func (f *failover) maintain(m *machine) {
	f.say("%s: jacod is stopped temporarily", m.name)
	database := func() string {
		all := m.engine.running()
		i := slices.IndexFunc(all, func(c running) bool { return slices.Contains(c.volumes, shopVolume) })
		if i < 0 {
			return "none"
		}
		return all[i].name
	}
	before := database()
	m.stop()
	f.watch(time.Duration(60+f.dice.IntN(180)) * time.Second)
	m.start()
	f.watch(30 * time.Second)
	if now := database(); now != before {
		f.fail("database container %s was replaced by %s, although its machine stayed up", before, now)
	}
	f.watch(2 * time.Minute)
}

// lose cuts a machine's power or network.
func (f *failover) lose(lost *machine) {
	how := f.dice.IntN(5)
	if how == 0 {
		f.say("%s: loses power", lost.name)
		lost.engine.power(false)
		lost.crash()
	} else {
		f.say("%s: the network is cut: %s", lost.name, []string{1: "in both directions", 2: "from it", 3: "to it", 4: "in both directions"}[how])
	}
	for _, m := range f.machines {
		if m == lost {
			continue
		}
		if how != 3 {
			f.network.set(way{lost.address, m.address}, false)
		}
		if how != 2 {
			f.network.set(way{m.address, lost.address}, false)
		}
	}
	for range f.dice.IntN(4) {
		if how == 0 {
			return
		}
		f.watch(time.Duration(f.dice.IntN(40)) * time.Second)
		f.say("%s: jacod is killed and restarted", lost.name)
		lost.crash()
		f.watch(time.Duration(f.dice.IntN(10)) * time.Second)
		lost.start()
	}
}

// killOneLeader kills and restarts the leader's jacod, unless the leader is lost.
func (f *failover) killOneLeader(lost *machine) {
	for _, m := range f.machines {
		status := m.node.Load().Status()
		if m == lost || !m.up || status == nil || status.Cluster.Leader != m.name {
			continue
		}
		f.say("%s (leader): jacod is killed", m.name)
		m.crash()
		f.watch(time.Duration(f.dice.IntN(20)) * time.Second)
		m.start()
		return
	}
}

// await calls watch until the condition holds, and fails after failoverTime.
func (f *failover) await(otherwise string, holds func() bool) {
	for end := time.Now().Add(failoverTime); !holds() && f.failed() == ""; f.watch(time.Second) {
		if time.Now().After(end) {
			f.fail("%s: %d write, %s", otherwise, f.writers(), f.wrong())
		}
	}
}

func (f *failover) writers() (n int) {
	for _, m := range f.machines {
		for _, c := range m.engine.running() {
			if slices.Contains(c.volumes, shopVolume) {
				n++
			}
		}
	}
	return n
}

// watch advances time, checks that there is at most one writer, and writes to the database wherever
// it runs.
func (f *failover) watch(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end) && f.failed() == ""; {
		<-time.After(watchEvery)
		var at []*machine
		for _, m := range f.machines {
			for _, c := range m.engine.running() {
				if slices.Contains(c.volumes, shopVolume) {
					at = append(at, m)
				}
			}
		}
		if len(at) > 1 {
			f.fail("%s and %s both write to the database", at[0].name, at[1].name)
		}
		if len(at) == 1 {
			f.use(at[0])
		}
	}
}

// use simulates a client. It must find all earlier writes or, right after the one failover, the
// contents of the newest backup.
func (f *failover) use(m *machine) {
	m.engine.mu.Lock()
	defer m.engine.mu.Unlock()
	f.archive.mu.Lock()
	defer f.archive.mu.Unlock()
	have := m.engine.written[shopVolume]
	if m != f.holder {
		if f.moved {
			f.fail("the database failed over again, to %s, although no node was lost", m.name)
		}
		saved := f.archive.ofVolumesLocked()
		if newest := saved[len(saved)-1].holds; have != newest || have == 0 {
			f.fail("the database started on %s with %d writes, want the %d of the newest backup", m.name, have, newest)
		}
		f.moved, f.holder, f.restores, f.stored[shopVolume] = true, m, f.archive.restores, have
	}
	if f.moved && f.archive.restores != f.restores {
		f.fail("the database was restored more than once")
	}
	if have != f.stored[shopVolume] {
		f.fail("the database on %s has %d writes, want %d", m.name, have, f.stored[shopVolume])
	}
	m.engine.written[shopVolume]++
	f.stored[shopVolume]++
}
