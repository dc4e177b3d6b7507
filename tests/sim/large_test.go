package sim

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const (
	// serviceReplicas is the number of replicas of each of a deployment's two services.
	serviceReplicas = 5
	// largeUpdates is how often a large cluster's first deployment can be updated.
	largeUpdates = 3
	// joinGroup is how many nodes join at once. The nodes then process the joins in batches.
	joinGroup = 16
)

// largeCluster is a simulated cluster for measurements. Its edges report their peers, and all take
// the same time to apply a state.
type largeCluster struct {
	*world
	deployments int
	version     int // of the first deployment's web image
	// The costs of forming the cluster and of its first deploy.
	forming, deploying cost
}

// runLarge forms a cluster, deploys the given number of deployments with 10 replicas each, and then
// calls test. Callers must not run in parallel, because CPU time and messages are counted for the
// whole process.
func runLarge(t *testing.T, nodes, deployments int, test func(*largeCluster)) {
	t.Helper()
	f := newLargeFleet(t, deployments)
	synctest.Test(t, func(t *testing.T) {
		c := &largeCluster{world: newWorld(t, f, nodes), deployments: deployments}
		defer c.end()
		for _, m := range c.machines {
			m.edge.delay, m.edge.probes, m.disk.untracked, m.engine.longIDs = edgeTime, true, true, true
		}
		c.forming = c.measure("form the cluster", func() {
			if err := c.formInGroups(joinGroup); err != nil {
				t.Fatalf("%v\n%s", err, c.log.tail(40))
			}
			<-time.After(5 * time.Second)
		})
		c.deploying = c.measure("first deploy", func() {
			c.update()
			<-time.After(probeInterval)
		})
		c.logMemory()
		test(c)
		if problem := c.failed(); problem != "" {
			t.Error(problem)
		}
	})
}

// newLargeFleet creates a repository. Step 1 adds the deployments, and each later step changes the
// web image of the first deployment.
func newLargeFleet(t *testing.T, deployments int) *fleet {
	t.Helper()
	ctx, git := t.Context(), rig.StartGit(t)
	f := &fleet{bare: filepath.Join(t.TempDir(), "fleet.git")}
	alice := rig.Must[*rig.Key](t)(git.NewSSHKey(ctx, "alice", "ed25519"))
	if err := git.InitBare(ctx, f.bare); err != nil {
		t.Fatal(err)
	}
	repo := rig.Must[*rig.Repo](t)(git.Clone(ctx, f.bare, ""))
	commit := func(what string, files map[string]string) {
		id := rig.Must[string](t)(repo.CommitFiles(ctx, files, rig.CommitOptions{Message: what, Key: alice}))
		f.steps = append(f.steps, step{commit: id, what: what})
	}
	commit("the anchor", map[string]string{"trust.yaml": trust, "keys/alice.pub": alice.Public, "cluster.yaml": "sync: {interval: 5s}\nrebalance: false\n"})
	all := map[string]string{}
	for i := range deployments {
		maps.Copy(all, appFiles(i, 1))
	}
	commit("all deployments", all)
	for version := 2; version < 2+largeUpdates; version++ {
		commit(webImage(0, version), appFiles(0, version))
	}
	if err := repo.Push(ctx); err != nil {
		t.Fatal(err)
	}
	return f
}

func webImage(app, version int) string { return fmt.Sprintf("app%04d-web:%d", app, version) }

// appFiles returns the files of a deployment with two services and a route.
func appFiles(app, version int) map[string]string {
	name := fmt.Sprintf("app%04d", app)
	return map[string]string{
		"deployments/" + name + "/compose.yaml": fmt.Sprintf(`services:
  web:
    image: %s
    deploy: {replicas: %d, update_config: {order: start-first, parallelism: 1, monitor: 0s}}
    stop_grace_period: 1s
    healthcheck: {test: [CMD, "true"], interval: 2s}
  worker:
    image: worker:1
    deploy: {replicas: %[2]d}
`, webImage(app, version), serviceReplicas),
		"deployments/" + name + "/jaco.yaml": fmt.Sprintf(`deployment: %s
routes:
  - {domain: %[1]s.example.test, service: web, port: 8080, tls: "off"}
`, name),
	}
}

