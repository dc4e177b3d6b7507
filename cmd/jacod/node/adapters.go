package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/time/rate"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/cmd/jacod/node/raftlog"
	"github.com/jaco-sh/jaco/gitsync"
	"github.com/jaco-sh/jaco/signing"
)

// syncEvaluator adapts this node's verifier to gitsync.Judge.
type syncEvaluator struct {
	verifier *verifier.Verifier
	// needsNewClaim reports whether the last claim (the log entry that states that a commit is
	// approved) must be proposed again. The field may be nil.
	needsNewClaim func() bool
}

// Evaluate implements gitsync.Judge. It records the git objects that verification reads, because
// the other nodes need those objects as evidence. It first filters the tags down to the tags that
// count as approvals. The other nodes verify with the same tags, and the repository's old tags do
// not become evidence.
func (j syncEvaluator) Evaluate(ctx context.Context, src signing.Source, tip signing.Hash, tags []signing.Hash) (*gitsync.Evaluation, error) {
	src = j.verifier.WithComputedTrees(src)
	var counted []signing.Hash
	var awaits *signing.Pending
	if len(tags) > 0 {
		var err error
		if counted, awaits, err = j.verifier.CountedTags(src, tip, tags); err != nil {
			return nil, err
		}
	}
	if len(counted) > cluster.MaxClaimTags {
		return nil, fmt.Errorf("%d approval tags apply to this push, but the limit is %d: push the tags in smaller batches", len(counted), cluster.MaxClaimTags)
	}
	recorder := signing.NewRecorder(src)
	e, err := j.verifier.Evaluate(recorder, tip, counted)
	if err != nil {
		return nil, err
	}
	if half, err := e.Halfway(src); err != nil || !half.IsZero() {
		if err != nil {
			return nil, err
		}
		return j.Evaluate(ctx, src, half, tags) // a later claim covers the tip
	}
	if e.Verdict.Refusal == nil || awaits == nil {
		awaits = e.WaitsFor() // tags on a pending change do not count yet, but show who has signed
	}
	refusal, unsigned := e.Verdict.Refusal, e.Verdict.Unsigned
	if reached := e.Verdict.Position.Commit; reached != tip && e.Moved() {
		// Verify only the accepted commits again, so that the later commits do not become evidence.
		recorder = signing.NewRecorder(src)
		if e, err = j.verifier.Evaluate(recorder, reached, e.Tags()); err != nil {
			return nil, err
		}
	}
	computed := slices.SortedFunc(maps.Keys(e.Verdict.Computed), func(a, b signing.Hash) int { return bytes.Compare(a[:], b[:]) })
	return &gitsync.Evaluation{
		From: e.From.Commit, To: e.Verdict.Position.Commit, Moved: e.Moved() || j.needsNewClaim != nil && j.needsNewClaim(),
		Refusal: refusal, Unsigned: unsigned, WaitsFor: awaits, Token: e,
		Evidence: slices.Concat(recorder.IDs(), computed), Source: e.Verdict.Computed.Over(src),
	}, nil
}

// Policies implements gitsync.Judge.
func (j syncEvaluator) Policies(src signing.Source, commits []signing.Hash) ([]gitsync.TagPolicy, error) {
	all, err := j.verifier.Policies(j.verifier.WithComputedTrees(src), commits)
	policies := make([]gitsync.TagPolicy, len(all))
	for i, trust := range all {
		policies[i] = gitsync.TagPolicy{Digest: trust.Digest, Signer: func(tag *signing.Tag) (string, error) { return j.verifier.TagSigner(trust, tag) }}
	}
	return policies, err
}

// syncLog writes the results of the repository sync to the raft log.
type syncLog struct {
	member   *member
	refusals map[string]*rate.Limiter // by signer; see refusalBurst
}

func newSyncLog(m *member) *syncLog {
	return &syncLog{member: m, refusals: map[string]*rate.Limiter{}}
}

// Have implements gitsync.Log.
func (l *syncLog) Have(id signing.Hash) (bool, error) {
	// Check the state, not the object store. After the state was lost or restored, the store may
	// hold objects that the state does not list.
	return l.member.state.Read().HasObject(id), nil
}

