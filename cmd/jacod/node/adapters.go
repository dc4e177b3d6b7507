package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/cmd/jacod/node/raftlog"
	"github.com/jaco-sh/jaco/signing"
)

// proposer proposes the scheduler's plans.
type proposer struct {
	member *member
}

// Propose implements scheduler.Proposer.
func (p proposer) Propose(ctx context.Context, command cluster.Command) error {
	return p.member.raftLog.ProposeAsLeader(ctx, command)
}

// reporter writes the agent's reports to the raft log.
type reporter struct {
	member *member
}

// Report implements agent.Reporter.
func (r reporter) Report(ctx context.Context, report *cluster.ReportReplicas) error {
	// Update this node's DNS records immediately, even if there is no leader.
	forget := r.member.feed.AddPending(report.Reports)
	err := r.member.raftLog.Propose(ctx, report)
	if err == nil || ctx.Err() == nil && !raftlog.IsTransient(err) {
		forget() // the report was applied, or never will be
	}
	return err
}

// Record implements agent.Reporter.
func (r reporter) Record(ctx context.Context, events []cluster.Event) error {
	// The log rejects all entries until the cluster is initialized.
	if err := r.member.raftLog.WaitInitialized(ctx); err != nil {
		return err
	}
	return r.member.raftLog.RecordEvents(ctx, events)
}

// Volumes implements agent.Reporter.
func (r reporter) Volumes(ctx context.Context, report *cluster.ReportVolumes) error {
	return r.member.raftLog.Propose(ctx, report)
}

// Backup implements agent.Reporter.
func (r reporter) Backup(ctx context.Context, report *cluster.ReportBackup) error {
	return r.member.raftLog.Propose(ctx, report)
}

// BackupList implements agent.Reporter.
func (r reporter) BackupList(ctx context.Context, report *cluster.ReportBackupList) error {
	return r.member.raftLog.Propose(ctx, report)
}

// BackupChoice implements agent.Reporter.
func (r reporter) BackupChoice(ctx context.Context, report *cluster.ReportBackupChoice) error {
	return r.member.raftLog.Propose(ctx, report)
}

// BackupResult implements agent.Reporter.
func (r reporter) BackupResult(ctx context.Context, report *cluster.ReportBackupResult) error {
	return r.member.raftLog.Propose(ctx, report)
}

// NodeState implements agent.Reporter. The status is sent with heartbeats, and the leader derives
// the node's state from it.
func (r reporter) NodeState(_ context.Context, status agent.NodeStatus) error {
	r.member.heartbeats.engineStatus.Store(&status)
	r.member.heartbeats.trigger()
	return nil
}

// recordBadAssignment writes an event to the verifier's journal. The agent calls it for a replica
// assignment that an honest leader would not make.
func (m *member) recordBadAssignment(event cluster.Event) {
	if err := m.verifier.NoteMisbehaviour(event); err != nil {
		m.logger.Error("cannot write a refused replica assignment to the journal", "replica", event.Replica, "error", err)
	}
}

// Fencing implements agent.Reporter.
func (r reporter) Fencing(ctx context.Context, report *cluster.ReportFencing) error {
	return r.member.raftLog.Propose(ctx, report)
}

// Copy implements agent.Reporter.
func (r reporter) Copy(ctx context.Context, report *cluster.ReportCopy) error {
	return r.member.raftLog.Propose(ctx, report)
}

// requestChecker verifies the tags that request a job run, a backup, an action or a command.
type requestChecker struct {
	node      string
	verifier  *verifier.Verifier
	replay    *replayGuard
	diskFault func() error
}

// check implements agent.Deps.VerifyTag.
func (c *requestChecker) check(q *cluster.TagRequest) error {
	if err := c.verifier.VerifyRequest(q); err != nil {
		return markTooEarly(explainLag(c.node, c.diskFault(), err))
	}
	if q.Job != "" {
		return c.replay.check(q.SignedAt)
	}
	return nil
}

// verifyCommand implements agent.Deps.VerifyCommand.
func (c *requestChecker) verifyCommand(q *cluster.TagRequest, approvals []cluster.TagRequest) (signing.Command,
	[]cluster.RunID, error) {
	command, tags, err := c.verifier.VerifyCommand(q, approvals)
	if err != nil {
		return command, tags, markTooEarly(err)
	}
	return command, tags, c.replay.check(approvedAt(q, approvals, tags))
}

// markTooEarly makes the agent check a tag again later if the tag is dated in the future.
func markTooEarly(err error) error {
	if errors.Is(err, claimcheck.ErrTagTooEarly) {
		return fmt.Errorf("%w: %w", agent.ErrTooEarly, err)
	}
	return err
}

// fetchNewest implements agent.Deps.Fetch.
func (m *member) fetchNewest(ctx context.Context) {
	if !m.catchUp.isCurrent() {
		return
	}
	if _, _, err := m.repo.Refresh(ctx, ""); err != nil {
		m.logger.Info("starting replicas without fetching the repository first", "error", err)
		return
	}
	m.catchUpWithLeader(ctx)
	for last, _ := m.state.Read().LastClaim(); ; {
		changed := m.verifier.Changed()
		if view := m.verifier.View(); view == nil || view.Claim >= last.Number {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}
