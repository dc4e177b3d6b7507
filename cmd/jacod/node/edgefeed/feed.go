// Package edgefeed is jacod's connection to the node's edge process.
//
// A Feed sends the edge its desired state whenever the cluster state or the view changes. It writes
// the edge's WireGuard key and repair events to the raft log, and delays the start of a container
// until the edge has prepared its networks.
package edgefeed

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
)

const (
	// minBuildInterval is the minimum time between two builds of the edge state. The first change
	// is sent immediately, and changes that follow closely are coalesced.
	minBuildInterval = 5 * time.Millisecond
	// buildPauseFactor limits CPU use in a large, busy cluster. The pause after a build is at least
	// this many times the build's duration.
	buildPauseFactor = 3
	// minRedialDelay and maxRedialDelay bound the backoff for reconnecting to the edge.
	minRedialDelay = 50 * time.Millisecond
	maxRedialDelay = time.Second
	// heldStateRetryDelay is the delay before the feed rebuilds an edge state that it withheld. A
	// state is withheld if it is older than the state that the edge already has.
	heldStateRetryDelay = 100 * time.Millisecond
)

// Stream is the connection to the node's edge. One goroutine may send while another one
// receives.
type Stream interface {
	Send(state *edgestate.State) error
	Recv() (*edgestate.Report, error)
	Close() error
}

// Dial connects to the edge that listens on socket.
func Dial(ctx context.Context, socket string) (Stream, error) { return rpc.DialEdge(ctx, socket) }

// Deps holds the feed's dependencies.
type Deps struct {
	Node    string
	Version string // jacod's version
	Socket  string // path of the edge's socket
	Dial    func(ctx context.Context, socket string) (Stream, error)
	// Current is closed once this node's cluster state has caught up. Until then, the feed sends no
	// state, and the edge continues to use its saved state.
	Current <-chan struct{}
	// Alone is closed if the node uses the state on its own disk for lack of a leader. It may be nil.
	Alone <-chan struct{}
	// Changed returns channels that are closed when the state or the view changes.
	Changed func() (state, view <-chan struct{})
	// Index returns the state's applied index.
	Index func() uint64
	// Claim returns the number of the newest claim in the view.
	Claim func() uint64
	// Build computes the edge state. The parameter overlay holds this node's replica reports that
	// are not in the cluster state yet. The parameter before is the previous edge state. Build
	// returns false if the edge state cannot be determined yet.
	Build func(overlay []cluster.ReplicaReport, before *edgestate.State) (edgestate.State, bool)
	// MeshNode returns this node's mesh record from the state.
	MeshNode func() (cluster.MeshNode, bool)
	// Clean returns the newest raft index at which this node was clean: no replica that had ended
	// still had a running or starting container here. See agent.Agent.Clean.
	Clean func() uint64
	// LastRelease returns the latest raft index at which a replica was taken out of traffic. Only
	// replicas that may still be running count. See cluster.Snapshot.LastRelease.
	LastRelease func() uint64
	// ReportMesh writes this node's mesh report to the log, and Record writes events. Both wait
	// until this node has applied the entry.
	ReportMesh func(ctx context.Context, report cluster.ReportMesh) error
	Record     func(ctx context.Context, events []cluster.Event) error
	// Recorded reports whether the audit log already holds the event.
	Recorded func(event cluster.Event) bool
	// Beat triggers an immediate heartbeat.
	Beat func()
	// Launcher starts the edge process. It is nil if a service manager such as systemd starts the
	// edge.
	Launcher *host.Launcher
	// OnTrial reports whether this jacod may still be rolled back to the previous version. The edge
	// stays on that version during the trial, and then upgrades itself.
	OnTrial func() bool
	Clock   func() time.Time
	Logger  *slog.Logger
	// Jitter randomizes retry delays; see wait.Backoff.Random. It may be nil.
	Jitter func() float64
}

// Feed is jacod's connection to the edge. It sends the desired edge state and receives the edge's
// reports. An edgestate.Tracker holds the latest state and the latest report.
type Feed struct {
	deps    Deps
	overlay *overlay

	updated wait.Signal // broadcast whenever the tracker is updated

	mu      sync.Mutex // guards the fields below
	tracker *edgestate.Tracker
	// firstReport is closed when the edge's first report arrives.
	firstReport chan struct{}
	// repairs counts the repair events that this process has recorded.
	repairs uint64
}

// New returns a Feed. It does nothing until Run is called.
func New(deps Deps) *Feed {
	return &Feed{
		deps: deps, overlay: newOverlay(), firstReport: make(chan struct{}), tracker: edgestate.NewTracker(deps.Clock()),
	}
}

// Run runs the feed's loops until ctx ends.
func (f *Feed) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, part := range []func(context.Context) error{f.followState, f.connect, f.reportMesh, f.recordEvents, f.confirmTraffic} {
		group.Go(func() error { return part(ctx) })
	}
	if err := group.Wait(); ctx.Err() == nil {
		return err
	}
	return nil
}