// Advance implements gitsync.Log. It first proposes the git objects that nodes need in order to
// verify the commit. Then it proposes the claim that the commit is approved, and the resulting
// events.
func (l *syncLog) Advance(ctx context.Context, advance gitsync.Advance) error {
	m := l.member
	evaluation, ok := advance.Evaluation.Token.(*verifier.Evaluation)
	if !ok {
		return errors.New("advance: the evaluation does not come from this node's verifier")
	}
	objects := make([]cluster.StoredObject, len(advance.Objects))
	for i, o := range advance.Objects {
		objects[i] = cluster.StoredObject{ID: o.ID, Object: o.Object}
	}
	if err := m.raftLog.PutObjects(ctx, objects); err != nil {
		return err
	}
	if evaluation.Rules != m.verifier.Rules() { // every node would refuse the claim
		return errors.New("the approval rules changed with the log format; the commit will be verified again")
	}
	before := m.verifier.Record()
	last, _ := m.state.Read().LastClaim()
	claim := cluster.Claim{
		Number: last.Number + 1, From: advance.Evaluation.From, Commit: advance.Evaluation.To, Digest: evaluation.Digest,
		Tags: evaluation.Tags(),
	}
	if err := m.raftLog.Propose(ctx, &cluster.AdvanceRevision{Claim: claim}); err != nil {
		return fmt.Errorf("propose commit %s: %w", claim.Commit.Short(), err)
	}
	if err := m.waitClaimVerified(ctx, claim.Number); err != nil {
		return err
	}
	after := m.verifier.Record()
	if after.Refusal != nil && after.Claim == claim.Number {
		return fmt.Errorf("this node proposed commit %s, but then failed to verify it: %s", claim.Commit.Short(), after.Refusal.Detail)
	}
	return m.raftLog.RecordEvents(ctx, newEvents(&before, &after))
}

