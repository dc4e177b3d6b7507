package node

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/gitsync"
	"github.com/jaco-sh/jaco/signing"
)

// RequestRun implements gitsync.Log. It skips tags that the cluster state already records. It also
// skips expired tags that existed before this node started polling, because those tags were handled
// long ago.
func (l *syncLog) RequestRun(ctx context.Context, tag gitsync.RunTag) (bool, error) {
	m, snapshot := l.member, l.member.state.Read()
	if snapshot.Format() < cluster.FormatJobs || m.verifier.View() == nil {
		return false, nil
	}
	if signing.ActionOf(tag.Name) != "" {
		return l.requestAction(ctx, tag)
	}
	request, err := m.requestOf(tag, snapshot)
	if _, known := snapshot.RunRequest(request.ID); known || errors.Is(err, errOtherEnvironment) || tag.Earlier && errors.Is(err, verifier.ErrTooOld) {
		return true, nil
	}
	if errors.Is(err, verifier.ErrTooEarly) {
		if tag.ID == l.lastFutureTag || !l.refusals.AllowN(m.clock(), 1) {
			return false, nil
		}
		l.lastFutureTag = tag.ID
		kind, action := cluster.EventRunRefused, "run"
		if request.IsBackup() {
			kind, action = cluster.EventBackupRefused, "backup"
		}
		return false, m.recordEvents(ctx, []cluster.Event{{
			Type: kind, Deployment: request.Deployment, Service: request.Job, Message: fmt.Sprintf("tag %s cannot start a %s yet: %s", tag.Name, action, err),
		}})
	}
	if err != nil {
		request.Refused = err.Error()
		m.logger.Warn("a tag was refused", "tag", tag.Name, "reason", request.Refused)
		if !l.refusals.AllowN(m.clock(), 1) {
			return true, nil
		}
	}
	if cluster.FormatOf(&cluster.RequestRun{Request: request}) > snapshot.Format() {
		notice := upgradeNotice(&request)
		if _, known := snapshot.RunRequest(notice.ID); known || !l.refusals.AllowN(m.clock(), 1) {
			return false, nil
		}
		return false, m.propose(ctx, &cluster.RequestRun{Request: notice})
	}
	err = m.propose(ctx, &cluster.RequestRun{Request: request})
	if errors.Is(err, cluster.ErrInvalid) || errors.Is(err, rpc.ErrForbidden) { // must not block other tags
		m.logger.Warn("the leader rejected a tag", "tag", tag.Name, "error", err)
		return false, nil
	}
	return err == nil, err
}

// upgradeNotice returns a refused request that asks the user to upgrade the nodes. It is recorded
// for a valid backup tag while the log format does not support backups on demand. The notice has
// its own ID, so the tag is still accepted after the upgrade.
func upgradeNotice(q *cluster.RunRequest) cluster.RunRequest {
	return cluster.RunRequest{
		ID: sha256.Sum256(q.ID[:]), Tag: q.Tag, Deployment: q.Deployment,
		Refused: fmt.Sprintf("some nodes run a version without backups on demand: upgrade every node (jaco status nodes); the backup then starts automatically, but after %s you must push a new tag",
			q.SignedAt.Add(cluster.RunRequestAge).UTC().Format(time.RFC3339)),
	}
}

// errOtherEnvironment is returned for a tag that is meant for another cluster. It is not recorded.
var errOtherEnvironment = errors.New("the tag names an environment that this cluster does not have")

// requestOf builds the request for a tag that asks for a job run or a backup. A non-nil error is
// the reason to refuse the request.
func (m *member) requestOf(tag gitsync.RunTag, snapshot *cluster.Snapshot) (cluster.RunRequest, error) {
	identity := tag.ID.String()
	if tag.ID.IsZero() { // a lasting problem is recorded once a day
		identity = m.clock().UTC().Format(time.DateOnly)
	}
	request := cluster.RunRequest{ID: sha256.Sum256([]byte(identity + " " + tag.Name)), Tag: tag.Name, Content: tag.Content}
	if tag.Problem != "" {
		return request, errors.New(tag.Problem)
	}
	run, err := readTag(&request)
	if err != nil {
		request.Content = nil
		return request, err
	}
	if m.verifier.IsForeign(run.Deployment) {
		return request, errOtherEnvironment
	}
	request.ID, request.Deployment, request.Job, request.SignedAt = run.ID, m.verifier.DeploymentOfTag(run.Deployment), run.Job, run.Time
	if request.Signer, err = m.verifier.JudgeRun(run, 0); err != nil {
		return request, err
	}
	view := m.verifier.View().InForce(snapshot.DeploymentStatuses())
	if request.IsBackup() {
		request.Volumes, err = view.BackupVolumes(request.Deployment)
		return request, err
	}
	return request, view.CheckOnDemand(request.Deployment, run.Job)
}

// readTag decodes the tag of a request.
func readTag(q *cluster.RunRequest) (*signing.RunTag, error) {
	if q.IsBackup() {
		return signing.ReadBackupTag(q.Content)
	}
	return signing.ReadRunTag(q.Content)
}

// checkRequest verifies the signed tag of a recorded or proposed request against the trust policy
// that this node has accepted. It also checks that the request matches the tag.
func (m *member) checkRequest(q *cluster.RunRequest) error {
	if q.Action() != "" {
		return markTooEarly(m.verifier.VerifyActionRequest(q))
	}
	run, err := readTag(q)
	if err != nil {
		return err
	}
	signer, err := m.verifier.JudgeRun(run, cluster.ClockTolerance)
	if err != nil {
		return markTooEarly(err)
	}
	if run.ID != q.ID || run.Name != q.Tag || m.verifier.DeploymentOfTag(run.Deployment) != q.Deployment || run.Job != q.Job || signer != q.Signer || !run.Time.Equal(q.SignedAt) {
		return fmt.Errorf("the request does not match its tag %s, signed by %s", run.Name, signer)
	}
	return nil
}

// BackupResult implements agent.Reporter.
func (r *reporter) BackupResult(ctx context.Context, report *cluster.ReportBackupResult) error {
	return r.member.propose(ctx, report)
}

const (
	// refusalBurst and refusalInterval rate-limit the log entries for refused tags: a token bucket
	// of size refusalBurst gains one token per refusalInterval. Without the limit, anyone who can
	// push tags could fill the raft log. Refused tags over the limit still appear in jacod's log
	// output.
	refusalBurst    = 20
	refusalInterval = time.Minute
)
