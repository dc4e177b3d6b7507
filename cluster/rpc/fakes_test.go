package rpc

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// fakeNode implements the handlers of a Network with functions that a test sets. A method whose
// function is nil returns errUnset.
type fakeNode struct {
	propose   func(node string, entry cluster.Entry) (cluster.Result, error)
	readIndex func() (uint64, error)
	issue     func(node string, request IssueTokenRequest) (*IssuedToken, error)
	pass      func(node string, request *JoinRequest) (*Admission, error)
	heartbeat func(ctx context.Context, beat liveness.Heartbeat) (time.Time, error)
	release   func(context.Context, liveness.ReleaseRequest) error
	soft      func(liveness.StatusQuery) (*liveness.LeaderStatus, error)
	probe     func(node string) (bool, error)
	poke      func() error
	refresh   func(revision string) (string, bool, error)
	logs      func(ctx context.Context, request LogsRequest, each func(LogLine) error) error
	usage     func(deployment string) (*status.Usage, error)
	copy      func(context.Context, string, CopyOf, CopyAnswers) error
	segment   func(cluster.Segment) ([]byte, error)
	hello     func(ctx context.Context, id string) (*HelloResult, error)
	join      func(request *JoinRequest) (*Admission, error)
	renew     func(node string, public ed25519.PublicKey) ([]byte, error)
	check     func(id string, secret Secret) (time.Time, error)
	revoked   chan struct{} // closed to revoke every token
	recipient func(unit string) (string, error)
	unitKey   func(node, unit string) (*identity.UnitKey, error)
	logEnd    func() (LogState, error)
	cutOff    func(node string, epoch uint64, at time.Time) error

	checkpoint func() io.Reader // returns a compressed checkpoint
}

var errUnset = errors.New("the test did not expect this call")

var (
	_ PeerLog      = (*fakeNode)(nil)
	_ PeerLiveness = (*fakeNode)(nil)
	_ PeerSync     = (*fakeNode)(nil)
	_ PeerData     = (*fakeNode)(nil)
	_ PeerSecrets  = (*fakeNode)(nil)
	_ PeerRecovery = (*fakeNode)(nil)
	_ JoinServer   = fakeJoinServer{}
	_ ReadTokens   = (*fakeNode)(nil)
)

// Propose implements PeerLog.
func (f *fakeNode) Propose(_ context.Context, node string, entry cluster.Entry) (cluster.Result, error) {
	if f.propose == nil {
		return cluster.Result{}, errUnset
	}
	return f.propose(node, entry)
}

// ReadIndex implements PeerLog.
func (f *fakeNode) ReadIndex(context.Context) (uint64, error) {
	if f.readIndex == nil {
		return 0, errUnset
	}
	return f.readIndex()
}

// IssueToken implements PeerLog.
func (f *fakeNode) IssueToken(_ context.Context, node string, request IssueTokenRequest) (*IssuedToken, error) {
	if f.issue == nil {
		return nil, errUnset
	}
	return f.issue(node, request)
}

// Join implements PeerLog.
func (f *fakeNode) Join(_ context.Context, node string, request *JoinRequest) (*Admission, error) {
	if f.pass == nil {
		return nil, errUnset
	}
	return f.pass(node, request)
}

// Recipient implements PeerSecrets.
func (f *fakeNode) Recipient(_ context.Context, query RecipientQuery) (Recipient, error) {
	if f.recipient == nil {
		return Recipient{}, errUnset
	}
	key, err := f.recipient(query.Unit)
	return Recipient{Key: key}, err
}

// UnitKey implements PeerSecrets.
func (f *fakeNode) UnitKey(_ context.Context, node, unit string) (*identity.UnitKey, error) {
	if f.unitKey == nil {
		return nil, errUnset
	}
	return f.unitKey(node, unit)
}

// LogEnd implements PeerRecovery.
func (f *fakeNode) LogEnd(context.Context) (LogState, error) {
	if f.logEnd == nil {
		return LogState{}, errUnset
	}
	return f.logEnd()
}

// CutOff implements PeerRecovery.
func (f *fakeNode) CutOff(_ context.Context, node string, epoch uint64, at time.Time) error {
	if f.cutOff == nil {
		return errUnset
	}
	return f.cutOff(node, epoch, at)
}

