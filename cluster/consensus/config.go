package consensus

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"
)

// Config is how one node takes part in consensus. Start from DefaultConfig.
type Config struct {
	// Dir holds the log (raft.db) and the snapshots. It belongs to one process
	// at a time. No default.
	Dir string
	// Node is this node's name, which is its id in raft for ever. No default.
	Node string
	// Address is host:port of the control port as the other nodes reach it.
	// No default.
	Address string

	// Join says that this node was admitted to a cluster and that the leader will
	// bring it the log, so that an empty directory is right; default false:
	// Run then refuses one with ErrNoState. A directory that holds a log is
	// taken up as it is, whatever Join says. Set it until HasState has been
	// true once, and never again without a new admission: a voter whose log was
	// lost forgot for whom it voted and what it acknowledged, so it must be
	// taken out of the membership (Remove) before it comes back with Join.
	Join bool

	// Heartbeat is how long a follower waits for its leader before it stands
	// for election; default 720 ms. With Election and Lease at their defaults
	// a lost leader is replaced in less than a second.
	Heartbeat time.Duration
	// Election is how long a candidate waits for votes; at least Heartbeat;
	// default 720 ms.
	Election time.Duration
	// Lease is how long a leader goes on without hearing from a majority; at
	// most Heartbeat, so that two never lead at once; default 666 ms, which
	// makes three heartbeats a second.
	Lease time.Duration
	// CommitTimeout is how often a leader looks whether it has something to say
	// to a follower that it was not woken for; default 1 s. A commit wakes it.
	CommitTimeout time.Duration
	// ApplyTimeout is how long a proposal waits for its place in the log before
	// it fails without effect; default 10 s.
	ApplyTimeout time.Duration

	// SnapshotThreshold is the number of new entries that make a snapshot
	// worthwhile; default 8192.
	SnapshotThreshold uint64
	// SnapshotInterval is how often that is looked at, staggered up to twice
	// as long; default 2 min.
	SnapshotInterval time.Duration

	// RaiseFormat notes on the disk that what is stored from now on is of a format of
	// the log (cluster.SetFormat), before the first of it is stored; nothing of it is
	// when that fails. The same format may come again. Default: nothing is noted.
	RaiseFormat func(format uint32) error

	// Pulse is called with every heartbeat of a leader, on both sides: what a node does once in a
	// while anyway costs least when it is awake. It must not wait. Default: nothing is done.
	Pulse func()

	// Clock stamps proposals; default time.Now.
	Clock func() time.Time
	// Logger takes raft's own log, which names its parts as attribute
	// "component". No default.
	Logger *slog.Logger
}

// DefaultConfig returns the defaults; Dir, Node, Address and Logger are still
// to be set.
func DefaultConfig() Config {
	return Config{
		Heartbeat:         720 * time.Millisecond,
		Election:          720 * time.Millisecond,
		Lease:             666 * time.Millisecond,
		CommitTimeout:     time.Second,
		ApplyTimeout:      10 * time.Second,
		SnapshotThreshold: 8192,
		SnapshotInterval:  2 * time.Minute,
		RaiseFormat:       func(uint32) error { return nil },
		Pulse:             func() {},
		Clock:             time.Now,
	}
}

// Validate returns an error that names the first field that is missing or out
// of range.
func (c Config) Validate() error {
	switch {
	case c.Dir == "":
		return errors.New("consensus configuration: Dir is empty")
	case c.Node == "":
		return errors.New("consensus configuration: Node is empty")
	case c.Address == "":
		return errors.New("consensus configuration: Address is empty")
	case c.RaiseFormat == nil:
		return errors.New("consensus configuration: RaiseFormat is nil")
	case c.Pulse == nil:
		return errors.New("consensus configuration: Pulse is nil")
	case c.Clock == nil:
		return errors.New("consensus configuration: Clock is nil")
	case c.Logger == nil:
		return errors.New("consensus configuration: Logger is nil")
	case c.ApplyTimeout <= 0:
		return fmt.Errorf("consensus configuration: ApplyTimeout is %v, want more than 0", c.ApplyTimeout)
	}
	if err := raft.ValidateConfig(c.raft()); err != nil {
		return fmt.Errorf("consensus configuration: %w", err)
	}
	return nil
}

// raft returns the library's configuration.
func (c Config) raft() *raft.Config {
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(c.Node)
	rc.HeartbeatTimeout = c.Heartbeat
	rc.ElectionTimeout = c.Election
	rc.LeaderLeaseTimeout = c.Lease
	rc.CommitTimeout = c.CommitTimeout
	rc.SnapshotThreshold = c.SnapshotThreshold
	rc.SnapshotInterval = c.SnapshotInterval
	// A removed node's Run goes on, as a non-voter of nothing: what that means
	// for the daemon is not raft's to decide.
	rc.ShutdownOnRemove = false
	rc.NoLegacyTelemetry = true
	rc.Logger = newLogger(c.Logger)
	return rc
}
