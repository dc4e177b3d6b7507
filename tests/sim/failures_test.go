package sim

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
)

// The tests in this file check single failures. See docs/reference/failures.md.

// playOnce runs a scenario with one seed on a converged cluster. Unlike playStalls, it does not require the
// cluster to converge afterwards.
func playOnce(t *testing.T, f *fleet, nodes int, scenario func(*player)) {
	playSeeds(t, f, 13, 1, func(*rand.Rand) int { return nodes }, func(p *player) {
		p.at = stallStep
		if p.settle(); p.failed() == "" {
			scenario(p)
		}
	})
}

// others returns all machines except the given machines.
func (p *player) others(except ...*machine) []*machine {
	return slices.DeleteFunc(slices.Clone(p.machines), func(m *machine) bool { return slices.Contains(except, m) })
}

// cutLink disconnects two machines from each other.
func (p *player) cutLink(a, b *machine) {
	p.say("%s and %s: disconnected from each other", a.name, b.name)
	p.calm = time.Now()
	p.network.set(way{a.address, b.address}, false)
	p.network.set(way{b.address, a.address}, false)
}

// countLogged returns the number of lines in a machine's log that contain a text.
func (m *machine) countLogged(text string) (count int) {
	for line := range strings.Lines(m.world.log.tail(1 << 30)) {
		if strings.Contains(line, text) && slices.Contains(strings.Fields(line), "on="+m.name) {
			count++
		}
	}
	return count
}

// routesTo reports whether the ingress of m sends requests to a replica on target.
func (m *machine) routesTo(target *machine) bool {
	return slices.ContainsFunc(m.edge.told().Routes[0].Backends, func(b edgestate.Backend) bool { return b.Ready && b.Node == target.name })
}

// webReplicasBeside returns the number of web's replicas that run on machines other than m.
func (p *player) webReplicasBeside(m *machine) (count int) {
	for _, other := range p.others(m) {
		count += other.webReplicas()
	}
	return count
}

// wantState checks the state of m and a part of its reason, as the leader reports them.
func (p *player) wantState(m *machine, want cluster.NodeState, text string) {
	if state, reason := p.stateOf(m); state != want || !strings.Contains(reason, text) {
		p.fail("%s is %s (%s), want %s with %q", m.name, state, reason, want, text)
	}
}

// jobHost returns the machine that runs the job, or nil.
func (p *player) jobHost() *machine {
	for _, m := range p.machines {
		if slices.ContainsFunc(m.engine.running(), func(c running) bool { return c.service == "shop/"+job }) {
			return m
		}
	}
	return nil
}

func TestJobDueDuringElectionRunsOnce(t *testing.T) {
	playOnce(t, newFleet(t, extras{compose: tick}), fewMachines, func(p *player) {
		due := time.Now().Truncate(tickEvery).Add(2 * tickEvery)
		p.pass(time.Until(due) - 2*time.Second)
		<-time.After(time.Until(due) - 100*time.Millisecond)
		p.killLeader()
		p.pass(30 * time.Second)
		p.repair()
		if !p.await(func() bool { return p.runs.of(due) != nil }) { // await fails on a second run
			p.fail("the run of %s is missing: %+v", due.Format(time.TimeOnly), p.runs)
		}
	})
}

func TestNothingChangesWithoutMajority(t *testing.T) {
	playOnce(t, newFleet(t, extras{routed: true}), fewMachines, func(p *player) {
		p.calm = time.Now()
		for _, m := range p.others(p.leader()) {
			unpowered(p, m, nil)
		}
		before := p.changes()
		p.at += 4
		p.push(p.at)
		if p.pass(3 * time.Minute); p.changes() != before {
			p.fail("%d containers started or stopped without a majority", p.changes()-before)
		}
		p.settle()
	})
}