// AddPending makes this node's replica reports visible to the edge before they are applied to the
// cluster state. Call the returned function once the reports are applied, or when it is certain
// that they never will be.
func (f *Feed) AddPending(reports []cluster.ReplicaReport) (forget func()) {
	return f.overlay.add(reports)
}

// SetLocal shows the edge the state of this node's replicas while there is no leader. The reports replace those of
// the previous call, and take precedence over those of AddPending.
func (f *Feed) SetLocal(reports []cluster.ReplicaReport) { f.overlay.setLocal(reports) }

// update passes the tracker to the callback with f.mu held, and wakes all waiters.
func (f *Feed) update(change func(t *edgestate.Tracker, now time.Time)) {
	now := f.deps.Clock()
	f.mu.Lock()
	defer f.mu.Unlock()
	change(f.tracker, now)
	f.updated.Broadcast()
}

// read passes the tracker to the callback with f.mu held. It returns a channel that is closed at
// the next update.
func (f *Feed) read(read func(t *edgestate.Tracker)) (changed <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	read(f.tracker)
	return f.updated.Changed()
}

// followState keeps the desired edge state up to date. It waits for the edge's first report and
// starts from the state that the edge already has, so that existing entries remain until the
// cluster state removes them.
func (f *Feed) followState(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-f.deps.Current:
	case <-f.deps.Alone:
	}
	select {
	case <-ctx.Done():
		return nil
	case <-f.firstReport:
	}
	for {
		state, view := f.deps.Changed()
		pending := f.overlay.updated.Changed()
		begun := time.Now()
		var again <-chan time.Time
		if f.build() {
			again = time.After(heldStateRetryDelay)
		}
		if !wait.Sleep(ctx, max(minBuildInterval, buildPauseFactor*time.Since(begun))) {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-state:
		case <-view:
		case <-pending:
		case <-again:
		}
	}
}

// build computes the edge state once and offers it to the tracker. It reports whether the tracker
// withheld the state because the edge has a newer one.
func (f *Feed) build() (held bool) {
	index, claim := f.deps.Index(), f.deps.Claim() // read first, so that the result is at least this new
	var before *edgestate.State
	f.read(func(t *edgestate.Tracker) { before = t.Previous() })
	next, known := f.deps.Build(f.overlay.reports(), before)
	if !known {
		return false
	}
	var heldBefore, heldAfter uint64
	f.update(func(t *edgestate.Tracker, now time.Time) {
		heldBefore = t.AwaitedIndex()
		held = t.SetDesired(&next, index, claim, now)
		heldAfter = t.AwaitedIndex()
	})
	switch {
	case held && heldBefore == 0:
		f.deps.Logger.Warn("the cluster state is older than the edge process's state; delaying the update", "index", next.Index, "edge_index", heldAfter)
	case !held && heldBefore > next.Index:
		f.deps.Logger.Warn("the cluster state is still older than the edge process's state; assuming a restore and sending the update",
			"index", next.Index, "edge_index", heldBefore)
	}
	return held
}

// connect keeps a connection to the edge open until ctx ends.
func (f *Feed) connect(ctx context.Context) error {
	backoff := wait.Backoff{Min: minRedialDelay, Max: maxRedialDelay}
	log := new(outageLog)
	for ctx.Err() == nil {
		began := time.Now()
		received, err := f.session(ctx, log)
		if ctx.Err() != nil {
			break
		}
		if received && time.Since(began) >= edgestate.RecoveryDelay {
			backoff.Reset()
			log.reset()
		}
		f.handleDisconnect(log, err)
		if l := f.deps.Launcher; l != nil && errors.Is(err, rpc.ErrUnreachable) {
			l.Ensure(ctx)
		}
		if !wait.Sleep(ctx, backoff.Next()) {
			break
		}
	}
	return nil
}

// handleDisconnect records that the edge is unreachable, and why.
func (f *Feed) handleDisconnect(log *outageLog, err error) {
	changed := false
	f.update(func(t *edgestate.Tracker, now time.Time) {
		changed = t.RecordDisconnect(fmt.Sprintf("the edge process does not answer: %v", err), now)
	})
	if log.isNew(fmt.Sprint(err)) {
		f.deps.Logger.Warn("the edge process (jacod-edge) does not answer; no containers start on this node until it does", "error", err)
	}
	if changed {
		f.deps.Beat()
	}
}

