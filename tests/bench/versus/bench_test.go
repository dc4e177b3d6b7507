package versus

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/tests/bench/floor"
	"github.com/jaco-sh/jaco/tests/bench/swarm"
	"github.com/jaco-sh/jaco/tests/rig"
	"github.com/jaco-sh/jaco/tests/stage"
	"github.com/jaco-sh/jaco/tests/stage/reach"
)

func TestMain(m *testing.M) { rig.Main(m, "bench/versus") }

// nodes of both clusters. The work is swarm's: its services and replicas.
const nodes = 3

// stack is the name of the one deployment, on both sides.
const stack = "shop"

// limit bounds one measurement.
const limit = 5 * time.Minute

// files are the deployment's, with that value in the first service's
// environment.
func files(name, value string) map[string]string {
	var services []stage.Service
	for i := range swarm.Services {
		s := stage.Service{Name: fmt.Sprint("service-", i), Tag: "1", Replicas: swarm.Replicas, Check: time.Second, CheckLimit: 5 * time.Second}
		if i == 0 && value != "" {
			s.Env = map[string]string{"MESSAGE": value}
		}
		services = append(services, s)
	}
	return map[string]string{stage.Path(name): stage.Compose(services...)}
}

// count counts the containers on nodes with power whose labels and status are
// as given.
func count(ctx context.Context, c *stage.Cluster, label, status string) (int, error) {
	n := 0
	for _, node := range c.Rig.Nodes {
		if node.Off() {
			continue
		}
		list, err := node.Engine.Containers(ctx, label)
		if err != nil {
			return 0, err
		}
		for _, container := range list {
			if strings.Contains(container.Status, status) {
				n++
			}
		}
	}
	return n, nil
}

// wait waits for that many.
func wait(b *testing.B, c *stage.Cluster, label, status string, want int) {
	b.Helper()
	rig.Eventually(b, limit, fmt.Sprintf("%d containers %s %q", want, label, status), func(ctx context.Context) (bool, string) {
		n, err := count(ctx, c, label, status)
		return err == nil && n == want, fmt.Sprint(n, " ", err)
	})
}

// errWhole ends a watch that has its answer.
var errWhole = errors.New("it runs whole")

// converged waits until the cluster says that a revision runs whole, as Swarm is
// asked for its word: each has a healthcheck run in its own way, and sends
// requests to a replica from then on. It watches, as "jaco status --wait" does.
func converged(c *stage.Cluster, deployment, revision string) {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.T.Context(), limit)
	defer cancel()
	client := rig.Must[*rpc.Client](c.T)(rpc.DialSocket(c.Any().Socket))
	defer func() { c.Check(client.Close()) }()
	last := &cluster.Status{}
	err := client.WatchStatus(ctx, func(status *cluster.Status) error {
		last = status
		if d := stage.Deployment(status, deployment); stage.Whole(d) && d.Revision == revision {
			return errWhole
		}
		return nil
	})
	if !errors.Is(err, errWhole) {
		c.Check(fmt.Errorf("wait for %s to run at %s: %w; last state: %s", deployment, revision, err, stage.Summary(last)))
	}
}

func newCluster(b *testing.B) *stage.Cluster {
	b.Helper()
	return stage.NewCluster(b, stage.ClusterConfig{Nodes: nodes, Transport: stage.HTTP})
}

// push is a push to a git host that tells of it, as every forge does.
func push(c *stage.Cluster) {
	c.T.Helper()
	c.Push()
	c.Deliver(c.Any())
}

func report(b *testing.B, total time.Duration) {
	b.Helper()
	b.ReportMetric(float64(total.Milliseconds())/float64(b.N), "ms/op")
}

const all = swarm.Services * swarm.Replicas

