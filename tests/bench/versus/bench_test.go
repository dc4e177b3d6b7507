package versus

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/bench/floor"
	"github.com/jaco-sh/jaco/tests/bench/swarm"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
	"github.com/jaco-sh/jaco/tests/harness/stage/reach"
)

//rig:program proxy ./tests/bench/swarm/proxy

func TestMain(m *testing.M) { rig.Main(m, "bench/versus") }

// nodes is the size of both clusters. Package swarm defines the numbers of services and replicas.
const nodes = 3

// stack is the name of the JACO deployment and of the Swarm stack.
const stack = "shop"

// measureTimeout bounds one measurement.
const measureTimeout = 5 * time.Minute

// files returns the files of a deployment. A non-empty value is set in the first service's
// environment.
func files(name, value string) map[string]string { return filesWith(name, value, "") }

// filesFunc is the type of files and its variants.
type filesFunc func(name, value string) map[string]string

// filesWith is like files, but adds YAML lines to each service.
func filesWith(name, value, extra string) map[string]string {
	var services []stage.Service
	for i := range swarm.Services {
		s := stage.Service{Name: fmt.Sprint("service-", i), Tag: "1", Replicas: swarm.Replicas, Check: time.Second, CheckLimit: 5 * time.Second}
		s.Extra = extra
		if i == 0 && value != "" {
			s.Env = map[string]string{"MESSAGE": value}
		}
		services = append(services, s)
	}
	return map[string]string{stage.Path(name): stage.Compose(services...)}
}

