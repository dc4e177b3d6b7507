package node

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// fakeState fakes the feed's dependencies.
type fakeState struct {
	mu       sync.Mutex
	clock    time.Time
	edge     cluster.EdgeState
	known    bool
	node     *cluster.MeshNode
	events   []cluster.Event
	refuse   error // returned by Record
	reported int
	before   *cluster.EdgeState // argument of the last Build
	built    uint64             // index at the last Build
	clean    uint64
	released uint64 // returned by LastRelease
	asked    int    // number of calls to Clean
	beats    int
	bell     chan struct{}
	view     chan struct{}
	current  chan struct{}
}

func newFakeState() *fakeState {
	s := &fakeState{clock: noTime.AddDate(2026, 0, 0), known: true, bell: make(chan struct{}), view: make(chan struct{}), current: make(chan struct{})}
	close(s.current)
	s.edge = cluster.EdgeState{Node: "n1", Index: 1}
	return s
}

// change changes the state and advances its index, like a log entry.
func (s *fakeState) change(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.edge.Index++
	change()
	close(s.bell)
	s.bell = make(chan struct{})
}

// builtUpTo reports whether Build has seen the given index.
func (s *fakeState) builtUpTo(index uint64) (built bool) {
	s.read(func() { built = s.built >= index })
	return
}

// read calls its argument with the lock held.
func (s *fakeState) read(read func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	read()
}

func (s *fakeState) deps(socket string) feedDeps {
	return feedDeps{
		Node: "n1", Version: "devel", Socket: socket, Dial: ThisMachine().Edge, Current: s.current, Logger: slog.New(slog.DiscardHandler),
		Changed: func() (<-chan struct{}, <-chan struct{}) {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.bell, s.view
		},
		Index: func() (index uint64) { s.read(func() { index = s.edge.Index }); return },
		Build: func(overlay []cluster.ReplicaReport, before *cluster.EdgeState) (edge cluster.EdgeState, known bool) {
			s.mu.Lock()
			defer s.mu.Unlock()
			edge = s.edge
			s.before, s.built = before, edge.Index
			edge.Networks = slices.Clone(edge.Networks)
			for _, r := range overlay {
				edge.Services = append(slices.Clip(edge.Services), cluster.EdgeService{Name: r.ID + " " + string(r.Phase)})
			}
			return edge, s.known
		},
		MeshNode: func() (node cluster.MeshNode, known bool) {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.node == nil {
				return node, false
			}
			return *s.node, true
		},
		Clean:       func() (clean uint64) { s.read(func() { clean, s.asked = s.clean, s.asked+1 }); return },
		LastRelease: func() (at uint64) { s.read(func() { at = s.released }); return },
		ReportMesh: func(_ context.Context, r cluster.ReportMesh) error {
			s.change(func() {
				lost := uint64(0)
				if s.node != nil && r.Clean < s.node.UncleanSince {
					lost = s.node.UncleanSince
				}
				s.node, s.reported = &cluster.MeshNode{PublicKey: r.PublicKey, Port: r.Port, Mode: r.Mode, UncleanSince: lost}, s.reported+1
			})
			return nil
		},
		Record: func(_ context.Context, events []cluster.Event) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.refuse != nil {
				return s.refuse
			}
			s.events = append(s.events, events...)
			return nil
		},
		Recorded: func(event cluster.Event) (found bool) {
			s.read(func() { found = slices.Contains(s.events, event) })
			return
		},
		Beat:  func() { s.read(func() { s.beats++ }) },
		Clock: func() (now time.Time) { s.read(func() { now = s.clock }); return },
	}
}

// messages returns the recorded events, one per line.
func (s *fakeState) messages() string {
	var all []string
	s.read(func() {
		for _, e := range s.events {
			all = append(all, e.Node+" "+string(e.Type)+" "+e.Message)
		}
	})
	return strings.Join(all, "\n")
}

