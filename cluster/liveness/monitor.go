package liveness

import (
	"errors"
	"fmt"
	"time"
)

// Config holds the timeouts for failure detection. A node is silent while the leader
// receives no heartbeat from it.
type Config struct {
	// Self is the leader's own node name. That node is never suspected. There is no default.
	Self string
	// Heartbeat is the interval between heartbeats, and between probes of a silent node. The
	// default is 1s.
	Heartbeat time.Duration
	// ProbeAfter is how long a node may be silent before a second node is asked to probe it. The default
	// is 2.5s.
	ProbeAfter time.Duration
	// Suspect is how long a node may be silent before it becomes Suspect and its endpoints are no
	// longer ready. The default is 3s.
	Suspect time.Duration
	// Down is how long a node may be silent before it becomes Down and its replicas are
	// rescheduled, provided that a second node cannot reach it either. The default is 6s.
	Down time.Duration
	// DownUnanswered is a shorter alternative to the Down timeout. It applies if the machine
	// neither accepts nor refuses the leader's connections; see Monitor.RecordUnanswered. The
	// default is 3.5s. DownUnanswered must exceed ProbeAfter by at least one heartbeat interval, so
	// that all nodes that failed together are in doubt before the first of them becomes Down.
	DownUnanswered time.Duration
	// DownUnconfirmed is how long a node may be silent before it becomes Down if there is no second
	// node to probe it. The default is 10s.
	DownUnconfirmed time.Duration
	// MinSilence returns how long a node must be silent before it becomes Down, even if one of the
	// three timeouts above has passed. It lets a node survive a brief stall. If it is nil, only
	// those timeouts apply.
	MinSilence func(node string) time.Duration
	// TransferAfter is how long a node may be silent while a second node still reaches it. After
	// that, the leader transfers leadership to the second node. The default is 15s.
	TransferAfter time.Duration
	// Restart is how long a node may be silent after it announced a shutdown or joined. It must be
	// long enough for an upgrade. The default is 60s.
	Restart time.Duration
	// MassPause is how long rescheduling is paused after many nodes went down at once, which
	// suggests a network failure. The default is 60s.
	MassPause time.Duration
	// ClockWarning is the clock offset above which a node's status shows a warning. The default is
	// 5s.
	ClockWarning time.Duration
}

// DefaultConfig returns the defaults, without Self.
func DefaultConfig() Config {
	return Config{
		Heartbeat:       time.Second,
		ProbeAfter:      2500 * time.Millisecond,
		Suspect:         3 * time.Second,
		Down:            6 * time.Second,
		DownUnanswered:  3500 * time.Millisecond,
		DownUnconfirmed: 10 * time.Second,
		TransferAfter:   15 * time.Second,
		Restart:         60 * time.Second,
		MassPause:       60 * time.Second,
		ClockWarning:    5 * time.Second,
	}
}

// Validate returns an error if the configuration is incomplete or inconsistent.
func (c Config) Validate() error {
	switch {
	case c.Self == "":
		return errors.New("liveness: the leader's name is not set")
	case c.Heartbeat <= 0 || c.ProbeAfter <= c.Heartbeat || c.Suspect < c.ProbeAfter ||
		c.DownUnanswered <= c.Suspect || c.Down < c.DownUnanswered || c.DownUnconfirmed < c.Down:
		return fmt.Errorf("liveness: timeouts must satisfy 0 < Heartbeat < ProbeAfter <= Suspect < DownUnanswered <= Down <= DownUnconfirmed, but are %s, %s, %s, %s, %s, %s",
			c.Heartbeat, c.ProbeAfter, c.Suspect, c.DownUnanswered, c.Down, c.DownUnconfirmed)
	case c.DownUnanswered < c.ProbeAfter+c.Heartbeat:
		return fmt.Errorf("liveness: DownUnanswered (%s) must be at least ProbeAfter (%s) plus Heartbeat (%s)", c.DownUnanswered, c.ProbeAfter, c.Heartbeat)
	case c.TransferAfter < c.Down:
		return fmt.Errorf("liveness: TransferAfter (%s) must be at least Down (%s)", c.TransferAfter, c.Down)
	case c.Restart <= 0 || c.MassPause <= 0 || c.ClockWarning <= 0:
		return fmt.Errorf("liveness: Restart (%s), MassPause (%s) and ClockWarning (%s) must be positive", c.Restart, c.MassPause, c.ClockWarning)
	}
	return nil
}

