package verifier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// ReasonReanchored marks the journal entry for a call of Reanchor. The value is stored in the
// journal, so it must never change.
const ReasonReanchored signing.Reason = "reanchored"

// Reanchored records that this node's operator manually changed its accepted commit with
// Verifier.Reanchor.
type Reanchored struct {
	// Commit is the new accepted commit, which replaced the commit in the field From. The field
	// Claim is the number of the last claim accepted before the change. Later claims are verified
	// starting at Commit.
	Commit signing.Hash `json:"commit"`
	From   signing.Hash `json:"from"`
	Claim  uint64       `json:"claim"`
	At     time.Time    `json:"at"`
	By     string       `json:"by"` // the operator, such as "uid:0"
}

// reanchorRequest passes a call of Reanchor to Run's goroutine.
type reanchorRequest struct {
	src    signing.Source
	commit signing.Hash
	by     string
	done   chan reanchorResult
}

type reanchorResult struct {
	trust *signing.Trust
	err   error
}

// Reanchor makes a commit of a rewritten history this node's accepted commit. That commit's
// trust.yaml and keys/ take effect without being verified against the previous policy. Running
// deployments are not affected; see signing.Reanchor.
//
// Only the machine's operator may call Reanchor; no raft log entry can trigger it. The call is
// first written to the journal, with the operator's name from the parameter "by". Reanchor blocks
// until Run has handled the call.
func (v *Verifier) Reanchor(ctx context.Context, src signing.Source, commit signing.Hash, by string) (*signing.Trust, error) {
	order := reanchorRequest{src: src, commit: commit, by: by, done: make(chan reanchorResult, 1)}
	select {
	case v.reanchorRequests <- order:
	case <-ctx.Done():
		return nil, fmt.Errorf("reanchor at %s: %w", commit.Short(), ctx.Err())
	}
	select {
	case answer := <-order.done:
		return answer.trust, answer.err
	case <-ctx.Done():
		return nil, fmt.Errorf("reanchor at %s: %w", commit.Short(), ctx.Err())
	}
}

// reanchor implements Reanchor on Run's goroutine.
func (v *Verifier) reanchor(order reanchorRequest) (*signing.Trust, error) {
	trust, err := v.moveAnchor(order)
	if err != nil {
		return nil, fmt.Errorf("reanchor at %s: %w", order.commit.Short(), err)
	}
	return trust, nil
}

func (v *Verifier) moveAnchor(order reanchorRequest) (*signing.Trust, error) {
	record := v.Record()
	if order.commit == record.Position.Commit {
		return nil, errors.New("that commit is already this node's accepted commit")
	}
	position, trust, err := signing.Reanchor(order.src, record.Position, order.commit)
	if err != nil {
		return nil, err
	}
	digest, err := cluster.ContentDigest(v.WithComputedTrees(order.src), position)
	if err != nil {
		return nil, err
	}
	moved := Reanchored{
		Commit: order.commit, From: record.Position.Commit, Claim: record.Accepted.Number, At: v.config.Now().UTC(), By: order.by,
	}
	entry := JournalEntry{
		Time: moved.At, Claim: moved.Claim, Commit: moved.Commit, Reason: ReasonReanchored,
		Detail: fmt.Sprintf("operator %s reanchored this node from commit %s to commit %s, which has version %d of trust.yaml",
			moved.By, moved.From, moved.Commit, trust.Version),
	}
	if err := v.appendToJournal(entry); err != nil {
		return nil, err
	}
	v.config.Logger.Warn("an operator reanchored this node", "operator", moved.By,
		"from", moved.From.String(), "commit", moved.Commit.String(), "trust_version", trust.Version)
	record.Owners = nextOwners(v.owners(&record), trust, v.config.State.Read().Index())
	record.Position, record.Digest, record.TrustVersion, record.MaxAge = position, digest, trust.Version, trust.MaxAge
	record.Signers, record.Pending = nil, nil
	record.Units = recomputeStandings(record.Units, trust, position, v.cache(nil).deployment)
	record.Reanchors = append(record.Reanchors[:len(record.Reanchors):len(record.Reanchors)], moved)
	// Verify the claims since the last accepted claim again. They may have been refused because
	// they belong to the rewritten history.
	if err := v.rewindTo(record, record.Accepted); err != nil {
		return nil, err
	}
	if v.config.Misbehaviour != nil { // report it like any other journal entry
		v.config.Misbehaviour(entry.Event())
	}
	return trust, nil
}