// Release implements PeerLiveness.
func (f *fakeNode) Release(ctx context.Context, request liveness.ReleaseRequest) error {
	if f.release == nil {
		return errUnset
	}
	return f.release(ctx, request)
}

// Heartbeat implements PeerLiveness.
func (f *fakeNode) Heartbeat(ctx context.Context, beat liveness.Heartbeat) (time.Time, error) {
	if f.heartbeat == nil {
		return time.Time{}, errUnset
	}
	return f.heartbeat(ctx, beat)
}

// Soft implements PeerLiveness.
func (f *fakeNode) Soft(_ context.Context, query liveness.StatusQuery) (*liveness.LeaderStatus, error) {
	if f.soft == nil {
		return nil, errUnset
	}
	return f.soft(query)
}

// Probe implements PeerLiveness.
func (f *fakeNode) Probe(_ context.Context, node string) (bool, error) {
	if f.probe == nil {
		return false, errUnset
	}
	return f.probe(node)
}

// Poke implements PeerSync.
func (f *fakeNode) Poke(context.Context) error {
	if f.poke == nil {
		return errUnset
	}
	return f.poke()
}

// Refresh implements PeerSync.
func (f *fakeNode) Refresh(_ context.Context, revision string) (string, bool, error) {
	if f.refresh == nil {
		return "", false, errUnset
	}
	return f.refresh(revision)
}

// Review implements PeerSync.
func (f *fakeNode) Review(context.Context, string) (*review.Review, error) { return nil, errUnset }

// Logs implements PeerData.
func (f *fakeNode) Logs(ctx context.Context, request LogsRequest, each func(LogLine) error) error {
	if f.logs == nil {
		return errUnset
	}
	return f.logs(ctx, request, each)
}

// CheckRequirements implements PeerData.
func (*fakeNode) CheckRequirements(_ context.Context, all []verified.Requirement) ([]verified.Presence, error) {
	return make([]verified.Presence, len(all)), nil
}

// FindVolumes implements PeerData.
func (*fakeNode) FindVolumes(_ context.Context, names []string) ([]string, error) { return names, nil }

// Usage implements PeerData.
func (f *fakeNode) Usage(_ context.Context, deployment string) (*status.Usage, error) {
	if f.usage == nil {
		return nil, errUnset
	}
	return f.usage(deployment)
}

// Segment implements PeerData.
func (f *fakeNode) Segment(_ context.Context, s cluster.Segment) ([]byte, error) {
	if f.segment == nil {
		return nil, errUnset
	}
	return f.segment(s)
}

// Copy implements PeerData.
func (f *fakeNode) Copy(ctx context.Context, node string, of CopyOf, stream CopyAnswers) error {
	if f.copy == nil {
		return errUnset
	}
	return f.copy(ctx, node, of, stream)
}

// Check implements ReadTokens.
func (f *fakeNode) Check(_ context.Context, id string, secret Secret) (*cluster.Token, error) {
	if f.check == nil {
		return nil, errUnset
	}
	expires, err := f.check(id, secret)
	return &cluster.Token{ID: id, ExpiresAt: expires}, err
}

// fakeJoinServer adapts a fakeNode to JoinServer.
type fakeJoinServer struct{ *fakeNode }

// Hello implements JoinServer.
func (f fakeJoinServer) Hello(ctx context.Context, id string) (*HelloResult, error) {
	if f.hello == nil {
		return nil, errUnset
	}
	return f.hello(ctx, id)
}

// Join implements JoinServer.
func (f fakeJoinServer) Join(_ context.Context, request *JoinRequest) (*Admission, error) {
	if f.join == nil {
		return nil, errUnset
	}
	return f.join(request)
}

// Renew implements JoinServer.
func (f fakeJoinServer) Renew(_ context.Context, node string, public ed25519.PublicKey) ([]byte, error) {
	if f.renew == nil {
		return nil, errUnset
	}
	return f.renew(node, public)
}

// fakeCluster holds a CA, a member table and a clock.
type fakeCluster struct {
	id        string
	authority *identity.Authority
	random    io.Reader

	mu    sync.Mutex // guards the fields below
	now   time.Time
	table map[[32]byte]string
}

func newFakeCluster(t *testing.T, id string) *fakeCluster {
	t.Helper()
	c := &fakeCluster{id: id, random: rand.NewChaCha8([32]byte{id[0]}), now: noon, table: map[[32]byte]string{}}
	authority, err := identity.NewAuthority(id, c.now, c.random)
	if err != nil {
		t.Fatal(err)
	}
	c.authority = authority
	return c
}

