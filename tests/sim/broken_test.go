package sim

import (
	"errors"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

// copyIndex selects the address of a cloned machine.
const copyIndex = 200

// clone boots a copy of a machine's disks at another address. The copy must never start a container.
func (w *world) clone(m *machine, follow bool) {
	w.say("%s: is cloned", m.name)
	c := w.newMachine(copyIndex, m.name)
	c.isCopy, c.follow = true, follow
	c.engine.watch = func(started *container, _ engine.EventAction) {
		w.fail("the copy of %s started %s", m.name, started.Name)
	}
	m.crash()
	if err := errors.Join(os.CopyFS(c.dir, os.DirFS(m.dir)), copyModes(c.dir, m.dir)); err != nil {
		w.t.Fatal(err)
	}
	m.engine.mu.Lock()
	c.engine.volumes, c.engine.images = maps.Clone(m.engine.volumes), maps.Clone(m.engine.images)
	for id, one := range m.engine.containers {
		ended := *one
		ended.Status, ended.ExitCode, ended.Networks = engine.StatusExited, 255, maps.Clone(one.Networks)
		c.engine.containers[id] = &ended
	}
	m.engine.mu.Unlock()
	m.start()
	<-time.After(time.Second)
	c.start()
	w.copy = c
}

// voters returns the number of voters that a machine knows.
func (m *machine) voters() int {
	if st := m.node.Load().Status(); st != nil {
		return st.Cluster.Voters
	}
	return 0
}

// copyModes gives the files in a directory the permissions of their originals.
func copyModes(to, from string) error {
	return fs.WalkDir(os.DirFS(from), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		return os.Chmod(filepath.Join(to, name), info.Mode().Perm())
	})
}

// dropCopy switches a cloned machine off for good.
func (w *world) dropCopy() {
	if c := w.copy; c != nil {
		w.say("%s: the copy is switched off", c.name)
		c.crash()
		if err := os.RemoveAll(c.dir); err != nil {
			w.t.Error(err)
		}
		w.copy = nil
	}
}

// wantInStatus fails unless a machine's warnings and node reasons contain one text, and not the other.
func (p *player) wantInStatus(m *machine, want, unwanted string) {
	st := m.node.Load().Status()
	text := strings.Join(st.Cluster.Warnings, "\n")
	for _, n := range st.Nodes {
		text += "\n" + n.Reason
	}
	if !strings.Contains(text, want) || strings.Contains(text, unwanted) {
		p.fail("the status on %s should contain %q, and not %q:\n%s", m.name, want, unwanted, text)
	}
}

func TestClonedMachine(t *testing.T) {
	f := newFleet(t, extras{routed: true})
	for name, follow := range map[string]bool{"default": false, "follow_address": true, "leader": true} {
		playStalls(t, f, name, func(p *player) {
			m := p.hostOf("shop/db")
			p.clone(m, follow)
			for tries := 0; name == "leader" && p.leader() != m && tries < 20; tries++ {
				if leader := p.leader(); leader != nil {
					leader.stop()
					leader.start()
				}
				p.pass(15 * time.Second)
			}
			p.pass(time.Minute)
			for _, on := range append(slices.Clone(p.machines), p.copy) {
				p.wantInStatus(on, "two machines run as node "+m.name, "follow_address")
			}
			p.say("%s: is down, while its copy runs", m.name)
			m.crash()
			if leader := p.leader(); leader != nil { // the copy could win the election that follows
				leader.crash()
			}
			p.pass(2 * time.Minute)
			if leader := p.copy.node.Load().Status().Cluster.Leader; leader == m.name {
				p.fail("the copy leads the cluster")
			}
		})
	}
}

func TestCopyOfOnlyVoterStartsNothing(t *testing.T) {
	playSeeds(t, newFleet(t, extras{}), 12, 2, func(*rand.Rand) int { return 1 }, func(p *player) {
		p.at = 1
		p.settle()
		p.clone(p.machines[0], p.dice.IntN(2) == 0)
		p.pass(2 * time.Minute)
		for _, on := range []*machine{p.machines[0], p.copy} {
			p.wantInStatus(on, "two machines run as node n1", "follow_address")
		}
	})
}

func TestFailingDiskIsNamed(t *testing.T) {
	f := newFleet(t, extras{routed: true})
	for cause, inject := range map[string]fault{"the disk does not respond": diskHangs, "no space left on device": diskFull} {
		playStalls(t, f, cause, func(p *player) {
			m := p.leader()
			inject(p, m, nil)
			p.at += 4
			p.push(p.at)
			p.pass(2 * time.Minute)
			leader, _ := p.leaderHealth()
			if leader == nil || leader == m {
				p.fail("no other node has become the leader")
				return
			}
			term := leader.node.Load().Status().Cluster.Term
			p.pass(2 * time.Minute)
			for _, on := range p.machines {
				p.wantInStatus(on, cause, "check the network")
				p.wantInStatus(on, cause, "bootstrap recover")
			}
			if now := leader.node.Load().Status().Cluster.Term; now != term {
				p.fail("the term went from %d to %d", term, now)
			}
		})
	}
}

// addresses returns the address of each running replica on a machine.
func (m *machine) addresses() map[string]string {
	m.engine.mu.Lock()
	defer m.engine.mu.Unlock()
	all := map[string]string{}
	for _, c := range m.engine.containers {
		if c.Status == engine.StatusRunning {
			all[c.Labels[engine.LabelReplica]] = string(cluster.NewNetworkAddresses(c.Networks))
		}
	}
	return all
}

func TestStartWithoutLeader(t *testing.T) {
	// bootAlone cuts the power of all machines, and boots the database's machine.
	bootAlone := func(p *player, stop fault) (m *machine, before map[string]string) {
		m = p.hostOf("shop/db")
		before = m.addresses()
		p.calm = time.Now()
		for _, on := range p.machines {
			stop(p, on, nil)
		}
		m.engine.power(true)
		m.start()
		p.pass(time.Minute)
		return m, before
	}
	f := newFleet(t, extras{routed: true})
	for name, stop := range map[string]fault{"power cut": unpowered, "shutdown": shutDown} {
		playStalls(t, f, name, func(p *player) {
			m, before := bootAlone(p, stop)
			if after := m.addresses(); !maps.Equal(before, after) {
				p.fail("%s ran %v before, and runs %v now", m.name, before, after)
			}
			p.settle()
			if after := m.addresses(); !slices.ContainsFunc(slices.Collect(maps.Keys(before)), func(id string) bool { return after[id] != "" }) {
				p.fail("the leader replaced all resumed replicas")
			}
		})
	}
	playStalls(t, newFleet(t, extras{routed: true, volume: backedUp + failsOver, cluster: somewhere}), "failover", func(p *player) {
		m, _ := bootAlone(p, unpowered)
		if p.holder() != nil {
			p.fail("%s started a database that may have failed over", m.name)
		}
		if d := m.node.Load().Status().Deployments[0]; d.Health == status.HealthHealthy || !strings.Contains(d.Reason, "may have failed over") {
			p.fail("%s shows %s as %s: %s", m.name, d.Name, d.Health, d.Reason)
		}
	})
	playStalls(t, f, "power cuts are no crashes", func(p *player) {
		m := p.hostOf("shop/db")
		for range toleratedCrashes + 1 {
			p.calm = time.Now()
			unpowered(p, m, nil)
			p.repair()
			p.pass(40 * time.Second)
		}
		if _, health := p.leaderHealth(); health != status.HealthHealthy {
			p.fail("shop is %s: %s", health, p.reasons())
		}
	})
}
