package verified

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// ActionRevision checks that the deployment is in a state that allows the requested action, and
// returns the value for q.Revision. The parameter tagged lists the accepted revisions whose content
// equals that of the tagged commit. An error explains what to do.
func ActionRevision(s *cluster.Snapshot, v *View, q *cluster.TagRequest, tagged []signing.Hash) (signing.Hash, error) {
	newest := v.Deployments[q.Deployment]
	if newest == nil || newest.Desired == nil {
		return signing.Hash{}, fmt.Errorf("deployment %s is not running: check jaco status, then push a new tag", v.DisplayName(q.Deployment))
	}
	if q.Action() == signing.ActionRetry {
		return newest.Revision, checkRetry(s, newest, tagged, v.TokenOwners[q.Signer].Person)
	}
	a := v.InForce(s.DeploymentStatuses()).Deployments[q.Deployment]
	spec := a.Desired.Service(q.Service)
	switch {
	case spec == nil:
		var names []string
		for i := range a.Desired.Services {
			names = append(names, a.Desired.Services[i].Name)
		}
		return signing.Hash{}, fmt.Errorf("deployment %s has no service named %s (available: %s)", v.DisplayName(q.Deployment), q.Service, strings.Join(names, ", "))
	case q.Action() == signing.ActionRestart && spec.Job:
		return signing.Hash{}, fmt.Errorf("%s/%s is a job and cannot be restarted: see docs/deploy/jobs.md for how to run it again",
			v.DisplayName(q.Deployment), q.Service)
	case q.Action() == signing.ActionRestart:
		return newest.Revision, nil
	}
	revision := a.RevisionOf(q.Service)
	if !slices.Contains(tagged, revision) {
		return signing.Hash{}, fmt.Errorf("%s/%s runs revision %s, whose files differ from those of the tagged commit: tag commit %s instead",
			q.Deployment, q.Service, revision.Short(), revision.Short())
	}
	return revision, nil
}

// checkRetry returns an error unless a tag can retry revision a.
func checkRetry(s *cluster.Snapshot, a *Accepted, tagged []signing.Hash, byPerson bool) error {
	status, _ := s.DeploymentStatus(a.Name)
	switch {
	case !a.RunsEarlierRevision(status) && !HasPausedRollout(s, a):
		return errors.New("the deployment has no revision that was rolled back or paused")
	case a.AwaitsPerson(status) && !byPerson:
		return errors.New("only a person can end this rollback, and the tag's signer is a bot: ask a person to sign the retry")
	case a.State(status) == Withdrawn && !a.AwaitsPerson(status):
		return fmt.Errorf("revision %s was rolled back on request, which a retry cannot undo: %s", a.Revision.Short(), UndoAdvice)
	case !slices.Contains(tagged, a.Revision):
		return fmt.Errorf("the files of the tagged commit differ from those of the failed revision: tag commit %s instead", a.Revision.Short())
	case a.Outdated != nil:
		return fmt.Errorf("the trust policy no longer approves revision %s: %s; follow the advice of jaco status, then push a new tag",
			a.Revision.Short(), a.Outdated.Reason)
	case a.RunsEarlierRevision(status) && !a.CanRetry(status):
		return fmt.Errorf("revision %s changes a volume, and clients may have written data since its rollback: push a commit that changes the deployment instead",
			a.Revision.Short())
	}
	return nil
}

// HasPausedRollout reports whether the rollout of a service of revision a is paused.
func HasPausedRollout(s *cluster.Snapshot, a *Accepted) bool {
	for i := range a.Desired.Services {
		spec := &a.Desired.Services[i]
		if record, _ := s.Service(a.Name, spec.Name); record.Rollout.State == cluster.RolloutPaused && record.Rollout.SpecHash == spec.SpecHash {
			return true
		}
	}
	return false
}

// WaitingRetries returns the newest waiting retry request of each deployment. Call it on the view as
// the node accepted it.
func (v *View) WaitingRetries(requests []cluster.TagRequest, now time.Time) map[string]*cluster.TagRequest {
	var waiting map[string]*cluster.TagRequest
	for i := range requests {
		q := &requests[i]
		if !q.Requests(signing.ActionRetry) || !q.Waits(now) || Overtaken(q, v) || v.Deployments[q.Deployment].Revision != q.Revision {
			continue
		}
		if waiting == nil {
			waiting = map[string]*cluster.TagRequest{}
		}
		waiting[q.Deployment] = q
	}
	return waiting
}

