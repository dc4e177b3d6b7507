package cluster

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// MaxClaimTags bounds the approval tags that one claim relies on.
const MaxClaimTags = 1000

// ClockTolerance is how far a claim's time may be from the clock of a node that follows live
// (docs/architecture.md: Time).
const ClockTolerance = 5 * time.Minute

// recentClaims are those that Date looks at.
const recentClaims = 100

func claims() table[Claim] {
	return table[Claim]{name: "claim", key: func(c *Claim) string { return numberKey(c.Number) }}
}

// lastClaim returns the newest claim, nil when there is none.
func lastClaim(tx *memdb.Txn) *Claim {
	v, err := tx.Last(claims().name, keyIndex)
	if err != nil {
		return nil
	}
	c, _ := v.(*Claim)
	return c
}

// Date returns the time that a command bears which is proposed now. An earlier leader's clock may
// have been ahead of this one's. So a plan is dated later than all that was there before it, from
// which its replicas are told by their times. A claim is dated no earlier than those that nodes
// whose clocks are right may have accepted, as they take none that runs back behind them.
func (s *State) Date(command Command, now time.Time) time.Time {
	switch command.Kind() {
	case KindApplyPlan:
		if last := s.Read().Time(); !now.After(last) {
			return last.Add(time.Nanosecond)
		}
		return now
	case KindAdvanceRevision:
	default:
		return now
	}
	snapshot, date := s.Read(), now
	last, _ := snapshot.LastClaim()
	for _, c := range snapshot.ClaimsAfter(last.Number - min(last.Number, recentClaims)) {
		if c.Time.After(date) && !c.Time.After(now.Add(ClockTolerance)) {
			date = c.Time
		}
	}
	return date
}

func (t *tx) advanceRevision(a *AdvanceRevision) error {
	if err := t.initialized(); err != nil {
		return err
	}
	c := a.Claim
	if c.Commit.IsZero() || c.From.IsZero() {
		return fmt.Errorf("%w: claim from %s to %s", ErrInvalid, c.From, c.Commit)
	}
	number := uint64(1)
	if last := lastClaim(t.Txn); last != nil {
		if last.repeats(c) {
			return nil
		}
		number = last.Number + 1
	}
	if c.Number != number {
		return fmt.Errorf("%w: claim %d, the next is %d", ErrConflict, c.Number, number)
	}
	if knownObjects().get(t.Txn, string(c.Commit[:])) == nil {
		return fmt.Errorf("%w: claim %d: commit %s was not stored", ErrConflict, c.Number, c.Commit)
	}
	if err := t.checkTags(c); err != nil {
		return err
	}
	// The time as proposed: raising it to that of an earlier entry would let
	// one false entry from the future date every later claim.
	c.Time, c.Index = t.proposed, t.index
	c.Rules = RulesOf(metas().get(t.Txn, single).format())
	t.changed = true
	return claims().put(t.Txn, c)
}

// RulesOf returns the approval rules for claims that are made while a log format is in force.
func RulesOf(format uint32) signing.Rules {
	if format >= FormatRevocation {
		return signing.RulesSections
	}
	return signing.RulesWholeFile
}

// VerifyOptions returns the options for verifying commits and tags under a version of the rules.
func VerifyOptions(rules signing.Rules, now time.Time, branch string, tags []signing.Hash) signing.Options {
	return signing.Options{Now: now, Branch: branch, Tags: tags, Rules: rules, Sections: desired.ClusterSections}
}

// checkTags checks the form of a claim's tags, and that they are there.
func (t *tx) checkTags(c Claim) error {
	if len(c.Tags) > MaxClaimTags {
		return fmt.Errorf("%w: claim %d relies on %d tags, at most %d", ErrInvalid, c.Number, len(c.Tags), MaxClaimTags)
	}
	last := signing.Hash{}
	for _, id := range c.Tags {
		if bytes.Compare(id[:], last[:]) <= 0 {
			return fmt.Errorf("%w: claim %d: its tags are not in the order of their ids", ErrInvalid, c.Number)
		}
		if knownObjects().get(t.Txn, string(id[:])) == nil {
			return fmt.Errorf("%w: claim %d: tag %s was not stored", ErrConflict, c.Number, id)
		}
		last = id
	}
	return nil
}

// repeats reports whether next says what c said: it was proposed twice, by a
// leader that did not hear the answer or by the one after it.
func (c *Claim) repeats(next Claim) bool {
	return c.Number == next.Number && c.From == next.From && c.Commit == next.Commit && c.Digest == next.Digest &&
		slices.Equal(c.Tags, next.Tags)
}
