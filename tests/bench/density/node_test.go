package density

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func TestMain(m *testing.M) { rig.Main(m, "bench/density") }

const (
	services = 5   // of each deployment, with one container each
	few      = 10  // containers on a nearly empty node
	many     = 250 // containers on a full node
)

// node is a cluster of one node that runs many small deployments.
type node struct {
	*stage.Stage
	deployments, release int
	events               *eventCounts
	extra                string // additional YAML lines for each service
}

func newNode(b *testing.B) *node {
	b.Helper()
	s := stage.New(b, stage.Config{Settings: map[string]any{"log": map[string]string{"format": "text", "level": "info"}}})
	return &node{Stage: s, events: countEvents(b, s.Node.Engine.Docker)}
}

func deploymentName(number int) string { return fmt.Sprintf("app%03d", number) }

// deployment returns the files of a deployment whose containers have no Docker healthchecks, routes or
// volumes. The release is a variable of the first service. There is no monitor period, so that a
// rollout is complete when its containers run.
func (n *node) deployment(number, release int) map[string]string {
	var compose strings.Builder
	compose.WriteString("services:\n")
	for i := range services {
		fmt.Fprintf(&compose, "  s%d:\n    image: %s:1\n    pull_policy: never\n    environment: {RELEASE: \"%d\"}\n"+
			"    deploy: {update_config: {monitor: 0s}}\n", i, stage.Image, release)
		compose.WriteString(n.extra)
		release = 0
	}
	return map[string]string{stage.Path(deploymentName(number)): compose.String()}
}

// grow adds deployments in one push until the node runs the given number of containers.
func (n *node) grow(containers int) {
	files, started := map[string]string{}, containers-n.deployments*services
	for ; n.deployments*services < containers; n.deployments++ {
		maps.Copy(files, n.deployment(n.deployments, 0))
	}
	n.Commit(files)
	n.push(started, 0)
}

// shrink removes the newest deployments until the node runs the given number of containers. It
// removes one per commit, so that no commit is a mass deletion.
func (n *node) shrink(containers int) {
	for n.deployments*services > containers {
		n.deployments--
		n.Check(n.Repo.Remove(stage.Path(deploymentName(n.deployments))))
		n.Commit(nil)
		n.push(0, services)
	}
}

// update replaces the container of one service.
func (n *node) update() {
	n.release++
	n.Commit(n.deployment(0, n.release))
	n.push(1, 1)
}

// push pushes, and waits until the engine has started and removed the given numbers of containers.
// It follows the engine's events, because requests would add to the CPU time of jacod or dockerd.
func (n *node) push(started, removed int) {
	want := n.events.get()
	want.started, want.removed = want.started+started, want.removed+removed
	n.Push()
	rig.Eventually(n.T, 15*time.Minute, "the engine has applied the push", func(context.Context) (bool, string) {
		got := n.events.get()
		return got == want, fmt.Sprintf("got %+v, want %+v", got, want)
	}, n.Daemon)
}

type counts struct{ started, removed int }

// eventCounts counts an engine's container events.
type eventCounts struct {
	mu     sync.Mutex // guards the field below
	counts counts
}

// countEvents counts the engine's events until the engine stops or the benchmark ends.
func countEvents(b *testing.B, engine *rig.Docker) *eventCounts {
	b.Helper()
	c, ready, done := &eventCounts{}, make(chan struct{}), make(chan error, 1)
	go func() { done <- engine.Events(b.Context(), func() { close(ready) }, c.add) }()
	select {
	case <-ready:
		b.Cleanup(func() { <-done })
	case err := <-done:
		b.Fatal(err)
	}
	return c
}

func (c *eventCounts) add(e rig.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch e.Action {
	case "start":
		c.counts.started++
	case "destroy":
		c.counts.removed++
	}
}

func (c *eventCounts) get() counts {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.counts
}
