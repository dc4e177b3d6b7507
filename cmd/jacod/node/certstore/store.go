// Package certstore is jacod's side of the TLS certificate storage. The edge sends certmagic's
// storage requests over its socket, and a Store answers them from the cluster state.
//
// Values are encrypted to the ingress nodes before they are written to the raft log. Locks in the
// state ensure that only one node orders a certificate.
package certstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/ingress"
)

const (
	// DefaultReadTimeout is the usual value of Deps.ReadTimeout.
	DefaultReadTimeout = 3 * time.Second
	// localReadDuration is how long reads use the local state after the leader was unreachable.
	localReadDuration = 5 * time.Second
	// reencryptWaitTimeout is how long a read waits for another node to re-encrypt a value to this
	// node's key. That is needed when this node has just become an ingress node.
	reencryptWaitTimeout = 10 * time.Second
	// minRedialDelay and maxRedialDelay bound the backoff for reconnecting to the edge.
	minRedialDelay = 50 * time.Millisecond
	maxRedialDelay = time.Second
)

// Deps holds the dependencies of the certificate storage.
type Deps struct {
	Node   string
	Socket string // path of the edge's socket
	// Serve answers the edge's storage requests until ctx ends or the edge disconnects.
	Serve func(ctx context.Context, socket string, keeper rpc.StorageKeeper) error
	State *cluster.State
	// ViewChanged returns a channel that is closed when the node's view changes.
	ViewChanged func() <-chan struct{}
	// Open decrypts an item that is encrypted to this node.
	Open func(item cluster.SealedItem) ([]byte, error)
	// Recipients returns the encryption keys of the ingress nodes by name. The result is empty
	// until the node has a view.
	Recipients func() map[string]string
	// UserCertificate decrypts a user-supplied certificate that a route refers to.
	UserCertificate func(ctx context.Context, key string) ([]byte, error)
	// PasswordFile decrypts an htpasswd file that a route refers to.
	PasswordFile func(ctx context.Context, key string) ([]byte, error)
	// Secret returns the plaintext of the ACME external account binding key.
	Secret func(ctx context.Context, secret string) ([]byte, error)
	// Propose appends a command to the log and waits until this node has applied it. It retries
	// until ctx ends.
	Propose func(ctx context.Context, command cluster.Command) error
	// ReadIndex asks the leader for an index that includes all acknowledged writes. It retries
	// until ctx ends.
	ReadIndex func(ctx context.Context) (uint64, error)
	// ReadTimeout is how long a read waits to catch up with the leader.
	ReadTimeout time.Duration
	// Random fills a request ID with random bytes.
	Random func([]byte) error
	// Jitter randomizes retry delays; see wait.Backoff.Random. It may be nil.
	Jitter func() float64
	Clock  func() time.Time
	Logger *slog.Logger
}

// Store implements the certificate storage for this node's edge. Values are in plaintext on
// the edge's socket, and encrypted in the cluster state.
type Store struct {
	deps Deps
	// undecryptable holds the modify index of each value that could not be decrypted, by key. Only
	// MaintainRecipients uses it.
	undecryptable map[string]uint64

	mu              sync.Mutex // guards the field below
	localReadsUntil time.Time  // reads skip the leader until this time
}

var _ rpc.StorageKeeper = (*Store)(nil)

// New returns a Store. It does nothing until Serve and MaintainRecipients run.
func New(deps Deps) *Store {
	return &Store{deps: deps, undecryptable: map[string]uint64{}}
}

// Serve answers the edge's requests, reconnecting as needed, until ctx ends.
func (c *Store) Serve(ctx context.Context) error {
	backoff := wait.Backoff{Min: minRedialDelay, Max: maxRedialDelay}
	for {
		begun := time.Now()
		err := c.deps.Serve(ctx, c.deps.Socket, c)
		if ctx.Err() != nil {
			return nil
		}
		c.deps.Logger.Debug("no connection to the edge process for certificate storage; retrying", "error", err)
		if time.Since(begun) > maxRedialDelay {
			backoff.Reset()
		}
		if !wait.Sleep(ctx, backoff.Next()) {
			return nil
		}
	}
}

// Answer implements rpc.StorageKeeper.
func (c *Store) Answer(ctx context.Context, q *rpc.StorageQuestion) (*rpc.StorageAnswer, error) {
	switch q.Operation {
	case rpc.StorageLoad:
		return c.load(ctx, q.Key)
	case rpc.StorageList:
		return c.list(ctx, q.Key, q.Recursive)
	case rpc.StorageStat:
		return c.stat(ctx, q.Key)
	case rpc.StorageStore:
		return c.put(ctx, q)
	case rpc.StorageDelete:
		return c.write(ctx, q.Key, &cluster.WriteCertificates{Node: c.deps.Node, Request: q.Request, Delete: []string{q.Key}})
	case rpc.StorageLock:
		return c.lock(ctx, q)
	case rpc.StorageRelease:
		return &rpc.StorageAnswer{}, c.deps.Propose(ctx, &cluster.LockCertificates{Node: c.deps.Node, Request: q.Request, Release: q.Fences})
	case rpc.StorageOwn:
		value, err := c.deps.UserCertificate(ctx, q.Key)
		return &rpc.StorageAnswer{Value: value}, err
	case rpc.StoragePasswords:
		value, err := c.deps.PasswordFile(ctx, q.Key)
		return &rpc.StorageAnswer{Value: value}, err
	case rpc.StorageSecret:
		value, err := c.deps.Secret(ctx, q.Key)
		return &rpc.StorageAnswer{Value: value}, err
	}
	return nil, fmt.Errorf("%w: unknown certificate storage operation %q", cluster.ErrInvalid, q.Operation)
}

