package status

import (
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// correctPhase replaces the phase and reason that status shows for a running replica if the replica
// cannot serve its clients, because its node has an outage or a routed port is closed.
func correctPhase(in Input, r *cluster.Replica, shown *Replica) {
	if !shown.Phase.Live() {
		return
	}
	if n, known := in.Snapshot.Node(r.Node); known && n.Outage() != "" {
		shown.Phase, shown.Code, shown.Reason = cluster.Unknown, OutageCode(&n), n.Outage()
		return
	}
	if in.Soft.Unchecked && r.Node == in.Soft.Node {
		shown.Phase, shown.Code, shown.Reason = cluster.Unknown, CodeNoLeader, uncheckedReason(in)
		return
	}
	port := closedPort(in, r)
	if port == 0 || r.Phase == cluster.Unhealthy {
		return
	}
	shown.Phase, shown.Code, shown.Reason = cluster.Running, CodePortClosed, r.Ports.Describe(port)
	if r.Ports.Dropped.Has(port) {
		shown.Phase = cluster.Unhealthy
	}
}

// outageOf returns the outage of the named node, or ""; see cluster.Node.Outage.
func outageOf(s *cluster.Snapshot, name string) string {
	if n, known := s.Node(name); known {
		return n.Outage()
	}
	return ""
}

// closedPort returns a routed port on which r refuses connections, or 0.
func closedPort(in Input, r *cluster.Replica) uint16 {
	if r.Ports.Closed == "" || in.View == nil {
		return 0
	}
	return verified.ScheduledView(in.Snapshot, in.View).Deployments[r.Deployment].ClosedPort(r)
}

// Restarts describes how often a replica was restarted.
type Restarts struct {
	Count    int       `json:"count"`
	Since    time.Time `json:"since"` // when the exit that caused the first restart was recorded
	Reason   string    `json:"reason"`
	Code     Code      `json:"code,omitempty"`
	ExitCode int       `json:"exit_code"` // ExitCode and Reason describe the most recent exit
	OOMKills int       `json:"oom_kills"` // the restarts that followed an out-of-memory kill
}

func restartStatus(r cluster.Restarts) *Restarts {
	if r.Count == 0 {
		return nil
	}
	return &Restarts{Count: r.Count, Since: r.Since, Reason: r.Reason, Code: codeIf(r.Reason, restartsCode(&r)), ExitCode: r.ExitCode, OOMKills: r.OOMKills}
}

// countRestarts sets the restart totals of s from the newest replica in each slot. The replicas must
// be sorted by slot and serial.
func (s *Service) countRestarts(replicas []cluster.Replica, spec *desired.Service, record *cluster.Service, now time.Time) {
	for i := range replicas {
		r := &replicas[i]
		if i+1 < len(replicas) && replicas[i+1].Slot == r.Slot {
			continue
		}
		s.Restarts += r.Restarts.Count
		s.OOMKills += r.Restarts.OOMKills
		if r.Code() == cluster.ReplicaOutOfMemory {
			s.OOMKills++
		}
		abandoned := r.Phase.Final() && record.Code() == cluster.ServiceGaveUp
		// A replica of another spec, such as a spec that was rolled back, is not restarted.
		superseded := spec != nil && r.SpecHash != spec.SpecHash
		if _, looping := r.CrashLoop(now); looping && !abandoned && !superseded && !r.Completed(spec) {
			s.CrashLoop = true
		}
	}
}
