package certstore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/edge"
	"github.com/jaco-sh/jaco/ingress/storage"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// certificateTimeout bounds every wait in the certificate tests.
const certificateTimeout = time.Minute

// retryDelay is the delay before a request to the leader is retried.
const retryDelay = 100 * time.Millisecond

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// certificateRig is an in-process cluster with real raft on loopback. Each node has jacod's and the
// edge's side of the certificate storage, connected by the edge's socket.
type certificateRig struct {
	t     *testing.T
	ctx   context.Context
	nodes []*certificateNode

	mu      sync.Mutex // guards the fields below
	ingress map[string]string
	viewed  chan struct{}
}

// certificateNode is one node of a certificateRig. The first group of fields persists across runs.
type certificateNode struct {
	rig     *certificateRig
	name    string
	address string
	dir     string
	id      *identity.Identity

	state     *cluster.State
	consensus *consensus.Consensus
	keeper    *Store
	storage   *storage.Storage
	ready     atomic.Bool // the node is the leader and has applied all earlier entries
	stop      func()
	cutJacod  func() // stops only jacod's side of the storage
}

func newCertificateRig(t *testing.T, size int) *certificateRig {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*certificateTimeout)
	t.Cleanup(cancel)
	r := &certificateRig{t: t, ctx: ctx, ingress: map[string]string{}, viewed: make(chan struct{})}
	authority, err := identity.NewAuthority("0123456789abcdef", time.Now(), rand.Reader)
	check(t, err)
	for i := range size {
		n := &certificateNode{rig: r, name: fmt.Sprintf("n%d", i+1), dir: t.TempDir()}
		n.id, err = datadir.Identity(n.dir, time.Now).Create(authority, n.name)
		check(t, err)
		n.address = rig.LoopbackAddress(t)
		r.nodes = append(r.nodes, n)
		r.ingress[n.name] = n.id.Recipient()
	}
	t.Cleanup(func() {
		for _, n := range r.nodes {
			n.end()
		}
	})
	r.form()
	return r
}

// form creates the cluster.
func (r *certificateRig) form() {
	first := r.nodes[0]
	for i, n := range r.nodes {
		n.open(i > 0)
	}
	check(r.t, first.consensus.Bootstrap())
	for _, n := range r.nodes {
		n.run()
	}
	_, _, err := first.consensus.WaitLeader(r.ctx)
	check(r.t, err)
	r.propose(first, &cluster.InitCluster{
		Meta: cluster.Meta{ID: "0123456789abcdef", Name: "test", CA: []byte("x"), Anchor: signing.Hash{1}, Repo: cluster.Repo{URL: "/r", Branch: "main"}},
		Node: first.record(cluster.NodeReady),
	})
	r.propose(first, &cluster.SetFormat{Format: cluster.FormatNewest})
	for _, n := range r.nodes[1:] {
		r.propose(first, &cluster.UpdateNode{Node: n.record(cluster.NodeReady)})
		check(r.t, first.consensus.AddNonvoter(r.ctx, n.name, n.address))
		r.eventually("n is caught up", func() bool { return first.consensus.Promote(r.ctx, n.name) == nil })
	}
}

func (r *certificateRig) propose(n *certificateNode, command cluster.Command) {
	r.t.Helper()
	check(r.t, n.propose(r.ctx, command))
}

func (r *certificateRig) eventually(what string, holds func() bool) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.ctx, certificateTimeout)
	defer cancel()
	for !holds() {
		if !wait.Sleep(ctx, 20*time.Millisecond) {
			r.t.Fatalf("not within %v: %s", certificateTimeout, what)
		}
	}
}

// setIngress changes the set of ingress nodes.
func (r *certificateRig) setIngress(names ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ingress = map[string]string{}
	for _, n := range r.nodes {
		for _, name := range names {
			if n.name == name {
				r.ingress[name] = n.id.Recipient()
			}
		}
	}
	close(r.viewed)
	r.viewed = make(chan struct{})
}

// leader waits for a leader that has applied all earlier entries, and returns it.
func (r *certificateRig) leader() *certificateNode {
	r.t.Helper()
	var found *certificateNode
	r.eventually("a leader", func() bool {
		for _, n := range r.nodes {
			if n.stop != nil && n.ready.Load() {
				found = n
			}
		}
		return found != nil
	})
	return found
}

func (n *certificateNode) record(state cluster.NodeState) cluster.Node {
	return cluster.Node{Name: n.name, Address: n.address, CertificateKey: n.id.KeyHash(), SealKey: n.id.Recipient(), State: state}
}

// open creates a node's components without starting them.
func (n *certificateNode) open(join bool) {
	t := n.rig.t
	t.Helper()
	listener, err := net.Listen("tcp", n.address)
	check(t, err)
	n.state = cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments())
	config := consensus.DefaultConfig()
	config.Dir, config.Node, config.Address, config.Join = filepath.Join(n.dir, "raft"), n.name, n.address, join
	config.Clock, config.Logger = time.Now, slog.New(slog.DiscardHandler)
	n.consensus, err = consensus.New(config, n.state, consensus.Stream{
		Listener: listener,
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		},
	})
	check(t, err)
}

