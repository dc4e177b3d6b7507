package status

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// addProblems puts the problems of a change and of the replicas before those of failing requests. It must run after setHealth.
func addProblems(in Input, st *Status) {
	if in.View == nil {
		return
	}
	for i := range st.Deployments {
		d := &st.Deployments[i]
		change, health := changeProblem(in, &st.Sync, d), healthProblem(in, d)
		if health != nil {
			d.Problems = slices.Insert(d.Problems, 0, *health)
		}
		if change != nil {
			if health == nil { // otherwise the second problem says what runs
				change.Running += describeRunning(d)
			}
			d.Problems = slices.Insert(d.Problems, 0, *change)
		}
	}
}

// changeProblem describes an invalid commit or a missing approval. It returns nil if there is neither.
func changeProblem(in Input, sync *Sync, d *Deployment) *Problem {
	switch d.Sync {
	case AxisInvalid:
		invalid := in.View.Deployments[d.Name].Invalid
		p := &Problem{
			Summary: "commit " + invalid.Revision.Short() + " is invalid", Details: strings.Split(strings.TrimSpace(invalid.Reason), "\n"),
			Steps: []Step{{Text: "Fix this in a new commit. To check it before you push", Command: "jaco status plan"}},
		}
		if invalid.Grantable {
			p.Patchable, p.Steps = true, []Step{{Text: "To add the grant to trust.yaml in your clone", Command: patchCommand(d.DisplayName())}}
		}
		if d.Revision != "" && d.Revision != invalid.Revision.String() {
			p.Running = "Nothing changed. "
		}
		return p
	case AxisAwaitingApproval:
		if p := sync.PendingOf(d.Name); p != nil {
			return &Problem{Summary: fmt.Sprintf("commit %.12s is waiting for approval", p.Revision), Details: []string{p.Reason}, Steps: p.steps()}
		}
	case AxisPolicyOutdated, AxisSuspect:
		p := plainProblem(in.View.Deployments[d.Name].Outdated.Reason)
		if i := slices.IndexFunc(sync.Outdated, func(o Outdated) bool { return o.Deployment == d.Name }); i >= 0 {
			p.Steps = sync.Outdated[i].steps()
		}
		return &p
	case AxisSynced, AxisOutOfSync, AxisHeld:
	}
	return nil
}

// PendingOf returns the waiting change of a deployment, or nil.
func (s *Sync) PendingOf(deployment string) *Pending {
	if i := slices.IndexFunc(s.Pending, func(p Pending) bool { return p.Deployment == deployment }); i >= 0 {
		return &s.Pending[i]
	}
	return nil
}

func (p *Pending) steps() []Step {
	var steps []Step
	if p.NextStep() != "" {
		steps = append(steps, Step{Text: "To approve it", Command: p.NextStep()})
	}
	return append(steps, p.Withdrawal.Steps()...)
}

// ServingPrefix starts the summary of a rollback whose target has all its replicas, and no known fault.
const ServingPrefix = "the previous release is serving; "

// healthProblem describes a rollback, a hold or failing replicas. It returns nil if the deployment is healthy, or makes
// progress without help.
func healthProblem(in Input, d *Deployment) *Problem {
	health := in.Health[d.Name]
	a := in.View.Deployments[d.Name]
	failing := d.Health == HealthDegraded && !d.FailingRequests || d.Health == HealthMissing
	neverValid := a == nil || a.Desired == nil
	var p Problem
	switch {
	case a != nil && a.Removed:
		return nil
	case health.Problem != nil:
		p = *health.Problem
		p.Details, p.Steps = slices.Clone(p.Details), slices.Clone(p.Steps)
		if recorded, _ := in.Snapshot.DeploymentStatus(d.Name); a.State(recorded) == verified.Held && len(d.DataWaits) > 0 {
			p.Details = slices.DeleteFunc(p.Details, func(line string) bool { return line == recorded.Hold.Reason }) // it repeats the verdicts
		}
		p.addVerdicts(d.DataWaits)
	case !failing || d.Reason == "" || neverValid:
		return nil
	case pausedRollout(d) != nil:
		p = pausedProblem(in, a, pausedRollout(d))
	case len(d.DataWaits) > 0:
		p.Summary = "a service is waiting for its data"
		p.addVerdicts(d.DataWaits)
		p.Blocked = slices.ContainsFunc(d.DataWaits, func(v verified.Verdict) bool { return v.Code != verified.DataNodeDown })
		p.Details = withFailover(p.Details, d)
	default:
		p = plainProblem(d.Reason)
		p.Steps = diagnosisSteps(in, d)
		p.Blocked = awaitsUnverifiedBackup(in, d)
	}
	if d.FallbackFault != "" {
		p.Summary = strings.TrimPrefix(p.Summary, ServingPrefix) + ", and clients get errors"
		p.Details = append(p.Details, d.FallbackFault)
	}
	if p.Running == "" {
		p.Running = describeRunning(d)
	}
	return &p
}