// untilHealthy returns how long it takes from the call of begin until the engines have called all
// containers healthy. It listens to their events: to ask again and again takes the processor from
// the starts, and finds the end late.
func untilHealthy(b *testing.B, c *stage.Cluster, begin func()) time.Duration {
	b.Helper()
	ctx, cancel := context.WithTimeout(b.Context(), limit)
	group, ctx := errgroup.WithContext(ctx)
	defer func() {
		cancel()
		c.Check(group.Wait())
	}()
	healthy := make(chan struct{}, all)
	for _, node := range c.Rig.Nodes {
		listening := make(chan struct{})
		group.Go(func() error {
			return node.Engine.Events(ctx, func() { close(listening) }, func(event rig.Event) {
				if event.Action == "health_status: healthy" {
					select {
					case healthy <- struct{}{}:
					case <-ctx.Done():
					}
				}
			})
		})
		select {
		case <-listening:
		case <-ctx.Done():
			b.Fatalf("no events of the engine of %s: %v", node.Name, context.Cause(ctx))
		}
	}
	start := time.Now()
	begin()
	for seen := range all {
		select {
		case <-healthy:
		case <-ctx.Done():
			b.Fatalf("%d of %d containers are healthy: %v", seen, all, context.Cause(ctx))
		}
	}
	return time.Since(start)
}

// BenchmarkPush measures from git push until the cluster says that all are healthy.
func BenchmarkPush(b *testing.B) {
	pushes(b, func(c *stage.Cluster, deployment, head string) time.Duration {
		start := time.Now()
		push(c)
		converged(c, deployment, head)
		return time.Since(start)
	})
}

// BenchmarkPushEngines measures until the engines say so, as BenchmarkEngines does. That is later:
// a node runs the first check itself, and its engine after a whole interval.
func BenchmarkPushEngines(b *testing.B) {
	pushes(b, func(c *stage.Cluster, _, _ string) time.Duration {
		return untilHealthy(b, c, func() { push(c) })
	})
}

// pushes commits one deployment after the other for measure to push, and removes it again.
func pushes(b *testing.B, measure func(c *stage.Cluster, deployment, head string) time.Duration) {
	b.Helper()
	c := newCluster(b)
	var total time.Duration
	round := 0
	for b.Loop() {
		round++
		name := fmt.Sprint(stack, "-", round)
		total += measure(c, name, c.Commit(files(name, "")))
		c.Check(c.Repo.Remove("deployments/" + name))
		// It is the last one, which takes a root signer's word.
		rig.Must[string](b)(c.Repo.CommitFiles(b.Context(), map[string]string{"README": fmt.Sprint("round ", round)},
			rig.CommitOptions{Message: "remove the deployment\n\nAllow-Prune: 1", Key: c.Alice}))
		push(c)
		wait(b, c, "sh.jaco.deployment="+name, "", 0)
	}
	report(b, total)
}

// BenchmarkEngines measures the engines' own create and start of the same
// containers, up to healthy.
func BenchmarkEngines(b *testing.B) {
	c := stage.NewCluster(b, stage.ClusterConfig{Nodes: nodes, NoInit: true})
	var total time.Duration
	round := 0
	for b.Loop() {
		round++
		label := fmt.Sprint("bench-", round)
		total += createAll(b, c, label)
		for _, node := range c.Rig.Nodes {
			for _, container := range rig.Must[[]rig.Container](b)(node.Engine.Containers(b.Context(), "bench="+label)) {
				c.Check(node.Engine.Remove(b.Context(), container.ID))
			}
		}
	}
	report(b, total)
}

// createAll has the engines start their shares of the containers, and returns how long it took
// until all were healthy.
func createAll(b *testing.B, c *stage.Cluster, label string) time.Duration {
	b.Helper()
	return untilHealthy(b, c, func() {
		group, ctx := errgroup.WithContext(b.Context())
		for _, node := range c.Rig.Nodes {
			group.Go(func() error { return floor.Create(ctx, node.Engine.Docker, stage.Image+":1", label, all/nodes) })
		}
		c.Check(group.Wait())
	})
}

