package histories

import (
	"context"
	"errors"
	"time"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/agent/agenttest"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/scheduler"
)

// node is jacod on a machine: its persistent data and, while it runs, its process.
type node struct {
	*machine
	powered bool
	online  bool // connected to the other nodes
	joins   bool // should join the cluster
	silent  int  // seconds since the leader's last contact

	// Persistent data, which a wipe deletes.
	member   *formed // nil if the node belongs to no cluster
	snapshot *cluster.Snapshot
	changed  chan struct{}
	view     *verified.View
	viewed   chan struct{}

	process context.Context // nil while jacod is not running
	kill    context.CancelFunc
	ready   chan struct{} // closed once the process has a current state
	current bool
	follows bool // a log delivery is pending
	judges  bool // a claim verification is pending
}

// forgetLocked wipes the data of jacod.
func (n *node) forgetLocked() {
	n.member, n.snapshot, n.view, n.current = nil, nil, nil, false
}

// becomeLocked makes the node a member of the current cluster and restarts its process.
func (n *node) becomeLocked() {
	w := n.w
	n.stopLocked()
	n.member, n.snapshot, n.view, n.silent = w.cluster, w.cluster.state.Read(), w.cluster.views[len(w.cluster.views)-1], 0
	w.cluster.joined[n.machine] = w.cluster.index
	n.startLocked()
}

// startLocked starts the process.
func (n *node) startLocked() {
	if n.member == nil || n.process != nil || !n.powered {
		return
	}
	n.process, n.kill = context.WithCancel(n.w.ctx)
	n.ready, n.current, n.follows, n.judges = make(chan struct{}), false, false, false
	n.changed, n.viewed = make(chan struct{}), make(chan struct{})
	deps := agenttest.Deps()
	deps.Engine, deps.Ready = &process{n.machine, n.process}, n.ready
	deps.State, deps.Views, deps.Reporter = agentState{n}, nodeViews{n}, reporter{n}
	deps.Gate, deps.Traffic, deps.Keys = openGate{}, noTraffic{}, noKeys{}
	deps.Misbehaviour = func(e cluster.Event) {
		n.w.mu.Lock()
		defer n.w.mu.Unlock()
		n.w.say(n.name, "accuses the leader: ", e.Replica, " ", e.Message)
	}
	a, err := agent.New(deps, agent.DefaultConfig(n.name, n.member.id))
	if err != nil {
		n.w.fail("an agent: %v", err)
		return
	}
	ctx := n.process
	n.w.running.Go(func() { _ = a.Run(ctx) }) // returns only when ctx is done
	n.followLocked()
}

// stopLocked kills the process. Containers keep running.
func (n *node) stopLocked() {
	if n.process == nil {
		return
	}
	n.kill()
	n.process, n.current = nil, false
	if n.w.leader == n {
		n.w.retireLocked()
	}
}

// aliveLocked reports whether the node is running, connected and a member of the current cluster.
func (n *node) aliveLocked() bool {
	if n.process == nil || !n.online || n.member != n.w.cluster {
		return false
	}
	_, is := n.w.cluster.state.Read().Node(n.name)
	return is
}

// followLocked schedules a delivery of the log to the node. The delay is short, except during a
// fault period.
func (n *node) followLocked() {
	if n.follows || !n.aliveLocked() {
		return
	}
	n.follows = true
	process := n.process
	slow, _ := n.w.fate(n.name + "log")
	time.AfterFunc(3*time.Millisecond+slow/8, func() {
		n.w.mu.Lock()
		defer n.w.mu.Unlock()
		if n.process == process {
			n.follows = false
			if n.aliveLocked() {
				n.catchUpLocked()
			}
		}
	})
}

// catchUpLocked gives the node the current state, and schedules the verification of any new claim.
func (n *node) catchUpLocked() {
	n.snapshot = n.member.state.Read()
	close(n.changed)
	n.changed = make(chan struct{})
	if !n.current {
		n.current = true
		close(n.ready)
	}
	if claim, any := n.snapshot.LastClaim(); !any || claim.Number <= n.view.Claim || n.judges {
		return
	}
	n.judges = true
	process := n.process
	slow, _ := n.w.fate(n.name + "claim")
	time.AfterFunc(5*time.Millisecond+slow/8, func() {
		n.w.mu.Lock()
		defer n.w.mu.Unlock()
		if n.process == process {
			claim, _ := n.snapshot.LastClaim()
			n.judges, n.view = false, n.member.views[min(int(claim.Number), len(n.member.views)-1)]
			close(n.viewed)
			n.viewed = make(chan struct{})
		}
	})
}

