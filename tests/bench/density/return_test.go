package density

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// returnTimeout bounds each wait for a full node.
const returnTimeout = 15 * time.Minute

// BenchmarkReturn reports how long a full node takes to come back:
//   - from a restart of jacod, until the node is ready and all deployments are healthy;
//   - from a power failure, between switching the node on and all containers running.
func BenchmarkReturn(b *testing.B) {
	for b.Loop() {
		n := newNode(b)
		n.grow(many)
		n.awaitHealthy()
		before := n.Started(deploymentName(0))
		began := time.Now()
		n.Check(n.Daemon.Restart(b.Context()))
		n.awaitHealthy()
		b.ReportMetric(time.Since(began).Seconds(), "s/restart")
		n.idle()
		if got := n.events.get(); got != (counts{started: many}) || !maps.Equal(before, n.Started(deploymentName(0))) {
			b.Errorf("the restart of jacod has started or removed containers: %+v", got)
		}

		n.Check(n.Daemon.CutPower(b.Context()))
		began = time.Now()
		n.Check(n.Node.PowerOn(b.Context()))
		n.Check(n.Daemon.Start(b.Context()))
		awaitRunning(b, n.Node.Engine)
		b.ReportMetric(time.Since(began).Seconds(), "s/reboot")
		n.awaitHealthy()
	}
}

// awaitHealthy waits until the node is ready, and its deployments are healthy.
func (n *node) awaitHealthy() {
	n.Eventually(returnTimeout, "the node is ready and its deployments are healthy", func(st *status.Status) (bool, string) {
		whole := 0
		for i := range st.Deployments {
			if stage.Whole(&st.Deployments[i]) {
				whole++
			}
		}
		self := st.Nodes[0]
		ready := self.State == cluster.NodeReady && self.Firewall != nil && self.Firewall.Ready
		return ready && whole == n.deployments, fmt.Sprintf("the node is %s, and %d deployments are healthy", self.State, whole)
	})
}

// BenchmarkDockerReturn is the reference for BenchmarkReturn. It has as many containers and networks,
// with the restart policy "always". Its restart is that of dockerd, with live-restore.
func BenchmarkDockerReturn(b *testing.B) {
	for b.Loop() {
		s := stage.New(b, stage.Config{NoInit: true})
		s.StopAll()
		engine := s.Node.Engine
		group, ctx := errgroup.WithContext(b.Context())
		group.SetLimit(4)
		for i := range many / services {
			group.Go(func() error { return runProject(ctx, engine, deploymentName(i)) })
		}
		s.Check(group.Wait())

		began := time.Now()
		s.Check(engine.Restart(b.Context()))
		awaitRunning(b, engine)
		b.ReportMetric(time.Since(began).Seconds(), "s/restart")

		s.Check(s.Node.PowerOff(b.Context()))
		began = time.Now()
		s.Check(s.Node.PowerOn(b.Context()))
		awaitRunning(b, engine)
		b.ReportMetric(time.Since(began).Seconds(), "s/reboot")
	}
}

// runProject starts the containers of one deployment on a network of their own, as Docker Compose would.
func runProject(ctx context.Context, engine *rig.Engine, name string) error {
	if err := engine.Do(ctx, http.MethodPost, "/networks/create", struct{ Name string }{name}, nil); err != nil {
		return err
	}
	for i := range services {
		spec := rig.RunSpec{Name: fmt.Sprint(name, "-", i), Image: stage.Image + ":1", Network: name, Restart: "always"}
		if _, err := engine.RunContainer(ctx, spec); err != nil {
			return err
		}
	}
	return nil
}

// awaitRunning waits until an engine runs the containers of a full node.
func awaitRunning(b *testing.B, engine *rig.Engine) {
	b.Helper()
	rig.Eventually(b, returnTimeout, "all containers run", func(ctx context.Context) (bool, string) {
		list, err := engine.Containers(ctx)
		running := 0
		for _, c := range list {
			if c.State == "running" {
				running++
			}
		}
		if running != many {
			stage.Pass(b, time.Second) // a listing takes CPU time from the starts
		}
		return running == many, fmt.Sprintf("%d running, error %v", running, err)
	})
}