// waitClaimVerified waits until this node has accepted or refused the claim with the given number.
func (m *member) waitClaimVerified(ctx context.Context, number uint64) error {
	for {
		changed := m.verifier.Changed()
		if m.verifier.Record().Claim >= number {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// newEvents compares the verifier's records before and after a claim, and returns an audit event
// for each new case of:
//   - a deployment that does not compile
//   - a revision that the new trust policy would not approve
//   - a change that met a verified_in rule
//   - a deployment or cluster.yaml that awaits a signature
func newEvents(before, after *verifier.Record) []cluster.Event {
	var events []cluster.Event
	for _, name := range slices.Sorted(maps.Keys(after.Units)) {
		unit, old := after.Units[name], before.Units[name].Invalid
		if unit.Invalid != nil && (old == nil || old.Tree != unit.Invalid.Tree) {
			events = append(events, cluster.Event{
				Type: cluster.EventInvalid, Deployment: name, Revision: unit.Invalid.Revision, Message: unit.Invalid.Reason,
			})
		}
	}
	events = append(events, outdatedEvents(before, after)...)
	events = append(events, cluster.PromotionEvents(before.Position, after.Position)...)
	waiting := map[string]signing.Hash{}
	for _, p := range before.Pending {
		waiting[p.Unit] = p.Revision
	}
	for _, p := range after.Pending {
		if waiting[p.Unit] != p.Revision {
			events = append(events, cluster.Event{
				Type: cluster.EventAwaitingApproval, Deployment: p.Unit, Revision: p.Revision, Message: p.Reason,
			})
		}
	}
	return events
}

// outdatedEvents returns an event for each active revision that the current trust policy would not
// approve. It skips a revision that already had the same shortfall before the claim.
func outdatedEvents(before, after *verifier.Record) []cluster.Event {
	var events []cluster.Event
	for _, name := range slices.Sorted(maps.Keys(after.Units)) {
		pin, old := after.Units[name].Active, before.Units[name].Active
		if pin == nil || pin.Standing == nil || old != nil && old.Standing != nil && *old.Standing == *pin.Standing {
			continue
		}
		events = append(events, cluster.Event{
			Type: cluster.EventPolicyOutdated, Deployment: name, Revision: pin.Revision, Message: pin.Standing.Reason,
		})
	}
	return events
}

// Refuse implements gitsync.Log.
func (l *syncLog) Refuse(ctx context.Context, r gitsync.Refusal) error {
	return l.member.raftLog.Propose(ctx, &cluster.RecordRefusal{Refusal: cluster.Refusal{
		Head: r.Head, Commit: r.Commit, Reason: r.Reason, Detail: r.Detail, Advice: r.Advice,
	}})
}

// Transition implements gitsync.Log. It skips a transition that is already recorded, because a new
// leader's sync does not know the previous sync state.
func (l *syncLog) Transition(ctx context.Context, t gitsync.Transition) error {
	recorded := l.member.state.Read().Sync()
	command := &cluster.SetSync{State: cluster.SyncState(t.State), Reason: t.Reason, Head: t.Head, WaitsFor: t.WaitsFor, Unsigned: t.Unsigned}
	if command.Repeats(recorded) {
		return nil
	}
	err := l.member.raftLog.Propose(ctx, command)
	if err != nil || t.WaitsFor == nil || recorded.WaitsFor != nil && recorded.WaitsFor.Revision == t.WaitsFor.Revision {
		return err
	}
	return l.member.raftLog.RecordEvents(ctx, []cluster.Event{{
		Type: cluster.EventAwaitingApproval, Deployment: t.WaitsFor.Unit, Revision: t.WaitsFor.Revision, Message: t.WaitsFor.Reason,
	}})
}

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
func (r *reporter) Report(ctx context.Context, report *cluster.ReportReplicas) error {
	// Update this node's DNS records immediately, even if there is no leader.
	forget := r.member.feed.AddPending(report.Reports)
	err := r.member.raftLog.Propose(ctx, report)
	if err == nil || ctx.Err() == nil && !raftlog.IsTransient(err) {
		forget() // the report was applied, or never will be
	}
	return err
}

// Record implements agent.Reporter.
func (r *reporter) Record(ctx context.Context, events []cluster.Event) error {
	// The log rejects all entries until the cluster is initialized.
	if err := r.member.raftLog.WaitInitialized(ctx); err != nil {
		return err
	}
	return r.member.raftLog.RecordEvents(ctx, events)
}

// Volumes implements agent.Reporter. It drops the report while the cluster's log format does not
// support volume reports. Until the format is raised, the replica records show where the data is.
func (r *reporter) Volumes(ctx context.Context, report *cluster.ReportVolumes) error {
	if r.member.state.Permits(report) != nil {
		return nil
	}
	return r.member.raftLog.Propose(ctx, report)
}

// Backup implements agent.Reporter.
func (r *reporter) Backup(ctx context.Context, report *cluster.ReportBackup) error {
	return r.member.raftLog.Propose(ctx, report)
}

// BackupList implements agent.Reporter.
func (r *reporter) BackupList(ctx context.Context, report *cluster.ReportBackupList) error {
	return r.member.raftLog.Propose(ctx, report)
}

// BackupChoice implements agent.Reporter.
func (r *reporter) BackupChoice(ctx context.Context, report *cluster.ReportBackupChoice) error {
	return r.member.raftLog.Propose(ctx, report)
}

// BackupResult implements agent.Reporter.
func (r *reporter) BackupResult(ctx context.Context, report *cluster.ReportBackupResult) error {
	return r.member.raftLog.Propose(ctx, report)
}

// NodeState implements agent.Reporter. The status is sent with heartbeats, and the leader derives
// the node's state from it.
func (r *reporter) NodeState(_ context.Context, status agent.NodeStatus) error {
	r.member.engineStatus.Store(&status)
	r.member.triggerHeartbeat()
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
func (r *reporter) Fencing(ctx context.Context, report *cluster.ReportFencing) error {
	return r.member.raftLog.Propose(ctx, report)
}

// Copy implements agent.Reporter.
func (r *reporter) Copy(ctx context.Context, report *cluster.ReportCopy) error {
	return r.member.raftLog.Propose(ctx, report)
}
