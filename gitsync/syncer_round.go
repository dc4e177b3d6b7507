package gitsync

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/jaco-sh/jaco/signing"
)

// maxRefusals limits the number of refused heads that runState remembers. Forgetting them is
// harmless, because the log ignores duplicates.
const maxRefusals = 1000

// runState remembers the results that one call of Syncer.Run has reported to the log, so that they
// are not reported twice.
type runState struct {
	lastReported announcement
	result       announcement // the result for the last head that was completely verified
	tags         []fetchedTag // the tags that were used for that result
	selected     tagSelection // the signed tags among them
	filter       tagFilter
	recent       recentObjects
	refused      map[refusalKey]bool
	requests     map[tagRef]tagProgress // nil until the request tags are offered for the first time
}

func newRunState(tagLimit int) *runState {
	return &runState{refused: make(map[refusalKey]bool), filter: tagFilter{limit: tagLimit}}
}

// announcement is a transition to report to the log. The zero value means none.
type announcement struct {
	state  State
	reason string
	head   signing.Hash
	// kind is a category that, if set, replaces the field reason in comparisons. It is set for
	// reasons that contain varying details, such as a port or an address.
	kind string
	// awaits describes the missing approvals. Comparisons ignore it, because the field reason
	// contains the same information.
	awaits *signing.Pending
	// unsigned is set if the head waits for a signature. Each verification has its own value.
	unsigned *signing.Unsigned
	releases []signing.Pending
}

func (a announcement) same(b announcement) bool {
	if a.kind != "" && a.kind == b.kind {
		a.reason = b.reason
	}
	a.awaits = b.awaits
	return a.unsigned == b.unsigned && reflect.DeepEqual(a, b)
}

type refusalKey struct {
	head, commit signing.Hash
	reason       signing.Reason
}

// fetchFailed records a failed fetch as Unreachable or Stalled, and returns the error for
// Soft.LastError.
func (s *Syncer) fetchFailed(ctx context.Context, state *runState, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	a := announcement{state: Unreachable, reason: err.Error(), head: s.Status().Head, kind: ErrUnreachable.Error()}
	for _, kind := range []error{ErrDenied, ErrHostKey, ErrGone} {
		if errors.Is(err, kind) {
			a.kind = kind.Error()
		}
	}
	switch {
	case isPermanent(err):
		a.state, a.kind = Stalled, ""
	case OwnDisk(err):
		a.state, a.kind = Stalled, "disk"
	}
	return errors.Join(err, s.announce(ctx, state, a))
}

// announce records a transition, unless it is the same as the previous transition.
func (s *Syncer) announce(ctx context.Context, state *runState, a announcement) error {
	if state.lastReported.same(a) {
		return nil
	}
	transition := Transition{State: a.state, Reason: a.reason, Head: a.head, WaitsFor: a.awaits, Releases: a.releases}
	if a.unsigned != nil {
		for _, p := range a.unsigned.Pending[:min(len(a.unsigned.Pending), maxUnsignedChanges)] {
			p.Paths = nil
			transition.Unsigned = append(transition.Unsigned, p)
		}
	}
	if err := s.log.Transition(ctx, transition); err != nil {
		return fmt.Errorf("record %s: %w", a.state, err)
	}
	state.lastReported = a
	return nil
}

// finishHead caches the final result for a head, and records it.
func (s *Syncer) finishHead(ctx context.Context, state *runState, a announcement) error {
	state.result = a
	return s.announce(ctx, state, a)
}

// syncHead verifies a branch head with the approval tags, and proposes the approved commits until
// the head is accepted or refused. If the head and the tags are unchanged, syncHead only reports
// the cached result. That report restores the sync state after the repository was unreachable.
func (s *Syncer) syncHead(ctx context.Context, state *runState, head signing.Hash) error {
	tags := s.mirror.fetchedTags()
	if state.result.head == head && state.result.state != "" && slices.Equal(state.tags, tags) {
		return s.announce(ctx, state, state.result)
	}
	state.result, state.tags = announcement{}, tags
	defer s.mirror.release()
	defer state.recent.finish()
	for reached := (signing.Hash{}); ; {
		src := &fetchWatcher{Source: cachedSource{s.Source(ctx), &state.recent}}
		e, err := s.evaluate(ctx, state, src, head)
		if failure := src.failure.Load(); failure != nil {
			return s.fetchFailed(ctx, state, *failure)
		}
		if err != nil {
			return s.evaluateFailed(ctx, state, head, err)
		}
		if e.Moved {
			if err := s.advance(ctx, e); err != nil {
				return err
			}
			if added, err := s.reselectTags(src, state, head, e); err != nil {
				return err
			} else if added {
				continue
			}
		}
		if isLast := e.Refusal != nil || e.Unsigned != nil || e.To == head; isLast {
			s.updateIgnoredTags(src, &state.selected, e)
			warnings := s.judge.HeadWarnings(ctx, src, e, head)
			s.update(func() { s.soft.HeadWarnings = warnings })
		}
		if e.Refusal != nil {
			return s.refuse(ctx, state, Refusal{Head: head, Refusal: *e.Refusal}, e.WaitsFor)
		}
		if e.Unsigned != nil || e.To == head {
			synced := announcement{state: Synced, head: head, unsigned: e.Unsigned}
			synced.releases = s.judge.ProposedReleases(src, e, head, state.selected.newest)
			if e.Unsigned != nil {
				synced.reason = describeUnsigned(e)
			}
			return s.finishHead(ctx, state, synced)
		}
		// A long range of commits needs several log entries, and each entry must make progress.
		if !e.Moved || e.To == reached {
			return fmt.Errorf("verify %s: no progress after commit %s, although nothing was refused", head.Short(), e.To.Short())
		}
		reached = e.To
	}
}