// Monitor is the leader's failure detector. It derives the state of each node from heartbeats and
// probes.
//
// The leader creates one Monitor per raft term and uses it from a single goroutine. The leader
// calls RecordHeartbeat and RecordProbe as messages arrive. It calls Assess after each message, and
// at Assessment.NextAt. Monitor performs no I/O and never reads the clock. Pass times with a
// monotonic reading, so that steps of the leader's wall clock have no effect.
//
// A node that has sent no heartbeat in this term is considered silent since the term began, so that
// no node is suspected before it has had time to find the new leader.
type Monitor struct {
	config Config
	start  time.Time
	// resumedAt is when this process was last found to have been paused. The process could not
	// receive heartbeats during the pause, so no node is considered silent before this time.
	resumedAt time.Time
	// next is the last Assessment.NextAt.
	next time.Time
	// assessed is set once Assess has run.
	assessed      bool
	nodes         map[string]*trackedNode
	massLossUntil time.Time
}

// trackedNode holds the liveness data of one node.
type trackedNode struct {
	// member is set once Assess has seen the node in the member table.
	member bool
	// createIndex is the CreateIndex of the node's record. It changes when another machine takes
	// the node's name.
	createIndex  uint64
	trackedSince time.Time // when tracking began
	heartbeatAt  time.Time // time of the last heartbeat; zero if there was none in this term
	heartbeat    Heartbeat
	// clockOffset is how far the node's clock was ahead of the leader's at the last heartbeat.
	clockOffset time.Duration
	// formerInstance is the Heartbeat.Instance before the current one, and clonedAt is when it last returned.
	formerInstance uint32
	clonedAt       time.Time
	// excusedUntil is the time until which the node may be silent.
	excusedUntil time.Time
	// probeRequestedAt is when the last probe was requested, and prober is the node that was asked.
	probeRequestedAt time.Time
	prober           string
	// probe is the latest probe result since the node fell silent, or nil.
	probe *probeResult
	// unansweredAt is the time of the last call to RecordUnanswered since the node fell silent, or
	// zero.
	unansweredAt time.Time
	// downSince is when the node became Down, or zero if it is not Down.
	downSince time.Time
	// clockWarning is the node's clock warning, or "".
	clockWarning string
	// reportedOffset is the clock offset that the warning states.
	reportedOffset time.Duration
	// stableOffset is the node's clock offset at the time stableSince. Since then, the offset has
	// stayed within Config.ClockWarning of this value.
	stableOffset time.Duration
	stableSince  time.Time
}

// probeResult is the result of a second node's probe of a silent node.
type probeResult struct {
	by        string
	reachable bool
	at        time.Time
}

// NewMonitor returns a failure detector for a raft term that begins at the given time.
func NewMonitor(config Config, start time.Time) (*Monitor, error) {
	if err := config.Validate(); err != nil {
		return nil, err
	}
	return &Monitor{config: config, start: start, resumedAt: start, nodes: map[string]*trackedNode{}}, nil
}

// A node whose heartbeats alternate between two processes has the fault faultCloned, until they have not done so
// for clonedFor.
const (
	faultCloned = "two machines run as this node, and use the same address: switch the copy off; see \"A machine is cloned\" in docs/operate/machines.md"
	clonedFor   = time.Minute
)