// addVerdicts adds the verdicts on a deployment's data, with their remedies.
func (p *Problem) addVerdicts(verdicts []verified.Verdict) {
	for _, v := range verdicts {
		p.Details = append(p.Details, v.Problem)
		// Only the user knows whether the data of another deployment belongs to the service.
		hasSafeRemedy := v.Source == "" && slices.ContainsFunc(v.Remedies, func(r verified.Remedy) bool { return !r.HidesWrites })
		for _, r := range v.Remedies {
			text := r.String()
			if text == "" {
				continue
			}
			if step := (Step{Text: strings.ToUpper(text[:1]) + text[1:]}); r.HidesWrites && hasSafeRemedy {
				p.Alternatives = append(p.Alternatives, step)
			} else if !slices.Contains(p.Steps, step) {
				p.Steps = append(p.Steps, step)
			}
		}
	}
}

// withFailover replaces each problem of a volume whose node is down with the reason of a service that waits for it. That
// reason adds when a failover starts, or why it cannot start.
func withFailover(problems []string, d *Deployment) []string {
	for i, v := range d.DataWaits {
		if v.Code != verified.DataNodeDown || len(v.Remedies) > 0 {
			continue
		}
		for _, s := range d.Services {
			if strings.Contains(s.Reason, v.Problem) {
				problems[i] = s.Reason
			}
		}
	}
	return problems
}

func pausedRollout(d *Deployment) *Service {
	if i := slices.IndexFunc(d.Services, func(s Service) bool { return s.Rollout == cluster.RolloutPaused }); i >= 0 {
		return &d.Services[i]
	}
	return nil
}

func pausedProblem(in Input, a *verified.Accepted, s *Service) Problem {
	p := Problem{
		Summary: s.Name + ": rollout paused", Details: strings.Split(s.Reason, "\n"),
		Steps: []Step{{Text: "To fix it, push a commit that corrects or reverts the change"}},
	}
	recorded, _ := in.Snapshot.DeploymentStatus(a.Name)
	if why := a.WhyNoRollback(recorded); why != "" {
		p.Details = append(p.Details, "It is not rolled back, because "+why)
	}
	if in.Snapshot.Format() >= cluster.FormatRelease3 {
		p.Steps = append(p.Steps, Step{Text: "To retry it", Command: RetryCommand(in.View, a.Name)})
	}
	return p
}

// diagnosisSteps returns the command that shows more about a deployment's failing replicas.
func diagnosisSteps(in Input, d *Deployment) []Step {
	for i := range d.Services {
		s := &d.Services[i]
		for _, r := range s.Replicas {
			switch {
			case r.Node != "" && outageOf(in.Snapshot, r.Node) != "":
				return []Step{{Text: "To see what to do about node " + r.Node, Command: "jaco status nodes"}}
			case r.ContainerID != "" && (r.Phase == cluster.Unhealthy || r.Phase == cluster.Failed || s.CrashLoop):
				return []Step{{Text: "To read its log", Command: "jaco status logs " + d.DisplayName() + "/" + s.Name}}
			}
		}
	}
	return nil
}

// awaitsUnverifiedBackup reports whether before_update holds a deployment because a backup has failed verification.
func awaitsUnverifiedBackup(in Input, d *Deployment) bool {
	return d.Revision != d.Target && slices.ContainsFunc(in.Snapshot.BackupResults(), func(r cluster.BackupResult) bool {
		return r.Deployment == d.Name && hashText(r.Revision) == d.Target && !r.Done() && failedVerification(in.Snapshot, r.DataName)
	})
}

// failedVerification reports whether the last backup of a volume was saved, but has failed verification.
func failedVerification(s *cluster.Snapshot, name cluster.DataName) bool {
	record, _ := s.Backup(name.Deployment, name.Volume)
	return record.Unproved != "" && record.Problem == ""
}

// describeRunning returns the line that says which revision runs, and which of its services lack healthy replicas.
func describeRunning(d *Deployment) string {
	var revisions, lacking []string
	for i := range d.Services {
		s := &d.Services[i]
		for _, r := range s.Replicas {
			if revision := fmt.Sprintf("%.12s", r.Revision); r.Phase.Live() && !slices.Contains(revisions, revision) {
				revisions = append(revisions, revision)
			}
		}
		hasCompleted := slices.ContainsFunc(s.Replicas, func(r Replica) bool { return r.Phase == cluster.Complete })
		if s.Healthy < s.Desired && !hasCompleted {
			lacking = append(lacking, fmt.Sprintf("%s has %d of %d replicas healthy", s.Name, s.Healthy, s.Desired))
		}
	}
	switch {
	case d.Revision != "" && d.Health == HealthHealthy:
		return fmt.Sprintf("Running now: revision %.12s, Healthy", d.Revision)
	case len(revisions) == 0:
		return "Running now: nothing"
	case d.Revision == "":
		return cluster.JoinReasons("Running now: a first rollout that has not finished", cluster.ListNames(lacking))
	case pausedRollout(d) != nil && slices.Contains(revisions, fmt.Sprintf("%.12s", d.Target)) && d.Target != d.Revision:
		return cluster.JoinReasons(fmt.Sprintf("Running now: revision %.12s, in part %.12s", d.Revision, d.Target), cluster.ListNames(lacking))
	case len(lacking) == 0:
		return fmt.Sprintf("Running now: revision %.12s; all services have their replicas", d.Revision)
	}
	return cluster.JoinReasons(fmt.Sprintf("Running now: revision %.12s", d.Revision), cluster.ListNames(lacking))
}