// TestRescheduleDelayByKindOfStop checks how long the replicas of a stopped node wait, and whether they get
// traffic in the meantime.
func TestRescheduleDelayByKindOfStop(t *testing.T) {
	f := newFleet(t, extras{routed: true})
	for name, test := range map[string]struct {
		stop    fault
		delay   time.Duration
		traffic bool
	}{
		"crash":    {killed, 10 * time.Second, false},
		"stop":     {stopped, time.Minute, true},
		"shutdown": {shutDown, time.Minute, false},
	} {
		t.Run(name, func(t *testing.T) {
			playOnce(t, f, fewMachines, func(p *player) {
				m := p.follower()
				before := p.webReplicasBeside(m)
				p.calm = time.Now()
				test.stop(p, m, nil)
				if p.pass(5 * time.Second); p.leader().routesTo(m) != test.traffic {
					p.fail("%s gets traffic: %t", m.name, !test.traffic)
				}
				if p.pass(test.delay - 8*time.Second); p.webReplicasBeside(m) != before {
					p.fail("the replicas of %s moved in less than %s", m.name, test.delay)
				}
				p.pass(10 * time.Second)
				p.wantReplaced(m)
			})
		})
	}
}

func TestRebootFollowsRestartPolicy(t *testing.T) {
	for policy, restarts := range map[string]bool{"no": false, "on-failure": true} {
		t.Run(policy, func(t *testing.T) {
			playOnce(t, newFleet(t, extras{data: fmt.Sprintf("    restart: %q\n", policy)}), fewMachines, func(p *player) {
				shutDown(p, p.holder(), nil)
				p.repair()
				if p.pass(2 * time.Minute); (p.holder() != nil) != restarts {
					p.fail("the database runs after the boot: %t", !restarts)
				}
			})
		})
	}
}

// TestLoneNodeStartsNoJob cuts the power during a job's run. After 10 s the node must start its services only.
func TestLoneNodeStartsNoJob(t *testing.T) {
	playOnce(t, newFleet(t, extras{compose: tick}), fewMachines, func(p *player) {
		if p.until("the job did not start", func() bool { return p.jobHost() != nil }); p.failed() != "" {
			return
		}
		p.pass(5 * time.Second)
		m := p.jobHost()
		services := len(m.engine.running()) - 1
		p.calm = time.Now()
		for _, on := range p.machines {
			unpowered(p, on, nil)
		}
		m.engine.power(true)
		m.start()
		if p.pass(9 * time.Second); len(m.engine.running()) > 0 {
			p.fail("%s did not wait for a leader", m.name)
		}
		if p.pass(6 * time.Second); len(m.engine.running()) != services || services == 0 || p.jobHost() != nil {
			p.fail("%s runs %v, want %d replicas and no job", m.name, m.engine.running(), services)
		}
	})
}

// TestIsolatedMachineStartsReplacedReplicas boots a machine that cannot learn what happened while it was off.
func TestIsolatedMachineStartsReplacedReplicas(t *testing.T) {
	playOnce(t, newFleet(t, extras{routed: true}), fewMachines, func(p *player) {
		m := p.follower()
		before := m.webReplicas()
		p.disconnect(m)
		unpowered(p, m, nil)
		p.pass(30 * time.Second)
		p.wantReplaced(m)
		m.engine.power(true)
		m.start()
		if p.pass(30 * time.Second); m.webReplicas() != before {
			p.fail("%s runs %d replicas of web, want %d", m.name, m.webReplicas(), before)
		}
		p.settle()
	})
}

func TestCopyReplacesOriginal(t *testing.T) {
	playOnce(t, newFleet(t, extras{routed: true}), fewMachines, func(p *player) {
		original := p.others(p.leader(), p.holder())[0]
		p.calm = time.Now()
		p.clone(original, true)
		p.pass(30 * time.Second)
		c := p.copy
		c.crash()
		unpowered(p, original, nil)
		p.pass(time.Minute)
		c.engine.watch, p.copy = original.engine.watch, nil
		p.machines[slices.Index(p.machines, original)] = c
		c.start()
		p.pass(time.Minute)
		p.wantState(c, cluster.NodeReady, "")
		p.wantInStatus(c, "", "two machines")
		p.settle()
	})
}

func TestStoppedEngineKeepsTraffic(t *testing.T) {
	playOnce(t, newFleet(t, extras{routed: true}), fewMachines, func(p *player) {
		m, before := p.follower(), p.changes()
		p.calm = time.Now()
		engineAway(p, m, nil)
		p.pass(10 * time.Second)
		p.wantState(m, cluster.NodeNotReady, "Docker Engine")
		p.pass(2 * time.Minute)
		if p.changes() != before || !p.leader().routesTo(m) {
			p.fail("%d containers started or stopped; %s gets traffic: %t", p.changes()-before, m.name, p.leader().routesTo(m))
		}
		shop := p.leader().node.Load().Status().Deployments[0]
		if shop.Health != status.HealthDegraded {
			p.fail("shop is %s", shop.Health)
		}
		for _, s := range shop.Services {
			for _, r := range s.Replicas {
				if (r.Phase == cluster.Unknown) != (r.Node == m.name) {
					p.fail("a replica of %s on %s is %s", s.Name, r.Node, r.Phase)
				}
			}
		}
		p.settle()
	})
}

