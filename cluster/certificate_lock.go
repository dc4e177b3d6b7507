package cluster

import (
	"fmt"
	"time"
)

const (
	// MinCertificateLease is the shortest lease for a lock.
	MinCertificateLease = time.Second
	// MaxCertificateLease is the longest lease for a lock.
	MaxCertificateLease = 10 * time.Minute
	// maxCertificateLocks bounds the locks that one node holds.
	maxCertificateLocks = 1000
)

// CertificateLock is a lock in the certificate storage. A write that depends on the lock must
// include its Token in WriteCertificates.Fences.
//
// The lock is held until its holder releases it or another caller takes it over. A takeover is
// allowed in any of these cases:
//   - The holder's node is Down.
//   - The holder's node is no longer a member.
//   - The lease has expired by the leader's clock.
type CertificateLock struct {
	Name string
	Node string
	// Session distinguishes lock holders on the same node. The edge process keeps its session when it
	// restarts.
	Session string
	// Token is the fencing token: the raft index of the entry that granted the lock. A later holder
	// has a greater token.
	Token     uint64
	ExpiresAt time.Time

	ModifyIndex uint64
}

// LockCertificates releases, renews and acquires locks, in that order. Release and Renew skip locks
// that the node does not hold with the given token. A session that acquires its own lock again
// receives a new token, because it must have lost track of the old token.
//
// Apply returns ErrInvalid if:
//   - Request is zero;
//   - the session, lease or lock name is invalid;
//   - the command is empty or lists too many locks.
//
// It returns ErrConflict if:
//   - the node is not a member;
//   - another session holds the lock to acquire;
//   - the node holds too many locks;
//   - the node holds none of the locks to renew.
type LockCertificates struct {
	Node    string
	Request RequestID
	Session string
	// Lease is how long acquired and renewed locks are held, counted from the entry's timestamp. It
	// must be between MinCertificateLease and MaxCertificateLease.
	Lease   time.Duration
	Acquire string             // name of the lock to acquire, or ""
	Renew   []CertificateFence // set only in old logs
	Release []CertificateFence
}

// Kind implements Command.
func (*LockCertificates) Kind() CommandKind { return KindLockCertificates }

func certificateLocks() table[CertificateLock] {
	return table[CertificateLock]{
		in:      func(t *tables) *rows { return &t.certificateLocks },
		key:     func(l *CertificateLock) string { return l.Name },
		indexes: map[string]func(*CertificateLock) string{"node": func(l *CertificateLock) string { return l.Node }},
	}
}

// check validates the command without reading the state.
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

func (c *LockCertificates) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if err := c.check(); err != nil {
		return err
	}
	if done, err := t.recordRequest(c.Node, c.Request); done || err != nil {
		return err
	}
	for _, f := range c.Release {
		if t.holds(c.Node, f) != nil {
			if err := certificateLocks().drop(t.tables, f.Lock); err != nil {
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

// renewLocks extends the leases of the locks in c.Renew that the node still holds.
func (t *applier) renewLocks(c *LockCertificates) error {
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
		if err := certificateLocks().put(t.tables, l); err != nil {
			return err
		}
	}
	if renewed == 0 && len(c.Renew) > 0 {
		return fmt.Errorf("%w: node %s has lost its %d certificate locks", ErrConflict, c.Node, len(c.Renew))
	}
	return nil
}

func (t *applier) acquireLock(c *LockCertificates) error {
	if old := certificateLocks().get(t.tables, c.Acquire); old != nil {
		if t.blocks(old, c) {
			return withCode(codeLockHeld, fmt.Errorf("%w: certificate lock %s is held by node %s", ErrConflict, old.Name, old.Node))
		}
	} else if len(certificateLocks().list(t.tables, indexed("node", c.Node))) >= maxCertificateLocks {
		return fmt.Errorf("%w: node %s holds %d certificate locks", ErrConflict, c.Node, maxCertificateLocks)
	}
	return certificateLocks().put(t.tables, CertificateLock{
		Name: c.Acquire, Node: c.Node, Session: c.Session, Token: t.index,
		ExpiresAt: t.proposed.Add(c.Lease), ModifyIndex: t.index,
	})
}

// blocks reports whether l is held by another session, so that c cannot acquire it.
func (t *applier) blocks(l *CertificateLock, c *LockCertificates) bool {
	if l.Node == c.Node && l.Session == c.Session {
		return false
	}
	return l.Held(t.proposed, nodes().get(t.tables, l.Node))
}

// Held reports whether the lock excludes other callers at the given time on the leader's clock. The
// parameter node is the record of the holder's node, or nil if that node is no longer a member.
func (l *CertificateLock) Held(at time.Time, node *Node) bool {
	return node != nil && node.State != NodeDown && at.Before(l.ExpiresAt)
}

// holds returns the lock named f.Lock if the node holds it with the token f.Token, and otherwise
// nil. An expired lock still belongs to the node until another caller acquires it.
func (t *applier) holds(node string, f CertificateFence) *CertificateLock {
	if l := certificateLocks().get(t.tables, f.Lock); l != nil && l.Node == node && l.Token == f.Token {
		return l
	}
	return nil
}

// checkFences returns an error unless the node still holds all of the locks.
func (t *applier) checkFences(node string, fences []CertificateFence) error {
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
