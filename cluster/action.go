package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
	"github.com/jaco-sh/jaco/signing"
)

// A tag that requests a restart, a retry, a rollback or a one-off command is stored as a TagRequest
// with ActionDetails. The plan that begins the action also refers to the request, in Service.Request,
// DeploymentStatus.Request or Replica.Request. Applying that plan sets BeganAt, so a new leader
// neither skips nor repeats the action.

// The audit types of actions.
const (
	KindRequestExec     CommandKind = "exec-requested"
	KindApproveExec     CommandKind = "exec-approved"
	KindRequestRestart  CommandKind = "restart-requested"
	KindRequestRetry    CommandKind = "retry-requested"
	KindRequestRollback CommandKind = "rollback-requested"
	// EventActionRefused reports why the tag for an action has no effect.
	EventActionRefused EventType = "action-refused"
	// EventExecEnded reports the result of a one-off command.
	EventExecEnded EventType = "exec-ended"
)

// ActionDetails holds the fields of a TagRequest for an action.
type ActionDetails struct {
	Service string // empty for a retry or a rollback
	// Revision is the revision that a command runs in, that is retried, or that a rollback returns
	// to. For a restart, it is the newest revision at the time of the request.
	Revision signing.Hash
	// Command and Timeout are copied from an exec tag for display. Nodes read them from the tag.
	Command string
	Timeout time.Duration
	// Need is the number of signers that a command or a rollback needed when it was requested, and
	// Eligible lists the possible signers.
	Need     int
	Eligible []string
	// Approves is the request for a command that this tag approves, or zero.
	Approves RunID
	// BeganAt is the time of the plan that began the action, or zero.
	BeganAt time.Time
	// EndedAt is the time at which a later tag replaced an intervention, or zero.
	EndedAt time.Time
}

// hasActionDetails reports whether any field is set.
func (d *ActionDetails) hasActionDetails() bool {
	return d.Service != "" || !d.Revision.IsZero() || d.Command != "" || d.Timeout != 0 || d.Need != 0 || len(d.Eligible) > 0 ||
		d.Approves != RunID{} || !d.BeganAt.IsZero() || !d.EndedAt.IsZero()
}

// Action returns the action that the tag requests or approves, or "" for a run or backup tag.
func (q *TagRequest) Action() signing.Action {
	if a := signing.RequestKindOf(q.Tag).Action; a != signing.ActionRun && a != signing.ActionBackup {
		return a
	}
	return ""
}

// Requests reports whether q is an accepted request for the action, as opposed to an approval.
func (q *TagRequest) Requests(action signing.Action) bool {
	return q.Action() == action && q.Refused == "" && !q.Revision.IsZero() && q.Approves == RunID{}
}

// RollbackOptions returns the choices of a rollback tag.
func (q *TagRequest) RollbackOptions() signing.RollbackOptions {
	return signing.RollbackOptionsOf(q.Tag)
}

// Approvals returns the accepted tags among all that approve the request q.
func (q *TagRequest) Approvals(all []TagRequest) []TagRequest {
	var approvals []TagRequest
	for i := range all {
		if all[i].Approves == q.ID && all[i].Refused == "" {
			approvals = append(approvals, all[i])
		}
	}
	return approvals
}

// Signers returns the signers of the request q and of its approvals, sorted and without duplicates.
func (q *TagRequest) Signers(all []TagRequest) []string {
	signers := []string{q.Signer}
	for _, approval := range q.Approvals(all) {
		signers = append(signers, approval.Signer)
	}
	slices.Sort(signers)
	return slices.Compact(signers)
}

// checkAction validates an action's request that was not refused.
func (q *TagRequest) checkAction() error {
	if q.Action() == "" || q.Revision.IsZero() || q.Job != "" || len(q.Volumes) > 0 || !q.BeganAt.IsZero() {
		return fmt.Errorf("%w: the request is not a valid exec, restart or retry request", ErrInvalid)
	}
	if !q.EndedAt.IsZero() || q.Action().IsIntervention() && q.Intervention().Action == "" {
		return fmt.Errorf("%w: the request is not a valid maintenance or scale request", ErrInvalid)
	}
	if signing.RequestKindOf(q.Tag).Target == "" {
		return checkName("deployment", q.Deployment)
	}
	return checkKey(ServiceKey{q.Deployment, q.Service})
}

