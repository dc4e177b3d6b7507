package history

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// MaxRevisions is the number of revisions that an Index keeps per deployment.
const MaxRevisions = 500

// Index holds the revisions that one cluster's audit log mentions. For each deployment that it is
// asked about, it reads the relevant audit entries only once. The zero value is ready to use, and
// is safe for concurrent use.
type Index struct {
	mu          sync.Mutex // guards the fields below
	deployments map[string]*timeline
	differences map[comparison]Difference
}

// timeline holds the revisions of one deployment.
type timeline struct {
	deployment string
	read       uint64  // number of the last audit entry that was read or skipped
	entries    []entry // oldest first
}

// entry is one revision of a deployment.
type entry struct {
	commit  signing.Hash
	index   uint64    // raft index of the first audit entry about the revision
	at      time.Time // time of that audit entry
	outcome Outcome
	reason  string
	// accepted is the revision in the view, or nil if the view does not hold it.
	accepted *verified.Accepted
}

// logged reads the new audit entries, and returns a deployment's revisions, oldest first. After an
// error it returns the revisions found so far, and the next call continues at the same audit entry.
func (x *Index) logged(ctx context.Context, s *cluster.Snapshot, deployment string) ([]entry, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	t := x.deployments[deployment]
	if t == nil {
		t = &timeline{deployment: deployment}
	}
	err := t.update(ctx, s)
	if x.deployments == nil {
		x.deployments = map[string]*timeline{}
	}
	if len(t.entries) > 0 { // the name comes from a request, and may be arbitrary
		x.deployments[deployment] = t
	}
	return slices.Clone(t.entries), err
}

func (t *timeline) update(ctx context.Context, s *cluster.Snapshot) error {
	head := s.AuditHead().Number
	if head <= t.read {
		return nil
	}
	for e, err := range s.Fetching(ctx).RolloutEntries(t.deployment, t.read, MaxRevisions) {
		if err != nil {
			return err
		}
		t.add(&e)
		if t.read = e.Number; ctx.Err() != nil && t.read < head {
			return fmt.Errorf("this node has read %d of %d audit entries so far", t.read, head)
		}
	}
	t.read = head
	return nil
}

// add records the revisions and outcomes in one audit entry.
func (t *timeline) add(e *cluster.AuditEntry) {
	switch c := e.Applied().(type) {
	case *cluster.ApplyPlan:
		for i := range c.Create {
			t.findOrAdd(e, c.Create[i].Deployment, c.Create[i].Revision)
		}
	case *cluster.RecordEvents:
		for i := range c.Events {
			event := &c.Events[i]
			outcome, relevant := outcomeOf(event.Type)
			if !relevant {
				continue
			}
			// A fault after the rollout has ended does not change the outcome.
			if r := t.findOrAdd(e, event.Deployment, event.Revision); r != nil && (outcome != Failed || r.outcome == RollingOut) {
				r.outcome, r.reason = outcome, event.Message
			}
		}
	}
}

// outcomeOf returns the outcome that an event reports, or false if the event is not about a rollout.
// It must agree with cluster.EventType.IsRolloutOutcome.
func outcomeOf(event cluster.EventType) (Outcome, bool) {
	switch event {
	case cluster.EventConverged:
		return Deployed, true
	case cluster.EventRolledBack:
		return RolledBack, true
	case cluster.EventDegraded:
		return Failed, true
	case cluster.EventInvalid:
		return Invalid, true
	case cluster.EventRetried:
		return RollingOut, true
	default:
		return "", false
	}
}

// findOrAdd returns the entry of a revision, or nil if the arguments identify no revision of
// the timeline's deployment.
func (t *timeline) findOrAdd(e *cluster.AuditEntry, deployment string, commit signing.Hash) *entry {
	if deployment != t.deployment || commit.IsZero() {
		return nil
	}
	all := t.entries
	for i := range slices.Backward(all) {
		if all[i].commit == commit {
			return &all[i]
		}
	}
	all = append(all[max(len(all)+1-MaxRevisions, 0):], entry{commit: commit, index: e.Index, at: e.ProposedAt(), outcome: RollingOut})
	t.entries = all
	return &all[len(all)-1]
}
