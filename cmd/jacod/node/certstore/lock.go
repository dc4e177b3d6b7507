package certstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/ingress"
)

// One node orders a certificate, and the other nodes read the result. Each certificate name has a
// lock in the raft log, and the first node to acquire the lock places the order. The lock is freed
// when its holder releases it, is Down or leaves the cluster, or when lockLease expires.

const (
	// lockLease is how long a lock is valid. It is longer than any order takes (ingress.OrderTime),
	// so locks need no renewal. A lease runs out only if an edge dies during an order and stays
	// down while its node is healthy.
	lockLease = cluster.MaxCertificateLease
	// lockSession is shared by all successive edge processes of a node, so that a restarted edge
	// does not wait for its predecessor's lock.
	lockSession = "edge"
	// minLockBackoff and maxLockBackoff bound the delay before retrying a lock request that the raft
	// log rejected. A lock can look expired here and still be valid, because this node's clock may
	// be ahead of the leader's.
	minLockBackoff = 100 * time.Millisecond
	maxLockBackoff = 5 * time.Second
	// lockAttemptTimeout bounds one attempt to take a lock. The caller cannot cancel an attempt,
	// because its outcome must be known.
	lockAttemptTimeout = 10 * time.Second
)

// lock waits until the requested lock is free, and acquires it. If the caller had to wait for
// another certificate order, lock returns without acquiring the lock. That order's result, a
// certificate or a failure, is then already in the storage.
func (c *Store) lock(ctx context.Context, q *rpc.StorageQuestion) (*rpc.StorageAnswer, error) {
	c.freshState(ctx)
	waited := false
	backoff := wait.Backoff{Min: minLockBackoff, Max: maxLockBackoff, Random: c.deps.Jitter}
	for ctx.Err() == nil {
		changed := c.deps.State.Changed()
		s := c.deps.State.Read()
		l, found := s.CertificateLock(q.Key)
		if !found && waited && ingress.IsOrder(q.Key) {
			return &rpc.StorageAnswer{}, nil
		}
		waited = true
		if found && c.heldByOther(s, &l) {
			if q.Try {
				return nil, fmt.Errorf("%w: node %s holds lock %s", rpc.ErrStorageHeld, l.Node, l.Name)
			}
			waitChange(ctx, changed, l.ExpiresAt.Sub(c.deps.Clock()))
			continue
		}
		if answer, err := c.tryLock(ctx, q); !errors.Is(err, rpc.ErrStorageHeld) || q.Try {
			return answer, err
		}
		// A state change must not end this wait, because each rejected request is a log entry too.
		wait.Sleep(ctx, backoff.Next())
	}
	return nil, context.Cause(ctx)
}

// heldByOther reports whether a lock is held by another node, or under another session. It
// checks the lock's expiry against this node's clock.
func (c *Store) heldByOther(s *cluster.Snapshot, l *cluster.CertificateLock) bool {
	if l.Node == c.deps.Node && l.Session == lockSession {
		return false
	}
	holder, member := s.Node(l.Node)
	return member && l.Held(c.deps.Clock(), &holder)
}

func waitChange(ctx context.Context, changed <-chan struct{}, most time.Duration) {
	timer := time.NewTimer(most)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-changed:
	case <-timer.C:
	}
}

// tryLock makes one attempt to acquire a lock.
func (c *Store) tryLock(ctx context.Context, q *rpc.StorageQuestion) (*rpc.StorageAnswer, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lockAttemptTimeout)
	defer cancel()
	err := c.deps.Propose(ctx, &cluster.LockCertificates{
		Node: c.deps.Node, Request: q.Request, Session: lockSession, Lease: lockLease, Acquire: q.Key,
	})
	if errors.Is(err, cluster.ErrConflict) {
		// Either the lock was held or this node holds too many locks. Both conditions are
		// temporary.
		if _, member := c.freshState(ctx).Node(c.deps.Node); member {
			return nil, fmt.Errorf("%w: %w", rpc.ErrStorageHeld, err)
		}
	}
	if err != nil {
		return nil, err
	}
	l, found := c.deps.State.Read().CertificateLock(q.Key)
	if !found || l.Node != c.deps.Node {
		return nil, fmt.Errorf("%w: %s", rpc.ErrStorageLost, q.Key)
	}
	return &rpc.StorageAnswer{Token: l.Token}, nil
}

// write proposes a change to a storage key. It fails if another node holds a lock that guards the
// key. If this node holds the lock, in any session, the change is applied only if the node still
// holds the lock at that time.
func (c *Store) write(ctx context.Context, key string, command *cluster.WriteCertificates) (*rpc.StorageAnswer, error) {
	s := c.deps.State.Read()
	for _, l := range s.CertificateLocks() {
		if !ingress.Guards(l.Name, key) {
			continue
		}
		if l.Node == c.deps.Node {
			command.Fences = append(command.Fences, cluster.CertificateFence{Lock: l.Name, Token: l.Token})
		} else if c.heldByOther(s, &l) {
			return nil, fmt.Errorf("%w: node %s holds lock %s", rpc.ErrStorageLost, l.Node, l.Name)
		}
	}
	err := c.deps.Propose(ctx, command)
	if errors.Is(err, cluster.ErrConflict) {
		now := c.freshState(ctx)
		for _, f := range command.Fences {
			// The lock was lost before the local state showed it.
			if l, found := now.CertificateLock(f.Lock); !found || l.Node != c.deps.Node || l.Token != f.Token {
				return nil, fmt.Errorf("%w: %w", rpc.ErrStorageLost, err)
			}
		}
	}
	return &rpc.StorageAnswer{}, err
}
