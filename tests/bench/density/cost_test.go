package density

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// BenchmarkCost reports the CPU time for starting a container and for updating a service, on a
// nearly empty node and on a full one. Each result is a median. The benchmark also reports the CPU
// time per container of the push that fills the node.
func BenchmarkCost(b *testing.B) {
	const (
		rounds = 5
		batch  = 10 // containers that each round starts
	)
	for b.Loop() {
		n := newNode(b)
		for _, size := range []int{few, many} {
			added := size - n.deployments*services
			if filling := n.measure(func() { n.grow(size) }); size == many {
				report(b, "fill", added, filling)
			}
			var starts, updates []cpuTimes
			for range rounds {
				starts = append(starts, n.measure(func() { n.grow(size + batch) }))
				n.shrink(size)
				updates = append(updates, n.measure(n.update))
			}
			report(b, fmt.Sprint("start-", size), batch, starts...)
			report(b, fmt.Sprint("update-", size), 1, updates...)
		}
		n.Converge()
	}
}

// cpuTimes holds the CPU time of each process, without its children, by name.
type cpuTimes map[string]time.Duration

// report reports each process's median CPU time, divided by the number of operations in a measurement.
func report(b *testing.B, name string, operations int, measurements ...cpuTimes) {
	b.Helper()
	for process := range measurements[0] {
		var times []time.Duration
		for _, m := range measurements {
			times = append(times, m[process])
		}
		slices.Sort(times)
		b.ReportMetric(times[len(times)/2].Seconds()*1000/float64(operations), process+"-ms/"+name)
	}
}

// measure returns the CPU time from the start of a change until jacod is idle again.
func (n *node) measure(change func()) cpuTimes {
	before := n.idle()
	change()
	used := n.idle()
	for process := range used {
		used[process] -= before[process]
	}
	return used
}

// idle waits until jacod is idle, and returns the total CPU times.
func (n *node) idle() cpuTimes {
	return cpuTimes{
		"jacod":   stage.IdleCPUTime(n.T, n.Daemon.Proc().PID),
		"edge":    stage.CPUTime(n.T, rig.Must[int](n.T)(n.Daemon.EdgePID())),
		"dockerd": stage.CPUTime(n.T, n.Node.Engine.Proc().PID),
	}
}
