package history

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// Outcome is the result of a revision's rollout. It is empty if it is unknown.
type Outcome string

// The values of Outcome.
const (
	RollingOut Outcome = "Rolling out"
	Deployed   Outcome = "Deployed"   // all services ran and were healthy
	Superseded Outcome = "Superseded" // a later revision arrived before the rollout ended
	Failed     Outcome = "Failed"     // a service failed during the rollout, and there was no rollback
	RolledBack Outcome = "Rolled back"
	Held       Outcome = "Held"    // the newest revision would leave data behind, so it is not rolled out
	Invalid    Outcome = "Invalid" // the files do not compile, so the revision never ran
)

// Failure reports whether the outcome is a failure of any kind.
func (o Outcome) Failure() bool { return o == Failed || o == RolledBack || o == Held || o == Invalid }

// Revision is one revision of a deployment.
type Revision struct {
	Commit signing.Hash
	cluster.CommitText
	// At is when the rollout began. If the audit log has no record of that, At is the time of the
	// claim, or zero.
	At      time.Time
	Outcome Outcome
	Reason  string // why the revision failed
	// Signers and NoReturn are known only while the view holds the revision. NoReturn explains why
	// a rollback to the revision is not allowed.
	Signers  []signing.Approval
	NoReturn string
	Oldest   bool // no earlier valid revision is known
	Difference
}

// Deploy is the beginning of a rollout.
type Deploy struct {
	Commit  signing.Hash
	At      time.Time
	Outcome Outcome
}

// Query selects revisions of a deployment.
type Query struct {
	Deployment string
	// Offset is the number of newer revisions to skip, and Limit is the size of the page.
	Offset, Limit int
	// Commit, if not zero, selects only that revision.
	Commit signing.Hash
}

// Page is the result of a Query.
type Page struct {
	Revisions []Revision // newest first
	Total     int        // number of revisions on all pages
	Deploys   []Deploy   // the rollouts on all pages, newest first
	Problem   string     // why revisions may be missing, or ""
}

// Sources holds the inputs of Index.Page.
type Sources struct {
	Snapshot *cluster.Snapshot
	Evidence *cluster.Evidence // of Snapshot
	View     *verified.View
	// Compile returns a deployment as of a commit. If the commit has no valid version of the
	// deployment, Compile returns nil without an error.
	Compile func(deployment string, commit signing.Hash) (*desired.Deployment, error)
}

// Page returns the revisions that the query selects. It reads commits and compiles files only for
// those revisions and their predecessors. If ctx ends, Page returns an incomplete result, and the
// next call continues the work.
func (x *Index) Page(ctx context.Context, in Sources, q Query) *Page {
	page := &Page{}
	if in.View == nil {
		return page
	}
	logged, err := x.logged(ctx, in.Snapshot, q.Deployment)
	if err != nil {
		page.Problem = err.Error()
	}
	newest := in.View.Deployments[q.Deployment]
	all := merge(in, newest, logged)
	correctOutcomes(in.Snapshot, newest, all, err == nil)
	page.Total = len(all)
	c := comparer{index: x, sources: in, deployment: q.Deployment, compiled: map[signing.Hash]*desired.Deployment{}}
	for i := range all {
		e := &all[i]
		if e.outcome != Invalid {
			page.Deploys = append(page.Deploys, Deploy{e.commit, e.at, e.outcome})
		}
		if e.commit == q.Commit || q.Commit.IsZero() && i >= q.Offset && i-q.Offset < q.Limit {
			page.Revisions = append(page.Revisions, c.describe(ctx, e, all[i+1:]))
		}
	}
	return page
}

// merge combines the revisions in the view with the logged revisions, newest first. For the period
// of its recent revisions, the view decides which valid revisions exist: the log may also mention a
// commit that this node has not accepted.
func merge(in Sources, newest *verified.Accepted, logged []entry) []entry {
	var held []entry
	for a := newest; a != nil && a.Desired != nil; a = a.Previous {
		claim, recent := in.Snapshot.Claim(a.Claim)
		e := entry{commit: a.Revision, at: claim.Time, outcome: RollingOut}
		if i := slices.IndexFunc(logged, func(l entry) bool { return l.commit == a.Revision }); i >= 0 {
			e = logged[i]
			logged = slices.Delete(logged, i, i+1)
		} else if !recent {
			claim, _ = in.Evidence.Claim(a.Claim) // the time stays zero after a failure
			e.at = claim.Time
		}
		e.accepted, e.index = a, cmp.Or(claim.Index, a.ClaimIndex, e.index)
		held = append(held, e)
	}
	var all []entry
	older := max(0, len(held)-verified.RecentRevisions) // the view has gaps between these revisions
	for _, e := range slices.Backward(logged) {
		for len(held) > 0 && held[0].index > e.index {
			all, held = append(all, held[0]), held[1:]
		}
		if len(held) <= older || e.outcome == Invalid {
			all = append(all, e)
		}
	}
	return append(all, held...)
}

// correctOutcomes applies the cluster state to the outcomes, because events are recorded later than
// the state and can be lost. The parameter complete reports whether the whole audit log was read.
func correctOutcomes(s *cluster.Snapshot, newest *verified.Accepted, all []entry, complete bool) {
	var recorded cluster.DeploymentStatus
	if newest != nil {
		recorded, _ = s.DeploymentStatus(newest.Name)
	}
	for i := range all {
		e := &all[i]
		isNewest := newest != nil && e.accepted == newest
		switch {
		case e.commit == recorded.Converged:
			e.outcome = Deployed
		case isNewest && newest.State(recorded) == verified.Held:
			e.outcome, e.reason = Held, recorded.Hold.Reason
		case isNewest && newest.RunsEarlierRevision(recorded) && e.outcome != RolledBack:
			e.outcome, e.reason = RolledBack, recorded.Failure
		case e.outcome != RollingOut:
		case isNewest && verified.HasPausedRollout(s, newest):
			e.outcome, e.reason = Failed, "the rollout is paused"
		case !isNewest && complete:
			e.outcome = Superseded
		case !isNewest:
			e.outcome = ""
		}
	}
}