// run starts the node. It runs until end is called.
func (n *certificateNode) run() {
	t := n.rig.t
	t.Helper()
	socket := filepath.Join(t.TempDir(), "edge.sock")
	listener, err := net.Listen("unix", socket)
	check(t, err)
	logger := slog.New(slog.DiscardHandler)
	link := rpc.NewStorageLink()
	n.storage, err = edge.OpenCertificates(n.dir, n.dir, link, logger)
	check(t, err)
	n.keeper = New(Deps{
		Node: n.name, Socket: socket, Serve: rpc.ServeStorage, State: n.state, ViewChanged: n.rig.view, Open: n.id.Open, Recipients: n.rig.recipients,
		Propose: n.propose, ReadIndex: n.readIndex, ReadTimeout: 20 * time.Second, Clock: time.Now, Logger: logger,
		Random: func(b []byte) error { _, err := io.ReadFull(rand.Reader, b); return err },
	})
	ctx, cancel := context.WithCancel(n.rig.ctx)
	jacod, cutJacod := context.WithCancel(ctx)
	var running sync.WaitGroup
	part := func(ctx context.Context, what string, run func(context.Context) error) {
		running.Go(func() {
			if err := run(ctx); err != nil && ctx.Err() == nil {
				t.Errorf("%s: %s: %v", n.name, what, err)
			}
		})
	}
	part(ctx, "consensus", n.consensus.Run)
	part(ctx, "lead", func(ctx context.Context) error {
		return n.consensus.WhileLeader(ctx, func(ctx context.Context) error {
			n.ready.Store(true)
			defer n.ready.Store(false)
			<-ctx.Done()
			return nil
		})
	})
	part(jacod, "serve", n.keeper.Serve)
	part(jacod, "seal", n.keeper.MaintainRecipients)
	part(ctx, "edge", func(ctx context.Context) error { return rpc.ServeEdge(ctx, listener, idleEdge{}, link, logger) })
	part(ctx, "storage", n.storage.Run)
	n.cutJacod = cutJacod
	n.stop = func() { cancel(); running.Wait(); cutJacod() }
}

// end stops the node if it is running.
func (n *certificateNode) end() {
	if n.stop != nil {
		n.stop()
		n.stop = nil
	}
}

// idleEdge is an edge that serves no feed or metrics.
type idleEdge struct{}

func (idleEdge) Metrics() ([]byte, error) { return nil, nil }

func (idleEdge) Feed(ctx context.Context, _ <-chan *edgestate.State, _ func(*edgestate.Report) error) error {
	<-ctx.Done()
	return nil
}

func (r *certificateRig) view() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.viewed
}

func (r *certificateRig) recipients() map[string]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.ingress)
}

// leading returns the leader according to n.
func (n *certificateNode) leading(ctx context.Context) (*certificateNode, error) {
	name, _, err := n.consensus.WaitLeader(ctx)
	if err != nil {
		return nil, err
	}
	for _, other := range n.rig.nodes {
		if other.name == name {
			return other, nil
		}
	}
	return nil, fmt.Errorf("the leader %s is not a node of the rig", name)
}

// isTransient reports whether a proposal that failed with err may succeed when it is retried.
func isTransient(err error) bool {
	transient := []error{consensus.ErrNotLeader, consensus.ErrUncertain, consensus.ErrBusy, consensus.ErrDisk, consensus.ErrNotRunning}
	return slices.ContainsFunc(transient, func(target error) bool { return errors.Is(err, target) })
}

// propose implements Deps.Propose without a network.
func (n *certificateNode) propose(ctx context.Context, command cluster.Command) error {
	for {
		leader, err := n.leading(ctx)
		if err != nil {
			return err
		}
		result, err := leader.consensus.Propose(ctx, cluster.Actor{Kind: cluster.ActorNode, Name: n.name}, command)
		if err == nil {
			return n.state.WaitIndex(ctx, result.Index)
		}
		if !isTransient(err) {
			return err
		}
		if !wait.Sleep(ctx, retryDelay) {
			return fmt.Errorf("%w: %w", err, context.Cause(ctx))
		}
	}
}

// readIndex implements Deps.ReadIndex without a network.
func (n *certificateNode) readIndex(ctx context.Context) (uint64, error) {
	for {
		leader, err := n.leading(ctx)
		if err != nil {
			return 0, err
		}
		if leader.ready.Load() {
			index := leader.state.Read().Index()
			if err = leader.consensus.VerifyLeader(ctx); err == nil {
				return index, nil
			}
		}
		if !wait.Sleep(ctx, retryDelay) {
			return 0, context.Cause(ctx)
		}
	}
}
