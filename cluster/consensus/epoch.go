package consensus

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// An epoch is the period between two disaster recoveries (see Recover). It is encoded in the raft
// term, which every RPC carries and every server persists. A cluster that was never recovered is in
// epoch 0, and its terms are ordinary raft terms. These rules keep servers of different epochs
// apart:
//
//   - Requests from an earlier epoch are rejected. The error does not reveal the current term,
//     because the sender could use it to start an election.
//   - A server enters a later epoch only through that epoch's leader, never through a vote request.
//   - A server that is the leader, or follows one, stays in its epoch. Only a cluster without a
//     leader needs a recovery.

// epochTerms is the number of terms in an epoch, more than elections can ever use. Stored and
// transmitted terms depend on it, so it must never change.
const epochTerms = 10_000_000_000

// recovererTerms is the distance between the terms at which different voters would start a new
// epoch. If a recovery is started on two voters at once, they therefore use different terms.
const recovererTerms = epochTerms / 10

// ErrEarlierEpoch is returned to a server that a recovery has excluded.
var ErrEarlierEpoch = errors.New("the cluster was recovered without this server, which is no longer a member")

// errLaterEpoch is returned for a vote request from a later epoch.
var errLaterEpoch = errors.New("the cluster was recovered, and the new leader has not contacted this server yet")

// errHasLeader is returned to the leader of a later epoch if this server's own epoch still has a
// leader.
var errHasLeader = errors.New("this server follows a leader of its own epoch, so the cluster needs no recovery")

// EpochOf returns the epoch of a term.
func EpochOf(term uint64) uint64 { return term / epochTerms }

// checkEpoch refuses requests from another epoch, and requests with an implausible term.
func (g *gate) checkEpoch(rpc raft.RPC) error {
	var term uint64
	leads := false
	switch command := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		term, leads = command.Term, true
	case *raft.InstallSnapshotRequest:
		term, leads = command.Term, true
	case *raft.RequestVoteRequest:
		term = command.Term
	case *raft.RequestPreVoteRequest:
		term = command.Term
	default:
		return nil
	}
	own := g.guard.term.Load()
	switch have, theirs := EpochOf(own), EpochOf(term); {
	case theirs < have:
		return fmt.Errorf("%w (epoch %d, now %d)", ErrEarlierEpoch, theirs, have)
	case theirs > have && !leads:
		return errLaterEpoch
	case theirs > have && g.quorum():
		return errHasLeader
	}
	return checkTerm(own, term, g.clock())
}

// checkVoteResponse rejects the response to a vote request if its term is implausible or in a later
// epoch, because raft would adopt that term.
func (g *gate) checkVoteResponse(asked, told uint64) error {
	if EpochOf(told) > EpochOf(asked) {
		return fmt.Errorf("%w (epoch %d, now %d)", ErrEarlierEpoch, EpochOf(asked), EpochOf(told))
	}
	return checkTerm(asked, told, g.clock())
}
