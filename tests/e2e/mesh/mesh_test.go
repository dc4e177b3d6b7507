package mesh

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
	"github.com/jaco-sh/jaco/tests/harness/stage/reach"
)

//rig:program peer ./tests/harness/rig/cmd/peer

func TestMain(m *testing.M) { rig.Main(m, "mesh") }

const (
	// settleTime is how long the cluster may take to become healthy, with a margin for busy
	// machines.
	settleTime = 60 * time.Second
	// reachTime is how long the mesh may take to recover from a disturbance.
	reachTime = 20 * time.Second
	// flowEvery is the interval between the datagrams of a flow. flowSeldom replaces it with
	// -short.
	flowEvery  = 5 * time.Millisecond
	flowSeldom = 20 * time.Millisecond
)

// shop returns a deployment with two networks. The service web, with the given number of replicas,
// is on front, store is on back, and api is on both.
func shop(web int) map[string]string {
	return map[string]string{stage.Path("shop"): stage.PeerCompose(
		stage.Peers{Name: "web", Replicas: web, Networks: []string{"front"}},
		stage.Peers{Name: "api", Replicas: 3, Networks: []string{"back", "front"}},
		stage.Peers{Name: "store", Replicas: 3, Networks: []string{"back"}},
	)}
}

// trial is the cluster under test, with the current test or subtest.
type trial struct {
	*stage.Cluster
	t *testing.T
}

// TestMesh applies a series of disturbances to one cluster. After each, all containers that share a
// network must reach each other again. One node uses iptables-legacy.
func TestMesh(t *testing.T) {
	f := &trial{t: t}
	f.Cluster = stage.NewCluster(t, stage.ClusterConfig{
		Transport: stage.SSH, Images: []rig.Image{stage.NewPeerImage(t)},
		Engine: func(number int, config *rig.EngineConfig) { config.LegacyTables = number == 3 },
	})
	f.step("everybody reaches everybody", func(f *trial) {
		f.Deploy(shop(6))
		f.Settle(settleTime)
		f.MeshReady(settleTime)
		f.reached()
	})
	f.step("nothing in the clear on the LAN", inTheClear)
	f.step("a firewall that drops pings is harmless", droppedPings)
	f.step("the end of jacod is not felt", jacodsEnd)
	for _, d := range stage.Disturbances() {
		f.step(d.Name, func(f *trial) {
			if !d.Rare { // the isolation suite covers these with -short
				stage.Full(f.t)
			}
			disturbed(f, d)
		})
	}
	f.step("a broken pair is named, and a node that goes leaves nothing", func(f *trial) {
		a, b := f.Rig.Nodes[0], f.Rig.Nodes[1]
		f.Check(f.Rig.BlockUDP(t.Context(), a, b))
		teardown(f)
		brokenPair(f, a.Name, b.Name)
	})
	f.step("who talks to a node that loses power is told", powerLost)
}

// step runs a subtest. Later steps depend on its state, so the whole test stops if the subtest
// fails before reaching its end.
func (f *trial) step(name string, run func(*trial)) {
	whole := false
	passed := f.t.Run(name, func(t *testing.T) {
		f.In(t)
		in := *f
		in.t = t
		run(&in)
		whole = true
	})
	if !passed && !whole {
		f.t.FailNow()
	}
}

// reached waits until all containers that share a network can reach each other, and logs how long
// that took.
func (f *trial) reached() { f.reachedUnlessLost(nil) }

// reachedUnlessLost is like reached, but stops waiting if node is marked down, which can happen on
// a busy machine. node may be nil.
func (f *trial) reachedUnlessLost(node *stage.Member) {
	f.t.Helper()
	start := time.Now()
	rig.Eventually(f.t, reachTime, "every pair to reach each other", func(ctx context.Context) (bool, string) {
		endpoints, err := f.TryEndpoints(ctx)
		if err == nil {
			err = reach.All(ctx, endpoints)
		}
		// Failing probes can use up ctx, and the cluster may declare the node lost while they run.
		if err != nil && node != nil && f.lost(f.t.Context(), *node) {
			f.t.Logf("%s was declared lost before all pairs were connected", node.Name())
			return true, ""
		}
		return err == nil, fmt.Sprint(err)
	}, f)
	f.t.Logf("all pairs connected after %s", time.Since(start).Round(time.Millisecond))
}

// lost reports whether any other node's status shows node as down.
func (f *trial) lost(ctx context.Context, node stage.Member) bool {
	for _, m := range f.Members() {
		status, err := m.TryStatus(ctx)
		if err != nil || m.Name() == node.Name() {
			continue
		}
		for i := range status.Nodes {
			if n := &status.Nodes[i]; n.Name == node.Name() && n.State == cluster.NodeDown {
				return true
			}
		}
	}
	return false
}

// flows starts a datagram flow between web replicas for each ordered pair of nodes. It skips the
// node named by without.
func (f *trial) flows(without string) []*reach.Flow {
	f.t.Helper()
	first := map[string]*stage.Endpoint{}
	var order []*stage.Endpoint
	for _, e := range stage.PeersOf(f.Endpoints(), "shop", "web") {
		if first[e.Node.Name] == nil {
			first[e.Node.Name] = e
			order = append(order, e)
		}
	}
	every := flowEvery
	if testing.Short() {
		every = flowSeldom
	}
	var flows []*reach.Flow
	for _, from := range order {
		for _, to := range order {
			if from == to || from.Node.Name == without || to.Node.Name == without {
				continue
			}
			flow, err := reach.Start(f.t.Context(), from, to, from.Shared(to)[0], every)
			f.Check(err)
			flows = append(flows, flow)
		}
	}
	return flows
}

