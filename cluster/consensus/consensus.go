package consensus

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// transportTimeout limits one RPC to another node. Raft scales it up for a snapshot, according
	// to the snapshot's size.
	transportTimeout = 5 * time.Second
	// pooledConns is the number of idle connections to keep per peer.
	pooledConns = 3
	// drainTimeout is how long Run waits for in-flight operations when it shuts down.
	drainTimeout = 2 * time.Second
)

// Consensus is this node's raft server. Its methods are safe for concurrent use. Methods that need
// raft return ErrNotRunning, or zero values, while Run is not running.
type Consensus struct {
	cfg         Config
	stream      Stream
	wrap        func(disk) disk // lets tests inject disk faults
	hangTimeout time.Duration   // defaults to defaultHangTimeout; tests shorten it
	fsm         *fsm
	faults      *faults
	leading     *leadership
	verifying   *verifyRounds
	reports     grouper       // groups the proposals of the nodes' reports
	started     chan struct{} // closed when Run has started raft
	done        chan struct{} // closed when Run has returned
	timeoutsMu  sync.Mutex    // held while raft's reloadable settings are changed

	mu      sync.Mutex // guards the fields below
	ran     bool
	raft    *raft.Raft // nil unless Run has started raft
	guard   *guard     // set when Run has started raft
	stores  *stores
	pending sync.WaitGroup
}

// New validates the configuration and returns a Consensus. It opens no files and starts no
// goroutines.
func New(cfg Config, state State, stream Stream) (*Consensus, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if state == nil || stream.Listener == nil || stream.Dial == nil {
		return nil, errors.New("consensus: state, listener and dial function are needed")
	}
	faults, leading := newFaults(cfg.Dir, cfg.Logger), &leadership{}
	return &Consensus{
		cfg:         cfg,
		stream:      stream,
		wrap:        func(d disk) disk { return d },
		hangTimeout: defaultHangTimeout,
		fsm: &fsm{
			state: state, faults: faults, members: &members{}, leading: leading, pipelines: &pipelines{open: map[*gatedPipeline]struct{}{}},
			backlog: newBacklog(cfg), advanced: make(chan struct{}, 1),
		},
		faults:    faults,
		leading:   leading,
		verifying: &verifyRounds{turn: make(chan struct{}, 1)},
		started:   make(chan struct{}),
		done:      make(chan struct{}),
	}, nil
}

// Bootstrap creates the log of a new cluster with this node as the only voter. Call it before Run,
// once in the life of a cluster. It returns ErrBootstrapped if a log already exists.
func (c *Consensus) Bootstrap() error {
	return c.bootstrap(raft.Server{ID: raft.ServerID(c.cfg.Node), Address: raft.ServerAddress(c.cfg.Address)})
}

func (c *Consensus) bootstrap(voters ...raft.Server) error {
	s, err := c.openStores(true)
	if err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	err = raft.BootstrapCluster(c.cfg.raft(), s.log, s.guard, s.snapshots, nil, raft.Configuration{Servers: voters})
	if errors.Is(err, raft.ErrCantBootstrap) {
		err = fmt.Errorf("%s: %w", c.cfg.Dir, ErrBootstrapped)
	}
	if err := errors.Join(withAdvice(c.cfg.Dir, err), s.close()); err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	return nil
}

// Run participates in the cluster. It returns nil when ctx is done, or an error if it cannot
// continue. Before it returns, it tries to transfer leadership to another voter, closes the
// listener and all connections, and waits for its goroutines to exit.
func (c *Consensus) Run(ctx context.Context) error {
	c.mu.Lock()
	again := c.ran
	c.ran = true
	c.mu.Unlock()
	if again {
		return errors.New("consensus: Run was already called")
	}
	defer close(c.done)
	n, err := c.start(ctx)
	if err != nil {
		return fmt.Errorf("consensus: %w", errors.Join(err, c.stream.Listener.Close()))
	}
	c.mu.Lock()
	c.raft, c.guard, c.stores = n.raft, n.stores.guard, n.stores
	c.mu.Unlock()
	close(c.started)
	c.leading.leaderChanged()
	if errors.Is(c.Halted(), ErrCutOff) {
		c.setTimeouts(false)
	}
	select {
	case <-ctx.Done():
	case err = <-c.faults.ended:
		c.cfg.Logger.Error("consensus stopped after a fatal error", "error", err)
		err = fmt.Errorf("consensus: %w", err)
	}
	return errors.Join(err, c.stop(ctx, n))
}

// node holds the resources that Run opens and must close.
type node struct {
	raft       *raft.Raft
	stores     *stores
	gate       *gate
	storeUsers sync.WaitGroup // waits for the goroutines that use the stores
	stopWatch  chan struct{}
	watch      sync.WaitGroup
}

