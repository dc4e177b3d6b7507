package gitsync

import (
	"context"

	"github.com/jaco-sh/jaco/signing"
)

// Judge verifies a head, using the same verifier that every node runs. It is called from one
// goroutine at a time.
type Judge interface {
	// Evaluate verifies the commits between the accepted commit and tip, together with the approval
	// tags. It stops early if the range does not fit in one claim. An error is not a verdict, and
	// the call is retried later.
	Evaluate(ctx context.Context, src signing.Source, tip signing.Hash, tags []signing.Hash) (*Evaluation, error)
}

// Evaluation is the result of Judge.Evaluate.
type Evaluation struct {
	// From is the accepted commit, and To is the commit that can be accepted now. They can be equal
	// even if Moved is set, when an approval tag arrived after its commit.
	From, To signing.Hash
	// Moved is set if there is a change to claim.
	Moved bool
	// Refusal explains why To is not the tip. It is nil if To is the tip, or if the rest of the
	// range needs another claim.
	Refusal *signing.Refusal
	// WaitsFor is set if more signatures would resolve the Refusal.
	WaitsFor *signing.Pending
	// Evidence lists the objects that verification read, in order of first access. Other nodes need
	// them to repeat the verification.
	Evidence []signing.Hash
	// Token is opaque data of the Judge, and is passed unchanged to Log.Advance.
	Token any
}

// Object is a git object with its id.
type Object struct {
	ID signing.Hash
	signing.Object
}

// Advance is a claim with its evidence.
type Advance struct {
	Evaluation *Evaluation
	// Objects holds the evidence that the log does not have yet.
	Objects []Object
}

// Refusal describes a head that was not accepted. Some of its ancestors may have been.
type Refusal struct {
	Head signing.Hash
	signing.Refusal
}

// State is the sync state of the repository. The values appear in JSON: never rename them.
type State string

// The states that are recorded in the log. A fetch in progress is reported only in Soft.
const (
	// Synced means that the head was verified and accepted.
	Synced State = "Synced"
	// Stalled means that an operator must act. The reason gives the details.
	Stalled State = "Stalled"
	// Unreachable means that the repository does not respond. The Syncer keeps retrying.
	Unreachable State = "Unreachable"
)

// Transition is a change in the sync state of the repository.
type Transition struct {
	State  State
	Reason string
	// Head is the most recently fetched head, or zero.
	Head signing.Hash
	// WaitsFor is set if the repository is Stalled only because signatures are missing.
	WaitsFor *signing.Pending
}

// Log records the results of a Syncer. It is called from one goroutine at a time. Each Run starts
// without state, so its first round can repeat results that an earlier Run or another node has
// recorded. An implementation must ignore such duplicates.
type Log interface {
	// Have reports whether the log already has the object.
	Have(id signing.Hash) (bool, error)
	// Advance records the objects in chunks, then the claim, and returns once
	// the local node has accepted the claim.
	Advance(ctx context.Context, claim Advance) error
	// Refuse records a refusal, once per head and reason.
	Refuse(ctx context.Context, refusal Refusal) error
	// Transition records a change of state or reason.
	Transition(ctx context.Context, transition Transition) error
	// RequestRun records a run or backup tag as accepted or refused. If it returns false, the tag
	// is offered again in the next round.
	RequestRun(ctx context.Context, tag RunTag) (bool, error)
}

// RunTag is a tag below run/ or backup/, which requests a job run or a backup.
type RunTag struct {
	Name string // "run/shop/report/2026-12-21"
	ID   signing.Hash
	// Content is the raw tag object. The name in it matches the name of its ref.
	Content []byte
	// Problem explains why Content is empty. If ID is zero, the problem affects all tags of this
	// kind, and is reported in every round.
	Problem string
	// Earlier is set if the tag already existed when this Run started. It may have been handled
	// long ago.
	Earlier bool
}