func (c *fakeCluster) clock() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

func (c *fakeCluster) pass(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}

// member implements identity.MemberCheck.
func (c *fakeCluster) member(hash [32]byte) (string, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	name, ok := c.table[hash]
	return name, ok
}

func (c *fakeCluster) remove(id *identity.Identity) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.table, id.KeyHash())
}

// node adds a member and returns its identity.
func (c *fakeCluster) node(t *testing.T, name string) *identity.Identity {
	t.Helper()
	store := identity.NewStore(filepath.Join(t.TempDir(), name), c.clock, c.random)
	id, err := store.Create(c.authority, name)
	if err != nil {
		t.Fatal(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.table[id.KeyHash()] = name
	return id
}

func (c *fakeCluster) hash(t *testing.T) [32]byte {
	t.Helper()
	hash, err := identity.AuthorityHash(c.authority.CertificatePEM())
	if err != nil {
		t.Fatal(err)
	}
	return hash
}

// token returns a new token for the cluster.
func (c *fakeCluster) token(t *testing.T, kind cluster.TokenKind, checkpoint [32]byte) Token {
	t.Helper()
	token, err := NewToken(c.random, kind, c.hash(t), checkpoint)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// fakeServer is a member that serves its control port.
type fakeServer struct {
	node     *fakeNode
	member   *fakeMember // backs the Control service
	id       *identity.Identity
	listener *Listener
	log      *syncBuffer

	stop  context.CancelFunc
	ended chan error
}

// serve serves a member's control port until stop is called or the test ends.
func (c *fakeCluster) serve(t *testing.T, id *identity.Identity, address string) *fakeServer {
	t.Helper()
	s := &fakeServer{node: &fakeNode{}, member: newFakeMember(), id: id, log: &syncBuffer{}, ended: make(chan error, 2)}
	logger := slog.New(slog.NewTextHandler(s.log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	listener, err := Listen(t.Context(), address, id.ServerConfig(c.member), logger)
	if err != nil {
		t.Fatal(err)
	}
	s.listener = listener
	control := NewServer(nil, nil)
	control.Attach(s.member, s.member, s.member, s.member)
	network := Network{
		Identity: id, Members: c.member, Log: s.node, Liveness: s.node, Sync: s.node, Data: s.node, Secrets: s.node, Recovery: s.node,
		Join: fakeJoinServer{s.node}, Tokens: s.node, Control: control,
	}
	ctx, cancel := context.WithCancel(t.Context())
	go func() { s.ended <- listener.Run(ctx) }()
	go func() { s.ended <- ServeNetwork(ctx, listener, network) }()
	s.stop = sync.OnceFunc(func() {
		cancel()
		for range 2 {
			if err := receiveFrom(t, s.ended); err != nil {
				t.Errorf("the control port of %s ended with %v", id.Node(), err)
			}
		}
	})
	t.Cleanup(s.stop)
	return s
}

func (s *fakeServer) address() string { return s.listener.Addr().String() }

// directory maps node names to addresses for a Peers.
type directory struct {
	cluster *fakeCluster
	caller  *identity.Identity

	mu    sync.Mutex // guards the field below
	where map[string]string
	asked atomic.Int64
}

func (d *directory) set(node, address string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.where[node] = address
}

func (d *directory) dial(node string) (string, *tls.Config, error) {
	d.asked.Add(1)
	d.mu.Lock()
	defer d.mu.Unlock()
	address, found := d.where[node]
	if !found {
		return "", nil, errors.New("no such node")
	}
	return address, d.caller.ClientConfig(node, identity.ProtocolGRPC, d.cluster.member), nil
}

// peers returns a Peers for caller that runs until the test ends.
func (c *fakeCluster) peers(t *testing.T, caller *identity.Identity, servers ...*fakeServer) (*Peers, *directory) {
	t.Helper()
	d := &directory{cluster: c, caller: caller, where: map[string]string{}}
	for _, s := range servers {
		d.set(s.id.Node(), s.address())
	}
	p := NewPeers(d.dial, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- p.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := receiveFrom(t, ended); err != nil {
			t.Errorf("Run of the peers: %v", err)
		}
	})
	return p, d
}
