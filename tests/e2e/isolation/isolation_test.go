package isolation

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
	"github.com/jaco-sh/jaco/tests/harness/stage/reach"
)

//rig:program peer ./tests/harness/rig/cmd/peer

func TestMain(m *testing.M) { rig.Main(m, "isolation") }

const (
	// settleTime is how long the cluster may take to become healthy, with a margin for busy
	// machines.
	settleTime = 60 * time.Second
	// reachTime is how long the mesh may take to recover from a disturbance.
	reachTime = 20 * time.Second
	// published is the host port on which the service north/aa is published.
	published = 8088
)

// deployments names the deployments of the test matrix. Each has two networks, and each network has
// one replica on every node.
var deployments = []string{"east", "north", "south", "west"}

func matrix() map[string]string {
	files := map[string]string{}
	for _, name := range deployments {
		a := stage.Peers{Name: "aa", Replicas: 3, Networks: []string{"one"}}
		b := stage.Peers{Name: "bb", Replicas: 3, Networks: []string{"two"}}
		if name == "north" {
			a.Publish = published
		}
		files[stage.Path(name)] = stage.PeerCompose(a, b)
	}
	return files
}

// trial is the cluster under test, with the current test or subtest.
type trial struct {
	*stage.Cluster
	t *testing.T
}

// TestIsolation sends every kind of probe between every pair of containers before, during and after
// each disturbance.
func TestIsolation(t *testing.T) {
	f := &trial{t: t}
	f.Cluster = stage.NewCluster(t, stage.ClusterConfig{Images: []rig.Image{stage.NewPeerImage(t)}})
	f.step("the matrix", func(f *trial) {
		f.Deploy(matrix())
		f.Settle(settleTime)
		f.MeshReady(settleTime)
		f.isolated()
	})
	for _, d := range stage.Disturbances() {
		if d.Name == "ruleset flushed" {
			continue // briefly lets packets through; flushes tests that separately
		}
		f.step(d.Name, func(f *trial) {
			if d.Rare {
				stage.Full(f.t)
			}
			during(f, d)
		})
	}
	f.step("flushes by hand", flushes)
	f.step("nothing starts without a firewall", unloadable)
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

// isolated repeats all probes until every allowed packet of a round arrives. It fails the test if a
// forbidden packet arrives in any round.
func (f *trial) isolated() {
	f.t.Helper()
	f.reached()
	w := f.world()
	defer w.close()
	start := time.Now()
	rig.Eventually(f.t, reachTime, "all allowed packets to arrive", func(ctx context.Context) (bool, string) {
		missing := w.round(ctx, true)
		return missing == "", missing
	}, f)
	w.names(f.t.Context())
	f.publishedAnswers()
	w.judge()
	f.t.Logf("%s after %s", w, time.Since(start).Round(time.Millisecond))
}

// reached waits until all containers that share a network can reach each other.
func (f *trial) reached() {
	f.t.Helper()
	rig.Eventually(f.t, reachTime, "every pair of a network to reach each other", func(ctx context.Context) (bool, string) {
		endpoints, err := f.TryEndpoints(ctx)
		if err == nil {
			err = reach.All(ctx, endpoints)
		}
		return err == nil, fmt.Sprint(err)
	}, f)
}

// publishedAnswers waits until the published port of every node responds to requests from the LAN.
func (f *trial) publishedAnswers() {
	f.t.Helper()
	client := f.Rig.LAN.NetNS.HTTPClient()
	for _, node := range f.Rig.Nodes {
		rig.Eventually(f.t, reachTime, "the published port of "+node.Name, func(ctx context.Context) (bool, string) {
			request, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://%s:%d/healthz", node.Address, published), nil)
			if err != nil {
				return false, err.Error()
			}
			response, err := client.Do(request)
			if err != nil {
				return false, err.Error()
			}
			return response.Body.Close() == nil && response.StatusCode == http.StatusOK, response.Status
		}, f)
	}
}

// during sends probes continuously while the disturbance d is applied to a follower, and checks
// isolation again after recovery.
func during(f *trial, d stage.Disturbance) {
	m := f.Follower()
	w := f.world()
	if d.Ends {
		w.expectBoot()
	}
	stop := w.goOn()
	f.Check(d.Do(f.t.Context(), f.Cluster, m))
	stage.Pass(f.t, time.Second)
	rounds := stop()
	w.judge()
	w.close()
	f.t.Logf("%d probe rounds during %s; %s", rounds, d.Name, w)
	if rounds == 0 {
		f.t.Error("no probe round ran during the disturbance")
	}
	if d.Undo != nil {
		f.Check(d.Undo(f.t.Context(), f.Cluster, m))
	}
	f.Settle(settleTime)
	f.MeshReady(settleTime)
	f.isolated()
}