// start opens the stores and starts raft and the background goroutines.
func (c *Consensus) start(ctx context.Context) (*node, error) {
	s, err := c.openStores(c.cfg.Join)
	if err != nil {
		return nil, err
	}
	switch has, err := s.hasState(); {
	case err != nil:
		return nil, errors.Join(withAdvice(c.cfg.Dir, err), s.close())
	case !has && !c.cfg.Join:
		return nil, errors.Join(fmt.Errorf("%s: %w", c.cfg.Dir, ErrNoState), s.close())
	}
	if err = s.repair(c.cfg.Node, &c.faults.lost, c.cfg.Logger); err == nil {
		c.fsm.first, err = s.firstIndex()
	}
	if err != nil {
		return nil, errors.Join(withAdvice(c.cfg.Dir, err), s.close())
	}
	n := &node{stores: s, stopWatch: make(chan struct{})}
	n.gate = newGate(raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:  newStreamLayer(ctx, c.stream.authorizeAfter(c.started), c.cfg.Address),
		MaxPool: pooledConns,
		Timeout: transportTimeout,
		Logger:  newLogger(c.cfg.Logger).Named("transport"),
	}), s.guard, c)
	// Raft blocks until a leadership change is sent on this channel, so no change is lost.
	terms := make(chan bool, 16)
	cfg := c.cfg.raft()
	cfg.NotifyCh = terms
	if n.raft, err = c.open(cfg, n); err != nil {
		return nil, errors.Join(err, n.gate.Close(), s.close())
	}
	n.storeUsers.Go(s.guard.watch)
	n.storeUsers.Go(func() { c.recordApplied(s) })
	n.storeUsers.Go(func() { c.compactLog(n.raft, s) })
	observed := make(chan raft.Observation, 1)
	n.raft.RegisterObserver(raft.NewObserver(observed, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	}))
	n.watch.Go(func() { c.watchLeadership(terms, observed, n.stopWatch) })
	n.watch.Go(func() { c.sendHeartbeats(n.raft, n.stopWatch) })
	n.watch.Go(func() { c.watchLeaderTimeout(n.raft, n.gate.overdue, n.stopWatch) })
	return n, nil
}

// open starts raft. Raft panics if it cannot read its log, and open converts that panic to
// ErrDamaged.
func (c *Consensus) open(cfg *raft.Config, n *node) (r *raft.Raft, err error) {
	defer func() {
		if p := recover(); p != nil {
			r, err = nil, withAdvice(c.cfg.Dir, fmt.Errorf("%w: %v", ErrDamaged, p))
		}
	}()
	r, err = raft.NewRaft(cfg, c.fsm, n.stores.log, n.stores.guard, n.stores.snapshots, n.gate)
	if err != nil {
		// Raft's error omits why a snapshot failed to load, but the FSM has recorded the cause.
		if halted := c.faults.haltError(); halted != nil {
			err = fmt.Errorf("%w: %w: %w", ErrDamaged, err, halted)
		} else if strings.HasSuffix(err.Error(), "failed to load any existing snapshots") { // raft has no sentinel error for this
			err = fmt.Errorf("%w: no snapshot in %s can be read", ErrDamaged, filepath.Join(c.cfg.Dir, snapshotDir))
		}
		return nil, withAdvice(c.cfg.Dir, err)
	}
	c.faults.raftRunning.Store(true)
	return r, nil
}

// watchLeadership forwards raft's leadership notifications to c.leading, and adjusts raft's
// timeouts to this node's role.
func (c *Consensus) watchLeadership(terms <-chan bool, observed <-chan raft.Observation, stop <-chan struct{}) {
	defer c.leading.lose()
	for {
		select {
		case leads := <-terms:
			c.setTimeouts(leads)
			if leads {
				c.leading.gain()
			} else {
				c.leading.lose()
			}
		case <-observed:
			c.leading.leaderChanged()
		case <-stop:
			return
		}
	}
}

// commitIfLeader returns the commit index. It also reports whether this node was still the leader
// in the given term after that index was read.
func (c *Consensus) commitIfLeader(term uint64) (commit uint64, leads bool) {
	r, err := c.currentRaft()
	if err != nil {
		return 0, false
	}
	commit = r.CommitIndex() // must be read before the state; see gatedPipeline.sendCommit
	return commit, r.State() == raft.Leader && r.CurrentTerm() == term
}

// stop undoes start, in an order that loses no data. It transfers leadership, waits for in-flight
// operations, shuts down raft and its connections, and closes the stores last.
func (c *Consensus) stop(ctx context.Context, n *node) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout)
	defer cancel()
	if n.raft.State() == raft.Leader && countVoters(c.Servers()) > 1 {
		if err := c.LeadershipTransfer(ctx); err != nil {
			c.cfg.Logger.Warn("leadership transfer failed", "error", err)
		}
	}
	c.mu.Lock()
	c.raft = nil
	c.mu.Unlock()
	finished := make(chan struct{})
	go func() {
		c.pending.Wait()
		close(finished)
	}()
	select {
	case <-finished:
	case <-ctx.Done():
		c.cfg.Logger.Warn("operations were still in flight at shutdown; their outcome is unknown")
	}
	close(c.faults.closing)
	down := n.raft.Shutdown()
	err := n.gate.Close()
	err = errors.Join(err, down.Error())
	n.storeUsers.Wait()
	err = errors.Join(err, n.stores.close())
	close(n.stopWatch)
	n.watch.Wait()
	if err != nil {
		return fmt.Errorf("shut raft down: %w", err)
	}
	return nil
}

// currentRaft returns the raft instance, or ErrNotRunning if Run is not running.
func (c *Consensus) currentRaft() (*raft.Raft, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.raft == nil {
		return nil, ErrNotRunning
	}
	return c.raft, nil
}

// beginOperation returns the raft instance and registers an in-flight operation, which shutdown
// waits for. The caller must call the returned function when the operation is complete.
func (c *Consensus) beginOperation() (r *raft.Raft, finish func(), err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.raft == nil {
		return nil, nil, ErrNotRunning
	}
	c.pending.Add(1)
	return c.raft, c.pending.Done, nil
}

func isNothingNew(err error) bool { return errors.Is(err, raft.ErrNothingNewToSnapshot) }