func TestLeaderNamesUnreachableNode(t *testing.T) {
	playOnce(t, newFleet(t, extras{routed: true}), fewMachines, func(p *player) {
		leader, m := p.leader(), p.follower()
		p.cutLink(leader, m)
		p.pass(12 * time.Second)
		p.wantState(m, cluster.NodeSuspect, "but not from the leader")
		if p.leader() != leader || leader.routesTo(m) {
			p.fail("after 12s, %s leads: %t, and routes to %s: %t", leader.name, p.leader() == leader, m.name, leader.routesTo(m))
		}
		p.pass(6 * time.Second)
		if p.leader() != p.others(leader, m)[0] || leader.countLogged("this node cannot reach node "+m.name) != 1 {
			p.fail("%s did not hand the leadership to the third node and log the reason", leader.name)
		}
	})
}

// TestLeadershipTransferCooldown elects a node with a wrong clock again, just after it has given up the leadership.
func TestLeadershipTransferCooldown(t *testing.T) {
	playOnce(t, newFleet(t, extras{}), fewMachines, func(p *player) {
		const transferred = "transferred the leadership"
		m := p.leader()
		m.skew.Store(int64(-time.Minute))
		p.until("the leader did not step down", func() bool { return p.leader() != m })
		first, others := time.Now(), p.others(m)
		p.cutLink(others[0], others[1])
		p.until("the node was not elected again", func() bool { return p.leader() == m })
		p.network.heal()
		if p.pass(time.Until(first.Add(290 * time.Second))); p.leader() != m || m.countLogged(transferred) != 1 {
			p.fail("during the cooldown, %s leads: %t, and has logged %d transfers", m.name, p.leader() == m, m.countLogged(transferred))
		}
		if p.pass(30 * time.Second); p.leader() == m || m.countLogged(transferred) != 2 {
			p.fail("after the cooldown, %s leads: %t, and has logged %d transfers", m.name, p.leader() == m, m.countLogged(transferred))
		}
	})
}

func TestFailedDiskKeepsOldRoutes(t *testing.T) {
	playOnce(t, newFleet(t, extras{routed: true}), fewMachines, func(p *player) {
		m, old := p.follower(), p.fleet.steps[p.at].commit
		backends := m.edge.told().Routes[0].Backends
		p.calm = time.Now()
		diskFull(p, m, nil)
		p.at += 4
		p.push(p.at)
		p.pass(2 * time.Minute)
		p.wantState(m, cluster.NodeNotReady, "no space left on device")
		if m.node.Load().Status().Sync.Accepted != old || !slices.Equal(m.edge.told().Routes[0].Backends, backends) {
			p.fail("%s has accepted the commit, or changed its routes", m.name)
		}
		st := p.leader().node.Load().Status()
		if st.Sync.Accepted == old || st.Deployments[0].Health == status.HealthHealthy || !strings.Contains(st.Routes[0].Reason, m.name+" has missed the latest change") {
			p.fail("the leader has accepted %s, shop is %s, and the route's reason is %q", st.Sync.Accepted, st.Deployments[0].Health, st.Routes[0].Reason)
		}
		p.settle()
	})
}

// TestDivergenceWithoutMajorityOnlyWarns forks the state of one voter while another voter is down.
func TestDivergenceWithoutMajorityOnlyWarns(t *testing.T) {
	playOnce(t, newFleet(t, extras{routed: true}), fewMachines, func(p *player) {
		const repaired = "removing the raft log and the snapshots"
		intact, forked := p.leader(), p.follower()
		p.calm = time.Now()
		forked.crash()
		p.damageUnchecked(forked)
		p.others(intact, forked)[0].crash()
		forked.start()
		p.pass(time.Minute)
		for m, other := range map[*machine]*machine{intact: forked, forked: intact} {
			p.wantInStatus(m, fmt.Sprintf("node %s differs from that of %s, and no majority", m.name, other.name), "fetches the state again")
			if m.countLogged(repaired) > 0 {
				p.fail("%s discarded its state without a majority", m.name)
			}
		}
		p.repair()
		p.until("the third voter did not settle the difference", func() bool { return forked.countLogged(repaired) > 0 })
		p.settle()
	})
}

