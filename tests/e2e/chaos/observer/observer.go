package observer

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// The deployments of the workload. Each has one service of the same name, and a route for Domain(name).
const (
	Web   = "web"
	Store = "store"
)

// WebReplicas is the number of replicas of Web. Store has one.
const WebReplicas = 3

// Domain returns the domain of a deployment's route.
func Domain(deployment string) string { return deployment + ".test" }

const (
	requestInterval = 500 * time.Millisecond
	statusInterval  = 2 * time.Second
	engineInterval  = time.Second
	// callTimeout limits one HTTP request, CLI command or Docker API call.
	callTimeout = 10 * time.Second
)

// Machine is a machine that runs an ingress, a jacod and a Docker Engine.
type Machine struct {
	Name    string
	Address netip.Addr
	// Jaco runs the CLI on the machine, and returns its standard output.
	Jaco   func(ctx context.Context, args ...string) (string, error)
	Engine *rig.Docker
}

// Observer watches a cluster. It is safe for concurrent use.
type Observer struct {
	client *http.Client
	nodes  []Machine

	mu         sync.Mutex // guards the fields below
	timeline   io.Writer
	moved      map[string]netip.Addr // see SetAddress
	logged     map[string]string     // the last line in the timeline, by subject
	violations []string
	statuses   map[string]*Status // the latest status by node; nil after an error
	traffic    map[route]*traffic
	health     healthCheck
	checked    map[string]int // see SurfaceChecks
	writes     ledger
	writers    writerCheck
}

// New returns an observer of the given nodes. It sends requests with client, and writes a line to
// timeline for each observed change.
func New(client *http.Client, timeline io.Writer, nodes []Machine) *Observer {
	return &Observer{
		client: client, nodes: nodes, timeline: timeline, logged: map[string]string{}, moved: map[string]netip.Addr{},
		statuses: map[string]*Status{}, traffic: map[route]*traffic{},
		health: healthCheck{}, checked: map[string]int{}, writes: ledger{}, writers: writerCheck{},
	}
}

// SetAddress replaces the address of a node.
func (o *Observer) SetAddress(node string, address netip.Addr) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.moved[node] = address
}

// addressOf returns a machine's current address.
func (o *Observer) addressOf(m Machine) netip.Addr {
	o.mu.Lock()
	defer o.mu.Unlock()
	return cmp.Or(o.moved[m.Name], m.Address)
}

// Watch observes the nodes in the background until stop is called.
func (o *Observer) Watch(ctx context.Context) (stop func()) {
	var polls []poll
	for _, m := range o.nodes {
		polls = append(polls,
			poll{m, requestInterval, o.requestWeb}, poll{m, requestInterval, o.writeRecord},
			poll{m, statusInterval, o.pollStatus}, poll{m, engineInterval, o.pollEngine}, poll{m, surfaceInterval, o.pollSurfaces})
	}
	return startPolls(ctx, polls)
}

// WatchClone observes a copy of a node in the background until stop is called. The copy need not
// serve, but the checks of the store cover its containers and the writes that it acknowledges.
func (o *Observer) WatchClone(ctx context.Context, m Machine) (stop func()) {
	return startPolls(ctx, []poll{{m, requestInterval, o.writeRecord}, {m, engineInterval, o.pollEngine}})
}

// poll is an observation of one machine that is repeated with a pause.
type poll struct {
	machine Machine
	pause   time.Duration
	observe func(context.Context, Machine)
}

func startPolls(ctx context.Context, polls []poll) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, p := range polls {
		running.Go(func() {
			for ctx.Err() == nil {
				p.observe(ctx, p.machine)
				select {
				case <-ctx.Done():
				case <-time.After(p.pause):
				}
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// TakeViolations returns the violations that were found since the previous call.
func (o *Observer) TakeViolations() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	found := o.violations
	o.violations = nil
	return found
}

// Log adds a line to the timeline.
func (o *Observer) Log(text string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.logChange("test", text)
}

// logChange adds a line to the timeline, unless it repeats the subject's last line. The caller holds o.mu.
func (o *Observer) logChange(subject, text string) {
	if o.logged[subject] != text {
		o.logged[subject] = text
		fmt.Fprintf(o.timeline, "%s %s: %s\n", time.Now().Format("15:04:05.000"), subject, text)
	}
}

// report records violations. The caller holds o.mu.
func (o *Observer) report(violations ...string) {
	for _, v := range violations {
		o.violations = append(o.violations, v)
		o.logChange("VIOLATION", v)
	}
}
