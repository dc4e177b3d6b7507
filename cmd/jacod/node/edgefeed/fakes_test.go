package edgefeed

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
)

// fakeState fakes the feed's dependencies.
type fakeState struct {
	mu       sync.Mutex
	clock    time.Time
	edge     edgestate.State
	known    bool
	node     *cluster.MeshNode
	events   []cluster.Event
	refuse   error // returned by Record
	reported int
	before   *edgestate.State // argument of the last Build
	built    uint64           // index at the last Build
	clean    uint64
	released uint64 // returned by LastRelease
	asked    int    // number of calls to Clean
	beats    int
	bell     chan struct{}
	view     chan struct{}
	current  chan struct{}
}

func newFakeState() *fakeState {
	s := &fakeState{clock: time.Time{}.AddDate(2026, 0, 0), known: true, bell: make(chan struct{}), view: make(chan struct{}), current: make(chan struct{})}
	close(s.current)
	s.edge = edgestate.State{Node: "n1", Index: 1}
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

func (s *fakeState) deps(socket string) Deps {
	return Deps{
		Claim: func() uint64 { return 1 },
		Node:  "n1", Version: "devel", Socket: socket, Dial: Dial, Current: s.current, Logger: slog.New(slog.DiscardHandler),
		Changed: func() (<-chan struct{}, <-chan struct{}) {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.bell, s.view
		},
		Index: func() (index uint64) { s.read(func() { index = s.edge.Index }); return },
		Build: func(overlay []cluster.ReplicaReport, before *edgestate.State) (edge edgestate.State, known bool) {
			s.mu.Lock()
			defer s.mu.Unlock()
			edge = s.edge
			s.before, s.built = before, edge.Index
			edge.Networks = slices.Clone(edge.Networks)
			for _, r := range overlay {
				edge.Services = append(slices.Clip(edge.Services), edgestate.Service{Name: r.ID + " " + string(r.Phase)})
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
		n := edgestate.Network{Name: name}
		for i, p := range prefixes {
			n.Slices = append(n.Slices, edgestate.Slice{Serial: i + 1, Prefix: netip.MustParsePrefix(p)})
		}
		s.edge.Networks = append(slices.DeleteFunc(slices.Clone(s.edge.Networks), func(o edgestate.Network) bool { return o.Name == name }), n)
	})
}

// startFeed runs a feed until the test ends or stop is called.
func startFeed(t *testing.T, s *fakeState, socket string) (f *Feed, stop func()) {
	t.Helper()
	f = New(s.deps(socket))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- f.Run(ctx) }()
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
			t.Fatalf("timed out waiting for %s", what)
		case <-ticker.C:
		}
	}
}

// testTimeout bounds every wait.
const testTimeout = 3 * time.Minute

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
