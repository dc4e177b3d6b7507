package density

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/bench/usage"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// BenchmarkChecks reports the CPU time of one x-jaco-healthcheck request, on nodes with 25 and 250 containers that
// are checked every second. It subtracts the CPU time of an empty node, which would otherwise inflate the cost on the
// smaller node. All nodes are sampled at the same time, and each result is a median.
func BenchmarkChecks(b *testing.B) {
	const rounds = 5
	sizes := map[string]int{"few": 25, "many": many}
	period := 10 * time.Second
	if testing.Short() {
		sizes = map[string]int{"few": 5, "many": 15}
		period = 2 * time.Second
	}
	for b.Loop() {
		empty := &checkedNode{node: newNode(b)}
		nodes := map[string]*checkedNode{}
		for name, size := range sizes {
			nodes[name] = newCheckedNode(b, size)
		}
		for range rounds + 1 {
			stage.Pass(b, period)
			empty.sample()
			for _, n := range nodes {
				n.sample()
			}
		}
		for name, n := range nodes {
			rate := n.checkRate()
			if rate < float64(sizes[name])/2 {
				b.Fatalf("%d containers accepted %.1f connections per second, want about one each", sizes[name], rate)
			}
			b.ReportMetric(rate, "checks/s-"+name)
			report(b, "check-"+name, 1, n.costsPerCheck(empty)...)
		}
	}
}

// checkedNode is a node that checks its containers.
type checkedNode struct {
	*node
	pids    []int // of the containers
	samples []checkSample
}

// checkSample holds a node's totals at one moment.
type checkSample struct {
	at     time.Time
	cpu    cpuTimes
	checks int
}

func newCheckedNode(b *testing.B, containers int) *checkedNode {
	n := &checkedNode{node: newNode(b)}
	n.extra = "    x-jaco-healthcheck: {path: /healthz, port: 8080, interval: 1s}\n"
	n.grow(containers)
	n.Converge()
	for _, container := range n.Containers() {
		details := rig.Must[rig.Details](b)(n.Node.Engine.Inspect(b.Context(), container.ID))
		n.pids = append(n.pids, details.State.Pid)
	}
	return n
}

func (n *checkedNode) sample() {
	sample := checkSample{at: time.Now(), cpu: cpuTimes{
		"jacod": stage.CPUTime(n.T, n.Daemon.Proc().PID),
		"node":  usage.NodeCPUTime(n.T, n.Rig),
	}}
	for _, pid := range n.pids {
		sample.checks += acceptedConnections(n.T, pid) // each check uses a new connection
	}
	n.samples = append(n.samples, sample)
}

// checkRate returns the checks per second between the first and the last sample.
func (n *checkedNode) checkRate() float64 {
	first := n.samples[0]
	last := n.samples[len(n.samples)-1]
	return float64(last.checks-first.checks) / last.at.Sub(first.at).Seconds()
}

// costsPerCheck returns the CPU times per check in each period between two samples, without the empty node's times.
func (n *checkedNode) costsPerCheck(empty *checkedNode) []cpuTimes {
	var costs []cpuTimes
	for i := 1; i < len(n.samples); i++ {
		checks := max(1, n.samples[i].checks-n.samples[i-1].checks)
		cost := cpuTimes{}
		for process := range n.samples[i].cpu {
			used := n.samples[i].cpu[process] - n.samples[i-1].cpu[process]
			idle := empty.samples[i].cpu[process] - empty.samples[i-1].cpu[process]
			cost[process] = (used - idle) / time.Duration(checks)
		}
		costs = append(costs, cost)
	}
	return costs
}

// acceptedConnections returns the number of TCP connections that a process's network namespace has accepted.
func acceptedConnections(t rig.TB, pid int) int {
	var rows [][]string // the counters' names, and their values
	for line := range strings.Lines(string(rig.Must[[]byte](t)(os.ReadFile(fmt.Sprintf("/proc/%d/net/snmp", pid))))) {
		if strings.HasPrefix(line, "Tcp:") {
			rows = append(rows, strings.Fields(line))
		}
	}
	return rig.Must[int](t)(strconv.Atoi(rows[1][slices.Index(rows[0], "PassiveOpens")]))
}
