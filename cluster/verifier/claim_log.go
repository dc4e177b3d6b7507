package verifier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// errNoSegment is returned if verification needs an evidence segment that this node can neither
// read nor fetch. It does not mean that a claim or the log is invalid.
var errNoSegment = errors.New("this node needs retired evidence that no reachable node supplies " +
	"(start a node that has the complete history, or remove this node's data directory and join again with a new token)")

// claimSource provides claims by number.
type claimSource interface {
	Claim(number uint64) (cluster.Claim, bool)
}

// claimLog is a cluster state together with the retired claims and objects that this node still
// needs. Only a node that is far behind needs any. A claimLog serves one call of Verifier.step.
type claimLog struct {
	*cluster.Snapshot
	evidence *cluster.Evidence
	retired  retiredClaims
	local    signing.Source

	mu       sync.Mutex             // guards the fields below, because a compiler that timed out keeps reading
	restored []cluster.StoredObject // objects from segments that are not in the local store yet
	failure  error                  // the first failure to read a segment
}

// retiredClaims holds the newest retired claims, in order.
type retiredClaims struct {
	newest cluster.Segment // the state's newest evidence segment
	claims []cluster.Claim
}

// openLog returns the claimLog of a state. It reads no segment.
func (v *Verifier) openLog(ctx context.Context, snapshot *cluster.Snapshot) *claimLog {
	if newest := snapshot.LastSegment(cluster.EvidenceSegment); v.retired.newest != newest {
		v.retired = retiredClaims{newest: newest}
	}
	return &claimLog{Snapshot: snapshot, evidence: snapshot.Fetching(ctx).Evidence(), retired: v.retired, local: v.config.Objects}
}

// closeLog keeps the retired claims for the next step, unless this node is done with them.
func (v *Verifier) closeLog(log *claimLog) {
	record := v.Record()
	if v.retired = log.retired; record.oldestClaim() > log.RetiredClaim() {
		v.retired.claims = nil
	}
}

// oldestClaim returns the number of the oldest claim that verification may read.
func (r *Record) oldestClaim() uint64 { return max(1, min(r.Claim, r.Accepted.Number)) }

// loadClaims makes the claims from the given number on available, even if they are retired.
func (l *claimLog) loadClaims(from uint64) error {
	last := l.RetiredClaim()
	if from > last || last-from < uint64(len(l.retired.claims)) {
		return nil
	}
	var claims []cluster.Claim
	for claim, err := range l.evidence.ClaimsAfter(max(from, 1) - 1) {
		if err != nil {
			return fmt.Errorf("%w: %s", errNoSegment, err.Error())
		}
		if claims = append(claims, claim); claim.Number == last {
			break
		}
	}
	l.retired.claims = claims
	return nil
}

// Claim returns a claim of the state, or a retired claim that loadClaims has loaded.
func (l *claimLog) Claim(number uint64) (cluster.Claim, bool) {
	if last, claims := l.RetiredClaim(), l.retired.claims; number <= last && last-number < uint64(len(claims)) {
		return claims[uint64(len(claims))-1-(last-number)], true
	}
	return l.Snapshot.Claim(number)
}

// ClaimsAfter lists the claims that directly follow the claim with the given number. It never skips
// a retired claim.
func (l *claimLog) ClaimsAfter(number uint64) []cluster.Claim {
	var claims []cluster.Claim
	for claim, found := l.Claim(number + 1); found; claim, found = l.Claim(claim.Number + 1) {
		claims = append(claims, claim)
	}
	return claims
}

// Object implements signing.Source. Call keepObjects before you rely on a result that was computed
// from these objects.
func (l *claimLog) Object(id signing.Hash) (signing.Object, error) {
	object, err := l.local.Object(id)
	if !errors.Is(err, signing.ErrNotFound) || l.LastSegment(cluster.EvidenceSegment).Last == 0 {
		return object, err
	}
	object, err = l.evidence.RetiredObject(id)
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil:
		l.restored = append(l.restored, cluster.StoredObject{ID: id, Object: object})
	case !errors.Is(err, signing.ErrNotFound) && l.failure == nil:
		l.failure = err
	}
	return object, err
}

// keepObjects copies the objects that were read from segments into the local store, where all other
// readers expect them. The error wraps errNoSegment if a segment could not be read, and any result
// computed since the last call must then be discarded.
func (l *claimLog) keepObjects() error {
	l.mu.Lock()
	restored, failure := l.restored, l.failure
	l.restored = nil
	l.mu.Unlock()
	if failure == nil && len(restored) > 0 {
		slices.SortFunc(restored, func(a, b cluster.StoredObject) int { return slices.Compare(a.ID[:], b.ID[:]) })
		failure = l.KeepObjects(slices.CompactFunc(restored, func(a, b cluster.StoredObject) bool { return a.ID == b.ID }))
		if failure != nil && !errors.Is(failure, cluster.ErrCorrupt) {
			return failure
		}
	}
	if failure != nil {
		return fmt.Errorf("%w: %s", errNoSegment, failure.Error())
	}
	return nil
}

// evaluateClaim verifies a claim's commit with the given tags, from the record's accepted commit.
func (v *Verifier) evaluateClaim(log *claimLog, record *Record, commit signing.Hash, options signing.Options) (*Evaluation, error) {
	e, err := evaluate(log, record, commit, options, v.cache(nil), v.accepted.Load())
	if failure := log.keepObjects(); failure != nil {
		return nil, failure
	}
	return e, err
}

// publishFirst publishes the view of the stored record. After a restore from a backup, the record
// may refer to content that only the segments have.
func (v *Verifier) publishFirst(log *claimLog) error {
	record := v.Record()
	err := v.publish(record, nil)
	if !errors.Is(err, signing.ErrNotFound) || log.LastSegment(cluster.EvidenceSegment).Last == 0 {
		return err
	}
	_, _, _ = record.digests(log) // reads the content; publish reports an object that is still missing
	if digester, err := cluster.NewUnitDigester(log, record.Position.PolicyCommit()); err == nil {
		for name, unit := range record.Units {
			_, _ = unitDigests(digester, name, unit)
		}
	}
	if err := log.keepObjects(); err != nil {
		return err
	}
	return v.publish(record, nil)
}