// network sets the slices of a network in the state.
func (s *fakeState) network(name string, prefixes ...string) {
	s.change(func() {
		n := cluster.EdgeNetwork{Name: name}
		for i, p := range prefixes {
			n.Slices = append(n.Slices, cluster.EdgeSlice{Serial: i + 1, Prefix: netip.MustParsePrefix(p)})
		}
		s.edge.Networks = append(slices.DeleteFunc(slices.Clone(s.edge.Networks), func(o cluster.EdgeNetwork) bool { return o.Name == name }), n)
	})
}

// fakeEdge applies the states that it receives, and sends reports that the test controls.
type fakeEdge struct {
	socket string
	stop   func()

	mu     sync.Mutex
	report cluster.EdgeReport
	states []*cluster.EdgeState
	lag    bool // if set, received states are not applied
	bell   chan struct{}
}

var _ rpc.EdgeHandler = (*fakeEdge)(nil)

// startEdge serves a fakeEdge on the socket until the test ends or stop is called.
func startEdge(t *testing.T, socket string) *fakeEdge {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "unix", socket)
	check(t, err)
	e := &fakeEdge{socket: socket, bell: make(chan struct{})}
	e.report = cluster.EdgeReport{
		Version: "devel", PID: 100, PublicKey: []byte(strings.Repeat("k", 32)), Port: 51820,
		MeshBeat: cluster.MeshBeat{Mode: "userspace", Firewall: cluster.FirewallStatus{Ready: true, Generation: 1}},
	}
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- rpc.ServeEdge(ctx, listener, e, nil, slog.New(slog.DiscardHandler)) }()
	e.stop = sync.OnceFunc(func() {
		cancel()
		check(t, <-served)
	})
	t.Cleanup(e.stop)
	return e
}

func (*fakeEdge) Metrics() ([]byte, error) { return nil, nil }

func (e *fakeEdge) Feed(ctx context.Context, states <-chan *cluster.EdgeState, reports func(*cluster.EdgeReport) error) error {
	for {
		e.mu.Lock()
		report, bell := e.report, e.bell
		e.mu.Unlock()
		if err := reports(&report); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case state := <-states:
			e.mu.Lock()
			e.states = append(e.states, state)
			if !e.lag {
				e.follow()
			}
			e.mu.Unlock()
		case <-bell:
		}
	}
}

// follow updates the report as if the last state had been fully applied.
func (e *fakeEdge) follow() {
	last := e.states[len(e.states)-1]
	e.report.Applied, e.report.Names, e.report.Networks = last.Index, last.Index, nil
	for _, n := range last.Networks {
		for _, s := range n.Slices {
			e.report.Networks = append(e.report.Networks, cluster.EdgeReady{Network: n.Name, Serial: s.Serial, Prefix: s.Prefix, Ready: true})
		}
	}
	e.report.Events = slices.DeleteFunc(slices.Clone(e.report.Events), func(ev cluster.EdgeEvent) bool { return ev.Number <= last.EventsSeen })
}

// changeReport changes the edge's report and sends it.
func (e *fakeEdge) changeReport(change func(*cluster.EdgeReport)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	change(&e.report)
	close(e.bell)
	e.bell = make(chan struct{})
}

// set calls change with the lock held, without sending a report.
func (e *fakeEdge) set(change func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	change()
}

// last returns the last state that the edge received, or an empty state.
func (e *fakeEdge) last() *cluster.EdgeState {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.states) == 0 {
		return new(cluster.EdgeState)
	}
	return e.states[len(e.states)-1]
}

func (e *fakeEdge) stateCount() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.states)
}

// pending returns the number of unacknowledged events.
func (e *fakeEdge) pending() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.report.Events)
}

// startFeed runs a feed until the test ends or stop is called.
func startFeed(t *testing.T, s *fakeState, socket string) (f *feed, stop func()) {
	t.Helper()
	f = newFeed(s.deps(socket))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- f.run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		check(t, <-ended)
	})
	t.Cleanup(stop)
	return f, stop
}

// until waits for a condition.
func until(t *testing.T, what string, holds func() bool) {
	t.Helper()
	ticker, over := time.NewTicker(time.Millisecond), time.After(testTimeout)
	defer ticker.Stop()
	for !holds() {
		select {
		case <-over:
			t.Fatalf("%s did not come", what)
		case <-ticker.C:
		}
	}
}