// session runs one connection to the edge until the connection closes. The first result reports
// whether the edge sent any report.
func (f *Feed) session(ctx context.Context, log *outageLog) (received bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := f.deps.Dial(ctx, f.deps.Socket)
	if err != nil {
		return false, err
	}
	group, sending := errgroup.WithContext(ctx)
	group.Go(func() error { return f.send(sending, stream) })
	for {
		report, recvErr := stream.Recv()
		if recvErr != nil {
			err = recvErr
			break
		}
		if l := f.deps.Launcher; l != nil && report.Version != f.deps.Version && !received && !f.onTrial() {
			if err = l.Replace(ctx, report.PID, report.Version); err != nil {
				f.deps.Logger.Warn("cannot replace the edge process, which runs a different version", "version", report.Version, "pid", report.PID, "error", err)
			}
		}
		received = true
		f.handleReport(log, report)
	}
	cancel()
	closeErr := stream.Close()
	if sendErr := group.Wait(); err == nil {
		err = sendErr
	}
	return received, errors.Join(err, closeErr)
}

func (f *Feed) onTrial() bool { return f.deps.OnTrial != nil && f.deps.OnTrial() }

// handleReport processes a report from the edge.
func (f *Feed) handleReport(log *outageLog, report *edgestate.Report) {
	var connected, changed bool
	f.update(func(t *edgestate.Tracker, now time.Time) {
		connected = t.Report() == nil
		first := !t.HasReported()
		if changed = t.RecordReport(report, now); first {
			close(f.firstReport)
		}
	})
	isNew := connected && log.isNew(fmt.Sprint("process ", report.PID, " ", report.Version))
	if isNew {
		f.deps.Logger.Info("connected to the edge process", "version", report.Version, "pid", report.PID, "wireguard", report.Mode)
	}
	if isNew && report.Version != f.deps.Version && f.deps.Launcher == nil && !f.onTrial() {
		f.deps.Logger.Warn("the edge process runs a different version; restart jacod-edge", "version", report.Version, "own", f.deps.Version)
	}
	if changed {
		f.deps.Beat()
	}
}

// send sends the desired state to the edge whenever it changes.
func (f *Feed) send(ctx context.Context, stream Stream) error {
	var last *edgestate.State
	var recorded uint64
	for {
		var wanted *edgestate.State
		var now uint64
		changed := f.read(func(t *edgestate.Tracker) { wanted, now = t.Desired(), t.LastLoggedEvent() })
		if wanted != nil && (wanted != last || now != recorded) {
			next := *wanted
			next.EventsSeen = now
			if err := stream.Send(&next); err != nil {
				return err
			}
			last, recorded = wanted, now
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// Problem returns the edge problem that keeps this node from running replicas, or "".
func (f *Feed) Problem() (problem string) {
	now := f.deps.Clock()
	f.read(func(t *edgestate.Tracker) { problem = t.Problem(now) })
	return problem
}

// Mesh returns the edge's status for the heartbeat.
func (f *Feed) Mesh() (beat *edgestate.MeshStatus) {
	f.read(func(t *edgestate.Tracker) { beat = t.Mesh() })
	return beat
}

// Traffic returns the heartbeat's report on where this node sends traffic.
func (f *Feed) Traffic() (beat *edgestate.TrafficStatus) {
	f.read(func(t *edgestate.Tracker) { beat = t.Traffic() })
	return beat
}

// TakeResponses returns the responses that the ingress has counted for the next heartbeat.
func (f *Feed) TakeResponses() traffic.Sample {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.tracker.TakeResponses()
}

// RepairCount returns the number of repair events that this process has recorded.
func (f *Feed) RepairCount() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.repairs
}

var _ agent.Gate = (*Feed)(nil)

// Await implements agent.Gate. It waits until edgestate.Tracker.ReadySlices finds the networks
// ready.
func (f *Feed) Await(ctx context.Context, networks []string) (map[string][]agent.Bridge, error) {
	index := f.deps.Index()
	claim := f.deps.Claim()
	for {
		var open map[string][]cluster.Slice
		var missing string
		changed := f.read(func(t *edgestate.Tracker) {
			open, missing = t.ReadySlices(index, networks)
			if missing == "" && !t.HasClaim(claim) { // the view can change without a new index
				missing = "the edge's configuration does not have the newest commit yet"
			}
		})
		if missing == "" {
			return bridgesOf(open), nil
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("the network is not ready on this node: %s", missing)
		case <-changed:
		}
	}
}

func bridgesOf(open map[string][]cluster.Slice) map[string][]agent.Bridge {
	bridges := make(map[string][]agent.Bridge, len(open))
	for name, slices := range open {
		for _, s := range slices {
			bridges[name] = append(bridges[name], agent.Bridge{
				Network: cluster.SliceNetwork(name, s.Serial), Subnet: s.Prefix, Gateway: s.Gateway(), Capacity: s.Capacity(),
			})
		}
	}
	return bridges
}

// Metrics returns the configuration of the metrics listener, or nil if it is disabled, and a channel
// that is closed when the configuration may have changed. Until jacod has caught up with the
// cluster, it returns the configuration that the edge kept, so that a node without a quorum can
// still be scraped.
func (f *Feed) Metrics() (config *edgestate.Metrics, changed <-chan struct{}) {
	changed = f.read(func(t *edgestate.Tracker) {
		if state := t.Previous(); state != nil {
			config = state.Metrics
		}
	})
	return config, changed
}