// freshState returns a cluster state that is at least as new as the leader's. If this node cannot
// catch up with a leader in time, freshState returns the local state. It then skips the leader for
// localReadDuration.
func (c *Store) freshState(ctx context.Context) *cluster.Snapshot {
	c.mu.Lock()
	ask := !c.deps.Clock().Before(c.localReadsUntil)
	c.mu.Unlock()
	if !ask {
		return c.deps.State.Read()
	}
	bounded, cancel := context.WithTimeout(ctx, c.deps.ReadTimeout)
	defer cancel()
	index, err := c.deps.ReadIndex(bounded)
	if err == nil {
		err = c.deps.State.WaitIndex(bounded, index)
	}
	if err != nil && ctx.Err() == nil {
		c.deps.Logger.Debug("cannot catch up with the leader; reading certificates from the local state", "error", err)
		c.mu.Lock()
		c.localReadsUntil = c.deps.Clock().Add(localReadDuration)
		c.mu.Unlock()
	}
	return c.deps.State.Read()
}

// findCertificate looks up a value. A value that no current member can decrypt counts as missing,
// so that the edge obtains it again.
func findCertificate(s *cluster.Snapshot, key string) (cluster.CertificateValue, error) {
	v, found := s.Certificate(key)
	if found {
		for _, name := range v.Recipients {
			if _, member := s.Node(name); member {
				return v, nil
			}
		}
	}
	return v, fmt.Errorf("%s: %w", key, fs.ErrNotExist)
}

func (c *Store) load(ctx context.Context, key string) (*rpc.StorageAnswer, error) {
	waiting, cancel := context.WithTimeout(ctx, reencryptWaitTimeout)
	defer cancel()
	s := c.freshState(ctx)
	for {
		changed := c.deps.State.Changed()
		v, err := findCertificate(s, key)
		if err != nil {
			return nil, err
		}
		value, err := c.deps.Open(v.Sealed())
		if err == nil {
			return &rpc.StorageAnswer{Value: value, Entries: []rpc.StorageEntry{storageEntry(v)}}, nil
		}
		if !errors.Is(err, identity.ErrNotRecipient) {
			return nil, err
		}
		select {
		case <-changed:
			s = c.deps.State.Read()
		case <-waiting.Done():
			return nil, err
		}
	}
}

func storageEntry(v cluster.CertificateValue) rpc.StorageEntry {
	return rpc.StorageEntry{Key: v.Key, Modified: v.Modified, Size: v.Size}
}

func (c *Store) list(ctx context.Context, path string, recursive bool) (*rpc.StorageAnswer, error) {
	entries, found := c.freshState(ctx).CertificateEntries(path, recursive)
	if !found {
		return nil, fmt.Errorf("%s: %w", path, fs.ErrNotExist)
	}
	answer := &rpc.StorageAnswer{}
	for _, e := range entries {
		entry := storageEntry(e.CertificateValue)
		entry.Directory = e.Directory
		answer.Entries = append(answer.Entries, entry)
	}
	return answer, nil
}

func (c *Store) stat(ctx context.Context, key string) (*rpc.StorageAnswer, error) {
	s := c.freshState(ctx)
	v, err := findCertificate(s, key)
	if err == nil {
		return &rpc.StorageAnswer{Entries: []rpc.StorageEntry{storageEntry(v)}}, nil
	}
	if below, _ := s.CertificateEntries(key, false); len(below) == 0 {
		return nil, err
	}
	return &rpc.StorageAnswer{Entries: []rpc.StorageEntry{{Key: key, Directory: true}}}, nil
}

func (c *Store) put(ctx context.Context, q *rpc.StorageQuestion) (*rpc.StorageAnswer, error) {
	if len(q.Value) > cluster.MaxCertificateBytes {
		return nil, fmt.Errorf("%w: the certificate storage value has %d bytes; the limit is %d", cluster.ErrInvalid, len(q.Value), cluster.MaxCertificateBytes)
	}
	if err := cluster.CheckCertificateKey(q.Key); err != nil {
		return nil, err
	}
	recipients := c.deps.Recipients()
	if _, own := recipients[c.deps.Node]; !own {
		return nil, fmt.Errorf("%w: node %s is not an ingress node in the cluster.yaml that it has accepted", rpc.ErrForbidden, c.deps.Node)
	}
	item, err := identity.Seal(cluster.SealedCertificate(q.Key), q.Value, recipients)
	if err != nil {
		return nil, err
	}
	return c.write(ctx, q.Key, &cluster.WriteCertificates{
		Node: c.deps.Node, Request: q.Request,
		Put: []cluster.CertificateValue{{Key: q.Key, Recipients: item.Recipients, Ciphertext: item.Ciphertext,
			Size: int64(len(q.Value)), Note: ingress.NoteOf(q.Key, q.Value)}},
	})
}
