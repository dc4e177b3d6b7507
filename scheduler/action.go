package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// A restart tag raises ReplaceBefore, like a restart for a dependency (dependency_restart.go). A
// retry tag ends a rollback, like new registry credentials (pull_retry.go), and resumes paused
// rollouts. In both cases, an ordinary rollout does the rest.

// indexActions collects the accepted requests for actions that have not expired, oldest first.
func (p *pass) indexActions() {
	if p.in.Preview {
		return
	}
	for i := range p.in.Requests {
		if q := &p.in.Requests[i]; q.Requests(q.Action()) && !p.now.After(q.SignedAt.Add(cluster.RunRequestAge)) {
			p.actions = append(p.actions, q)
		}
	}
}

// indexRequestedRestarts ends the restarts that have finished, and begins those that tags request.
// It must run before indexRestartDependencies.
func (p *pass) indexRequestedRestarts() {
	for _, s := range p.services {
		if s.rec.Request == (cluster.RunID{}) || s.spec == nil {
			continue
		}
		rolling := s.rec.Rollout.State == cluster.RolloutProgressing || s.rec.Rollout.State == cluster.RolloutPaused
		if !rolling && !slices.ContainsFunc(s.replicas, func(r *cluster.Replica) bool { return active(r) && s.outdated(r) }) {
			s.rec.Request = cluster.RunID{}
		}
	}
	for _, q := range p.actions {
		s := p.byKey[cluster.ServiceKey{Deployment: q.Deployment, Service: q.Service}]
		if q.Action() == signing.ActionRestart && q.Waits(p.now) && s != nil && s.canRestart() {
			s.rec.Request, s.rec.ReplaceBefore = q.ID, s.rec.NextSerial
			p.restartRollout(s)
		}
	}
}

// canRestart reports whether s is a service that is neither between two specs nor being rebalanced.
func (s *service) canRestart() bool {
	ro := &s.rec.Rollout
	return s.spec != nil && !s.spec.Job && ro.SpecHash == s.spec.SpecHash && (ro.State != cluster.RolloutProgressing || ro.Move() == nil) &&
		!slices.ContainsFunc(s.replicas, func(r *cluster.Replica) bool { return active(r) && r.SpecHash != ro.SpecHash })
}

// restartRollout begins a new rollout of the current spec, which gives every failed slot another try.
func (p *pass) restartRollout(s *service) {
	s.rec.Rollout = cluster.Rollout{State: cluster.RolloutProgressing, Revision: s.revisionOf(s.spec), SpecHash: s.spec.SpecHash, StartedAt: p.rolloutStartTime()}
}

// retryRequested begins the retries that tags request. It must run before any service is reconciled.
// The rollouts proceed from the next plan on.
func (p *pass) retryRequested() {
	if len(p.actions) == 0 {
		return
	}
	waiting := p.accepted.WaitingRetries(p.in.Requests, p.now)
	for _, name := range slices.Sorted(maps.Keys(waiting)) {
		q, a := waiting[name], p.accepted.Deployments[name]
		st := cluster.DeploymentStatus{Name: name}
		if i := slices.IndexFunc(p.in.Deployments, func(d cluster.DeploymentStatus) bool { return d.Name == name }); i >= 0 {
			st = p.in.Deployments[i]
		}
		if p.in.frozen[name] || a.RolledBack(st) && (!a.CanRetry(st) || !p.readyForRetry(name, q.CreateIndex)) {
			continue
		}
		p.expectStatus(name, &st)
		if a.RolledBack(st) {
			st = a.Retried(st)
		}
		st.Request = q.ID
		p.out.plan.Deployments = append(p.out.plan.Deployments, st)
		p.resumeRollouts(name)
		p.out.events = append(p.out.events, cluster.Event{
			Type: cluster.EventRetried, Deployment: name, Revision: a.Revision,
			Message: fmt.Sprintf("revision %s of %s is retried, as %s requested with the tag %s", a.Revision.Short(), name, q.Signer, q.Tag),
		})
	}
}

// resumeRollouts resumes the paused rollouts of a deployment. It records the services at once, so
// that a plan that reaches its size limit still contains the whole retry.
func (p *pass) resumeRollouts(deployment string) {
	for _, s := range p.services {
		if ro := &s.rec.Rollout; s.key.Deployment == deployment && s.spec != nil && ro.State == cluster.RolloutPaused && ro.SpecHash == s.spec.SpecHash {
			p.restartRollout(s)
			p.out.record(s)
			s.recorded = true
		}
	}
}

// rolloutRequest returns the restart or retry request for which a slot gets a new replica of spec, or
// zero. The replica's node verifies the tag. If the node has rejected a replica, the next replica
// has no request, so that a signer's revocation cannot keep the slot empty.
func (p *pass) rolloutRequest(s *service, sl *slot, spec *desired.Service) cluster.RunID {
	if len(p.actions) == 0 || spec != s.spec || s.rec.Rollout.State != cluster.RolloutProgressing || sl.last != nil && sl.last.Phase == cluster.Rejected {
		return cluster.RunID{}
	}
	before := cmp.Or(sl.old, sl.last)
	for _, q := range slices.Backward(p.actions) {
		restarts := q.ID == s.rec.Request && (before == nil || before.SpecHash == spec.SpecHash)
		retries := q.Action() == signing.ActionRetry && !q.BeganAt.IsZero() && !s.converged && q.Deployment == s.key.Deployment && q.Revision == s.accepted.Revision
		if restarts || retries {
			return q.ID
		}
	}
	return cluster.RunID{}
}

// resumeAdvice returns the end of a message about the paused rollout of s, with the command that
// resumes the rollout. It returns "" if a tag cannot do that.
func (p *pass) resumeAdvice(s *service) string {
	a := p.accepted.Deployments[s.key.Deployment]
	if p.in.Format < cluster.FormatRelease3 || a.Revision != s.accepted.Revision {
		return ""
	}
	return "; to retry it, run: " + status.RetryCommand(p.accepted, a, p.in.Requests)
}
