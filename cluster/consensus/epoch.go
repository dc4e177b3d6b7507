package consensus

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// An epoch is the time between two recoveries of a cluster (Recover). It is part of raft's
// term, which every message between servers carries and every server keeps on its disk: a
// cluster that was never recovered is in epoch 0, and nothing of it says so. Servers of
// different epochs do not mix:
//
//   - What comes from an earlier epoch is refused, by an error that does not tell the
//     present term: who learns it could stand for election in it.
//   - A server comes into a later epoch by its leader alone, never by a vote.
//   - A server that leads or follows a leader stays in its epoch: a recovery needs a cluster
//     without a leader.

// epochTerms is how many terms an epoch has: more than elections can use up. It reaches
// disk and wire: never change it.
const epochTerms = 10_000_000_000

// recovererTerms keeps the terms of two nodes apart that were both told to recover the
// cluster in the same epoch.
const recovererTerms = epochTerms / 10

// ErrEarlierEpoch is what a server is told that was left behind by a recovery.
var ErrEarlierEpoch = errors.New("the cluster was recovered without this server, which takes no part in it any more")

// errLaterEpoch is returned for what only a leader may bring.
var errLaterEpoch = errors.New("the cluster was recovered, and this server has not heard of its leader yet")

// errHasLeader is returned to the leader of a later epoch while the present epoch has a leader.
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

// checkAnswer refuses the answer to a vote request if its term is implausible or of a later epoch,
// because raft would adopt it. Versions that do not know epochs answer with their own term.
func (g *gate) checkAnswer(asked, told uint64) error {
	if EpochOf(told) > EpochOf(asked) {
		return fmt.Errorf("%w (epoch %d, now %d)", ErrEarlierEpoch, EpochOf(asked), EpochOf(told))
	}
	return checkTerm(asked, told, g.clock())
}