var errNoLeader = errors.New("nobody leads")

// propose submits a command to the leader. The command may still be applied after ctx is canceled.
func (n *node) propose(ctx context.Context, command cluster.Command) error {
	n.w.mu.Lock()
	process, member := n.process, n.member
	slow, _ := n.w.fate(n.name + string(command.Kind()))
	n.w.mu.Unlock()
	reply := make(chan error, 1)
	time.AfterFunc(2*time.Millisecond+slow/8, func() {
		n.w.mu.Lock()
		defer n.w.mu.Unlock()
		if !n.online || member != n.w.cluster || n.w.leader == nil || !n.w.leader.aliveLocked() {
			reply <- errNoLeader
			return
		}
		err := n.w.apply(n.name, command)
		if n.process == process && process != nil {
			n.catchUpLocked()
		}
		reply <- err
	})
	select {
	case <-ctx.Done():
		return ctx.Err()
	case err := <-reply:
		return err
	}
}

// agentState gives an agent access to its node's state.
type agentState struct{ n *node }

func (s agentState) Read() agent.Snapshot {
	s.n.w.mu.Lock()
	defer s.n.w.mu.Unlock()
	return s.n.stateLocked()
}

func (s agentState) Changed() <-chan struct{} { return plannerState(s).Changed() }

// stateLocked returns the node's copy of the state. A wiped node has none, so its exiting process
// gets the cluster's state instead.
func (n *node) stateLocked() *cluster.Snapshot {
	if n.snapshot == nil {
		return n.w.cluster.state.Read()
	}
	return n.snapshot
}

// plannerState gives a scheduler access to its node's state.
type plannerState struct{ n *node }

var _ scheduler.State = plannerState{}

func (s plannerState) Read() *cluster.Snapshot {
	s.n.w.mu.Lock()
	defer s.n.w.mu.Unlock()
	return s.n.stateLocked()
}

func (s plannerState) Changed() <-chan struct{} {
	s.n.w.mu.Lock()
	defer s.n.w.mu.Unlock()
	return s.n.changed
}

// nodeViews provides the view that a node has accepted.
type nodeViews struct{ n *node }

func (v nodeViews) View() *verified.View {
	v.n.w.mu.Lock()
	defer v.n.w.mu.Unlock()
	return v.n.view
}

func (v nodeViews) Changed() <-chan struct{} {
	v.n.w.mu.Lock()
	defer v.n.w.mu.Unlock()
	return v.n.viewed
}

// proposer submits the scheduler's plans.
type proposer struct{ n *node }

func (p proposer) Propose(ctx context.Context, command cluster.Command) error {
	if _, ok := command.(*cluster.ApplyPlan); !ok {
		return nil // nothing depends on events
	}
	return p.n.propose(ctx, command)
}

// reporter submits an agent's reports.
type reporter struct{ n *node }

func (r reporter) Report(ctx context.Context, report *cluster.ReportReplicas) error {
	return r.n.propose(ctx, report)
}

func (reporter) Backup(context.Context, *cluster.ReportBackup) error             { return nil }
func (reporter) Copy(context.Context, *cluster.ReportCopy) error                 { return nil }
func (reporter) BackupResult(context.Context, *cluster.ReportBackupResult) error { return nil }
func (reporter) BackupList(context.Context, *cluster.ReportBackupList) error     { return nil }
func (reporter) BackupChoice(context.Context, *cluster.ReportBackupChoice) error { return nil }

func (reporter) Fencing(context.Context, *cluster.ReportFencing) error { return nil }

func (r reporter) Volumes(ctx context.Context, report *cluster.ReportVolumes) error {
	return r.n.propose(ctx, report)
}

func (reporter) Record(context.Context, []cluster.Event) error     { return nil }
func (reporter) NodeState(context.Context, agent.NodeStatus) error { return nil }

// These stubs replace networks, traffic and secrets, which the histories do not use.
type (
	openGate  struct{}
	noTraffic struct{}
	noKeys    struct{}
)

func (openGate) Await(context.Context, []string) (map[string][]agent.Bridge, error) { return nil, nil }
func (noTraffic) Release(context.Context, liveness.ReleaseRequest) error            { return nil }
func (noKeys) Decrypt(context.Context, string) ([]byte, error)                      { return nil, errors.New("no key") }

func (noKeys) Key(context.Context, string) (agent.Key, error) {
	return nil, errors.New("there are no keys")
}
