package proof

import (
	"encoding/hex"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// approvalWindow is how many claims before a revision's activation are searched for the revision's
// own claim. A revision is activated later than it is claimed if it waits for approvals.
const approvalWindow = 128

// claimOfReplica returns the claim that introduced a replica's revision. If the view has the
// revision, the cost does not depend on the length of the history.
func claimOfReplica(e *cluster.Evidence, view *verified.View, r *cluster.Replica) (TraceClaim, error) {
	var accepted *verified.Accepted
	if view != nil {
		accepted = view.Deployments[r.Deployment]
	}
	for accepted != nil && accepted.Revision != r.Revision {
		accepted = accepted.Previous
	}
	if accepted == nil || accepted.Claim == 0 {
		return claimOf(e, r.Revision)
	}
	for c, err := range e.ClaimsAfter(accepted.Claim - min(accepted.Claim, approvalWindow)) {
		if err != nil {
			return TraceClaim{}, err
		}
		if c.Commit == r.Revision || c.Number == accepted.Claim {
			return traceClaim(e.Snapshot(), c)
		}
	}
	return TraceClaim{}, nil
}

// claimOf returns the claim that introduced a revision: the first claim whose commit is the
// revision or descends from it. It reads retired evidence only if no recent claim introduced the
// revision.
func claimOf(e *cluster.Evidence, revision signing.Hash) (TraceClaim, error) {
	s := e.Snapshot()
	retired, seen := s.RetiredClaim(), map[signing.Hash]bool{}
	var c cluster.Claim
	var err error
	older := false
	if first, found := s.Claim(retired + 1); found && retired > 0 {
		older, err = reaches(s.CurrentObjects(), first.From, revision, seen)
	}
	if err == nil && !older {
		c, err = firstClaimWith(e, s.CurrentObjects(), retired, revision, seen)
	}
	if err == nil && c.Number == 0 && retired > 0 {
		c, err = firstClaimWith(e, e, 0, revision, map[signing.Hash]bool{})
	}
	if err != nil || c.Number == 0 {
		return TraceClaim{}, err
	}
	return traceClaim(s, c)
}

// firstClaimWith searches the claims after the given number for the revision, and then for a
// descendant of the revision. The result is zero if there is neither.
func firstClaimWith(e *cluster.Evidence, src signing.Source, after uint64, revision signing.Hash, seen map[signing.Hash]bool) (cluster.Claim, error) {
	for c, err := range e.ClaimsAfter(after) {
		if err != nil || c.Commit == revision {
			return c, err
		}
	}
	for c, err := range e.ClaimsAfter(after) {
		if err != nil {
			return cluster.Claim{}, err
		}
		if found, err := reaches(src, c.Commit, revision, seen); err != nil || found {
			return c, err
		}
	}
	return cluster.Claim{}, nil
}

// traceClaim describes a claim and its audit entry.
func traceClaim(s *cluster.Snapshot, c cluster.Claim) (TraceClaim, error) {
	entry, err := s.AuditEntryAt(c.Index)
	if err != nil {
		return TraceClaim{}, err
	}
	return TraceClaim{
		Number: c.Number, Commit: c.Commit, Index: c.Index, Time: c.Time,
		Entry: entry.Number, EntryHash: hex.EncodeToString(entry.Hash[:]),
	}, nil
}

// reaches reports whether a commit is reachable from tip, including tip itself. The walk does not
// pass commits in the map seen, malformed commits, or commits that src lacks, such as those before
// the anchor.
func reaches(src signing.Source, tip, commit signing.Hash, seen map[signing.Hash]bool) (bool, error) {
	next := []signing.Hash{tip}
	for len(next) > 0 {
		id := next[len(next)-1]
		next = next[:len(next)-1]
		if id == commit {
			return true, nil
		}
		if seen[id] {
			continue
		}
		seen[id] = true
		c, err := signing.ReadCommit(src, id)
		if cluster.IsSegmentError(err) {
			return false, err
		}
		if err == nil {
			next = append(next, c.Parents...)
		}
	}
	return false, nil
}
