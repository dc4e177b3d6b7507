package proof

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// RevisionTrace describes what happened to a commit, according to the log and the answering node's
// view.
type RevisionTrace struct {
	Revision signing.Hash
	// Subject, Body and Author come from the commit and are informational only. They are "" if the
	// commit is not in the state, for example because it was refused.
	Subject, Body, Author string
	AuthoredAt            time.Time
	Claim                 TraceClaim       // zero if no claim includes the commit
	Refusal               *cluster.Refusal // nil if the commit was not refused
	Nodes                 []NodeVerdict
	Deployments           []DeploymentTrace
}

// Verdict is the result of one node's verification of a commit.
type Verdict string

// The values of Verdict.
const (
	VerdictAccepted Verdict = "Accepted"
	VerdictRefused  Verdict = "Refused"
	VerdictPending  Verdict = "Pending" // the node has not reached the commit yet
	VerdictUnknown  Verdict = "Unknown" // the leader has no heartbeat from the node
)

// NodeVerdict is one node's verdict on the claim that introduced the commit.
type NodeVerdict struct {
	Node    string
	Verdict Verdict
	Reason  string
}

// DeploymentTrace describes the effect of a commit on one deployment. A time is zero if its event
// has not happened.
type DeploymentTrace struct {
	Name     string
	Signers  []signing.Approval
	Pending  *signing.Pending // nil if no approval is missing
	WaitedAt time.Time        // when the deployment started waiting for approvals
	// Later is the later commit at which the deployment's files were finally approved, together
	// with any changes since. It is zero if they were approved at this commit, or are not approved
	// yet.
	Later signing.Hash
	// PlannedAt is when the first replica was assigned. Replicas is the total number of replicas
	// assigned.
	PlannedAt   time.Time
	Replicas    int
	ConvergedAt time.Time // when all services were running and healthy
	FailedAt    time.Time // when the revision was rolled back or failed to compile
	Reason      string    // why the revision failed
}

// NodeCommit is the newest commit that a node has accepted.
type NodeCommit struct {
	Name     string
	Accepted string // the commit's full hash, or "" if it is unknown
}

// TraceRevision follows a commit through the log. The error wraps ErrNotFound if the commit is
// unknown.
func TraceRevision(s *cluster.Snapshot, view *verified.View, nodes []NodeCommit, revision signing.Hash) (*RevisionTrace, error) {
	t := &RevisionTrace{Revision: revision}
	evidence := s.Evidence()
	commit, err := signing.ReadCommit(evidence, revision)
	if err == nil {
		text := cluster.TextOf(commit)
		t.Subject, t.Body, t.Author, t.AuthoredAt = text.Subject, text.Body, text.Author, commit.Author.Time
	}
	for _, r := range s.Refusals() {
		if r.Commit == revision || r.Head == revision {
			t.Refusal = &r
		}
	}
	if !errors.Is(err, signing.ErrNotFound) { // a claim includes only stored commits
		if t.Claim, err = claimOf(evidence, revision); err != nil {
			return nil, fmt.Errorf("trace revision %s: %w", revision.Short(), err)
		}
	}
	if t.Claim.Number == 0 && t.Refusal == nil && t.Subject == "" {
		return nil, fmt.Errorf("trace revision %s: %w", revision.Short(), cluster.ErrNotFound)
	}
	found := t.deploymentsIn(view)
	refused := map[string]string{}
	if err := t.addEntries(s, found, refused); err != nil {
		return nil, fmt.Errorf("trace revision %s: %w", revision.Short(), err)
	}
	for _, d := range found {
		if d.Pending == nil && d.Signers == nil && !d.WaitedAt.IsZero() {
			d.Later = approvedAfter(view, d.Name, t.Claim.Number)
		}
		t.Deployments = append(t.Deployments, *d)
	}
	slices.SortFunc(t.Deployments, func(a, b DeploymentTrace) int { return cmp.Compare(a.Name, b.Name) })
	if t.Claim.Number > 0 {
		t.Nodes = verdicts(s, nodes, t.Claim.Number, refused)
	}
	return t, nil
}

