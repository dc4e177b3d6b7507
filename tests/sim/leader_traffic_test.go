package sim

import (
	"fmt"
	"testing"
)

// The tests in this file only produce figures for benchmarks. In a cluster that is small enough for a
// normal test run, heartbeats and TLS handshakes would dominate the figures.

func benchmarkNodes(t *testing.T) int {
	t.Helper()
	nodes := number(t, nodesEnv, 0)
	if nodes == 0 {
		t.Skip("a benchmark runs this test with " + nodesEnv)
	}
	return nodes
}

// TestDeployTraffic measures what the leader sends for a first deploy of 10 replicas per node. Each
// follower receives the records of all replicas, so the figure is per replica and follower.
func TestDeployTraffic(t *testing.T) {
	nodes := benchmarkNodes(t)
	runLarge(t, nodes, nodes, func(c *largeCluster) {
		sent, replicas := float64(c.deploying.busiest().sent), 2*serviceReplicas*c.deployments
		figures{"MB": sent / 1e6, "bytes/replica-follower": sent / float64(replicas*(nodes-1))}.save(c.t)
	})
}

// TestJoinTraffic measures what the leader sends while a cluster forms.
func TestJoinTraffic(t *testing.T) {
	runLarge(t, benchmarkNodes(t), 1, func(c *largeCluster) {
		figures{"MB": float64(c.forming.busiest().sent) / 1e6}.save(c.t)
	})
}

func BenchmarkDeployTraffic(b *testing.B) {
	for unit, value := range runForFigures(b, "TestDeployTraffic", 100) {
		b.ReportMetric(value, unit)
	}
}

func BenchmarkJoinTraffic(b *testing.B) {
	for _, nodes := range []int{100, 200} {
		b.ReportMetric(runForFigures(b, "TestJoinTraffic", nodes)["MB"], fmt.Sprint("MB/", nodes))
	}
}
