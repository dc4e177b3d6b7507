package consensus

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// Stats describes this node's raft server, for status output and metrics.
type Stats struct {
	// Role is "leader", "follower", "candidate" or "shutdown".
	Role string
	Term uint64
	// LastIndex is the newest entry in the log. CommitIndex is the newest committed entry.
	// AppliedIndex is the newest entry passed to the state machine.
	LastIndex    uint64
	CommitIndex  uint64
	AppliedIndex uint64
	// SnapshotIndex is the newest entry in the latest snapshot, or 0 if there is no snapshot.
	SnapshotIndex uint64
	Voters        int
	// Fault is the current disk write error or the reason for a halt, with advice. It is nil if the
	// node is healthy.
	Fault error
}

// Stats returns the current statistics. The role is "shutdown" while Run is not running.
func (c *Consensus) Stats() Stats {
	r, err := c.currentRaft()
	if err != nil {
		return Stats{Role: strings.ToLower(raft.Shutdown.String()), Fault: c.Fault()}
	}
	// Raft exposes the snapshot index only through Stats.
	snapshot, err := strconv.ParseUint(r.Stats()["last_snapshot_index"], 10, 64)
	if err != nil {
		snapshot = 0
	}
	return Stats{
		Role:          strings.ToLower(r.State().String()),
		Term:          r.CurrentTerm(),
		LastIndex:     r.LastIndex(),
		CommitIndex:   r.CommitIndex(),
		AppliedIndex:  r.AppliedIndex(),
		SnapshotIndex: snapshot,
		Voters:        countVoters(c.Servers()),
		Fault:         c.Fault(),
	}
}

// Fault is a cheaper way to get Stats().Fault.
func (c *Consensus) Fault() error {
	c.mu.Lock()
	guard := c.guard
	c.mu.Unlock()
	err := c.faults.current()
	if err == nil && guard != nil && guard.hasHungFor(c.hangTimeout) {
		return fmt.Errorf("%w: a write to %s has taken more than %v: check the disk, and the kernel's log", errHangs, c.cfg.Dir, c.hangTimeout)
	}
	return err
}

// ProbeDisk starts a small write to the log's file, unless one is in progress. Fault reports if it fails or hangs.
func (c *Consensus) ProbeDisk() {
	c.mu.Lock()
	guard := c.guard
	c.mu.Unlock()
	if guard == nil {
		return
	}
	select {
	case guard.testWrites <- make(chan error, 1):
	default:
	}
}

// LastIndex is a cheaper way to get Stats().LastIndex.
func (c *Consensus) LastIndex() uint64 {
	r, err := c.currentRaft()
	if err != nil {
		return 0
	}
	return r.LastIndex()
}

// Term returns the current raft term, or 0 while Run is not running.
func (c *Consensus) Term() uint64 {
	r, err := c.currentRaft()
	if err != nil {
		return 0
	}
	return r.CurrentTerm()
}

// LastContact returns when this follower last had contact with the leader, by the system clock, or
// the zero time if it never had. On the leader it returns the current time.
func (c *Consensus) LastContact() time.Time {
	r, err := c.currentRaft()
	if err != nil {
		return time.Time{}
	}
	if r.State() == raft.Leader {
		return c.cfg.Clock()
	}
	return r.LastContact()
}

// Quorum reports whether, as far as this node knows, the cluster has a leader with a majority. That
// is the case if this node is the leader and is neither halted nor stuck on its disk, or if it had contact with the leader
// within twice Config.Heartbeat.
func (c *Consensus) Quorum() bool {
	r, err := c.currentRaft()
	if err != nil {
		return false
	}
	if r.State() == raft.Leader {
		return c.Halted() == nil && (!errors.Is(c.Fault(), errHangs) || c.fsm.members.voters() < 2)
	}
	_, leader := r.LeaderWithID()
	return leader != "" && time.Since(r.LastContact()) <= 2*c.cfg.Heartbeat
}
