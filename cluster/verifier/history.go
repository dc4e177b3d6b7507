package verifier

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// Mark identifies a claim (a raft entry that declares a commit approved). Unlike the claim's
// number, a Mark also distinguishes claims from different logs. The zero Mark means "no claim".
type Mark struct {
	Number uint64 `json:"number"`
	Index  uint64 `json:"index"` // raft index
	// Digest is the SHA-256 of the claim's fields (see markOf).
	Digest Digest `json:"digest"`
}

// markOf returns the mark of a claim. Marks are stored on disk, so the encoding must never change.
func markOf(c cluster.Claim) Mark {
	b := []byte("jaco claim v1\x00")
	b = binary.BigEndian.AppendUint64(b, c.Number)
	b = append(b, c.From[:]...)
	b = append(b, c.Commit[:]...)
	b = append(b, c.Digest[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(c.Time.Unix()))
	b = binary.BigEndian.AppendUint64(b, uint64(c.Time.Nanosecond()))
	b = binary.BigEndian.AppendUint64(b, c.Index)
	for _, tag := range c.Tags { // a claim without tags has the same mark as before tags existed
		b = append(b, tag[:]...)
	}
	return Mark{Number: c.Number, Index: c.Index, Digest: sha256.Sum256(b)}
}

// in reports whether the cluster state contains the claim that m identifies. It is always true for
// the zero Mark.
func (m Mark) in(claims claimSource) bool {
	if m.Number == 0 {
		return true
	}
	claim, found := claims.Claim(m.Number)
	return found && markOf(claim) == m
}

// checkHistory compares the cluster state with the claims that this node has already processed, and
// reports whether the state's claims may be verified.
//
// The raft log only grows, so an honest state either continues the previous state or is catching up
// after a restart. Any other state means that the current leader or an earlier leader has lied, and
// the node cannot determine which. The node then returns to its last accepted claim, and verifies
// the claims that it has not seen. Even then, the accepted commit only moves forward.
func (v *Verifier) checkHistory(snapshot *claimLog) (bool, error) {
	meta := snapshot.Meta()
	if meta == nil {
		v.setProblem(fmt.Errorf("%w: no entries have arrived yet", ErrWaiting))
		if v.seen() == 0 {
			return false, nil
		}
		v.markDiverged()
		return false, v.reportLogProblem(JournalEntry{
			Reason: ReasonHistory, Detail: "the cluster state is empty, although this node had already verified entries in it",
		})
	}
	record := v.Record()
	if foreign := record.foreignReason(meta); foreign != "" {
		v.markDiverged()
		v.setProblem(fmt.Errorf("%w: %s", ErrReplaced, foreign))
		return false, v.reportLogProblem(JournalEntry{Reason: ReasonHistory, Detail: foreign})
	}
	if snapshot.Index() < v.seen() {
		v.markDiverged()
	}
	if err := snapshot.loadClaims(record.oldestClaim()); err != nil {
		return false, err
	}
	if record.fillMarks(snapshot) {
		v.setRecord(record)
	}
	accepted := record.Accepted.in(snapshot)
	switch {
	case accepted && record.Diverged: // the original log is back
		record.Diverged = false
		if err := v.rewindTo(record, record.Accepted); err != nil {
			return false, err
		}
	case record.Judged.in(snapshot):
	case v.catchingUp(snapshot, &record):
		v.setProblem(fmt.Errorf("%w: the log is at entry %d, but this node has already verified claim %d at entry %d",
			ErrWaiting, snapshot.Index(), record.Claim, record.Judged.Index))
		return false, nil
	default:
		if err := v.handleReplacedLog(snapshot, record, accepted); err != nil {
			return false, err
		}
	}
	v.setLagging(false)
	if accepted {
		v.setProblem(nil)
		return true, nil
	}
	v.setProblem(fmt.Errorf("%w: the log does not contain claim %d, which this node accepted; the node keeps its accepted commit until a new claim continues from it",
		ErrReplaced, record.Accepted.Number))
	return true, nil
}

// Follows returns nil if this node may act on the cluster state. The state must have this node's
// cluster ID and anchor commit, and must contain a claim with the number of the last accepted
// claim. Any other state lacks information that this node already has, so a replica must not be
// stopped for being absent from that state. The error wraps ErrWaiting or ErrReplaced.
//
// If the state has a different claim under that number, some leader has lied. Follows still returns
// nil, and the state's replica assignments are verified as usual.
func (v *Verifier) Follows(snapshot *cluster.Snapshot) error {
	record, meta := v.Record(), snapshot.Meta()
	if meta == nil {
		return fmt.Errorf("%w: no entries have arrived yet", ErrWaiting)
	}
	if foreign := record.foreignReason(meta); foreign != "" {
		return fmt.Errorf("%w: %s", ErrReplaced, foreign)
	}
	if last, _ := snapshot.LastClaim(); last.Number < record.Accepted.Number {
		return fmt.Errorf("%w: the log ends before claim %d, which this node accepted; the node's containers stay unchanged until a new claim continues from its accepted commit",
			ErrReplaced, record.Accepted.Number)
	}
	return nil
}

// handleReplacedLog handles a raft log that differs from the log that this node verified earlier.
// It reports the problem, and rewinds verification to the last accepted claim if the log has it.
func (v *Verifier) handleReplacedLog(snapshot *claimLog, record Record, accepted bool) error {
	detail := fmt.Sprintf("claim %d has changed since this node verified it", record.Claim)
	if last, _ := snapshot.LastClaim(); last.Number < record.Claim {
		detail = fmt.Sprintf("the log ends with claim %d at entry %d, but this node has already verified claim %d", last.Number, snapshot.Index(), record.Claim)
	}
	err := v.reportLogProblem(JournalEntry{Claim: record.Claim, Commit: record.Position.Commit, Reason: ReasonHistory, Detail: detail})
	if err != nil {
		return err
	}
	base := record.Accepted
	if !accepted {
		if base, err = resumeMark(snapshot); err != nil {
			return err
		}
	}
	record.Diverged = !accepted
	return v.rewindTo(record, base)
}

// maxReverifiedClaims limits the work when the raft log was replaced and lacks this node's last
// accepted claim. Only this many of the newest claims are verified. That is enough to continue,
// because the newest claim implies all earlier claims.
const maxReverifiedClaims = 64

// resumeMark returns the claim after which verification resumes in a replaced raft log that lacks
// this node's last accepted claim.
func resumeMark(log *claimLog) (Mark, error) {
	last, _ := log.LastClaim()
	number := last.Number - min(last.Number, maxReverifiedClaims)
	if err := log.loadClaims(max(number, 1)); err != nil || number == 0 {
		return Mark{}, err
	}
	claim, _ := log.Claim(number)
	return markOf(claim), nil
}

// foreignReason returns the reason why a state does not belong to this node's cluster, or "" if it
// does.
func (r *Record) foreignReason(meta *cluster.Meta) string {
	switch {
	case meta.ID != r.ClusterID:
		return fmt.Sprintf("the state belongs to cluster %s, but this node belongs to cluster %s", meta.ID, r.ClusterID)
	case meta.Anchor != r.Anchor:
		return fmt.Sprintf("the state is anchored at %s, but this node pinned %s", meta.Anchor, r.Anchor)
	}
	return ""
}

// fillMarks upgrades a record that an older jacod wrote without the fields Judged and Accepted. It
// sets both fields once the cluster state contains the last processed claim, and reports whether it
// set them.
func (r *Record) fillMarks(snapshot claimSource) bool {
	if r.Judged.Number != 0 {
		return false
	}
	last, found := snapshot.Claim(r.Claim)
	if !found {
		r.Judged.Number = r.Claim // only the number is known; 0 means that there was no claim
		return false
	}
	r.Judged = markOf(last)
	for number := r.Claim; number > 0; number-- {
		if claim, _ := snapshot.Claim(number); claim.Commit == r.Position.Commit {
			r.Accepted = markOf(claim)
			break
		}
	}
	return true
}

// catchingUp reports whether the cluster state lacks the last processed claim only because the log
// is still being replayed, as after a restart. It stores the result in v.lagging. All of these must
// hold:
//   - The state has no other claim with that number.
//   - The state has not reached the claim's raft index before, in this process.
//   - No contact with the leader shows that the log is already complete.
func (v *Verifier) catchingUp(snapshot *claimLog, record *Record) bool {
	_, another := snapshot.Claim(record.Claim)
	unknown := record.Judged.Index == 0
	v.mu.Lock()
	defer v.mu.Unlock()
	v.lagging = !another && (unknown || snapshot.Index() < record.Judged.Index && v.contacts.seen < record.Judged.Index) &&
		!v.contacts.confirmsEnd(snapshot.Index(), v.contacts.divergedAt)
	return v.lagging
}

// rewindTo resets the record so that verification resumes after the given claim, and saves the
// record.
func (v *Verifier) rewindTo(record Record, base Mark) error {
	v.markDiverged()
	record.Claim, record.Judged, record.Refusal = base.Number, base, nil
	return v.save(record, nil)
}

// shouldSkip reports whether a claim should be skipped and not refused. That applies only if the
// raft log lacks this node's last accepted claim, and the given claim names an ancestor of the
// accepted commit. The leader may then be honest, and merely lag behind this node.
func (v *Verifier) shouldSkip(snapshot claimSource, record *Record, claim cluster.Claim) (bool, error) {
	if record.Accepted.in(snapshot) || claim.Commit == record.Position.Commit {
		return false, nil
	}
	if v.ancestorsOf != record.Position.Commit {
		past, err := readAncestors(v.config.Objects, record.Position.Commit, record.Anchor)
		if err != nil {
			return false, err
		}
		v.ancestors, v.ancestorsOf = past, record.Position.Commit
	}
	return v.ancestors[claim.Commit], nil
}

// readAncestors returns the ancestors of commit, back to the anchor or as far as objects are
// available.
func readAncestors(src signing.Source, commit, anchor signing.Hash) (map[signing.Hash]bool, error) {
	past := map[signing.Hash]bool{}
	for open := []signing.Hash{commit}; len(open) > 0; {
		id := open[len(open)-1]
		open = open[:len(open)-1]
		if id == anchor {
			continue
		}
		object, err := signing.ReadCommit(src, id)
		if errors.Is(err, signing.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read accepted history: %w", err)
		}
		for _, parent := range object.Parents {
			if !past[parent] {
				past[parent] = true
				open = append(open, parent)
			}
		}
	}
	return past, nil
}

func (v *Verifier) markDiverged() {
	now := v.config.Now()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.contacts.divergedAt = now
}

func (v *Verifier) seen() uint64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.contacts.seen
}

func (v *Verifier) setLagging(lagging bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.lagging = lagging
}