// TestRejoinKeepsVolumes follows the remedy for a damaged data directory. The simulated clients check the data.
func TestRejoinKeepsVolumes(t *testing.T) {
	playOnce(t, newFleet(t, extras{routed: true}), fewMachines, func(p *player) {
		m := p.holder()
		p.calm = time.Now()
		m.crash()
		if err := os.Rename(m.dir, m.dir+".damaged"); err != nil {
			p.t.Fatal(err)
		}
		m.start()
		p.pass(30 * time.Second)
		p.wantState(m, cluster.NodeDown, "")
		leader := p.others(m)[0]
		issued, err := leader.node.Load().IssueToken(p.t.Context(), "uid:0", cluster.TokenJoin, time.Hour)
		if err == nil {
			_, err = m.node.Load().JoinCluster(p.t.Context(), &rpc.JoinClusterRequest{Server: leader.address.String() + ":7000", Token: issued.Token})
		}
		if err != nil {
			p.fail("%s cannot join again: %v", m.name, err)
		}
		if p.settle(); p.holder() != m {
			p.fail("the database does not run on %s", m.name)
		}
	})
}

// restoreOldDirectory gives the only node a data directory that lacks the commit of its running containers, and
// removes that commit from the branch. The node must keep the containers, and name one in its status.
func (p *player) restoreOldDirectory() {
	m := p.machines[0]
	saved := m.dir + ".saved"
	m.stop()
	if err := errors.Join(os.CopyFS(saved, os.DirFS(m.dir)), copyModes(saved, m.dir)); err != nil {
		p.t.Fatal(err)
	}
	p.at += 4
	p.settle()
	m.stop()
	if err := errors.Join(os.RemoveAll(m.dir), os.Rename(saved, m.dir)); err != nil {
		p.t.Fatal(err)
	}
	before := m.addresses()
	p.push(stallStep)
	m.start()
	if p.pass(2 * time.Minute); !maps.Equal(m.addresses(), before) {
		p.fail("the replicas changed from %v to %v", before, m.addresses())
	}
	p.wantState(m, cluster.NodeNotReady, "container "+m.engine.running()[0].name)
}

func TestOldDataDirectoryOfSingleNode(t *testing.T) {
	f := newFleet(t, extras{})
	t.Run("the commit returns", func(t *testing.T) {
		playOnce(t, f, 1, func(p *player) {
			p.restoreOldDirectory()
			p.settle()
		})
	})
	t.Run("the containers are removed", func(t *testing.T) {
		playOnce(t, f, 1, func(p *player) {
			p.restoreOldDirectory()
			docker := &client{simEngine: p.machines[0].engine, process: p.t.Context()}
			for _, c := range docker.running() {
				if err := docker.Destroy(p.t.Context(), c.name); err != nil {
					p.t.Fatal(err)
				}
			}
			p.at = stallStep
			p.settle()
		})
	})
}

// TestWrongClockRefusesCommits sets a follower's clock back by less than 5 minutes, and then by more.
func TestWrongClockRefusesCommits(t *testing.T) {
	playOnce(t, newFleet(t, extras{}), fewMachines, func(p *player) {
		m := p.follower()
		accepts := func() bool { return m.node.Load().Status().Sync.Accepted == p.fleet.steps[p.at].commit }
		pushWithSkew := func(skew time.Duration) {
			p.calm = time.Now()
			m.skew.Store(int64(skew))
			p.at++
			p.push(p.at)
			p.pass(30 * time.Second)
		}
		if pushWithSkew(-290 * time.Second); !accepts() {
			p.fail("%s refused a commit, although its clock is within the tolerance", m.name)
		}
		if pushWithSkew(-6 * time.Minute); accepts() {
			p.fail("%s accepted a commit despite its clock", m.name)
		}
		p.wantState(m, cluster.NodeNotReady, "wrong-time")
		m.skew.Store(0)
		if p.pass(11 * time.Second); !accepts() {
			p.fail("%s did not verify the commit again after its clock was corrected", m.name)
		}
	})
}