// maxUnsignedChanges limits the changes of unsigned commits that are recorded in the log, because
// people without a key can push such commits.
const maxUnsignedChanges = 20

// describeUnsigned explains why the newest commits are not accepted yet.
func describeUnsigned(e *Evaluation) string {
	text := fmt.Sprintf("%d unsigned commits need approval", e.Unsigned.Commits)
	if e.Unsigned.Commits == 1 {
		text = "1 unsigned commit needs approval"
	}
	if more := len(e.Unsigned.Pending) - maxUnsignedChanges; more > 0 {
		text += fmt.Sprintf("; %d more changed deployments are not listed yet", more)
	}
	return text
}

// fetchWatcher is a Source that remembers a temporary failure to fetch an old object. The Judge
// skips some objects that it cannot read, so its result must not be used after such a failure.
type fetchWatcher struct {
	signing.Source
	failure atomic.Pointer[error]
}

// Object implements signing.Source.
func (w *fetchWatcher) Object(id signing.Hash) (signing.Object, error) {
	if failure := w.failure.Load(); failure != nil {
		return signing.Object{}, *failure
	}
	object, err := w.Source.Object(id)
	if _, onDemand := errors.AsType[backfillError](err); onDemand && !errors.Is(err, ErrTooLarge) {
		w.failure.Store(&err)
	}
	return object, err
}

// evaluateFailed handles an error from the Judge. It records Stalled if another fetch cannot fix
// the error.
func (s *Syncer) evaluateFailed(ctx context.Context, state *runState, head signing.Hash, err error) error {
	err = fmt.Errorf("verify %s: %w", head.Short(), err)
	if ctx.Err() != nil {
		return err
	}
	missing := errors.Is(err, signing.ErrNotFound) || errors.Is(err, ErrCorrupt)
	switch {
	case errors.Is(err, ErrObjectTooLarge), errors.Is(err, ErrTooLarge):
		return errors.Join(err, s.finishHead(ctx, state, announcement{state: Stalled, reason: err.Error(), head: head}))
	case missing && !s.mirror.requestRebuild(head):
		return s.reportDamage(ctx, state, head, err)
	}
	return err
}

// reportDamage records the state Stalled for a repository with missing or corrupt objects. Corrupt
// objects may have been tampered with, so reportDamage also records the head as refused, for the
// audit log. In that case the round counts as complete. The result is not cached, because the same
// head becomes acceptable once the objects are repaired.
func (s *Syncer) reportDamage(ctx context.Context, state *runState, head signing.Hash, outcome error) error {
	err := outcome
	if errors.Is(outcome, ErrCorrupt) {
		refusal := s.refuseOnce(ctx, state, Refusal{Head: head, Refusal: signing.Refusal{
			Commit: head, Chain: head, Reason: signing.ReasonTampered, Detail: outcome.Error(),
			Advice: "Objects in the repository are corrupt or were tampered with. In the repository on the git server, run:\n  git fsck --full\n" +
				"Restore the objects that it reports from another clone. The same commit is then verified again.",
		}})
		if refusal != nil {
			return refusal
		}
		err = nil
	}
	return errors.Join(err, s.announce(ctx, state, announcement{
		state: Stalled, reason: "the repository is damaged: " + outcome.Error(), head: head, kind: "damaged",
	}))
}

// advance proposes an evaluated range of commits to the log. It includes the git objects that
// verification read and that the log does not have yet.
func (s *Syncer) advance(ctx context.Context, e *Evaluation) error {
	claim := Advance{Evaluation: e}
	src := e.Source
	if src == nil {
		src = s.Source(ctx)
	}
	for _, id := range e.Evidence {
		have, err := s.log.Have(id)
		if err != nil {
			return fmt.Errorf("propose %s: %w", e.To.Short(), err)
		}
		if have {
			continue
		}
		object, err := src.Object(id)
		if err != nil {
			return fmt.Errorf("propose %s: %w", e.To.Short(), err)
		}
		claim.Objects = append(claim.Objects, Object{ID: id, Object: object})
	}
	if err := s.log.Advance(ctx, claim); err != nil {
		return fmt.Errorf("propose %s: %w", e.To.Short(), err)
	}
	return nil
}

// refuse records that a branch head was refused, and sets the sync state to Stalled. If the head is
// a change of the trust policy that only awaits more signatures, refuse only sets the state.
func (s *Syncer) refuse(ctx context.Context, state *runState, r Refusal, awaits *signing.Pending) error {
	if awaits == nil || r.Reason != signing.ReasonTrustPending {
		if err := s.refuseOnce(ctx, state, r); err != nil {
			return err
		}
	}
	reason := fmt.Sprintf("%s: commit %s: %s", r.Reason, r.Commit.Short(), r.Detail)
	if awaits != nil {
		reason = awaits.Reason
	}
	return s.finishHead(ctx, state, announcement{state: Stalled, reason: reason, head: r.Head, awaits: awaits})
}

// refuseOnce records a refused head in the log, unless the same head, commit and reason were
// recorded before.
func (s *Syncer) refuseOnce(ctx context.Context, state *runState, r Refusal) error {
	key := refusalKey{r.Head, r.Commit, r.Reason}
	if state.refused[key] {
		return nil
	}
	if err := s.log.Refuse(ctx, r); err != nil {
		return fmt.Errorf("record refusal of %s: %w", r.Head.Short(), err)
	}
	s.config.Logger.Warn("refused a revision", "head", r.Head.String(), "commit", r.Commit.String(), "reason", string(r.Reason), "detail", r.Detail)
	if len(state.refused) >= maxRefusals {
		clear(state.refused)
	}
	state.refused[key] = true
	return nil
}
