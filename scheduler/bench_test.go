package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// The cluster size that the scheduler is designed for.
const (
	benchNodes    = 1000
	benchServices = 1000
	benchReplicas = 10 // per service
)

// fleet returns a cluster of that size in which all deployments are accepted and nothing runs yet.
func fleet(tb testing.TB) *sim {
	m := newSim(tb)
	for i := range benchNodes {
		name := fmt.Sprintf("node-%04d", i)
		m.index++
		m.nodes[name] = &cluster.Node{Name: name, State: cluster.NodeReady, CPU: 16e9, Memory: 64 * gib, ModifyIndex: m.index}
		m.label(name, "zone", fmt.Sprint(i%3))
	}
	for i := range benchServices {
		deployment := fmt.Sprintf("app-%04d", i)
		s := svc("web", "v1", benchReplicas, memory(gib/2), cpu(1e8))
		switch i % 4 {
		case 1:
			s = svc("web", "v1", benchReplicas, memory(gib), constraint("node.labels.zone", true, fmt.Sprint(i%3)))
		case 2:
			s = svc("web", "v1", benchReplicas, hostPort(uint16(8000+i%50)))
		case 3:
			s = svc("web", "v1", benchReplicas, pack, memory(gib/4))
		}
		m.accept(deployment, s)
	}
	return m
}

// atRest returns the same cluster once it has converged.
func atRest(tb testing.TB) *sim {
	m := fleet(tb)
	m.plan()
	for _, r := range m.replicas {
		m.report(r, cluster.Healthy, "", 0)
	}
	m.plan()
	if r := Compute(m.input()); r.Plan != nil {
		tb.Fatalf("the cluster is not idle: %s", r)
	}
	return m
}

// BenchmarkComputeFull places 10,000 replicas on 1,000 nodes.
func BenchmarkComputeFull(b *testing.B) {
	in := fleet(b).input()
	b.ReportAllocs()
	for b.Loop() {
		if r := Compute(in); r.Plan == nil || len(r.Plan.Create) != benchServices*benchReplicas {
			b.Fatal("not all replicas were placed")
		}
	}
}

// BenchmarkComputePreferences places 10,000 replicas with a spread preference over racks of two
// nodes.
func BenchmarkComputePreferences(b *testing.B) {
	m := fleet(b)
	for i, name := range slices.Sorted(maps.Keys(m.nodes)) {
		m.label(name, "rack", fmt.Sprint(i/2))
	}
	for _, a := range m.view.Deployments {
		prefer("room", "rack")(&a.Desired.Services[0])
	}
	in := m.input()
	b.ReportAllocs()
	for b.Loop() {
		if r := Compute(in); r.Plan == nil || len(r.Plan.Create) != benchServices*benchReplicas {
			b.Fatal("not all replicas were placed")
		}
	}
}

// BenchmarkComputeOne replaces one failed replica among 10,000.
func BenchmarkComputeOne(b *testing.B) {
	m := atRest(b)
	m.now = m.now.Add(time.Hour)
	m.report(m.replicas[m.byAge()[4711]], cluster.Failed, "killed", 137)
	in := m.input()
	b.ReportAllocs()
	for b.Loop() {
		if r := Compute(in); r.Plan == nil || len(r.Plan.Create) != 1 {
			b.Fatal("the replica was not replaced")
		}
	}
}

// BenchmarkComputeLoss handles the loss of one node among 1,000.
func BenchmarkComputeLoss(b *testing.B) {
	m := atRest(b)
	ran := 0
	for _, r := range m.replicas {
		if r.Node == "node-0042" {
			ran++
		}
	}
	m.node("node-0042", cluster.NodeDown)
	in := m.input()
	b.ReportAllocs()
	for b.Loop() {
		if r := Compute(in); r.Plan == nil || len(r.Plan.Lose) != ran || len(r.Plan.Create) != ran {
			b.Fatalf("%d replicas were not replaced", ran)
		}
	}
}

// BenchmarkComputeIdle computes a pass for a cluster that needs no change.
func BenchmarkComputeIdle(b *testing.B) {
	in := atRest(b).input()
	b.ReportAllocs()
	for b.Loop() {
		if r := Compute(in); r.Plan != nil {
			b.Fatal("unexpected plan for an idle cluster")
		}
	}
}

// BenchmarkComputeRebalance searches a converged cluster for a rebalancing move.
func BenchmarkComputeRebalance(b *testing.B) {
	m := atRest(b)
	m.view.Cluster.NoRebalance, m.now = false, m.now.Add(time.Hour)
	in := m.input()
	b.ReportAllocs()
	for b.Loop() {
		Compute(in)
	}
}

// BenchmarkComputeStuck computes a pass for a full cluster in which half of the services scale up
// and as many are added, so that no new replica fits.
func BenchmarkComputeStuck(b *testing.B) {
	m := newSim(b)
	for i := range benchNodes {
		name := fmt.Sprintf("node-%04d", i)
		m.index++
		m.nodes[name] = &cluster.Node{Name: name, State: cluster.NodeReady, CPU: 16e9, Memory: 5 * gib, ModifyIndex: m.index}
	}
	accept := func(kind, version string, need int64) {
		for i := range benchServices / 2 {
			m.accept(fmt.Sprintf("%s-%04d", kind, i), svc("web", version, benchReplicas, memory(need)))
		}
	}
	accept("old", "v1", gib)
	m.plan()
	for _, r := range m.replicas {
		m.report(r, cluster.Healthy, "", 0)
	}
	m.plan()
	accept("old", "v2", 6*gib)
	accept("new", "v1", 2*gib)
	m.plan()
	m.plan()
	in := m.input()
	b.ReportAllocs()
	for b.Loop() {
		Compute(in)
	}
}
