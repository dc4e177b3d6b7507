package sim

import (
	"fmt"
	"testing"
)

// TestLeaderTraffic measures what the leader sends while a cluster forms, and for a first deploy of 10
// replicas per node. Each follower receives the records of all replicas, so the second figure is per replica
// and follower. The test only produces figures for a benchmark.
func TestLeaderTraffic(t *testing.T) {
	nodes := number(t, nodesEnv, 0)
	if nodes == 0 {
		t.Skip("on purpose: heartbeats would dominate the figures of a small cluster; set " + nodesEnv)
	}
	runLarge(t, nodes, nodes, func(c *largeCluster) {
		sent, replicas := float64(c.deploying.busiest().sent), 2*serviceReplicas*c.deployments
		figures{
			"MB/join": float64(c.forming.busiest().sent) / 1e6, "MB/deploy": sent / 1e6, "bytes/replica-follower": sent / float64(replicas*(nodes-1)),
		}.save(c.t)
	})
}

func BenchmarkLeaderTraffic(b *testing.B) {
	for _, nodes := range []int{100, 200} {
		for unit, value := range runForFigures(b, "TestLeaderTraffic", nodes) {
			b.ReportMetric(value, fmt.Sprint(unit, "-", nodes))
		}
	}
}
