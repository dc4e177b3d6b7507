package consensus

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"
)

// Config configures this node's raft server. Start from DefaultConfig.
type Config struct {
	// Dir holds the log (raft.db) and the snapshots. Only one process may use it at a time.
	// Required.
	Dir string
	// Node is this node's name, which is also its permanent raft server ID. Required.
	Node string
	// Address is the host:port at which other nodes reach this node's control port. Required.
	Address string

	// Join allows Run to start with an empty directory, because this node was just admitted to a
	// cluster and will receive the log from the leader. Without it, Run returns ErrNoState for an
	// empty directory. Join has no effect if the directory already contains a log.
	//
	// Set Join only until the directory contains a log, and never again without a new admission.
	// A voter that has lost its log has forgotten its votes and the entries that it acknowledged.
	// It must be removed from the membership (see Remove) before it joins again.
	Join bool

	// Heartbeat is how long a follower waits for a message from the leader before it starts an
	// election. The default is 720 ms. With the defaults for Election and Lease, a lost leader is
	// replaced in less than a second.
	Heartbeat time.Duration
	// Election is how long a candidate waits for votes. It must be at least Heartbeat. The default
	// is 720 ms.
	Election time.Duration
	// Lease is how long a leader continues to lead without contact with a majority. It must be at
	// most Heartbeat, so that there are never two leaders at once. The default is 666 ms, which
	// results in three heartbeats per second.
	Lease time.Duration
	// CommitTimeout is how often the leader checks for updates to send to an idle follower. Commits
	// are sent immediately and do not wait for it. The default is 1 s.
	CommitTimeout time.Duration
	// ApplyTimeout is how long a proposal waits for raft to enqueue it. A proposal that times out
	// has no effect. The default is 10 s.
	ApplyTimeout time.Duration

	// SnapshotThreshold is the number of new entries that triggers a snapshot. The default is 8192.
	SnapshotThreshold uint64
	// SnapshotWeight is the size of new entries that triggers a snapshot, unless the latest snapshot
	// is larger. Each entry counts 2 KiB more than its size. The default is 1 MiB.
	SnapshotWeight int64
	// SnapshotDelay is how long after a new entry a snapshot is taken at the latest. The default is
	// 1 h.
	SnapshotDelay time.Duration
	// SnapshotInterval is how often raft checks SnapshotThreshold, which repeats a failed snapshot.
	// Raft adds jitter, up to twice this value. The default is 2 min.
	SnapshotInterval time.Duration

	// RaiseFormat records on disk that the data directory uses the given log format (see
	// cluster.SetFormat). It is called before any data of that format is stored. If RaiseFormat
	// fails, the data is not stored. It may be called repeatedly with the same format. The default
	// is a no-op.
	RaiseFormat func(format uint32) error

	// Pulse is called on every raft heartbeat, on the leader and on followers. Periodic work can
	// run from this callback, so that it needs no timer that wakes the process separately. Pulse
	// must not block. The default is a no-op.
	Pulse func()

	// Clock provides the timestamps of proposals. The default is time.Now.
	Clock func() time.Time
	// Logger receives the log output of this package and of raft. Raft's subsystems are named in
	// the attribute "component". Required.
	Logger *slog.Logger
	// Disk, if set, is called before each write to the log, the term or the vote. An error fails the write.
	// Simulators inject disk faults with it.
	Disk func() error
}

// DefaultConfig returns the default configuration. The caller must set Dir, Node, Address and
// Logger.
func DefaultConfig() Config {
	return Config{
		Heartbeat:         720 * time.Millisecond,
		Election:          720 * time.Millisecond,
		Lease:             666 * time.Millisecond,
		CommitTimeout:     time.Second,
		ApplyTimeout:      10 * time.Second,
		SnapshotThreshold: 8192,
		SnapshotWeight:    1 << 20,
		SnapshotDelay:     time.Hour,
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
	case c.SnapshotWeight <= 0 || c.SnapshotDelay <= 0:
		return errors.New("consensus configuration: SnapshotWeight and SnapshotDelay must be more than 0")
	case c.ApplyTimeout <= 0:
		return fmt.Errorf("consensus configuration: ApplyTimeout is %v, want more than 0", c.ApplyTimeout)
	}
	if err := raft.ValidateConfig(c.raft()); err != nil {
		return fmt.Errorf("consensus configuration: %w", err)
	}
	return nil
}

// raft converts c to a hashicorp/raft configuration.
func (c Config) raft() *raft.Config {
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(c.Node)
	rc.HeartbeatTimeout = c.Heartbeat
	rc.ElectionTimeout = c.Election
	rc.LeaderLeaseTimeout = c.Lease
	rc.CommitTimeout = c.CommitTimeout
	rc.SnapshotThreshold = c.SnapshotThreshold
	rc.SnapshotInterval = c.SnapshotInterval
	// Keep raft running when this node is removed from the membership. The daemon, not raft,
	// decides what a removed node does.
	rc.ShutdownOnRemove = false
	rc.NoLegacyTelemetry = true
	rc.Logger = newLogger(c.Logger)
	return rc
}
