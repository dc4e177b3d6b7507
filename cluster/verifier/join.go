package verifier

import (
	"errors"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// errUnchecked is returned when the cluster state cannot be compared with the join checkpoint,
// because a part of the state is missing or damaged on this node.
var errUnchecked = errors.New("the cluster state cannot be checked yet, and the check will be retried")

// problem returns a permanent error if the cluster state did not match the join checkpoint, and nil
// otherwise.
func (p *Pinned) problem() error {
	if p == nil || p.Problem == "" {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrForeignHistory, p.Problem)
}

// checkJoined reports whether this node may act on the cluster state. The cluster's first node
// always may. A node that joined must wait until the state has matched the checkpoint in its join
// token.
//
// checkJoined makes that comparison as soon as the state has reached the checkpoint, and saves the
// result. Until then it returns false with a nil error. After a mismatch it returns false
// permanently.
func (v *Verifier) checkJoined(snapshot *claimLog) (bool, error) {
	record := v.Record()
	pinned := record.Checkpoint
	switch {
	case pinned == nil || pinned.Done:
		return true, nil
	case pinned.Problem != "":
		return false, nil
	case snapshot.Meta() == nil || snapshot.AuditHead().Number < pinned.Audit.Number:
		v.setProblem(fmt.Errorf("%w: the audit log is at entry %d, but the join token's checkpoint is at entry %d",
			ErrWaiting, snapshot.AuditHead().Number, pinned.Audit.Number))
		return false, nil
	}
	wrong, err := v.checkPinned(snapshot, &record)
	if err != nil {
		v.setProblem(fmt.Errorf("%w: %w", ErrWaiting, err))
		return false, err
	}
	checked := Pinned{Audit: pinned.Audit, Done: wrong == "", Problem: wrong}
	record.Checkpoint = &checked
	if wrong != "" {
		err := v.reportLogProblem(JournalEntry{Claim: record.Claim, Commit: record.Position.Commit, Reason: ReasonForeign, Detail: wrong})
		if err != nil {
			return false, err
		}
	}
	if err := v.store.Save(&record); err != nil {
		return false, err
	}
	v.setRecord(record)
	v.unsaved = false
	v.setProblem(checked.problem())
	return checked.Done, nil
}

// checkPinned compares the state with the node's checkpoint. It returns a description of the
// mismatch, or "" if they match. An error means that the check must be retried.
func (v *Verifier) checkPinned(snapshot *claimLog, record *Record) (wrong string, err error) {
	if foreign := record.foreignReason(snapshot.Meta()); foreign != "" {
		return foreign, nil
	}
	pinned := record.Checkpoint
	err = snapshot.AuditPasses(cluster.AuditHead{Number: pinned.Audit.Number, Hash: pinned.Audit.Hash})
	if errors.Is(err, cluster.ErrOtherChain) {
		return err.Error(), nil
	}
	if err != nil {
		return "", fmt.Errorf("%w: check the audit log against the checkpoint: %w", errUnchecked, err)
	}
	if err := snapshot.loadClaims(record.oldestClaim()); err != nil {
		return "", err
	}
	if !record.Judged.in(snapshot) || !record.Accepted.in(snapshot) {
		return fmt.Sprintf("claim %d in the cluster state differs from the checkpoint", record.Claim), nil
	}
	wrong, err = record.checkContent(snapshot)
	if failure := snapshot.keepObjects(); failure != nil {
		return "", failure
	}
	if errors.Is(err, signing.ErrNotFound) {
		// The state has passed the checkpoint, so it should contain all these objects.
		return "the cluster state lacks git objects that the checkpoint refers to: " + err.Error(), nil
	}
	return wrong, err
}

// checkContent compares the git content that the record refers to with the checkpoint's digests. It
// returns a description of the mismatch, or "".
func (r *Record) checkContent(src signing.Source) (wrong string, err error) {
	position, trust, err := r.digests(src)
	switch {
	case err != nil:
		return "", err
	case position != r.Digest:
		return fmt.Sprintf("the content accepted at %s does not match the checkpoint's digest", r.Position.Commit.Short()), nil
	case trust != r.Checkpoint.Trust:
		return fmt.Sprintf("the trust files at %s do not match the checkpoint's digest", r.Position.Commit.Short()), nil
	}
	digester, err := cluster.NewUnitDigester(src, r.Position.PolicyCommit())
	if err != nil {
		return "", err
	}
	for name, unit := range r.Units {
		has, err := unitDigests(digester, name, unit)
		if err != nil {
			return "", err
		}
		if pinned := r.Checkpoint.Units[name]; has.Active != pinned.Active || has.Previous != pinned.Previous || !slices.Equal(has.Earlier, pinned.Earlier) {
			return fmt.Sprintf("the content of %s does not match the checkpoint's digest", name), nil
		}
	}
	return "", nil
}
