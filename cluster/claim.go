package cluster

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// MaxClaimTags bounds the approval tags that one claim relies on.
const MaxClaimTags = 1000

// ClockTolerance is the maximum difference between a claim's timestamp and the clock of a node that
// receives the claim live, as opposed to replaying it. See docs/develop/design/time.md.
const ClockTolerance = 5 * time.Minute

// recentClaims is the number of recent claims that Date considers.
const recentClaims = 100

func claims() table[Claim] {
	return table[Claim]{
		in:  func(t *txn) *rows { return &t.claims },
		key: func(c *Claim) string { return numberKey(c.Number) },
	}
}

// lastClaim returns the newest claim, or nil if there is none.
func lastClaim(tx *txn) *Claim { return claims().last(tx) }

// Date returns the timestamp to put on a command that is being proposed. That is normally the
// current time, now. A plan or a claim can receive a later timestamp, for example if an earlier
// leader's clock was ahead of this leader's.
//
// A plan is dated after every applied entry, because timestamps distinguish its replicas from
// earlier replicas.
//
// Nodes refuse a claim that is older than a claim they have accepted. A new claim is therefore
// dated no earlier than the recent claims. Claims more than ClockTolerance in the future are
// ignored, because no node with a correct clock has accepted them.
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
	if last := lastClaim(t.txn); last != nil {
		if last.repeats(c) {
			return nil
		}
		number = last.Number + 1
	}
	if c.Number != number {
		return fmt.Errorf("%w: claim %d, the next is %d", ErrConflict, c.Number, number)
	}
	if knownObjects().get(t.txn, string(c.Commit[:])) == nil {
		return fmt.Errorf("%w: claim %d: commit %s was not stored", ErrConflict, c.Number, c.Commit)
	}
	if err := t.checkTags(c); err != nil {
		return err
	}
	// Use the proposed time, not the applied time. The applied time never decreases, so a single
	// entry dated in the future would affect every later claim.
	c.Time, c.Index = t.proposed, t.index
	c.Rules = RulesOf(metas().get(t.txn, single).format())
	t.changed = true
	return claims().put(t.txn, c)
}

// RulesOf returns the version of the approval rules that applies to claims made under the given log
// format.
func RulesOf(format uint32) signing.Rules {
	switch {
	case format >= FormatChanges:
		return signing.RulesChanges
	case format >= FormatDelivery:
		return signing.RulesFleetSize
	case format >= FormatRevocation:
		return signing.RulesSections
	}
	return signing.RulesWholeFile
}

// VerifyOptions returns the options for verifying commits and tags under a version of the rules.
func VerifyOptions(rules signing.Rules, now time.Time, branch string, tags []signing.Hash) signing.Options {
	options := signing.Options{Now: now, Branch: branch, Tags: tags, Rules: rules, Sections: desired.ClusterSections, Images: DeclaredImages}
	if rules >= signing.RulesChanges {
		options.Sections, options.Images = desired.ClusterSectionsBudgeted, budgetedImages
	}
	return options
}

// checkTags checks that a claim's tags are within the limit, sorted, unique and stored.
func (t *tx) checkTags(c Claim) error {
	if len(c.Tags) > MaxClaimTags {
		return fmt.Errorf("%w: claim %d relies on %d tags, at most %d", ErrInvalid, c.Number, len(c.Tags), MaxClaimTags)
	}
	last := signing.Hash{}
	for _, id := range c.Tags {
		if bytes.Compare(id[:], last[:]) <= 0 {
			return fmt.Errorf("%w: claim %d: its tags are not in the order of their ids", ErrInvalid, c.Number)
		}
		if knownObjects().get(t.txn, string(id[:])) == nil {
			return fmt.Errorf("%w: claim %d: tag %s was not stored", ErrConflict, c.Number, id)
		}
		last = id
	}
	return nil
}

// repeats reports whether the claim next is a duplicate of c. A claim can be proposed twice: the
// leader may miss the result and retry, or the next leader may propose the claim again.
func (c *Claim) repeats(next Claim) bool {
	return c.Number == next.Number && c.From == next.From && c.Commit == next.Commit && c.Digest == next.Digest &&
		slices.Equal(c.Tags, next.Tags)
}
