package sim

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/status"
)

// onDemand declares the job without a schedule.
const onDemand = "jobs:\n  tick: {image: tick-job, triggers: {manual: true}}\n"

// replayAdvice is part of the refusal of a tag that may have taken effect.
const replayAdvice = "check whether the command took effect"

// bootedAt is the /proc file system of a machine that booted at this time.
type bootedAt time.Time

func (b bootedAt) Open(name string) (fs.File, error) {
	return fstest.MapFS{"uptime": {Data: fmt.Appendf(nil, "%.2f 0\n", time.Since(time.Time(b)).Seconds())}}.Open(name)
}

// switchOff cuts the power of the machines.
func (p *player) switchOff(machines ...*machine) {
	for _, m := range machines {
		p.say("%s: is switched off", m.name)
		m.engine.power(false)
		m.crash()
	}
}

// boot starts machines that are switched off.
func (p *player) boot(machines ...*machine) {
	p.calm = time.Now()
	for _, m := range machines {
		p.say("%s: boots", m.name)
		m.proc = bootedAt(time.Now())
		m.engine.power(true)
		m.start()
	}
}

// takeSnapshot copies the disks of running machines. The returned function reverts the machines and boots them.
func (p *player) takeSnapshot(machines ...*machine) (restore func()) {
	containers := map[*machine][]string{}
	for _, m := range machines {
		m.kill() // no machine starts a container while another is stopping
	}
	for _, m := range machines {
		m.crash() // so that the files do not change
	}
	for _, m := range machines {
		if err := errors.Join(os.CopyFS(m.dir+".saved", os.DirFS(m.dir)), copyModes(m.dir+".saved", m.dir)); err != nil {
			p.t.Fatal(err)
		}
		m.engine.mu.Lock()
		containers[m] = slices.Collect(maps.Keys(m.engine.containers))
		m.engine.mu.Unlock()
		m.start()
	}
	return func() {
		p.switchOff(machines...)
		for _, m := range machines {
			if err := errors.Join(os.RemoveAll(m.dir), os.Rename(m.dir+".saved", m.dir)); err != nil {
				p.t.Fatal(err)
			}
			m.engine.mu.Lock()
			maps.DeleteFunc(m.engine.containers, func(id string, _ *container) bool { return !slices.Contains(containers[m], id) })
			m.engine.mu.Unlock()
		}
		p.runs, p.heard = ticks{}, 0
		p.boot(machines...)
	}
}

// countRuns counts the job's starts on all engines from now on.
func (p *player) countRuns() *atomic.Int32 {
	count := new(atomic.Int32)
	for _, m := range p.machines {
		m.engine.mu.Lock()
		watch := m.engine.watch
		m.engine.watch = func(c *container, action engine.EventAction) {
			if action == engine.ActionStart && c.Labels[engine.LabelService] == job {
				count.Add(1)
			}
			watch(c, action)
		}
		m.engine.mu.Unlock()
	}
	return count
}

// awaitAssignedRun returns the machine that a run is assigned to, before the machine creates the container.
func (p *player) awaitAssignedRun() *machine {
	for end := time.Now().Add(time.Minute); time.Now().Before(end); <-time.After(createTime / 2) {
		if leader := p.leader(); leader != nil {
			for _, j := range leader.node.Load().Status().Jobs {
				for _, r := range j.Runs {
					return p.machines[slices.IndexFunc(p.machines, func(m *machine) bool { return m.name == r.Node })]
				}
			}
		}
	}
	p.t.Fatal("no run was assigned")
	return nil
}

func refusesReplay(st *status.Status) bool {
	text := strings.Join(st.Cluster.Warnings, "\n")
	for _, j := range st.Jobs {
		text += j.Reason
	}
	return strings.Contains(text, replayAdvice)
}

func TestRestoredSnapshotRepeatsNoRun(t *testing.T) {
	f := newFleet(t, extras{compose: onDemand})
	all := func(p *player, _ *machine) []*machine { return p.machines }
	for _, tt := range []struct {
		what     string
		nodes    int
		assigned bool // the snapshot is taken after the run was assigned, instead of before the tag was pushed
		restored func(p *player, runner *machine) []*machine
		refused  bool // status must show the refusal
	}{
		{"one node", 1, false, all, true},
		{"one node with an assigned run", 1, true, all, true},
		{"the only voter of two nodes", 2, false, func(p *player, _ *machine) []*machine { return p.machines[:1] }, true},
		{"three voters", 3, false, all, true},
		{"three voters with an assigned run", 3, true, all, true},
		{"the voter with the assigned run", 3, true, func(_ *player, runner *machine) []*machine { return []*machine{runner} }, false},
	} {
		t.Run(tt.what, func(t *testing.T) {
			playOnce(t, f, tt.nodes, func(p *player) {
				runs := p.countRuns()
				p.pass(time.Until(requestDate))
				var runner *machine
				if tt.assigned {
					p.ask(0, true)
					runner = p.awaitAssignedRun()
				}
				restore := p.takeSnapshot(tt.restored(p, runner)...)
				if runs.Load() != 0 {
					p.fail("the run started before the snapshot")
				}
				p.ask(0, true)
				if p.pass(2 * time.Minute); runs.Load() != 1 {
					p.fail("the job ran %d times after a restart of jacod, want 1", runs.Load())
				}
				restore()
				if p.pass(3 * time.Minute); runs.Load() != 1 {
					p.fail("the job ran %d times, want 1", runs.Load())
				}
				if st := p.machines[0].node.Load().Status(); p.failed() == "" && refusesReplay(st) != tt.refused {
					p.fail("status shows the refusal: %t, want %t: warnings %q, jobs %+v", !tt.refused, tt.refused, st.Cluster.Warnings, st.Jobs)
				}
			})
		})
	}
}