// BenchmarkSwarmDeploy is BenchmarkPush by docker stack deploy.
func BenchmarkSwarmDeploy(b *testing.B) {
	s := swarm.Start(b, nodes, swarm.Config{})
	var total time.Duration
	for b.Loop() {
		total += rig.Must[time.Duration](b)(s.Deploy(b.Context(), stack))
		if err := s.Remove(b.Context(), stack); err != nil {
			b.Fatal(err)
		}
	}
	report(b, total)
}

// BenchmarkUpdate measures a rolling update of one service's replicas, from git
// push to converged, and wants no request to be lost in another one.
func BenchmarkUpdate(b *testing.B) {
	c := newCluster(b)
	c.Deploy(files(stack, "0"))
	var total time.Duration
	round := 0
	for b.Loop() {
		round++
		head := c.Commit(files(stack, fmt.Sprint(round)))
		start := time.Now()
		push(c)
		converged(c, stack, head)
		total += time.Since(start)
	}
	report(b, total)
	loseNothing(b, c)
}

// loseNothing updates once more, while others ask for the service by its name.
func loseNothing(b *testing.B, c *stage.Cluster) {
	b.Helper()
	clients := reach.StartCrowd(b.Context(), "service-0", false, stage.PeersOf(c.Endpoints(), stack, "service-1")...)
	head := c.Commit(files(stack, "while others ask"))
	push(c)
	converged(c, stack, head)
	if asked, failures := clients.End(); len(failures) > 0 || asked == 0 {
		b.Errorf("%d of %d requests were lost: %s", len(failures), asked, strings.Join(failures[:min(len(failures), 5)], "\n"))
	}
}

// BenchmarkEnginesUpdate measures the engines' own work in such an update, beside as many
// containers that stay.
func BenchmarkEnginesUpdate(b *testing.B) {
	c := stage.NewCluster(b, stage.ClusterConfig{Nodes: nodes, NoInit: true})
	const label = "bench"
	createAll(b, c, label)
	var engines []*rig.Docker
	for _, node := range c.Rig.Nodes {
		engines = append(engines, node.Engine.Docker)
	}
	var total time.Duration
	old := floor.Name(label, 0)
	for round := 0; b.Loop(); round++ {
		next := floor.Name(label, all+round)
		ctx, cancel := context.WithTimeout(b.Context(), limit)
		start := time.Now()
		err := floor.Update(ctx, engines, stage.Image+":1", label, old, next)
		total += time.Since(start)
		cancel()
		c.Check(err)
		old = next
	}
	report(b, total)
}

// BenchmarkSwarmUpdate is BenchmarkUpdate by docker service update.
func BenchmarkSwarmUpdate(b *testing.B) {
	s := swarm.Start(b, nodes, swarm.Config{})
	rig.Must[time.Duration](b)(s.Deploy(b.Context(), stack))
	var total time.Duration
	round := 0
	for b.Loop() {
		round++
		total += rig.Must[time.Duration](b)(s.Update(b.Context(), stack, fmt.Sprint(round)))
	}
	report(b, total)
}

// BenchmarkNodeLoss measures from the power cut of a node to all replicas
// running on the others.
func BenchmarkNodeLoss(b *testing.B) {
	var total time.Duration
	for b.Loop() {
		c := newCluster(b)
		c.Deploy(files(stack, ""))
		lost := c.Rig.Nodes[nodes-1]
		start := time.Now()
		c.Check(lost.PowerOff(b.Context()))
		wait(b, c, "sh.jaco.deployment="+stack, "Up ", all)
		total += time.Since(start)
	}
	report(b, total)
}

// BenchmarkSwarmNodeLoss is the same of Swarm, at its default heartbeat.
func BenchmarkSwarmNodeLoss(b *testing.B) {
	var total time.Duration
	for b.Loop() {
		s := swarm.Start(b, nodes, swarm.Config{})
		rig.Must[time.Duration](b)(s.Deploy(b.Context(), stack))
		loss := rig.Must[swarm.Loss](b)(s.LoseNode(b.Context(), s.Nodes()[nodes-1], stack))
		total += loss.Running
	}
	report(b, total)
}
