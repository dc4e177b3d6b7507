package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
	"github.com/jaco-sh/jaco/signing"
)

// RunRequestAge is how long after its timestamp a request tag can take effect.
const RunRequestAge = 24 * time.Hour

// RunID identifies a run request (signing.RequestTag.ID). The zero value means no request.
type RunID [32]byte

// TagRequest is a signed tag that requests a signing.Action. The state keeps
// it so that the request is served once, across leader changes and repeated pushes.
type TagRequest struct {
	ID         RunID
	Tag        string // "run/shop/report/2026-12-21" or "backup/shop/2026-12-21"
	Deployment string // empty in a refusal if the signer has no rights for the deployment
	Job        string // only for a run tag
	// Volumes lists the volumes that had x-jaco-backup when a backup tag was accepted.
	Volumes  []string
	Signer   string
	SignedAt time.Time // the tag's timestamp
	// Content is the raw tag. Each node verifies it before it starts the run or backup.
	Content []byte
	// Refused is why the tag was refused, with the remedy; "" if it was accepted.
	Refused string
	// Replica is the job's latest run for this request, or the replica that runs its command.
	Replica string
	ActionDetails

	CreatedAt   time.Time
	CreateIndex uint64
	ModifyIndex uint64
}

// Waits reports whether the run, backup or action can still begin.
func (q *TagRequest) Waits(now time.Time) bool {
	return q.Refused == "" && q.Replica == "" && q.BeganAt.IsZero() && !now.After(q.SignedAt.Add(RunRequestAge))
}

// KindRequestRun is the kind of RequestRun.
const KindRequestRun CommandKind = "run-requested"

// RequestRun records a request tag that the proposer has accepted or refused. It has no
// effect if the id is already recorded. Apply sets CreatedAt and the indexes, and may set Refused.
//
// Apply returns ErrInvalid if the id or tag is missing. For an accepted tag, it also returns
// ErrInvalid if:
//   - a name is invalid;
//   - the signer or time is missing;
//   - the content is empty or larger than signing.MaxApprovalTag.
type RequestRun struct {
	Request TagRequest
}

// Kind implements Command.
func (*RequestRun) Kind() CommandKind { return KindRequestRun }

func tagRequests() table[TagRequest] {
	return table[TagRequest]{
		in:  func(t *tables) *rows { return &t.runRequests },
		key: func(q *TagRequest) string { return string(q.ID[:]) },
	}
}

func (c *RequestRun) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	q := c.Request
	if q.ID == (RunID{}) || q.Tag == "" {
		return fmt.Errorf("%w: a request for a run needs an id and a tag", ErrInvalid)
	}
	if tagRequests().get(t.tables, string(q.ID[:])) != nil {
		return nil
	}
	if q.Refused == "" {
		if err := q.checkNames(); err != nil {
			return fmt.Errorf("tag %s: %w", q.Tag, err)
		}
		if q.Signer == "" || q.SignedAt.IsZero() || len(q.Content) == 0 || len(q.Content) > signing.MaxApprovalTag {
			return fmt.Errorf("%w: tag %s: it lacks its signer, its time or its content", ErrInvalid, q.Tag)
		}
	}
	if store, err := t.makeRoomForRequest(&q); err != nil || !store {
		return err
	}
	if q.Refused != "" {
		q.Content = nil
	}
	q.Replica, q.CreatedAt, q.CreateIndex, q.ModifyIndex = "", t.now, t.index, t.index
	t.changed = true
	if err := tagRequests().put(t.tables, q); err != nil || !q.Action().IsIntervention() || q.Refused != "" {
		return err
	}
	return t.settleIntervention(&q)
}

// beginRun records r as the run for its request, if it has one. A request gets a second run only if
// the first was Lost or Rejected.
func (t *applier) beginRun(r *Replica) error {
	if r.Request == (RunID{}) {
		return nil
	}
	known := tagRequests().get(t.tables, string(r.Request[:]))
	if known != nil && known.Refused == "" && known.hasActionDetails() {
		return t.beginActionReplica(r, *known)
	}
	if known == nil || known.Refused != "" || known.Deployment != r.Deployment || known.Job != r.Service {
		return fmt.Errorf("%w: replica %s: nobody asked for this run of %s/%s", ErrConflict, r.ID, r.Deployment, r.Service)
	}
	if known.Replica != "" {
		if before := replicas().get(t.tables, known.Replica); before == nil || before.Phase != Lost && before.Phase != Rejected {
			return fmt.Errorf("%w: replica %s: %s is the run of %s", ErrConflict, r.ID, known.Replica, known.Tag)
		}
	}
	q := *known
	q.Replica, q.ModifyIndex = r.ID, t.index
	return tagRequests().put(t.tables, q)
}

// TagRequest returns the run request with the given id.
func (s *Snapshot) TagRequest(id RunID) (TagRequest, bool) {
	return find(s, tagRequests(), string(id[:]))
}

// TagRequests returns the stored run requests, including refused requests, in the order in which
// they were recorded.
func (s *Snapshot) TagRequests() []TagRequest {
	all := tagRequests().list(s.tables, allRecords())
	slices.SortFunc(all, func(a, b TagRequest) int { return cmp.Compare(a.CreateIndex, b.CreateIndex) })
	return all
}

func (c *RequestRun) describe(r *AuditRecord) string {
	q := &c.Request
	r.Deployment, r.Service, r.Signer = q.Deployment, q.Job, q.Signer
	if q.IsBackup() {
		return r.describeBackupRequest(q)
	}
	if q.Action() != "" {
		return r.describeAction(q)
	}
	if q.Refused != "" {
		r.Type = string(EventRunRefused)
		return fmt.Sprintf("the run tag %s was refused: %s", q.Tag, q.Refused)
	}
	return fmt.Sprintf("%s requested a run of %s/%s with the tag %s", q.Signer, q.Deployment, q.Job, q.Tag)
}

func (w *encoder) runRequest(v TagRequest) *jacov1.RunRequest {
	return &jacov1.RunRequest{
		Id: w.digest(v.ID), Tag: w.text(v.Tag), Deployment: w.text(v.Deployment), Job: w.text(v.Job), Signer: v.Signer,
		SignedAt: w.time(v.SignedAt), Content: v.Content, Refused: w.text(v.Refused), Replica: v.Replica, Volumes: each(v.Volumes, w.text),
		CreatedAt: w.time(v.CreatedAt), CreateIndex: v.CreateIndex, ModifyIndex: v.ModifyIndex, Action: w.actionDetails(v.ActionDetails),
	}
}

func (r *decoder) runRequest(m *jacov1.RunRequest) TagRequest {
	return TagRequest{
		ID: r.digest(m.GetId()), Tag: m.GetTag(), Deployment: m.GetDeployment(), Job: m.GetJob(), Signer: m.GetSigner(),
		SignedAt: r.time(m.GetSignedAt()), Content: r.bytes(m.GetContent()), Refused: m.GetRefused(), Replica: m.GetReplica(), Volumes: m.GetVolumes(),
		CreatedAt: r.time(m.GetCreatedAt()), CreateIndex: m.GetCreateIndex(), ModifyIndex: m.GetModifyIndex(), ActionDetails: r.actionDetails(m.GetAction()),
	}
}
