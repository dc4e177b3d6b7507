package gitsync

import (
	"context"
	"crypto/sha256"

	"github.com/jaco-sh/jaco/signing"
)

// Judge verifies a head, using the same verifier that every node runs. It is called from one
// goroutine at a time.
type Judge interface {
	// Evaluate verifies the commits between the accepted commit and the given tip, together with
	// the approval tags. It stops early if the commits do not fit in one claim (the raft log entry
	// that states that a commit is approved). An error does not mean that a commit is refused; the
	// call is retried later.
	Evaluate(ctx context.Context, src signing.Source, tip signing.Hash, tags []signing.Hash) (*Evaluation, error)
	// Policies returns the trust policy in force, followed by the valid policies of the given commits.
	Policies(src signing.Source, commits []signing.Hash) ([]TagPolicy, error)
	// IgnoredTags returns the approval tags that concern a waiting change, but do not count. It is called
	// after the last evaluation of a tip has been accepted. The tags in "signed" were passed to Evaluate.
	IgnoredTags(src signing.Source, e *Evaluation, signed []signing.Hash, invalid []InvalidTag) ([]IgnoredTag, error)
	// HeadWarnings returns the warnings about a head's files that need no approval. It is called together with IgnoredTags.
	HeadWarnings(ctx context.Context, src signing.Source, e *Evaluation, head signing.Hash) []string
	// ProposedReleases returns the releases that the given tags approve, and that have not reached the branch. The tags
	// are signed, and sorted newest first. It is called for a head that is not refused.
	ProposedReleases(src signing.Source, e *Evaluation, head signing.Hash, tags []signing.Hash) []signing.Pending
}

// TagPolicy identifies the signers of tags under one trust policy.
type TagPolicy struct {
	// Digest changes when the policy changes.
	Digest [sha256.Size]byte
	// Signer returns the listed signer who signed the tag, or the reason why there is none.
	Signer func(*signing.Tag) (string, error)
}

// Evaluation is the result of Judge.Evaluate.
type Evaluation struct {
	// From is the commit that is already accepted. To is the newest commit that can be accepted
	// now. The two commits can be equal even if Moved is true, which happens when an approval tag
	// arrives after its commit.
	From, To signing.Hash
	// Moved is true if the evaluation found a change that must be proposed to the raft log.
	Moved bool
	// Refusal explains why verification stopped before the tip of the branch. It is nil if
	// verification reached the tip. It is also nil if the remaining commits merely did not fit in
	// this claim.
	Refusal *signing.Refusal
	// WaitsFor is set if more signatures would resolve the Refusal.
	WaitsFor *signing.Pending
	// Unsigned is set if the commits after To wait for a signed commit or an approval tag.
	Unsigned *signing.Unsigned
	// Evidence lists the objects that verification read, in order of first access. Other nodes need
	// them to repeat the verification.
	Evidence []signing.Hash
	// Source provides the objects in Evidence, some of which the Judge may have computed. If it is
	// nil, all of them are in the repository.
	Source signing.Source
	// Token is opaque data of the Judge, and is passed unchanged to Log.Advance.
	Token any
}

// Object is a git object with its id.
type Object struct {
	ID signing.Hash
	signing.Object
}

// Advance is the argument of Log.Advance: a verified range of commits, and the git objects that
// other nodes need to verify the range.
type Advance struct {
	Evaluation *Evaluation
	// Objects holds the git objects from Evaluation.Evidence that the log does not have yet.
	Objects []Object
}

// Refusal describes a branch head that was not accepted. Some of the head's ancestors may have been
// accepted.
type Refusal struct {
	Head signing.Hash
	signing.Refusal
}

// State is the sync state of the repository. The values appear in JSON: never rename them.
type State string

// The sync states that are recorded in the log. A fetch in progress is not one of them; see
// Soft.Fetching.
const (
	// Synced means that the head was verified. It was accepted, unless it is an unsigned commit that
	// waits for a signature.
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
	// Unsigned lists the changes of the unsigned commits at the head, which are not accepted yet.
	Unsigned []signing.Pending
	// Releases is the result of Judge.ProposedReleases.
	Releases []signing.Pending
}

// Log records the results of a Syncer. It is called from one goroutine at a time. An implementation
// must ignore duplicate results: each call of Syncer.Run starts without state, so its first round
// can repeat results that an earlier call or another node has recorded.
type Log interface {
	// Have reports whether the log already has the object.
	Have(id signing.Hash) (bool, error)
	// Advance records the git objects in chunks, and then the claim that the commit is approved. It
	// returns once the local node has accepted the claim.
	Advance(ctx context.Context, claim Advance) error
	// Refuse records that a branch head was refused, once per head and reason.
	Refuse(ctx context.Context, refusal Refusal) error
	// Transition records a change of state or reason.
	Transition(ctx context.Context, transition Transition) error
	// RequestRun records a request tag as accepted or refused. If it returns false, the tag
	// is offered again in the next round.
	RequestRun(ctx context.Context, tag RunTag) (bool, error)
}

// RunTag is a request tag that a listed signer signed; see signing.RequestKinds.
type RunTag struct {
	Name   string // "run/shop/report/2026-12-21"
	Signer string
	// Content is the raw tag object. The tag name in the object matches the name of the ref.
	Content []byte
	// Ignored is true if an earlier round ignored the tag, because its key was not listed.
	Ignored bool
	// Earlier is true if the tag already existed when Syncer.Run started. The tag may have been
	// handled long ago.
	Earlier bool
}