// beginRollingAction marks a restart, retry or rollback as begun, if the record of the service or deployment
// refers to a new request. The action also serves the earlier requests that wait for the same action.
func (t *applier) beginRollingAction(action signing.Action, key ServiceKey, before, id RunID) error {
	if id == before || id == (RunID{}) {
		return nil
	}
	waits := func(q *TagRequest) bool {
		return q.Requests(action) && q.Deployment == key.Deployment && q.Service == key.Service && q.BeganAt.IsZero()
	}
	newest := tagRequests().get(t.tables, string(id[:]))
	if newest == nil || !waits(newest) {
		return fmt.Errorf("%w: no tag is waiting for this %s in deployment %s", ErrConflict, action, key.Deployment)
	}
	for _, q := range tagRequests().list(t.tables, allRecords()) {
		if !waits(&q) || q.CreateIndex > newest.CreateIndex {
			continue
		}
		q.BeganAt, q.ModifyIndex = t.now, t.index
		if err := tagRequests().put(t.tables, q); err != nil {
			return err
		}
	}
	return nil
}

// beginActionReplica records a new replica that refers to the action q. A request for a command gets
// one replica. The replicas of a restart or retry refer to the request only so that their nodes can
// verify it.
func (t *applier) beginActionReplica(r *Replica, q TagRequest) error {
	if q.Action() != signing.ActionExec {
		return nil
	}
	if !q.Requests(signing.ActionExec) || q.Replica != "" || q.Deployment != r.Deployment || ExecService(q.Service) != r.Service || q.Revision != r.Revision {
		return fmt.Errorf("%w: replica %s: tag %s is not waiting for this command", ErrConflict, r.ID, q.Tag)
	}
	q.Replica, q.BeganAt, q.ModifyIndex = r.ID, t.now, t.index
	return tagRequests().put(t.tables, q)
}

// ActionsValidFrom returns the time before which request tags have no effect. The state may lack
// earlier requests that were already served: by a cluster that this one replaces, or in the log
// entries that a recovery discarded.
func (m *Meta) ActionsValidFrom() time.Time {
	from := m.InitializedAt
	if m.ActionsFrom.After(from) {
		from = m.ActionsFrom
	}
	return from.Truncate(time.Second) // git dates have no fractions
}

// cancelActions refuses the requests that could take effect again, and invalidates all older tags.
// It is applied with the record of a recovery or restore.
func (t *applier) cancelActions() error {
	m := *metas().get(t.tables, single)
	m.ActionsFrom, m.ModifyIndex, t.changed = t.proposed, t.index, true
	m.Recovered = t.rules().recoveryCancelsRuns
	for _, q := range tagRequests().list(t.tables, allRecords()) {
		if q.Refused != "" || q.SignedAt.Add(RunRequestAge).Before(t.now) || !t.couldRepeat(&q) {
			continue
		}
		q.Refused = "the cluster was recovered or restored, so JACO cannot tell whether the tag took effect: check, then push a new tag"
		q.Content, q.ModifyIndex = nil, t.index
		if err := tagRequests().put(t.tables, q); err != nil {
			return err
		}
	}
	return metas().put(t.tables, m)
}

// couldRepeat reports whether an accepted request may still take effect. After a recovery, it may
// already have done so in the discarded log entries.
func (t *applier) couldRepeat(q *TagRequest) bool {
	r := replicas().get(t.tables, q.Replica)
	switch {
	case q.Requests(q.Action()):
		return q.BeganAt.IsZero() || r != nil && r.Phase.rank() < Running.rank()
	case q.Action() != "" || !t.rules().recoveryCancelsRuns:
		return false
	case q.IsBackup():
		return slices.ContainsFunc(q.Volumes, func(volume string) bool {
			wanted := BackupResult{DataName: DataName{q.Deployment, volume}, BackupCause: BackupCause{Request: q.ID}}
			result := backupResults().get(t.tables, wanted.key())
			return result == nil || !result.Done()
		})
	}
	// The scheduler repeats a job's run that was lost or rejected.
	return q.Replica == "" || r != nil && (!r.Phase.Final() || r.Phase == Lost || r.Phase == Rejected)
}

