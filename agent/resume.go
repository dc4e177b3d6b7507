package agent

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// Normally the leader replaces a replica whose container has ended. Without a leader, the node resumes the replica:
// it gives the same replica a new container. That container gets the addresses of the old one, because the other
// nodes cannot learn new addresses. The replica keeps its outcome until the new container runs, so a leader that
// returns earlier replaces it as usual.

// Isolation reports whether this node has to work without a leader. It is safe for concurrent use.
type Isolation interface {
	// Alone reports whether no leader can exist, and the state is the newest that this node has had.
	Alone() bool
	// Changed returns a channel that is closed when the result of Alone changes.
	Changed() <-chan struct{}
}

// LocalReports describes the replicas whose containers differ from the cluster state. Without a leader, the state
// cannot record those differences.
func (a *Agent) LocalReports() []cluster.ReplicaReport {
	if reports := a.local.Load(); reports != nil {
		return *reports
	}
	return nil
}

// resumption is the part of a replica's memory that decides when the replica is resumed.
type resumption struct {
	began    bool          // the agent has tried to resume the replica
	attempts int           // continues Replica.Attempt, once began is set
	endedAt  time.Time     // when the replica's outcome was recorded
	ranFor   time.Duration // how long its container had run by then
}

// next applies a restart policy to a replica's outcome, like the scheduler. It returns the attempt count and the
// start time of the next container, or false if the policy allows none.
func (m resumption) next(r cluster.Replica, policy desired.Restart, o *outcome) (attempts int, at time.Time, allowed bool) {
	attempts = r.Attempt
	if m.began {
		attempts = m.attempts
	}
	blameless := o.blameless || o.code == cluster.ReplicaShutdown || o.event == cluster.EventDriftCorrected
	delay := policy.Delay
	switch {
	case blameless:
		delay = 0
	case m.ranFor >= cluster.AttemptResetDelay, policy.Window > 0 && m.ranFor >= policy.Window:
		attempts = 0
	default:
		delay = cmp.Or(delay, cluster.RestartBackoff(attempts))
		attempts++
	}
	completed := policy.Condition == desired.RestartOnFailure && o.succeeded
	exhausted := policy.MaxAttempts > 0 && attempts > policy.MaxAttempts
	return attempts, m.endedAt.Add(delay), policy.Condition != desired.RestartNone && !completed && !exhausted
}

// planResume plans a new container for a replica that has an outcome. It returns false if the replica is not
// resumed. The start has the usual checks, such as fencing and the one-writer rule.
func (d *differ) planResume(r cluster.Replica, c *engine.Container) bool {
	m := d.memory[r.ID]
	if m.busy == actStart && m.resumed.began && !r.Stop {
		return true // the result decides whether the outcome still holds
	}
	if !d.alone || r.Stop || m.outcome.phase != cluster.Failed || m.events.fenced {
		return false
	}
	s, _ := specOf(d.view, r)
	hasRun := r.Phase.Live() || m.resumed.began || c != nil && !c.StartedAt.IsZero()
	if s == nil || s.Job || !hasRun || d.superseded(r) != "" {
		return false
	}
	attempts, at, allowed := m.resumed.next(r, s.Restart, m.outcome)
	runs := c != nil && (c.Status == engine.StatusRunning || c.Status == engine.StatusPaused)
	switch planned := len(d.plan.actions); {
	case !allowed, runs && d.lostSharedNetwork(c) == "": // a manually changed container is better than none
		return false
	case runs:
		d.addAction(action{kind: actRemove, key: r.ID, container: c, view: d.view, why: "its shared network is gone"})
	case d.now.Before(at):
		d.wakeAt(at)
	default:
		if d.planStart(r, c); len(d.plan.actions) > planned {
			d.plan.actions[planned].resumes, d.plan.actions[planned].attempts = true, attempts
		}
	}
	return true
}

// diffStale is diff for a node that has had no leader since jacod started. The state may lack its last entries, so
// the plan covers only the replicas that should run and have had a container here.
func diffStale(in *input) *plan {
	d, _ := newDiffer(in)
	for _, r := range in.assigned {
		s, _ := specOf(d.view, r)
		if s == nil || s.Job || cluster.IsExecService(r.Service) || !r.Phase.Live() || r.Stop {
			continue
		}
		if m := d.memory[r.ID]; d.own[r.ID] != nil || m.outcome != nil || m.resumed.began {
			d.planReplica(r)
		}
		d.addLocalReport(r)
	}
	return d.plan
}

// addLocalReport adds the state of a replica's container to the plan; see Agent.LocalReports.
func (d *differ) addLocalReport(r cluster.Replica) {
	m, c := d.memory[r.ID], d.own[r.ID]
	rep := cluster.ReplicaReport{ID: r.ID, Phase: cluster.Failed, Reason: "the container is not running", ExitCode: exitInterrupted}
	switch {
	case !shouldRun(&r), m.frozen:
		return
	case c != nil && c.Status == engine.StatusRunning:
		rep = d.runningReport(r, c)
		rep.Ports = d.planPortChecks(r, c, rep.Addresses)
		if c.ID == r.ContainerID && !changesRecord(r, rep) {
			return
		}
	case m.outcome != nil:
		if rep = d.outcomeReport(r, c, *m.outcome); m.failed == actStart {
			rep.Reason = cluster.JoinReasons(rep.Reason, m.lastError)
		}
	case !r.Phase.Live():
		return
	}
	d.plan.local = append(d.plan.local, rep)
}

// keepAddresses limits each mesh network to the bridge that has a replica's recorded address. It also returns those
// addresses by bridge. A network without a recorded address keeps all its bridges.
func keepAddresses(open map[string][]Bridge, recorded map[string]netip.Addr) (map[string][]Bridge, map[string]netip.Addr) {
	kept, addresses := map[string][]Bridge{}, map[string]netip.Addr{}
	for network, bridges := range open {
		kept[network] = bridges
		for _, b := range bridges {
			if b.Subnet.Contains(recorded[network]) {
				kept[network], addresses[b.Network] = []Bridge{b}, recorded[network]
			}
		}
	}
	return kept, addresses
}
