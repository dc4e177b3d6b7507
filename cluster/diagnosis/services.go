package diagnosis

import (
	"cmp"
	"slices"
	"sort"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

func serviceStatuses(in Input, deployment string, specs map[string]*desired.Service, replicas []cluster.Replica) []status.Service {
	byService := map[string][]cluster.Replica{}
	for name := range specs {
		byService[name] = nil
	}
	for _, r := range replicas {
		if !cluster.IsExecService(r.Service) { // Deployment.Actions has the one-off commands
			byService[r.Service] = append(byService[r.Service], r)
		}
	}
	out := make([]status.Service, 0, len(byService))
	for name, list := range byService {
		out = append(out, serviceStatus(in, deployment, name, specs[name], list))
	}
	sort.Slice(out, func(i, j int) bool { return out[i].Name < out[j].Name })
	return out
}

func serviceStatus(in Input, deployment, name string, spec *desired.Service,
	replicas []cluster.Replica) status.Service {
	s := status.Service{Name: name, Replicas: []status.Replica{}}
	record, found := in.Snapshot.Service(deployment, name)
	if found {
		s.Rollout, s.Code, s.Reason = rolloutStatus(viewOfRollout(in, &record), &record, spec)
	}
	if s.Code == status.CodeFinished && record.Rollout.CanaryNote() != "" {
		s.CanaryNote, s.Reason, s.Code = s.Reason, "", ""
	}
	if spec != nil {
		s.Mode, s.Image, s.Desired = string(spec.Mode), spec.Container.Image, spec.Replicas
		setLimits(&s, &spec.Container.Resources)
		if spec.Mode == desired.Global {
			s.Desired = countSlots(replicas)
		}
		if spec.Triggered() {
			s.Desired = 0 // runs only on a schedule or on request
		}
	}
	sort.Slice(replicas, func(i, j int) bool {
		if replicas[i].Slot != replicas[j].Slot {
			return replicas[i].Slot < replicas[j].Slot
		}
		return replicas[i].Serial < replicas[j].Serial
	})
	replicas = lastRunOnly(spec, replicas)
	countRestarts(&s, replicas, spec, &record, in.Now)
	for i := range replicas {
		r := &replicas[i]
		current := spec != nil && r.SpecHash == spec.SpecHash
		own, _ := in.View.Spec(deployment, name, r.SpecHash)
		switch {
		case !r.Due.IsZero():
		case current && r.Completed(own):
			s.Healthy++
			s.Updated++
		// The last reports from a node with an outage are stale. The scheduler ignores them too.
		case r.Phase.Live() && !r.Stop && outageOf(in.Snapshot, r.Node) == "":
			s.Running++
			if current {
				s.Updated++
			}
			if r.Serving(own) && closedPort(in, r) == 0 {
				s.Healthy++
			}
		}
		if current && r.ImageDigest != "" {
			s.Digest = r.ImageDigest
		}
		if r.Phase != cluster.Lost || !hasLiveReplacement(replicas[i+1:], r.Slot) {
			document := replicaStatus(r, own)
			correctPhase(in, r, &document)
			if move := record.Rollout.DescribeMove(r); document.Reason == "" && move != "" {
				document.Code, document.Reason = status.CodeMoving, move
			}
			s.Replicas = append(s.Replicas, document)
		}
	}
	return s
}

// rolloutStatus returns the rollout state and reason to show for a service. spec is the service's
// current spec, or nil if the service was removed or its spec is unknown.
func rolloutStatus(view *verified.View, record *cluster.Service, spec *desired.Service) (state cluster.RolloutState, code status.Code, reason string) {
	var accepted *verified.Accepted
	if view != nil {
		accepted = view.Deployments[record.Deployment]
	}
	ro := &record.Rollout
	switch {
	case spec == nil && view != nil && (accepted == nil || accepted.Desired != nil):
		return cluster.RolloutNone, status.CodeRemoving, "the service is being removed"
	case spec != nil && spec.SpecHash != ro.SpecHash:
		// The recorded rollout is for an earlier spec. The scheduler has not started on this spec
		// yet.
		return cluster.RolloutNone, codeIf(record.Reason, status.ServiceCode(record)), record.Reason
	case spec != nil && ro.State == cluster.RolloutPaused && ro.Revision != accepted.RevisionOf(record.Name):
		return cluster.RolloutProgressing, codeIf(record.Reason, status.ServiceCode(record)), record.Reason // a newer revision resumes the rollout
	case record.Reason != "":
		return ro.State, codeIf(record.Reason, status.ServiceCode(record)), record.Reason
	case ro.State == cluster.RolloutPaused:
		return ro.State, codeIf(ro.Reason, status.CodeRolloutPaused), ro.Reason
	case ro.Move() != nil:
		return ro.State, codeIf(ro.Reason, status.CodeMoving), ro.Reason
	case ro.State == cluster.RolloutDone:
		return ro.State, codeIf(ro.Reason, status.CodeFinished), ro.Reason
	}
	return ro.State, codeIf(ro.Reason, status.CodeInProgress), ro.Reason
}

// countSlots returns the number of distinct slots among the replicas. That can be less than the
// number of replicas, because a slot also holds replicas that have ended or are being replaced.
func countSlots(replicas []cluster.Replica) int {
	slots := map[int]bool{}
	for i := range replicas {
		slots[replicas[i].Slot] = true
	}
	return len(slots)
}

// hasLiveReplacement reports whether any of the given replicas is running in the given slot.
func hasLiveReplacement(later []cluster.Replica, slot int) bool {
	return slices.ContainsFunc(later, func(r cluster.Replica) bool { return r.Slot == slot && r.Phase.Live() })
}

// setLimits sets the fields CPULimit and MemoryLimit.
func setLimits(s *status.Service, r *desired.Resources) {
	const defaultCPUPeriod = 100_000 // microseconds
	s.CPULimit, s.MemoryLimit = float64(r.CPULimit)/1e9, r.MemoryLimit
	if r.CPULimit == 0 && r.CPUQuota > 0 {
		s.CPULimit = float64(r.CPUQuota) / float64(cmp.Or(r.CPUPeriod, defaultCPUPeriod))
	}
}