// Overtaken reports whether the deployment was changed or removed after the request was recorded.
// A command, retry or rollback then never begins. New images do not overtake a rollback that
// withdraws settings, and bots do not overtake a rollback with a hold. Pass the view as the node accepted it.
func Overtaken(q *cluster.TagRequest, v *View) bool {
	a := v.Deployments[q.Deployment]
	if a == nil || a.Desired == nil {
		return true
	}
	seen := a // the newest revision when the request was recorded
	for seen != nil && seen.ClaimIndex > q.CreateIndex {
		seen = seen.Previous
	}
	if seen == a || q.RollbackOptions().Hold && a.hasNoPersonSince(seen) {
		return false
	}
	return q.Action() != signing.ActionRollback || !a.keepsSettingsOf(seen, q.Revision)
}

// WhyObsolete returns why a pending request can never start, or "". The parameter s is the status of its deployment, and
// all holds the recorded requests. Call it on the view as the node accepted it.
func (v *View) WhyObsolete(q *cluster.TagRequest, s cluster.DeploymentStatus, all []cluster.TagRequest) string {
	a := v.Deployments[q.Deployment]
	if q.Action() == signing.ActionRestart {
		return ""
	}
	if Overtaken(q, v) {
		return "a commit changed the deployment before the tag took effect"
	}
	running := a
	if a.RunsEarlierRevision(s) {
		running = a.RollbackTarget(s)
	}
	// A retry can redeploy the command's revision, but a request that has failed must not run later.
	isLaterRetry := func(o cluster.TagRequest) bool {
		return o.ID == s.Request && o.Action() == signing.ActionRetry && o.ModifyIndex > q.CreateIndex
	}
	switch {
	case q.Action() == signing.ActionRetry && running != a && !a.CanRetry(s):
		return "revision " + q.Revision.Short() + " was rolled back, and can no longer be retried"
	case q.Action() != signing.ActionExec:
	case running.RevisionOf(q.Service) != q.Revision:
		return "the command is for revision " + q.Revision.Short() + ", which no longer runs"
	case slices.ContainsFunc(all, isLaterRetry):
		return "the deployment was retried before the command started"
	}
	return ""
}

// ReviewCommand returns the command that shows and signs a request. The subject is DEPLOYMENT or DEPLOYMENT/SERVICE.
func ReviewCommand(subject string, action signing.Action) string {
	return "jaco audit review " + subject + " --" + string(action) + " --sign"
}

// The one-off commands of a service run as the replicas of a separate service, which no compose
// file declares. Rollouts, routes and replica limits therefore ignore them.

// ExecSpec returns the spec for a one-off command of service s, which belongs to d. The result keeps
// the name, spec hash and command of s. It returns nil if s is nil.
//
// A volume has one writer (guarantee G9), so the command gets read-only access to the volumes that
// the replicas of s keep for themselves.
func ExecSpec(d *desired.Deployment, s *desired.Service) *desired.Service {
	if s == nil {
		return nil
	}
	e := *s
	e.Mode, e.Replicas, e.Job, e.OnDemand, e.Schedules, e.Timeout = desired.Replicated, 1, true, true, nil, 0
	e.Restart, e.Update, e.Rollback = desired.Restart{Condition: desired.RestartNone}, desired.Update{Order: desired.StopFirst}, nil
	e.DependsOn, e.Placement.MaxReplicasPerNode, e.HealthcheckDefaults = nil, 0, desired.HealthcheckDefaults{}
	c := &e.Container
	c.Ports, c.Labels, c.PostStart, c.PreStop, c.Healthcheck = nil, nil, nil, nil, &desired.Healthcheck{Disable: true}
	c.NodeCheck = nil
	c.SecretFields = desired.SecretFields{Entrypoint: c.SecretFields.Entrypoint} // the request replaces the command
	c.Networks = slices.Clone(c.Networks)
	for i := range c.Networks {
		c.Networks[i].Aliases = nil
	}
	serves := !s.Job && (s.Mode == desired.Global || s.Replicas > 0)
	c.Mounts = slices.Clone(c.Mounts)
	for i := range c.Mounts {
		switch m := &c.Mounts[i]; {
		case !serves:
		case m.Kind == desired.VolumeMount:
			m.ReadOnly = m.ReadOnly || !slices.ContainsFunc(d.Volumes, func(v desired.Volume) bool { return v.Name == m.Volume && v.Shared })
		case m.Kind == desired.BindMount:
			m.ReadOnly = m.ReadOnly || !startsFirst(s)
		}
	}
	return &e
}