func (r *AuditRecord) describeAction(q *TagRequest) string {
	r.Service, r.Revision = q.Service, RevisionText(q.Revision)
	kind, what := KindRequestExec, fmt.Sprintf("requested the command `%s` in %s/%s", q.Command, q.Deployment, q.Service)
	switch {
	case q.Refused != "":
		r.Type = string(EventActionRefused)
		return fmt.Sprintf("the tag %s was refused: %s", q.Tag, q.Refused)
	case q.Approves != RunID{}:
		kind, what = KindApproveExec, fmt.Sprintf("approved the command `%s` in %s/%s", q.Command, q.Deployment, q.Service)
	case q.Action().IsIntervention():
		kind, what = q.describeIntervention()
	case q.Action() == signing.ActionRestart:
		kind, what = KindRequestRestart, fmt.Sprintf("requested a restart of %s/%s", q.Deployment, q.Service)
	case q.Action() == signing.ActionRetry:
		kind, what = KindRequestRetry, fmt.Sprintf("requested a retry of revision %s of %s", q.Revision.Short(), q.Deployment)
	case q.Action() == signing.ActionRollback:
		kind, what = KindRequestRollback, fmt.Sprintf("requested a rollback of %s to revision %s", q.Deployment, q.Revision.Short())
	}
	r.Type = string(kind)
	return fmt.Sprintf("%s %s with the tag %s", q.Signer, what, q.Tag)
}

func (w *encoder) actionDetails(v ActionDetails) *jacov1.ActionDetails {
	if !v.hasActionDetails() {
		return nil
	}
	return &jacov1.ActionDetails{
		Service: w.text(v.Service), Revision: w.hash(v.Revision), Command: w.text(v.Command), TimeoutNanoseconds: int64(v.Timeout),
		Need: int64(v.Need), Eligible: v.Eligible, Approves: w.digest(v.Approves), BeganAt: w.time(v.BeganAt),
		EndedAt: w.time(v.EndedAt),
	}
}

func (r *decoder) actionDetails(m *jacov1.ActionDetails) ActionDetails {
	return ActionDetails{
		Service: m.GetService(), Revision: r.hash(m.GetRevision()), Command: m.GetCommand(), Timeout: time.Duration(m.GetTimeoutNanoseconds()),
		Need: int(m.GetNeed()), Eligible: m.GetEligible(), Approves: r.digest(m.GetApproves()), BeganAt: r.time(m.GetBeganAt()),
		EndedAt: r.time(m.GetEndedAt()),
	}
}

// execPrefix begins the name of such a service. A compose file cannot declare a name that starts
// with an underscore.
const execPrefix = "_exec-"

// ExecService returns the name of the service whose replicas run the one-off commands of a service.
func ExecService(service string) string { return execPrefix + service }

// IsExecService reports whether the name is a result of ExecService.
func IsExecService(name string) bool { return strings.HasPrefix(name, execPrefix) }

// DeclaredService is the inverse of ExecService. It returns any other name unchanged.
func DeclaredService(name string) string { return strings.TrimPrefix(name, execPrefix) }

// CheckApproval returns an error unless the tag approves the command that q requests. The caller
// must also verify the tag's signature and content.
func (q *TagRequest) CheckApproval(tag *signing.RequestTag) error {
	switch {
	case tag.Approves != q.Tag || tag.Time.Before(q.SignedAt.Add(-ClockTolerance)):
		return fmt.Errorf("tag %s is not an approval of the tag %s that was signed at %s", tag.Name, q.Tag, q.SignedAt.UTC().Format(time.RFC3339))
	case tag.Command.Line != q.Command || tag.Command.Timeout != q.Timeout:
		return fmt.Errorf("the command or its time limit differs from that of the tag %s: jaco status prints the approval to push", q.Tag)
	}
	return nil
}
