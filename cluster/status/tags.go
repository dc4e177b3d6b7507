package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// TagState is the progress of the work that a tag requested.
type TagState string

// The states of a tag.
const (
	TagPending TagState = "pending" // the work is queued or in progress
	TagDone    TagState = "done"
	TagFailed  TagState = "failed" // the tag was refused or expired, or its run failed
)

// Tag is the outcome of a run, backup, exec, restart or retry tag.
type Tag struct {
	Tag        string   `json:"tag"`
	Deployment string   `json:"deployment"`
	State      TagState `json:"state"`
	Reason     string   `json:"reason"`
	Code       Code     `json:"code,omitempty"`
}

// tagStatuses lists the pending tags, and the finished tags that are still current, newest first. A
// finished tag is current until the cluster accepts another commit or approval, or records a newer
// tag for the same job, the same action or the same deployment's backups. A refused tag is also
// omitted once its signer has corrected it; see unresolvedRefusals.
func tagStatuses(in Input) []Tag {
	if in.View == nil {
		return nil
	}
	type subject struct {
		deployment, job, service string
		action                   signing.Action
		backup, approval         bool
	}
	var out []Tag
	seen := map[subject]bool{}
	var backups map[string][]BackupRequest // by tag; computed only if a backup tag exists
	all, unresolved := in.Snapshot.TagRequests(), unresolvedRefusals(in)
	for _, q := range slices.Backward(all) {
		if q.Deployment == "" { // the signer has no rights, so the refusal must not fail a wait
			continue
		}
		tag, changed, blocking := Tag{Tag: q.Tag, Deployment: q.Deployment}, q.CreateIndex, true
		approval := q.Action() == signing.ActionExec && strings.Contains(q.Tag, signing.ApprovalSeparator)
		about := subject{q.Deployment, q.Job, q.Service, q.Action(), q.IsBackup(), approval}
		switch {
		case q.Refused != "" && !slices.ContainsFunc(unresolved, func(u cluster.TagRequest) bool { return u.ID == q.ID }):
			seen[about] = true
			continue
		case q.Refused != "":
			tag.State, tag.Reason = TagFailed, "the tag was refused: "+q.Refused
		case approval:
			seen[about] = true
			continue
		case q.Action() != "":
			tag.State, tag.Reason, blocking = actionTagState(in, &q, all)
			changed = q.ModifyIndex // a command can begin long after its request
			approvals := about
			approvals.approval = true
			seen[approvals] = true // a new request supersedes earlier refused approvals
		case q.IsBackup():
			if backups == nil {
				backups = backupRequestsByTag(in)
			}
			tag.State, tag.Reason = backupTagState(in, &q, backups[q.Tag])
		default:
			tag.State, tag.Reason = runTagState(in, &q)
		}
		tag.Code = codeIf(tag.Reason, requestCode(in, &q, tag.State, tag.State == TagPending && !blocking))
		if tag.State == TagPending && blocking || !seen[about] && changed > in.View.ClaimIndex {
			out = append(out, tag)
		}
		seen[about] = true
	}
	return out
}

// runTagState returns the state of the run that an accepted tag requested.
func runTagState(in Input, q *cluster.TagRequest) (TagState, string) {
	if q.Replica == "" {
		switch {
		case !runsOnDemand(in, q):
			return TagFailed, fmt.Sprintf("deployment %s no longer has an on-demand job %s", in.View.DisplayName(q.Deployment), q.Job)
		case q.Waits(in.Now):
			service, _ := in.Snapshot.Service(q.Deployment, q.Job)
			return TagPending, cluster.JoinReasons("the run has not started", service.Reason)
		}
		return TagFailed, fmt.Sprintf("the run did not start within %s", cluster.RunRequestAge)
	}
	r, found := in.Snapshot.Replica(q.Replica)
	if !found {
		return TagDone, "the run has ended, and its record was removed"
	}
	switch run := runStatus(&r); {
	case run.Phase == cluster.Complete:
		return TagDone, ""
	case r.Phase.Final():
		return TagFailed, "the run failed: " + cmp.Or(run.Reason, string(run.Phase))
	default:
		return TagPending, fmt.Sprintf("the run is %s on node %s", run.Phase, run.Node)
	}
}

// runsOnDemand reports whether the job that a tag requests still exists and accepts tags.
func runsOnDemand(in Input, q *cluster.TagRequest) bool {
	a := in.View.Deployments[q.Deployment]
	if recorded, _ := in.Snapshot.DeploymentStatus(q.Deployment); a != nil && a.RunsEarlierRevision(recorded) {
		a = a.RollbackTarget(recorded)
	}
	if a == nil || a.Desired == nil {
		return false
	}
	spec := a.Desired.Service(q.Job)
	return spec != nil && spec.OnDemand
}

func backupRequestsByTag(in Input) map[string][]BackupRequest {
	byTag := map[string][]BackupRequest{}
	for _, b := range backupRequestStatuses(in) {
		byTag[b.Tag] = append(byTag[b.Tag], b)
	}
	return byTag
}

// backupTagState returns the state of the backups that an accepted tag requested. A failed backup
// is pending for as long as it is retried, unless it has failed verification, which a retry rarely fixes.
func backupTagState(in Input, q *cluster.TagRequest, backups []BackupRequest) (TagState, string) {
	for _, b := range backups {
		if b.State == BackupRequestDone {
			continue
		}
		unverified := b.State == BackupRequestFailed && failedVerification(in.Snapshot, cluster.DataName{Deployment: b.Deployment, Volume: b.Volume})
		if q.Waits(in.Now) && !unverified {
			return TagPending, cluster.JoinReasons("volume "+b.Volume+" is not backed up yet", b.Reason)
		}
		return TagFailed, cluster.JoinReasons("volume "+b.Volume+" is not backed up", b.Reason)
	}
	return TagDone, ""
}

// unresolvedRefusals returns the tags that were refused within the last day, newest first. A refusal is
// resolved once the cluster has accepted a later tag of the same name, or of the same kind from the same signer, unless the two
// tags are for different deployments that both exist.
func unresolvedRefusals(in Input) (refused []cluster.TagRequest) {
	type attempt struct {
		signer, deployment string
		action             signing.Action
	}
	accepted, names := map[attempt]bool{}, map[string]bool{}
	for _, q := range slices.Backward(in.Snapshot.TagRequests()) {
		own, anywhere := attempt{q.Signer, q.Deployment, signing.RequestKindOf(q.Tag).Action}, attempt{q.Signer, "", signing.RequestKindOf(q.Tag).Action}
		if in.View == nil || in.View.Deployments[q.Deployment] == nil {
			own = anywhere
		}
		switch {
		case q.Refused == "":
			accepted[own], accepted[anywhere], names[q.Tag] = true, true, true
		case !accepted[own] && !names[q.Tag] && in.Now.Sub(q.CreatedAt) < tagWarningPeriod:
			refused = append(refused, q)
		}
	}
	return refused
}
