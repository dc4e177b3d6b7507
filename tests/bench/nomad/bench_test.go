package nomad

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/bench/usage"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

var timelinePath = flag.String("timeline", "", "write jacod's debug log, the engine's events and the client's observations to this absolute path")

func TestMain(m *testing.M) { rig.Main(m, "bench/nomad") }

// shopContainers is the number of containers in shop.
const shopContainers = 9

// shop returns the measured workload. Each round has a new name, so that JACO has to create a network.
func shop(round int) workload {
	w := workload{Name: fmt.Sprint("shop-", round), Image: image, CheckInterval: time.Second}
	for _, name := range []string{"web", "api", "auth"} {
		w.Services = append(w.Services, service{Name: name, Replicas: 3, Message: "first"})
	}
	return w
}

// comparison takes the same measurements of several systems.
type comparison struct {
	b          *testing.B
	systems    []*system
	rounds     int           // timed deploys, and timed updates
	containers int           // on each node when memory is measured
	idleDelay  time.Duration // from the last change to an idle sample
	idleSample time.Duration
}

func compare(b *testing.B, systems ...*system) comparison {
	if testing.Short() {
		return comparison{b: b, systems: systems, rounds: 2, containers: 11, idleDelay: time.Second, idleSample: 4 * time.Second}
	}
	return comparison{b: b, systems: systems, rounds: 3, containers: 50, idleDelay: 8 * time.Second, idleSample: 20 * time.Second}
}

// BenchmarkNomad measures JACO, Nomad with its defaults, and Nomad without log collection.
func BenchmarkNomad(b *testing.B) {
	if err := Missing(); err != nil {
		b.Skip("on purpose: ", err)
	}
	for b.Loop() {
		measureDockerChecks(b)
		c := compare(b,
			startJACO(b, "jaco", jacoConfig{TimelinePath: *timelinePath}),
			startNomad(b, "nomad", nomadConfig{}),
			startNomad(b, "nologs", nomadConfig{NoLogs: true}),
		)
		running := c.measureDeploys()
		c.measureIdleCPU()
		c.measureUpdates(running)
		c.measureMemory()
	}
}

// BenchmarkJACO times only JACO's deploys and updates, for profiling.
func BenchmarkJACO(b *testing.B) {
	for b.Loop() {
		c := compare(b, startJACO(b, "jaco", jacoConfig{TimelinePath: *timelinePath}))
		c.measureUpdates(c.measureDeploys())
	}
}

// measureDockerChecks reports JACO's idle CPU with Docker's healthchecks. These use most of a core, so no other
// system runs meanwhile.
func measureDockerChecks(b *testing.B) {
	s := startJACO(b, "docker-checks", jacoConfig{DockerChecks: true})
	w := shop(0)
	s.prepare(w)()
	s.awaitSuccess(w)
	compare(b, s).measureIdleCPU()
	check(b, s.rig.Node().PowerOff(b.Context()))
}

// measureDeploys reports the times of deploys on empty nodes. It returns the last workload, which keeps running.
func (c comparison) measureDeploys() workload {
	costs := map[*system][]cost{}
	var w workload
	for round := range c.rounds {
		if round > 0 {
			c.remove(w)
		}
		w = shop(round)
		for _, s := range c.systems {
			costs[s] = append(costs[s], s.timeChange(w, w.Services...))
		}
	}
	reportCosts("deploy", costs)
	return w
}

func (c comparison) remove(w workload) {
	for _, s := range c.systems {
		s.remove(w)
	}
	for _, s := range c.systems {
		s.awaitContainers(0)
	}
	stage.Pass(c.b, time.Second) // for the removal of networks and directories
}

// measureUpdates reports the times of updates. Each round updates another service.
func (c comparison) measureUpdates(w workload) {
	costs := map[*system][]cost{}
	for round := range c.rounds {
		changed := &w.Services[round%len(w.Services)]
		changed.Message = fmt.Sprint("round ", round)
		for _, s := range c.systems {
			costs[s] = append(costs[s], s.timeChange(w, *changed))
			s.awaitContainers(shopContainers)
		}
	}
	reportCosts("update", costs)
}

// reportCosts reports each system's medians, and the difference between its slowest and fastest times.
func reportCosts(operation string, bySystem map[*system][]cost) {
	for s, costs := range bySystem {
		var times, cpuTimes []time.Duration
		for _, c := range costs {
			times = append(times, c.elapsed)
			cpuTimes = append(cpuTimes, c.cpu)
		}
		slices.Sort(cpuTimes)
		s.report(cpuTimes[len(cpuTimes)/2].Seconds(), "cpu-s/"+operation)
		slices.Sort(times)
		s.report(times[len(times)/2].Seconds(), "s/"+operation)
		s.report((times[len(times)-1] - times[0]).Seconds(), "s-spread/"+operation)
	}
}

// measureIdleCPU reports the CPU use of each whole node and of each orchestrator, as percentages of a core.
func (c comparison) measureIdleCPU() {
	for _, s := range c.systems {
		s.awaitContainers(shopContainers)
	}
	stage.Pass(c.b, c.idleDelay)
	before := map[*system]cpuSample{}
	for _, s := range c.systems {
		before[s] = sampleCPU(s)
	}
	stage.Pass(c.b, c.idleSample)
	for s, first := range before {
		last := sampleCPU(s)
		elapsed := last.at.Sub(first.at).Seconds()
		s.report(100*(last.node-first.node).Seconds()/elapsed, "%node")
		s.report(100*(last.orchestrator-first.orchestrator).Seconds()/elapsed, "%orchestrator")
	}
}

// cpuSample holds a system's total CPU times at one moment.
type cpuSample struct {
	at           time.Time
	node         time.Duration
	orchestrator time.Duration
}

func sampleCPU(s *system) cpuSample {
	sample := cpuSample{at: time.Now(), node: usage.NodeCPUTime(s.b, s.rig)}
	for _, pid := range usage.Processes(s.b, s.rig, s.binary) {
		sample.orchestrator += stage.CPUTime(s.b, pid)
	}
	return sample
}

// measureMemory adds containers that are checked every 30 s, and reports the memory of each orchestrator's processes.
func (c comparison) measureMemory() {
	more := service{Name: "more", Replicas: c.containers - shopContainers, Message: "first"}
	w := workload{Name: "more", Image: image, CheckInterval: 30 * time.Second, Services: []service{more}}
	for _, s := range c.systems {
		s.prepare(w)()
	}
	for _, s := range c.systems {
		s.awaitContainers(c.containers)
		s.awaitServing(time.Second, more)
	}
	stage.Pass(c.b, c.idleDelay+c.idleSample)
	for _, s := range c.systems {
		pids := usage.Processes(c.b, s.rig, s.binary)
		s.report(usage.MemoryMiB(c.b, pids), "MiB")
		s.report(float64(len(pids)), "processes")
	}
}