// whole stops the flows and fails the test if any of them lost a datagram or sent none.
func (f *trial) whole(flows []*reach.Flow) {
	f.t.Helper()
	results := make(chan reach.Result)
	for _, flow := range flows {
		go func() { results <- flow.Stop() }()
	}
	for range flows {
		if r := <-results; r.Lost > 0 || r.Sent == 0 {
			f.t.Error(r)
		}
	}
}

// disturbed applies d to a follower while flows run, and checks that the cluster recovers. Flows
// between the other nodes must lose no packets. Unless d.Felt is set, neither may the follower's
// flows.
func disturbed(f *trial, d stage.Disturbance) {
	m := f.Follower()
	without := ""
	if d.Felt {
		without = m.Name()
	}
	flows := f.flows(without)
	start := time.Now()
	f.Check(d.Do(f.t.Context(), f.Cluster, m))
	f.t.Logf("%s took %s", d.Name, time.Since(start).Round(time.Millisecond))
	switch {
	case d.Ends:
	case d.Uncalled:
		f.reachedUnlessLost(&m)
	default:
		f.reached()
	}
	f.whole(flows)
	if d.Undo != nil {
		f.Check(d.Undo(f.t.Context(), f.Cluster, m))
	}
	f.Settle(settleTime)
	f.MeshReady(settleTime)
	f.reached()
}

// jacodsEnd kills and restarts jacod on every node. No packet may be lost, no DNS query may fail,
// and no edge may restart.
func jacodsEnd(f *trial) {
	ctx := f.t.Context()
	flows := f.flows("")
	asking, stop := context.WithCancel(ctx)
	asked := make(chan string)
	endpoints := stage.PeersOf(f.Endpoints(), "shop", "web")
	for _, e := range endpoints {
		go func() { asked <- askOn(asking, e) }()
	}
	edges := map[string]int{}
	for _, m := range f.Members() {
		edges[m.Name()] = rig.Must[int](f.t)(m.EdgePID())
	}
	f.Kill()
	stage.Pass(f.t, 2*time.Second)
	f.Start()
	f.Eventually(settleTime, "all nodes to be ready", func(st *status.Status) (bool, string) {
		return st.Cluster.Ready == len(f.Members()), stage.Summary(st)
	})
	stage.Pass(f.t, 2*time.Second)
	stop()
	for range endpoints {
		if failure := <-asked; failure != "" {
			f.t.Error(failure)
		}
	}
	f.whole(flows)
	for _, m := range f.Members() {
		if pid := rig.Must[int](f.t)(m.EdgePID()); pid == 0 || pid != edges[m.Name()] {
			f.t.Errorf("%s: edge PID = %d, want %d", m.Name(), pid, edges[m.Name()])
		}
	}
}

// askOn repeatedly resolves the name "api" from e until ctx is done. It returns a description of
// the first failure, or "" if there was none.
func askOn(ctx context.Context, e *stage.Endpoint) string {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for n := 0; ; n++ {
		select {
		case <-ctx.Done():
			if n == 0 {
				return e.String() + ": asked nothing"
			}
			return ""
		case <-tick.C:
		}
		got, err := reach.Resolve(ctx, e.NetNS, reach.Embedded, "api")
		if ctx.Err() == nil && (err != nil || len(got) != 3) {
			return fmt.Sprintf("%s: answer %d is %v, %v", e, n, got, err)
		}
	}
}

// brokenPair checks that status names the nodes a and b, between which the caller has blocked UDP.
// It then unblocks them and waits for recovery. The mesh checks its peers every 30 seconds.
func brokenPair(f *trial, a, b string) {
	f.Eventually(75*time.Second, "status to report the disconnected pair", func(st *status.Status) (bool, string) {
		said := strings.Join(st.Cluster.Warnings, "\n")
		for _, name := range []string{a, b} {
			if node := stage.Node(st, name); node != nil {
				said += "\n" + node.Reason
			}
		}
		return strings.Contains(said, a) && strings.Contains(said, b), said + "\n" + stage.Summary(st)
	})
	f.Check(f.Rig.Heal(f.t.Context()))
	f.Eventually(75*time.Second, "all peers to be healthy", func(st *status.Status) (bool, string) {
		for _, name := range []string{a, b} {
			node := stage.Node(st, name)
			if node == nil || node.Reason != "" || !peersWell(node) {
				return false, fmt.Sprintf("%+v\n%s", node, stage.Summary(st))
			}
		}
		return true, ""
	})
	f.reached()
}

// peersWell reports whether node has at least two peers and has probed every peer successfully with
// full-size packets.
func peersWell(node *status.Node) bool {
	for _, p := range node.Peers {
		if p.MTU < 1280 || p.RTT <= 0 {
			return false
		}
	}
	return len(node.Peers) >= 2
}
