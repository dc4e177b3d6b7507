package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
	"github.com/jaco-sh/jaco/signing"
)

// BeforeUpdate is the BackupEntry.Reason of a backup that before_update requested.
const BeforeUpdate = "before update"

const (
	// KindRequestBackup is the audit type of a RequestRun for a backup tag.
	KindRequestBackup CommandKind = "backup-requested"
	// KindReportBackupResult is the kind of ReportBackupResult.
	KindReportBackupResult CommandKind = "backup-result-reported"
	// EventBackupRefused reports why a backup tag starts no backup.
	EventBackupRefused EventType = "backup-refused"
)

// IsBackup reports whether the tag requests a backup instead of a job run.
func (q *TagRequest) IsBackup() bool { return strings.HasPrefix(q.Tag, "backup/") }

// checkNames validates the names in a request that was not refused.
func (q *TagRequest) checkNames() error {
	if q.hasActionDetails() {
		return q.checkAction()
	}
	if len(q.Volumes) == 0 {
		return checkKey(ServiceKey{q.Deployment, q.Job})
	}
	if !q.IsBackup() || q.Job != "" {
		return fmt.Errorf("%w: only a backup tag lists volumes", ErrInvalid)
	}
	for _, volume := range q.Volumes {
		if err := checkKey(ServiceKey{q.Deployment, volume}); err != nil {
			return err
		}
	}
	return nil
}

// BackupCause identifies why an unscheduled backup is needed. Exactly one field is set.
type BackupCause struct {
	Request  RunID        // a backup tag
	Revision signing.Hash // a revision that waits for before_update
}

// BackupResult is the outcome of the latest attempt to make an unscheduled backup of one volume.
// For each volume, the state stores one result per backup tag, and one result for before_update.
type BackupResult struct {
	DataName
	BackupCause
	Node string // the node that made the attempt
	// Saved is the time of the backup. KeepUntil is the time until which retention does not delete
	// the backup. Both are zero if the attempt failed.
	Saved, KeepUntil time.Time
	// Problem is why the attempt failed.
	Problem string

	ModifyIndex uint64
}

// Done reports whether the backup was saved and did not fail verification.
func (r *BackupResult) Done() bool { return !r.Saved.IsZero() }

// FindBackupResult returns the result for a volume and cause, or the zero value if there is none.
func FindBackupResult(all []BackupResult, name DataName, cause BackupCause) BackupResult {
	if i := slices.IndexFunc(all, func(r BackupResult) bool { return r.BackupCause == cause && r.DataName == name }); i >= 0 {
		return all[i]
	}
	return BackupResult{}
}

// ReportBackupResult records a BackupResult. A success is final: later reports for the same cause
// are ignored.
//
// Apply returns ErrInvalid if:
//   - a name is invalid;
//   - the result does not have exactly one cause;
//   - Saved and Problem are both set or both empty.
//
// It returns ErrConflict if the node does not have the volume or the tag does not cover the volume.
type ReportBackupResult struct {
	DockerName string // the volume's name on the node's engine
	Result     BackupResult
}

// Kind implements Command.
func (*ReportBackupResult) Kind() CommandKind { return KindReportBackupResult }

func backupResults() table[BackupResult] {
	return table[BackupResult]{
		in:  func(t *tables) *rows { return &t.backupResults },
		key: (*BackupResult).key,
	}
}

func (r *BackupResult) key() string {
	if r.Deployment == "" {
		return ""
	}
	return fmt.Sprintf("%s/%s/%x", r.Deployment, r.Volume, r.Request[:])
}

