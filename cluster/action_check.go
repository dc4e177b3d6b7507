package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// ActionRevision checks that the deployment is in a state that allows the requested action, and
// returns the value for q.Revision. The parameter tagged lists the accepted revisions whose content
// equals that of the tagged commit. An error explains what to do.
func (s *Snapshot) ActionRevision(v *View, q *RunRequest, tagged []signing.Hash) (signing.Hash, error) {
	newest := v.Deployments[q.Deployment]
	if newest == nil || newest.Desired == nil {
		return signing.Hash{}, fmt.Errorf("deployment %s is not running: check jaco status, then push a new tag", q.Deployment)
	}
	if q.Action() == signing.ActionRetry {
		return newest.Revision, s.checkRetry(newest, tagged)
	}
	a := v.InForce(s.DeploymentStatuses()).Deployments[q.Deployment]
	spec := a.Desired.Service(q.Service)
	switch {
	case spec == nil:
		var names []string
		for i := range a.Desired.Services {
			names = append(names, a.Desired.Services[i].Name)
		}
		return signing.Hash{}, fmt.Errorf("deployment %s has no service named %s (available: %s)", q.Deployment, q.Service, strings.Join(names, ", "))
	case q.Action() == signing.ActionRestart && spec.Job:
		return signing.Hash{}, fmt.Errorf("%s/%s is a job and cannot be restarted: see docs/deploy/jobs.md for how to run it again", q.Deployment, q.Service)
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
func (s *Snapshot) checkRetry(a *Accepted, tagged []signing.Hash) error {
	status, _ := s.DeploymentStatus(a.Name)
	switch {
	case !a.TakenBack(status) && !s.HasPausedRollout(a):
		return fmt.Errorf("deployment %s has no revision that was rolled back or paused", a.Name)
	case !slices.Contains(tagged, a.Revision):
		return fmt.Errorf("the files of the tagged commit differ from those of the failed revision: tag commit %s instead", a.Revision.Short())
	case a.Outdated != nil:
		return fmt.Errorf("the trust policy no longer approves revision %s: %s; follow the advice of jaco status, then push a new tag", a.Revision.Short(), a.Outdated.Reason)
	case a.TakenBack(status) && !a.CanRetry(status):
		return fmt.Errorf("revision %s changes or backs up a volume, and clients may have written data since its rollback: push a commit that changes the deployment instead",
			a.Revision.Short())
	}
	return nil
}

// HasPausedRollout reports whether the rollout of a service of revision a is paused.
func (s *Snapshot) HasPausedRollout(a *Accepted) bool {
	for i := range a.Desired.Services {
		spec := &a.Desired.Services[i]
		if record, _ := s.Service(a.Name, spec.Name); record.Rollout.State == RolloutPaused && record.Rollout.SpecHash == spec.SpecHash {
			return true
		}
	}
	return false
}

// WaitingRetries returns the newest waiting retry request of each deployment. Call it on the view as
// the node accepted it.
func (v *View) WaitingRetries(requests []RunRequest, now time.Time) map[string]*RunRequest {
	var waiting map[string]*RunRequest
	for i := range requests {
		q := &requests[i]
		if !q.Requests(signing.ActionRetry) || !q.Waits(now) || q.Overtaken(v) || v.Deployments[q.Deployment].Revision != q.Revision {
			continue
		}
		if waiting == nil {
			waiting = map[string]*RunRequest{}
		}
		waiting[q.Deployment] = q
	}
	return waiting
}

// CheckApproval returns an error unless the tag approves the command that q requests. The caller
// must also verify the tag's signature and content.
func (q *RunRequest) CheckApproval(tag *signing.RequestTag) error {
	switch {
	case tag.Approves != q.Tag || tag.Time.Before(q.SignedAt.Add(-ClockTolerance)):
		return fmt.Errorf("tag %s is not an approval of the tag %s that was signed at %s", tag.Name, q.Tag, q.SignedAt.UTC().Format(time.RFC3339))
	case tag.Command.Line != q.Command || tag.Command.Timeout != q.Timeout:
		return fmt.Errorf("the command or its time limit differs from that of the tag %s: jaco status prints the approval to push", q.Tag)
	}
	return nil
}
