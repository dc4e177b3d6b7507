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
// nearly empty node and on a full one. The nodes take turns, because the machine's speed varies, and each
// result is a median. The benchmark also reports the CPU time per container of the push that fills the node.
func BenchmarkCost(b *testing.B) {
	const (
		rounds = 9
		batch  = 10 // containers that each round starts
	)
	for b.Loop() {
		nodes := map[int]*node{few: newNode(b), many: newNode(b)}
		nodes[few].grow(few)
		report(b, "fill", many, nodes[many].measure(func() { nodes[many].grow(many) }))
		starts, updates := map[int][]cpuTimes{}, map[int][]cpuTimes{}
		for range rounds {
			for size, n := range nodes {
				starts[size] = append(starts[size], n.measure(func() { n.grow(size + batch) }))
				n.shrink(size)
				updates[size] = append(updates[size], n.measure(n.update))
			}
		}
		for size, n := range nodes {
			report(b, fmt.Sprint("start-", size), batch, starts[size]...)
			report(b, fmt.Sprint("update-", size), 1, updates[size]...)
			n.Converge()
		}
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
