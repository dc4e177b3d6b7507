// Package fakeedge serves a fake edge on a Unix socket, for tests of jacod's side of the
// connection.
package fakeedge

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// Edge applies the states that it receives, and sends reports that the test controls.
type Edge struct {
	// Stop stops the server. It may be called more than once.
	Stop func()

	mu     sync.Mutex
	report edgestate.Report
	states []*edgestate.State
	lag    bool // if set, received states are not applied
	bell   chan struct{}
}

var _ rpc.EdgeHandler = (*Edge)(nil)

// Start serves an Edge on the socket until the test ends or Stop is called.
func Start(t *testing.T, socket string) *Edge {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	e := &Edge{bell: make(chan struct{})}
	e.report = edgestate.Report{
		Version: "devel", PID: 100, PublicKey: []byte(strings.Repeat("k", 32)), Port: 51820,
		MeshStatus: edgestate.MeshStatus{Mode: "userspace", Firewall: edgestate.FirewallStatus{Ready: true, Generation: 1}},
	}
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- rpc.ServeEdge(ctx, listener, e, nil, slog.New(slog.DiscardHandler)) }()
	e.Stop = sync.OnceFunc(func() {
		cancel()
		if err := <-served; err != nil {
			t.Fatal(err)
		}
	})
	t.Cleanup(e.Stop)
	return e
}

// Metrics implements rpc.EdgeHandler.
func (*Edge) Metrics() ([]byte, error) { return nil, nil }

// Feed implements rpc.EdgeHandler.
func (e *Edge) Feed(ctx context.Context, states <-chan *edgestate.State, reports func(*edgestate.Report) error) error {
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
func (e *Edge) follow() {
	last := e.states[len(e.states)-1]
	e.report.Applied, e.report.Names, e.report.Networks = last.Index, last.Index, nil
	for _, n := range last.Networks {
		for _, s := range n.Slices {
			ready := edgestate.SliceStatus{Network: n.Name, Serial: s.Serial, Prefix: s.Prefix, Ready: true, Reach: n.ReachKey()}
			e.report.Networks = append(e.report.Networks, ready)
		}
	}
	e.report.Events = slices.DeleteFunc(slices.Clone(e.report.Events), func(ev edgestate.Event) bool { return ev.Number <= last.EventsSeen })
}

// ChangeReport changes the edge's report and sends it.
func (e *Edge) ChangeReport(change func(*edgestate.Report)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	change(&e.report)
	close(e.bell)
	e.bell = make(chan struct{})
}

// Hang makes the edge receive states without applying them.
func (e *Edge) Hang() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lag = true
}

// Resume undoes Hang. The edge applies the last state and sends a report.
func (e *Edge) Resume() {
	e.ChangeReport(func(*edgestate.Report) {
		e.lag = false
		e.follow()
	})
}

// Last returns the last state that the edge received, or an empty state.
func (e *Edge) Last() *edgestate.State {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.states) == 0 {
		return new(edgestate.State)
	}
	return e.states[len(e.states)-1]
}

// Pending returns the number of unacknowledged events.
func (e *Edge) Pending() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.report.Events)
}

// Repaired returns a firewall repair event.
func Repaired(number uint64, message string) edgestate.Event {
	return edgestate.Event{Number: number, Event: cluster.Event{Type: cluster.EventFirewallRepaired, Node: "n9", Message: message}}
}

// States returns all states that the edge has received.
func (e *Edge) States() []*edgestate.State {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.states)
}
