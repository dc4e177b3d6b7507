package sim

import (
	"context"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cmd/jacod/node/edgefeed"
)

// edge is a node's simulated edge. It applies each state after a delay, and survives restarts of
// jacod.
type edge struct {
	number int           // unique per machine, starting at 1
	delay  time.Duration // the time to apply a state
	probes bool          // the edge reports its peers; see probePeers
	// encodes makes states and reports pass through their wire form. receivedBytes counts the states.
	encodes       atomic.Bool
	receivedBytes atomic.Int64

	mu   sync.Mutex // guards the fields below
	sent int        // number of states received
	done int        // number of the last state applied
	last *edgestate.State
}

// edgeTime, multiplied by an edge's number, is its default delay for applying a state.
const edgeTime = 20 * time.Millisecond

// feed is jacod's connection to the edge.
type feed struct {
	edge    *edge
	ctx     context.Context
	end     context.CancelFunc
	news    chan struct{}
	first   bool
	feedEnd edgestate.FeedCodec
	edgeEnd edgestate.EdgeCodec
	probeRound
}

var _ edgefeed.Stream = (*feed)(nil)

func (e *edge) connect(ctx context.Context) (edgefeed.Stream, error) {
	ctx, end := context.WithCancel(ctx)
	f := &feed{edge: e, ctx: ctx, end: end, news: make(chan struct{}, 1), first: true}
	f.news <- struct{}{}
	if e.probes {
		f.probeDue = time.After(probeInterval)
	}
	return f, nil
}

// told returns the state that the edge applied last.
func (e *edge) told() *edgestate.State {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.last
}

func (f *feed) Send(state *edgestate.State) error {
	e := f.edge
	if e.encodes.Load() {
		data, err := f.feedEnd.EncodeState(state)
		if err != nil {
			return err
		}
		e.receivedBytes.Add(int64(len(data)))
		if state, err = f.edgeEnd.DecodeState(data); err != nil {
			return err
		}
	}
	e.mu.Lock()
	e.sent++
	n := e.sent
	e.mu.Unlock()
	time.AfterFunc(e.delay, func() {
		e.mu.Lock()
		if n > e.done {
			e.done, e.last = n, state
		}
		e.mu.Unlock()
		select {
		case f.news <- struct{}{}:
		default:
		}
	})
	return f.ctx.Err()
}

func (f *feed) Recv() (*edgestate.Report, error) {
	select {
	case <-f.ctx.Done():
		return nil, io.EOF
	case <-f.news:
	case <-f.probeDue:
		f.probePeers(f.edge.told())
	}
	report := &edgestate.Report{
		Version: "devel", PID: 100, PublicKey: slices.Repeat([]byte{byte(f.edge.number >> 8), byte(f.edge.number)}, 16), Port: 51820,
		MeshStatus: edgestate.MeshStatus{Mode: "kernel", Firewall: edgestate.FirewallStatus{Ready: true, Generation: 1}},
	}
	report.PeersAt, report.Peers = f.peersAt, f.peers
	last := f.edge.told()
	if last != nil {
		report.Applied, report.Names = last.Index, last.Index
		for _, n := range last.Networks {
			for _, s := range n.Slices {
				report.Networks = append(report.Networks, edgestate.SliceStatus{Network: n.Name, Serial: s.Serial, Prefix: s.Prefix, Ready: true, Reach: n.ReachKey()})
			}
		}
		if f.first {
			report.ResumedFrom = last.Summary()
		}
	}
	f.first = false
	if !f.edge.encodes.Load() {
		return report, nil
	}
	data, err := f.edgeEnd.EncodeReport(report)
	if err != nil {
		return nil, err
	}
	return f.feedEnd.DecodeReport(data)
}

func (f *feed) Close() error {
	f.end()
	return nil
}