// countContainers counts the containers on powered-on nodes that have the label and whose status
// contains the given text.
func countContainers(ctx context.Context, machines []*rig.Node, label, status string) (int, error) {
	n := 0
	for _, node := range machines {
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

// waitForCount waits until countContainers returns want.
func waitForCount(b *testing.B, machines []*rig.Node, label, status string, want int) {
	b.Helper()
	rig.Eventually(b, measureTimeout, fmt.Sprintf("%d containers %s %q", want, label, status), func(ctx context.Context) (bool, string) {
		n, err := countContainers(ctx, machines, label, status)
		return err == nil && n == want, fmt.Sprint(n, " ", err)
	})
}

// errConverged stops the status watch once the deployment has converged.
var errConverged = errors.New("it runs whole")

// waitConverged watches the status, like "jaco status --wait", until the deployment has converged on a
// revision.
func waitConverged(c *stage.Cluster, deployment, revision string) {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.T.Context(), measureTimeout)
	defer cancel()
	client := rig.Must[*rpc.Client](c.T)(rpc.DialSocket(c.Any().Socket))
	defer func() { c.Check(client.Close()) }()
	last := &status.Status{}
	err := client.WatchStatus(ctx, "", func(st *status.Status) error {
		last = st
		if d := stage.Deployment(st, deployment); stage.Whole(d) && d.Revision == revision {
			return errConverged
		}
		return nil
	})
	if !errors.Is(err, errConverged) {
		c.Check(fmt.Errorf("wait for %s to run at %s: %w; last state: %s", deployment, revision, err, stage.Summary(last)))
	}
}

func newCluster(b *testing.B) *stage.Cluster {
	b.Helper()
	return stage.NewCluster(b, stage.ClusterConfig{Nodes: nodes, Transport: stage.HTTP})
}

// push pushes and then delivers a webhook, as a git host would.
func push(c *stage.Cluster) {
	c.T.Helper()
	c.Push()
	c.Deliver(c.Any())
}

func report(b *testing.B, total time.Duration) {
	b.Helper()
	b.ReportMetric(float64(total.Milliseconds())/float64(b.N), "ms/op")
}

const totalReplicas = swarm.Services * swarm.Replicas

// untilHealthy returns the time from calling begin until the engines report all containers as
// healthy. It uses engine events, because polling would take CPU from the starting containers and
// detect the end late.
func untilHealthy(b *testing.B, c *stage.Cluster, begin func()) time.Duration {
	b.Helper()
	ctx, cancel := context.WithTimeout(b.Context(), measureTimeout)
	group, ctx := errgroup.WithContext(ctx)
	defer func() {
		cancel()
		c.Check(group.Wait())
	}()
	healthy := make(chan struct{}, totalReplicas)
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
	for seen := range totalReplicas {
		select {
		case <-healthy:
		case <-ctx.Done():
			b.Fatalf("%d of %d containers are healthy: %v", seen, totalReplicas, context.Cause(ctx))
		}
	}
	return time.Since(start)
}

// BenchmarkPushEngines measures the time from git push until the engines report all containers as
// healthy, to match BenchmarkEngines. That is later than JACO reports them as healthy, because the
// agent runs the first health check immediately and the engine only after a full interval.
func BenchmarkPushEngines(b *testing.B) {
	benchmarkPushes(b, files, func(c *stage.Cluster) time.Duration {
		return untilHealthy(b, c, func() { push(c) })
	})
}

// benchmarkPushes commits a new deployment in each iteration, calls measure to push it, and then
// removes it.
func benchmarkPushes(b *testing.B, files filesFunc, measure func(*stage.Cluster) time.Duration) {
	b.Helper()
	c := newCluster(b)
	var total time.Duration
	round := 0
	for b.Loop() {
		round++
		name := fmt.Sprint(stack, "-", round)
		c.Commit(files(name, ""))
		total += measure(c)
		c.Check(c.Repo.Remove("deployments/" + name))
		// Removing the last deployment needs an Allow-Prune trailer from a root signer.
		rig.Must[string](b)(c.Repo.CommitFiles(b.Context(), map[string]string{"README": fmt.Sprint("round ", round)},
			rig.CommitOptions{Message: "remove the deployment\n\nAllow-Prune: 1", Key: c.Alice}))
		push(c)
		waitForCount(b, c.Rig.Nodes, "sh.jaco.deployment="+name, "", 0)
	}
	report(b, total)
}

// BenchmarkEngines is the baseline for BenchmarkPushEngines. It starts the same containers through
// the Engine API.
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

// createAll starts an equal share of the containers on each engine, and returns the time until all
// are healthy.
func createAll(b *testing.B, c *stage.Cluster, label string) time.Duration {
	b.Helper()
	return untilHealthy(b, c, func() {
		group, ctx := errgroup.WithContext(b.Context())
		for _, node := range c.Rig.Nodes {
			group.Go(func() error {
				return floor.Create(ctx, node.Engine.Docker, stage.Image+":1", label, totalReplicas/nodes)
			})
		}
		c.Check(group.Wait())
	})
}

// BenchmarkUpdateConverged measures a rolling update of one service without clients, from git push
// to convergence. It then checks that an additional update loses no requests.
func BenchmarkUpdateConverged(b *testing.B) {
	c := newCluster(b)
	c.Deploy(files(stack, "0"))
	var total time.Duration
	round := 0
	for b.Loop() {
		round++
		head := c.Commit(files(stack, fmt.Sprint(round)))
		start := time.Now()
		push(c)
		waitConverged(c, stack, head)
		total += time.Since(start)
	}
	report(b, total)
	checkNoRequestLost(b, c)
}

// checkNoRequestLost updates the service while other containers send requests to it by name, and
// fails if any request is lost.
func checkNoRequestLost(b *testing.B, c *stage.Cluster) {
	b.Helper()
	clients := reach.StartCrowd(b.Context(), "service-0", false, stage.PeersOf(c.Endpoints(), stack, "service-1")...)
	head := c.Commit(files(stack, "while others ask"))
	push(c)
	waitConverged(c, stack, head)
	if asked, failures := clients.End(); len(failures) > 0 || asked == 0 {
		b.Errorf("%d of %d requests were lost: %s", len(failures), asked, strings.Join(failures[:min(len(failures), 5)], "\n"))
	}
}

// BenchmarkEnginesUpdate is the baseline for BenchmarkUpdateConverged. It replaces the containers
// through the Engine API, with the same number of other containers running.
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
		next := floor.Name(label, totalReplicas+round)
		ctx, cancel := context.WithTimeout(b.Context(), measureTimeout)
		start := time.Now()
		err := floor.Update(ctx, engines, stage.Image+":1", label, old, next)
		total += time.Since(start)
		cancel()
		c.Check(err)
		old = next
	}
	report(b, total)
}
