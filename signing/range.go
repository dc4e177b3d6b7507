package signing

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// defaultMaxStep is Options.MaxStep when it is zero.
const defaultMaxStep = 500

// Verify judges what the tip adds to an accepted position. The line that leads from
// there to the tip is walked commit by commit, and the position moves up to the last one
// before the first bad one. Everything it answers about the history is a
// Verdict; an error says that no verdict was reached: evidence is missing (it
// wraps ErrNotFound), or the source or the accepted position is broken.
func Verify(src Source, from Position, tip Hash, opts Options) (*Verdict, error) {
	j, err := newJudge(src, from, opts)
	if err != nil {
		return nil, fmt.Errorf("judge from accepted commit %s: %w", from.Commit, err)
	}
	defer j.signatures.stop()
	if err := j.addSectionGrounds(j.trust); err != nil {
		return nil, fmt.Errorf("read the accepted %s: %w", clusterFile, err)
	}
	if err := j.revisit(); err != nil {
		return nil, fmt.Errorf("judge tags at accepted commit %s: %w", from.Commit, err)
	}
	chain, err := j.history.chain(from.Commit, tip)
	for {
		var at Hash
		if err == nil {
			if at, err = j.walk(chain); err == nil {
				return j.finish(Hash{}, nil)
			}
		}
		r, refused := asRefusal(err)
		if !refused {
			return nil, err
		}
		// Root may have ordered to go on from behind it.
		if chain, err = j.reanchor(tip, r); err != nil {
			return j.finish(at, err)
		}
	}
}

// walk judges the line commit by commit. On an error it returns the one that it is about, zero
// when that is the refused commit itself.
func (j *judge) walk(line []Hash) (at Hash, err error) {
	j.vouched = nil
	for i, id := range line {
		j.ahead = line[i:]
		if err = j.advance(id); err != nil {
			at = id
			break
		}
	}
	if _, refused := asRefusal(err); err != nil && !refused {
		return at, err
	}
	if j.hold != nil {
		at, err = Hash{}, j.rollBack()
	}
	if j.promise != nil {
		at, err = j.breakPromise(err)
	}
	return at, err
}

// judge carries one judgement from commit to commit.
type judge struct {
	history    *history
	opts       Options
	ahead      []Hash // the commits of the line not judged yet
	signatures signatures

	// The position reached, with the trust in force there.
	commit  Hash
	anchor  bool
	surface surface
	trust   *Trust
	units   map[string]unitState

	commits  []SignedCommit
	giveUps  giveUps // of all commits that were looked at
	approved map[string]bool
	passed   map[string][]Passed
	counted  map[Hash]bool // the offered tags that counted

	reapproved map[string]bool

	tags  tagOffers
	sides map[Hash][]Hash // what merges on the chain brought in
	hold  *hold           // the trust change that is not approved yet; nil mostly

	vouched map[Hash][]*Commit // the commits ahead that vouch for others, by these; nil: not looked up yet
	promise *promise           // what rests on some of them; nil mostly

	reanchored *Reanchored
	awaits     *Pending // what the refusal waits for
}

func newJudge(src Source, from Position, opts Options) (*judge, error) {
	if opts.Now.IsZero() {
		return nil, errors.New("no time to judge by")
	}
	if opts.Rules >= RulesSections && opts.Sections == nil {
		return nil, errors.New("RulesSections requires Options.Sections")
	}
	if opts.MaxStep <= 0 {
		opts.MaxStep = defaultMaxStep
	}
	if opts.Branch == "" {
		opts.Branch = "main"
	}
	h := newHistory(src)
	j := &judge{
		history:    h,
		opts:       opts,
		signatures: signatures{history: h, now: opts.Now, known: make(map[Hash]checked)},
		commit:     from.Commit,
		anchor:     from.Anchor,
		units:      unitsOf(from),
		approved:   make(map[string]bool),
		reapproved: make(map[string]bool),
		counted:    make(map[Hash]bool),
		tags:       newTagOffers(opts.Tags),
		sides:      make(map[Hash][]Hash),
	}
	c, err := j.history.commit(from.Commit)
	if err != nil {
		return nil, err
	}
	if j.surface, err = j.history.surface(from.Commit); err != nil {
		return nil, err
	}
	if j.trust, err = loadTrust(j.history.src, c.Tree); err != nil {
		return nil, err
	}
	return j, nil
}

// signer returns who signed a commit, or why that does not count.
func (j *judge) signer(id Hash) (Approval, error) {
	return j.signatures.of(id, j.ahead, j.trust)
}

// finish makes the verdict: of the position reached, and of the refusal that
// stopped there. Chain is the commit of the line that was looked at, zero when
// the refused commit is one itself.
func (j *judge) finish(chain Hash, stopped error) (*Verdict, error) {
	if _, refused := asRefusal(stopped); stopped != nil && !refused {
		return nil, stopped
	}
	v := &Verdict{
		Position:   Position{Commit: j.commit, Anchor: j.anchor, Units: unitsFrom(j.units)},
		Commits:    j.commits,
		Approved:   slices.Sorted(maps.Keys(j.approved)),
		Reapproved: slices.Sorted(maps.Keys(j.reapproved)),
		Passed:     j.passed,
		Pending:    j.pending(),
		Tags:       sortedHashes(j.counted),
		Reanchored: j.reanchored,
	}
	v.GiveUps, v.GiveUpProblems = j.giveUps.of(v.Commits)
	r, refused := asRefusal(stopped)
	if !refused {
		return v, nil
	}
	v.Refusal = &Refusal{Commit: r.commit, Chain: chain, Reason: r.reason, Detail: r.detail}
	if chain.IsZero() {
		v.Refusal.Chain = r.commit
	}
	v.Refusal.Advice = advice(v.Refusal, r.unit, j)
	if j.awaits != nil {
		v.Pending = append(v.Pending, *j.awaits)
		slices.SortFunc(v.Pending, func(a, b Pending) int { return cmp.Compare(a.Unit, b.Unit) })
	}
	return v, nil
}

// sortedHashes returns the members of a set, nil for none.
func sortedHashes(set map[Hash]bool) []Hash {
	return slices.SortedFunc(maps.Keys(set), func(a, b Hash) int { return bytes.Compare(a[:], b[:]) })
}
