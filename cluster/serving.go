package cluster

import "github.com/jaco-sh/jaco/desired"

// Serving reports whether the replica is ready for traffic. A Healthy replica is ready. A Running
// replica is ready only if its node reported that it has no healthcheck. The scheduler, status, DNS
// and routes all use this definition. The parameter spec is the replica's spec, or nil if that is
// unknown.
func (r *Replica) Serving(spec *desired.Service) bool {
	switch r.Phase {
	case Healthy:
		return true
	case Running:
		return !r.HealthyAt.IsZero() && !HasHealthcheck(spec)
	default:
		return false
	}
}

// Ending reports whether the replica is about to end, so that it gets no new requests.
func (r *Replica) Ending() bool { return r.Stop || r.Phase == Stopping }

// HasHealthcheck reports whether the spec defines a healthcheck. Even if the result is false, the
// image may define a healthcheck, which only the replica's node can see.
func HasHealthcheck(spec *desired.Service) bool {
	if spec == nil {
		return false
	}
	if spec.Container.NodeCheck != nil {
		return true
	}
	h := spec.Container.Healthcheck
	return h != nil && !h.Disable && len(h.Test) > 0 && h.Test[0] != "NONE"
}

// Succeeded reports whether the replica started and then exited on its own with status 0.
func (r *Replica) Succeeded() bool {
	return r.Phase == Failed && r.ExitCode == 0 && !r.StartedAt.IsZero()
}

// Completed reports whether the replica succeeded, was not asked to stop, and has a restart policy
// that does not replace it. It returns false if spec is nil, which means that the spec is unknown.
func (r *Replica) Completed(spec *desired.Service) bool {
	return spec != nil && !r.Stop && r.Succeeded() && MayComplete(spec)
}

// MayComplete reports whether exit status 0 completes a replica of spec, instead of causing a restart.
// It returns true if spec is nil: the record of a job's run can outlive its spec, while a restarted
// replica's record is removed.
func MayComplete(spec *desired.Service) bool {
	return spec == nil || spec.Restart.Condition != desired.RestartAny && spec.Restart.Condition != ""
}

// ShownPhase returns the phase to display, which is Complete instead of Failed after a successful
// run. The parameter spec is the replica's spec, or nil if that is unknown.
func (r *Replica) ShownPhase(spec *desired.Service) Phase {
	if r.Succeeded() && MayComplete(spec) {
		return Complete
	}
	return r.Phase
}

// LeftAt returns the raft index at which the replica was removed from DNS and routes, or 0 if it
// may still be in them.
func (r *Replica) LeftAt() uint64 {
	switch {
	case r.Phase.Final():
		return r.ModifyIndex // a final replica is never modified again
	case r.Stop:
		return r.StopIndex
	}
	return 0
}

// LastRelease returns the latest raft index at which a replica whose container may still be running
// was removed from DNS and routes. It considers unfinished replicas that are marked to stop, and
// replicas that ended with Drift set.
func (s *Snapshot) LastRelease() uint64 {
	var newest uint64
	replicas().walk(s.tables, func(r *Replica) bool {
		newest = max(newest, r.LeftAt())
		return true
	}, indexed(leavingIndex, leavingKey))
	return newest
}

// leavingIndex is the index of the replicas that LastRelease considers. They all share the
// key leavingKey.
const (
	leavingIndex = "leaving"
	leavingKey   = "-"
)

func leavingIndexKey(r *Replica) string {
	if r.Phase.Final() && r.Drift || r.Stop && !r.Phase.Final() {
		return leavingKey
	}
	return ""
}

// DeploymentsOn returns the names of the deployments that have a non-final replica on a node.
func (s *Snapshot) DeploymentsOn(node string) map[string]bool {
	runs := map[string]bool{}
	for _, r := range s.ReplicasOnNode(node) {
		if !r.Phase.Final() {
			runs[r.Deployment] = true
		}
	}
	return runs
}
