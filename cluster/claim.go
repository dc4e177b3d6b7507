package cluster

import (
	"bytes"
	"fmt"
	"io/fs"
	"slices"
	"strings"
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
		in:  func(t *tables) *rows { return &t.claims },
		key: func(c *Claim) string { return numberKey(c.Number) },
	}
}

// lastClaim returns the newest claim, or nil if there is none.
func lastClaim(tx *tables) *Claim { return claims().last(tx) }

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

func (a *AdvanceRevision) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	c := a.Claim
	if c.Commit.IsZero() || c.From.IsZero() {
		return fmt.Errorf("%w: claim from %s to %s", ErrInvalid, c.From, c.Commit)
	}
	number := uint64(1)
	if last := lastClaim(t.tables); last != nil {
		if last.Repeats(c) {
			return nil
		}
		number = last.Number + 1
	}
	if c.Number != number {
		return fmt.Errorf("%w: claim %d, the next is %d", ErrConflict, c.Number, number)
	}
	if knownObjects().get(t.tables, string(c.Commit[:])) == nil {
		return fmt.Errorf("%w: claim %d: commit %s was not stored", ErrConflict, c.Number, c.Commit)
	}
	if err := t.checkTags(c); err != nil {
		return err
	}
	// Use the proposed time, not the applied time. The applied time never decreases, so a single
	// entry dated in the future would affect every later claim.
	c.Time, c.Index = t.proposed, t.index
	c.Rules = RulesOf(metas().get(t.tables, single).format())
	t.changed = true
	return claims().put(t.tables, c)
}

// checkTags checks that a claim's tags are within the limit, sorted, unique and stored.
func (t *applier) checkTags(c Claim) error {
	if len(c.Tags) > MaxClaimTags {
		return fmt.Errorf("%w: claim %d relies on %d tags, at most %d", ErrInvalid, c.Number, len(c.Tags), MaxClaimTags)
	}
	last := signing.Hash{}
	for _, id := range c.Tags {
		if bytes.Compare(id[:], last[:]) <= 0 {
			return fmt.Errorf("%w: claim %d: its tags are not in the order of their ids", ErrInvalid, c.Number)
		}
		if knownObjects().get(t.tables, string(id[:])) == nil {
			return fmt.Errorf("%w: claim %d: tag %s was not stored", ErrConflict, c.Number, id)
		}
		last = id
	}
	return nil
}

// Repeats reports whether the claim next is a duplicate of c. A claim can be proposed twice: the
// leader may miss the result and retry, or the next leader may propose the claim again.
func (c *Claim) Repeats(next Claim) bool {
	return c.Number == next.Number && c.From == next.From && c.Commit == next.Commit && c.Digest == next.Digest &&
		slices.Equal(c.Tags, next.Tags)
}

// DeclaredImages is the signing.ImageReader of the rules before release 0.4.
func DeclaredImages(files fs.FS, deployment, folder, environment string) ([]signing.DeclaredImage, error) {
	return asDeclared(desired.ServiceImages(files, deployment, "deployments/"+folder, environment))
}

// budgetedImages is like DeclaredImages, but limits the cost of reading the files.
func budgetedImages(files fs.FS, deployment, folder, environment string) ([]signing.DeclaredImage, error) {
	return asDeclared(desired.ServiceImagesBudgeted(files, deployment, "deployments/"+folder, environment))
}

func asDeclared(images []desired.ServiceImage, err error) ([]signing.DeclaredImage, error) {
	return each(images, func(i desired.ServiceImage) signing.DeclaredImage { return signing.DeclaredImage(i) }), err
}

// PromotionEvents returns an event for each promotion between two positions.
func PromotionEvents(before, after signing.Position) []Event {
	return each(after.PromotedSince(before), func(p signing.UnitPromotion) Event {
		event := Event{Type: EventPromoted, Deployment: p.Unit, Revision: p.Revision, Message: strings.Join(p.Describe(), "; ")}
		if len(p.Overrides) > 0 {
			event.Type = EventPromotionOverridden
		}
		return event
	})
}

// keptRefusals limits the size of the refusal table. Older refusals remain in the audit log.
const keptRefusals = 128

func refusals() table[Refusal] {
	return table[Refusal]{
		in:      func(t *tables) *rows { return &t.refusals },
		key:     func(r *Refusal) string { return numberKey(r.CreateIndex) },
		indexes: map[string]func(*Refusal) string{"head": func(r *Refusal) string { return r.Head.String() }},
	}
}

// lastRefusal returns the newest refusal, or nil if there is none.
func lastRefusal(tx *tables) *Refusal { return refusals().last(tx) }

func (c *RecordRefusal) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	r := c.Refusal
	if r.Head.IsZero() || r.Reason == "" {
		return fmt.Errorf("%w: a refusal needs a head and a reason", ErrInvalid)
	}
	for _, known := range refusals().list(t.tables, indexed("head", r.Head.String())) {
		if known.Reason == r.Reason {
			return nil
		}
	}
	r.Time, r.CreateIndex = t.now, t.index
	t.changed = true
	if err := refusals().put(t.tables, r); err != nil {
		return err
	}
	all := refusals().list(t.tables, allRecords())
	for i := range len(all) - keptRefusals {
		if err := refusals().drop(t.tables, numberKey(all[i].CreateIndex)); err != nil {
			return err
		}
	}
	return nil
}

// ReasonWrongTime is the reason for refusing a claim whose timestamp does not match the time at
// which it was made. The text is stored in journals and reports: never change it.
const ReasonWrongTime signing.Reason = "wrong-time"