// deploymentsIn returns the deployments for which the view has the commit as an accepted or pending
// revision.
func (t *RevisionTrace) deploymentsIn(view *verified.View) map[string]*DeploymentTrace {
	found := map[string]*DeploymentTrace{}
	if view == nil {
		return found
	}
	for name, a := range view.Deployments {
		for ; a != nil; a = a.Previous {
			if a.Revision == t.Revision {
				found[name] = &DeploymentTrace{Name: name, Signers: a.Signers}
				break
			}
		}
	}
	for i := range view.Pending {
		if p := &view.Pending[i]; p.Revision == t.Revision {
			d := found[p.Unit]
			if d == nil {
				d = &DeploymentTrace{Name: p.Unit}
				found[p.Unit] = d
			}
			d.Pending = p
		}
	}
	return found
}

// approvedAfter returns the oldest revision of a deployment in the view that was introduced after
// the given claim, or zero if there is none.
func approvedAfter(view *verified.View, deployment string, claim uint64) (first signing.Hash) {
	if view == nil {
		return first
	}
	for a := view.Deployments[deployment]; a != nil && a.Claim > claim; a = a.Previous {
		first = a.Revision
	}
	return first
}

// addEntries calls add for the audit entries since the claim that mention the commit or the claim's
// commit.
func (t *RevisionTrace) addEntries(s *cluster.Snapshot, found map[string]*DeploymentTrace, refused map[string]string) error {
	if t.Claim.Number == 0 {
		return nil
	}
	search := cluster.AuditSearch{
		Revision: t.Revision.String(), Or: []cluster.AuditSearch{{Revision: t.Claim.Commit.String()}}, After: t.Claim.Entry - 1, NewestFirst: true,
	}
	for e, err := range s.SearchAudit(search) {
		if err != nil {
			return err
		}
		t.add(e, found, refused)
	}
	return nil
}

// add collects the facts that one audit entry records about the commit. It updates the map found,
// which holds a trace per deployment, and the map refused, which holds each node's reason for
// refusing the claim. Entries must be passed newest first.
func (t *RevisionTrace) add(e cluster.AuditEntry, found map[string]*DeploymentTrace, refused map[string]string) {
	of := func(name string) *DeploymentTrace {
		if found[name] == nil {
			found[name] = &DeploymentTrace{Name: name}
		}
		return found[name]
	}
	switch c := e.Applied().(type) {
	case *cluster.ApplyPlan:
		for i := range c.Create {
			if c.Create[i].Revision == t.Revision {
				d := of(c.Create[i].Deployment)
				d.PlannedAt, d.Replicas = e.ProposedAt(), d.Replicas+1
			}
		}
	case *cluster.RecordEvents:
		for i := range c.Events {
			event := &c.Events[i]
			switch {
			case event.Type == cluster.EventLeaderMisbehaviour && event.Revision == t.Claim.Commit:
				refused[event.Node] = event.Message
			case event.Revision != t.Revision || event.Deployment == "":
			case event.Type == cluster.EventAwaitingApproval:
				of(event.Deployment).WaitedAt = e.ProposedAt()
			case event.Type == cluster.EventConverged:
				of(event.Deployment).ConvergedAt = e.ProposedAt()
			case event.Type == cluster.EventRolledBack, event.Type == cluster.EventInvalid:
				d := of(event.Deployment)
				d.FailedAt, d.Reason = e.ProposedAt(), event.Message
			}
		}
	}
}

// verdicts returns each node's verdict on a claim. A node has accepted the claim if its accepted
// commit is the commit of that claim or of a later claim.
func verdicts(s *cluster.Snapshot, nodes []NodeCommit, claim uint64, refused map[string]string) []NodeVerdict {
	later := map[string]bool{}
	for _, c := range s.ClaimsAfter(claim - 1) {
		later[c.Commit.String()] = true
	}
	out := make([]NodeVerdict, 0, len(nodes))
	for i := range nodes {
		v := NodeVerdict{Node: nodes[i].Name, Verdict: VerdictPending}
		switch reason, misled := refused[v.Node]; {
		case later[nodes[i].Accepted]:
			v.Verdict = VerdictAccepted
		case misled:
			v.Verdict, v.Reason = VerdictRefused, reason
		case nodes[i].Accepted == "":
			v.Verdict = VerdictUnknown
		}
		out = append(out, v)
	}
	return out
}