// RecordHeartbeat records a heartbeat that arrived at the given time. The caller must have
// authenticated the sender as hb.Node. The leader must pass its own heartbeats too.
func (m *Monitor) RecordHeartbeat(hb Heartbeat, at time.Time) {
	tracked := m.nodes[hb.Node]
	if tracked == nil {
		tracked = &trackedNode{trackedSince: at, stableSince: at}
		m.nodes[hb.Node] = tracked
	}
	if hb.Mesh != nil {
		mesh := *hb.Mesh // do not modify the caller's value
		mesh.KeepPeers(tracked.heartbeat.Mesh)
		hb.Mesh = &mesh
	}
	if before := tracked.heartbeat.Instance; hb.Instance != before {
		if hb.Instance != 0 && hb.Instance == tracked.formerInstance && !tracked.heartbeat.Stopping {
			tracked.clonedAt = at // a process that has ended does not return
		}
		tracked.formerInstance = before
	}
	if !tracked.clonedAt.IsZero() && at.Sub(tracked.clonedAt) < clonedFor {
		hb.Fault = faultCloned
	}
	tracked.heartbeatAt, tracked.heartbeat, tracked.clockOffset = at, hb, hb.SentAt.Sub(at)
	tracked.probeRequestedAt, tracked.probe, tracked.unansweredAt, tracked.excusedUntil = time.Time{}, nil, time.Time{}, time.Time{}
	if hb.Stopping {
		tracked.excusedUntil = at.Add(m.config.Restart)
	}
}

// RecordProbe records the result of a Probe. The parameter node is the silent node, and the
// parameter by is the node that probed it. RecordProbe ignores a result that was not requested, or
// that arrives after the silent node has sent a new heartbeat.
func (m *Monitor) RecordProbe(node, by string, reachable bool, at time.Time) {
	tracked := m.nodes[node]
	if tracked == nil || tracked.probeRequestedAt.IsZero() || by == node || by == m.config.Self || by == "" {
		return
	}
	tracked.probe = &probeResult{by: by, reachable: reachable, at: at}
}

// RecordUnanswered records that the leader's own connection attempt, made alongside a Probe, was
// neither accepted nor refused. This suggests that the machine is gone: the kernel of a running
// machine would respond even if jacod were not running.
func (m *Monitor) RecordUnanswered(node string, at time.Time) {
	if tracked := m.nodes[node]; tracked != nil && !tracked.probeRequestedAt.IsZero() {
		tracked.unansweredAt = at
	}
}

// PartitionedNode finds a member that has been silent for at least Config.TransferAfter although a second
// node reaches it. It returns the names of the silent member and of the second node, or two empty
// strings. It considers the members of the last Assess call.
func (m *Monitor) PartitionedNode(at time.Time) (node, by string) {
	for name, tracked := range m.nodes {
		if tracked.probe != nil && tracked.probe.reachable && at.Sub(tracked.probe.at) < m.config.Suspect &&
			at.Sub(m.silentSince(tracked)) >= m.config.TransferAfter && (node == "" || name < node) {
			node, by = name, tracked.probe.by
		}
	}
	return node, by
}

// LastHeartbeats returns the latest heartbeat of each node that has sent any in this term.
func (m *Monitor) LastHeartbeats(at time.Time) map[string]LastHeartbeat {
	out := make(map[string]LastHeartbeat, len(m.nodes))
	for name, tracked := range m.nodes {
		if !tracked.heartbeatAt.IsZero() {
			out[name] = LastHeartbeat{Heartbeat: tracked.heartbeat, Age: max(0, at.Sub(tracked.heartbeatAt)), ClockOffset: tracked.clockOffset}
		}
	}
	return out
}

// hasRecentHeartbeat reports whether the node's last heartbeat is younger than the given limit.
func (m *Monitor) hasRecentHeartbeat(tracked *trackedNode, at time.Time, limit time.Duration) bool {
	return !tracked.heartbeatAt.IsZero() && at.Sub(tracked.heartbeatAt) < limit
}

// silentSince returns the time from which the node's silence is measured.
func (m *Monitor) silentSince(tracked *trackedNode) time.Time {
	since := tracked.trackedSince
	for _, t := range []time.Time{tracked.heartbeatAt, m.resumedAt} {
		if t.After(since) {
			since = t
		}
	}
	return since
}
