package versus

import (
	"context"
	"fmt"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/tests/bench/observer"
	"github.com/jaco-sh/jaco/tests/bench/swarm"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// The benchmarks in this file come in pairs, for JACO and for Swarm. Both use the same client, which
// sends its requests to port 80 of the first node.

// deployed is the goal of a deploy and of a recovery: all services respond.
func deployed() observer.Goal {
	goal := observer.Goal{Message: "hello", Replicas: swarm.Replicas}
	for i := range swarm.Services {
		goal.Services = append(goal.Services, fmt.Sprint("service-", i))
	}
	return goal
}

// updated is the goal of an update: the first service responds with a new message.
func updated(message string) observer.Goal {
	return observer.Goal{Services: []string{"service-0"}, Message: message, Replicas: swarm.Replicas}
}

// routedFiles is like files, but adds a route to each service.
func routedFiles(name, value string) map[string]string { return addRoutes(name, files(name, value)) }

// nodeCheckedFiles is like routedFiles, but the node checks the replicas, with the timing of Docker's check.
func nodeCheckedFiles(name, value string) map[string]string {
	const key = "    x-jaco-healthcheck: {path: /healthz, interval: 1s, timeout: 5s, retries: 10}\n"
	return addRoutes(name, filesWith(name, value, key))
}

// addRoutes adds a route for each service to the files of a deployment.
func addRoutes(name string, all map[string]string) map[string]string {
	routes := "routes:\n"
	for _, service := range deployed().Services {
		routes += fmt.Sprintf("  - {domain: %s, service: %s, port: 8080, tls: \"off\"}\n", observer.Domain(service), service)
	}
	all["deployments/"+name+"/jaco.yaml"] = routes
	return all
}

func ingressClient(c *stage.Cluster) *observer.Client {
	return observer.New(c.Rig.LAN.NetNS, c.Rig.Nodes[0].Address)
}

// timeUntil returns the time from calling change until all of the client's responses meet the goal.
// The client runs while change runs.
func timeUntil(b *testing.B, client *observer.Client, goal observer.Goal, change func()) time.Duration {
	b.Helper()
	ctx, cancel := context.WithTimeout(b.Context(), measureTimeout)
	defer cancel()
	var (
		group   errgroup.Group
		reached time.Time
	)
	start := time.Now()
	group.Go(func() (err error) {
		reached, err = client.Await(ctx, goal)
		return err
	})
	change()
	check(b, group.Wait())
	return reached.Sub(start)
}

// awaitDeployed waits until all services respond.
func awaitDeployed(b *testing.B, client *observer.Client) {
	b.Helper()
	timeUntil(b, client, deployed(), func() {})
}

func check(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// runningJACO returns a JACO cluster that serves the workload.
func runningJACO(b *testing.B, files filesFunc) *stage.Cluster {
	b.Helper()
	c := newCluster(b)
	c.Deploy(files(stack, ""))
	awaitDeployed(b, ingressClient(c))
	return c
}

// runningSwarm returns a swarm that serves the workload.
func runningSwarm(b *testing.B) *swarm.Swarm {
	b.Helper()
	s := swarm.Start(b, nodes, swarm.Config{})
	check(b, s.StartDeploy(b.Context(), stack))
	awaitDeployed(b, s.Client())
	return s
}

// BenchmarkPush measures the time from git push until all services respond.
func BenchmarkPush(b *testing.B) { benchmarkRoutedPushes(b, routedFiles) }

// BenchmarkPushNodeChecks is BenchmarkPush with x-jaco-healthcheck.
func BenchmarkPushNodeChecks(b *testing.B) { benchmarkRoutedPushes(b, nodeCheckedFiles) }

func benchmarkRoutedPushes(b *testing.B, files filesFunc) {
	b.Helper()
	benchmarkPushes(b, files, func(c *stage.Cluster) time.Duration {
		return timeUntil(b, ingressClient(c), deployed(), func() { push(c) })
	})
}

// BenchmarkSwarmDeploy is the Swarm equivalent of BenchmarkPush, using docker stack deploy.
func BenchmarkSwarmDeploy(b *testing.B) {
	s := swarm.Start(b, nodes, swarm.Config{})
	var total time.Duration
	for b.Loop() {
		total += timeUntil(b, s.Client(), deployed(), func() { check(b, s.StartDeploy(b.Context(), stack)) })
		check(b, s.Remove(b.Context(), stack))
	}
	report(b, total)
}

// BenchmarkUpdate measures the time from git push until all responses of a service come from the
// new version.
func BenchmarkUpdate(b *testing.B) { benchmarkUpdates(b, routedFiles) }

// BenchmarkUpdateNodeChecks is BenchmarkUpdate with x-jaco-healthcheck.
func BenchmarkUpdateNodeChecks(b *testing.B) { benchmarkUpdates(b, nodeCheckedFiles) }

func benchmarkUpdates(b *testing.B, files filesFunc) {
	b.Helper()
	c := runningJACO(b, files)
	var total time.Duration
	for round := 0; b.Loop(); round++ {
		message := fmt.Sprint("round ", round)
		c.Commit(files(stack, message))
		total += timeUntil(b, ingressClient(c), updated(message), func() { push(c) })
	}
	report(b, total)
}

// BenchmarkSwarmUpdate is the Swarm equivalent of BenchmarkUpdate, using docker service update.
func BenchmarkSwarmUpdate(b *testing.B) {
	s := runningSwarm(b)
	var total time.Duration
	for round := 0; b.Loop(); round++ {
		message := fmt.Sprint("round ", round)
		total += timeUntil(b, s.Client(), updated(message), func() { check(b, s.StartUpdate(b.Context(), stack, message)) })
	}
	report(b, total)
}

// BenchmarkNodeLoss measures the time from a node's power failure until all replicas run on the
// other nodes, with the default reschedule.after. It also reports when requests stopped failing.
func BenchmarkNodeLoss(b *testing.B) {
	benchmarkNodeLoss(b, "sh.jaco.deployment="+stack, func() ([]*rig.Node, *observer.Client) {
		c := runningJACO(b, routedFiles)
		return c.Rig.Nodes, ingressClient(c)
	})
}

// BenchmarkSwarmNodeLoss is the Swarm equivalent of BenchmarkNodeLoss, with Swarm's default
// heartbeat.
func BenchmarkSwarmNodeLoss(b *testing.B) {
	benchmarkNodeLoss(b, "com.docker.stack.namespace="+stack, func() ([]*rig.Node, *observer.Client) {
		s := runningSwarm(b)
		return s.Nodes(), s.Client()
	})
}

// benchmarkNodeLoss powers off the last node of a new cluster in each iteration. The workload's
// containers have the given label.
func benchmarkNodeLoss(b *testing.B, label string, start func() ([]*rig.Node, *observer.Client)) {
	b.Helper()
	var running, served time.Duration
	for b.Loop() {
		machines, client := start()
		lost := time.Now()
		check(b, machines[nodes-1].PowerOff(b.Context()))
		served += time.Since(lost) // the client starts only now, so that the lost replicas cannot respond
		served += timeUntil(b, client, deployed(), func() {
			waitForCount(b, machines, label, "Up ", totalReplicas)
			running += time.Since(lost)
		})
	}
	report(b, running)
	b.ReportMetric(served.Seconds()/float64(b.N), "s-until-served")
}