func (c *ReportBackupResult) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	r := c.Result
	if err := checkKey(ServiceKey{r.Deployment, r.Volume}); err != nil {
		return fmt.Errorf("backup result: %w", err)
	}
	tagged := r.Request != RunID{}
	if tagged != r.Revision.IsZero() || r.Done() != (r.Problem == "") {
		return fmt.Errorf("%w: the backup result of %s/%s needs one cause and one outcome", ErrInvalid, r.Deployment, r.Volume)
	}
	if err := t.checkBackupOwner(r.Node, c.DockerName, r.DataName); err != nil {
		return err
	}
	if tagged {
		if q := tagRequests().get(t.tables, string(r.Request[:])); q == nil || q.Refused != "" ||
			q.Deployment != r.Deployment || !slices.Contains(q.Volumes, r.Volume) {
			return fmt.Errorf("%w: no tag requests this backup of %s/%s", ErrConflict, r.Deployment, r.Volume)
		}
	}
	if old := backupResults().get(t.tables, r.key()); old != nil && old.BackupCause == r.BackupCause && old.Done() {
		return nil
	}
	r.ModifyIndex, t.changed = t.index, true
	return backupResults().put(t.tables, r)
}

// dropUpdateBackups removes the results of an earlier attempt to roll out a revision, so that its backups are repeated.
func (t *applier) dropUpdateBackups(deployment string, revision signing.Hash) error {
	for _, r := range backupResults().list(t.tables, allRecords()) {
		if r.Deployment == deployment && r.Revision == revision && !revision.IsZero() {
			if err := backupResults().drop(t.tables, r.key()); err != nil {
				return err
			}
		}
	}
	return nil
}

// dropRequest removes a request and its backup results.
func (t *applier) dropRequest(q *TagRequest) error {
	for _, volume := range q.Volumes {
		r := BackupResult{DataName: DataName{q.Deployment, volume}, BackupCause: BackupCause{Request: q.ID}}
		if err := backupResults().drop(t.tables, r.key()); err != nil {
			return err
		}
	}
	return tagRequests().drop(t.tables, string(q.ID[:]))
}

// BackupResults lists the results of unscheduled backups, by deployment and volume.
func (s *Snapshot) BackupResults() []BackupResult {
	return backupResults().list(s.tables, allRecords())
}

func (r *AuditRecord) describeBackupRequest(q *TagRequest) string {
	r.Type = string(KindRequestBackup)
	if q.Refused != "" {
		r.Type = string(EventBackupRefused)
		return fmt.Sprintf("the backup tag %s was refused: %s", q.Tag, q.Refused)
	}
	return fmt.Sprintf("%s requested a backup of %s (%s) with the tag %s", q.Signer, q.Deployment, ListNames(q.Volumes), q.Tag)
}

func (c *ReportBackupResult) describe(r *AuditRecord) string {
	result := &c.Result
	r.Deployment, r.Node, r.Revision = result.Deployment, result.Node, RevisionText(result.Revision)
	cause := "requested by a tag"
	if !result.Revision.IsZero() {
		cause = "before the update to " + result.Revision.Short()
	}
	outcome := "failed: " + result.Problem
	if result.Done() {
		outcome = "is done and kept until " + result.KeepUntil.UTC().Format(time.RFC3339)
	}
	return fmt.Sprintf("the backup of %s/%s %s %s", result.Deployment, result.Volume, cause, outcome)
}

func (w *encoder) backupResult(v BackupResult) *jacov1.BackupResult {
	return &jacov1.BackupResult{
		Deployment: w.text(v.Deployment), Volume: w.text(v.Volume), Request: w.digest(v.Request), Revision: w.hash(v.Revision),
		Node: v.Node, Saved: w.time(v.Saved), KeepUntil: w.time(v.KeepUntil), Problem: w.text(v.Problem), ModifyIndex: v.ModifyIndex,
	}
}

func (r *decoder) backupResult(m *jacov1.BackupResult) BackupResult {
	return BackupResult{
		DataName:    DataName{m.GetDeployment(), m.GetVolume()},
		BackupCause: BackupCause{Request: r.digest(m.GetRequest()), Revision: r.hash(m.GetRevision())},
		Node:        m.GetNode(), Saved: r.time(m.GetSaved()), KeepUntil: r.time(m.GetKeepUntil()), Problem: m.GetProblem(), ModifyIndex: m.GetModifyIndex(),
	}
}