// update pushes the next step and waits until only its replicas exist. After the first deploy, that
// is a rolling update of five replicas.
func (c *largeCluster) update() {
	c.t.Helper()
	c.version++
	c.push(c.version)
	want := containerCounts{all: 2 * serviceReplicas * c.deployments, updated: serviceReplicas}
	want.running = want.all
	for end := time.Now().Add(10 * time.Minute); c.countContainers() != want; <-time.After(200 * time.Millisecond) {
		if time.Now().After(end) {
			c.t.Fatalf("containers = %+v, want %+v\n%s", c.countContainers(), want, c.log.tail(40))
		}
	}
	<-time.After(time.Second) // for the last reports
}

type containerCounts struct{ all, running, updated int }

// countContainers reads the engines directly, so that it adds no work to the nodes.
func (c *largeCluster) countContainers() (counts containerCounts) {
	image := webImage(0, c.version)
	for _, m := range c.machines {
		m.engine.mu.Lock()
		for _, one := range m.engine.containers {
			counts.all++
			if one.Status == engine.StatusRunning {
				counts.running++
			}
			if one.spec.Container.Image == image {
				counts.updated++
			}
		}
		m.engine.mu.Unlock()
	}
	return counts
}

// cost is the work of a whole cluster during one phase of a simulation.
type cost struct {
	took     time.Duration       // virtual time
	cpu      time.Duration       // of the process
	traffic  map[string]traffic  // by node
	messages map[string]messages // by protobuf type, such as "HeartbeatRequest"
}

// measure runs a phase, and logs and returns its cost.
func (c *largeCluster) measure(name string, phase func()) cost {
	c.t.Helper()
	c.network.meter.take()
	sentMessages.take()
	began, cpu := time.Now(), c.cpuTime()
	phase()
	result := cost{took: time.Since(began), cpu: c.cpuTime() - cpu, traffic: map[string]traffic{}, messages: sentMessages.take()}
	counts := c.network.meter.take()
	for _, m := range c.machines {
		result.traffic[m.name] = counts[m.address]
	}
	c.t.Logf("%d nodes, %s: %s", len(c.machines), name, result)
	return result
}

// logMemory logs the live memory per node. If JACO_SIM_HEAP names a file, it writes a heap profile
// there. The profile of -memprofile is written too late, after the nodes have stopped.
func (c *largeCluster) logMemory() {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	perNode := float64(len(c.machines) << 20)
	c.t.Logf("per node: %.1f MiB of heap, %.1f MiB of stacks", float64(stats.HeapAlloc)/perNode, float64(stats.StackInuse)/perNode)
	if path := os.Getenv("JACO_SIM_HEAP"); path != "" {
		var profile bytes.Buffer
		if err := errors.Join(pprof.WriteHeapProfile(&profile), os.WriteFile(path, profile.Bytes(), 0o600)); err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c *largeCluster) cpuTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		c.t.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// busiest returns the traffic of the node that sent the most, which is normally the leader.
func (c cost) busiest() (most traffic) {
	for _, t := range c.traffic {
		if t.sent > most.sent {
			most = t
		}
	}
	return most
}

func (c cost) String() string {
	var text strings.Builder
	most := c.busiest()
	fmt.Fprintf(&text, "%.1f virtual s, %.2f CPU s; the busiest node sent %d kB (raft: %d kB) and received %d kB",
		c.took.Seconds(), c.cpu.Seconds(), most.sent/1000, most.raftSent/1000, most.received/1000)
	for _, name := range slices.Sorted(maps.Keys(c.messages)) {
		fmt.Fprintf(&text, "\n\t%s: %d, %d kB", name, c.messages[name].count, c.messages[name].bytes/1000)
	}
	return text.String()
}
