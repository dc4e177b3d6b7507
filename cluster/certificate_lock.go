package cluster

import (
	"fmt"
	"time"
)

const (
	// MinCertificateLease and MaxCertificateLease bound how long a lock is held
	// without being renewed.
	MinCertificateLease = time.Second
	// MaxCertificateLease is the longest.
	MaxCertificateLease = 10 * time.Minute
	// maxCertificateLocks bounds the locks that one node holds.
	maxCertificateLocks = 1000
)

// CertificateLock is a lock of the certificate storage. It is held until its
// holder releases it, or until another one takes it that may: the holder's node
// is Down or no member, or the lease has passed by the leader's clock. Whoever
// relies on it names its token with what it writes.
type CertificateLock struct {
	Name string
	Node string
	// Session tells those apart that take locks on one node. This build's edges have
	// the same, one after the other; each edge of an earlier build had its own.
	Session string
	// Token is the raft index of the entry that gave the lock: a later holder's
	// is greater.
	Token     uint64
	ExpiresAt time.Time

	ModifyIndex uint64
}

// LockCertificates releases, renews and takes locks, in this order. ErrInvalid:
// no request, session or lease out of bounds, names that are none, nothing to
// do. ErrConflict: the node is no member; the lock to acquire is held; the node
// has too many; of the locks to renew none is the node's any more. A lock that
// is not the node's under the token is passed over, to renew and to release. What
// a session acquires that it has already is given anew: it has forgotten that.
type LockCertificates struct {
	Node    string
	Request RequestID
	Session string
	// Lease is how long what is acquired or renewed is held from the entry's time
	// on; MinCertificateLease to MaxCertificateLease.
	Lease   time.Duration
	Acquire string             // the name of a lock; "": none
	Renew   []CertificateFence // of earlier builds: this one takes locks for long enough
	Release []CertificateFence
}

// Kind implements Command.
func (*LockCertificates) Kind() CommandKind { return KindLockCertificates }

func certificateLocks() table[CertificateLock] {
	return table[CertificateLock]{
		name:    "certificate-lock",
		key:     func(l *CertificateLock) string { return l.Name },
		indexes: map[string]func(*CertificateLock) string{"node": func(l *CertificateLock) string { return l.Node }},
	}
}

// check looks at what is wrong in itself.
func (c *LockCertificates) check() error {
	switch {
	case c.Acquire == "" && len(c.Renew)+len(c.Release) == 0:
		return fmt.Errorf("%w: no certificate lock to take, renew or release", ErrInvalid)
	case len(c.Renew) > MaxCertificateFences || len(c.Release) > MaxCertificateFences:
		return fmt.Errorf("%w: %d certificate locks to renew and %d to release", ErrInvalid, len(c.Renew), len(c.Release))
	}
	if c.Acquire != "" || len(c.Renew) > 0 {
		if c.Lease < MinCertificateLease || c.Lease > MaxCertificateLease {
			return fmt.Errorf("%w: certificate locks for %s", ErrInvalid, c.Lease)
		}
	}
	if c.Acquire == "" {
		return nil
	}
	if err := checkName("session", c.Session); err != nil {
		return err
	}
	return checkCertificateText("certificate lock", c.Acquire)
}

func (t *tx) lockCertificates(c *LockCertificates) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if err := c.check(); err != nil {
		return err
	}
	if done, err := t.noteRequest(c.Node, c.Request); done || err != nil {
		return err
	}
	for _, f := range c.Release {
		if t.holds(c.Node, f) != nil {
			if err := certificateLocks().drop(t.Txn, f.Lock); err != nil {
				return err
			}
		}
	}
	if err := t.renewLocks(c); err != nil {
		return err
	}
	if c.Acquire == "" {
		return nil
	}
	return t.acquireLock(c)
}

// renewLocks lengthens what the node has of the locks that are named.
func (t *tx) renewLocks(c *LockCertificates) error {
	renewed := 0
	for _, f := range c.Renew {
		old := t.holds(c.Node, f)
		if old == nil {
			continue
		}
		renewed++
		l := *old
		l.ModifyIndex = t.index
		if until := t.proposed.Add(c.Lease); until.After(l.ExpiresAt) {
			l.ExpiresAt = until
		}
		if err := certificateLocks().put(t.Txn, l); err != nil {
			return err
		}
	}
	if renewed == 0 && len(c.Renew) > 0 {
		return fmt.Errorf("%w: node %s has lost its %d certificate locks", ErrConflict, c.Node, len(c.Renew))
	}
	return nil
}

func (t *tx) acquireLock(c *LockCertificates) error {
	if old := certificateLocks().get(t.Txn, c.Acquire); old != nil {
		if t.blocks(old, c) {
			return withCode(codeLockHeld, fmt.Errorf("%w: certificate lock %s is held by node %s", ErrConflict, old.Name, old.Node))
		}
	} else if len(certificateLocks().list(t.Txn, "node", c.Node)) >= maxCertificateLocks {
		return fmt.Errorf("%w: node %s holds %d certificate locks", ErrConflict, c.Node, maxCertificateLocks)
	}
	return certificateLocks().put(t.Txn, CertificateLock{
		Name: c.Acquire, Node: c.Node, Session: c.Session, Token: t.index,
		ExpiresAt: t.proposed.Add(c.Lease), ModifyIndex: t.index,
	})
}

// blocks reports whether a lock is another's that must be waited for.
func (t *tx) blocks(l *CertificateLock, c *LockCertificates) bool {
	if l.Node == c.Node && l.Session == c.Session {
		return false
	}
	return l.Held(t.proposed, nodes().get(t.Txn, l.Node))
}

// Held reports whether a lock keeps others out at a time by the leader's clock,
// node being its holder's node; nil is one that is no member.
func (l *CertificateLock) Held(at time.Time, node *Node) bool {
	return node != nil && node.State != NodeDown && at.Before(l.ExpiresAt)
}

// holds returns a node's lock, nil when it is another's or of another token. One
// whose lease has passed is the node's until another takes it.
func (t *tx) holds(node string, f CertificateFence) *CertificateLock {
	if l := certificateLocks().get(t.Txn, f.Lock); l != nil && l.Node == node && l.Token == f.Token {
		return l
	}
	return nil
}

// checkFences refuses what relies on a lock that was lost.
func (t *tx) checkFences(node string, fences []CertificateFence) error {
	if len(fences) > MaxCertificateFences {
		return fmt.Errorf("%w: %d certificate locks are relied on", ErrInvalid, len(fences))
	}
	for _, f := range fences {
		if t.holds(node, f) == nil {
			return fmt.Errorf("%w: node %s has lost the certificate lock %q", ErrConflict, node, f.Lock)
		}
	}
	return nil
}
