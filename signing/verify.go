package signing

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// defaultMaxStep is the default for Options.MaxStep.
const defaultMaxStep = 500

// Verify verifies the commits between the last accepted commit and the branch tip. It walks the
// mainline, oldest commit first, and advances the Position to the last commit before the first bad
// commit.
//
// Problems in the history are reported in the Verdict. An error means that no verdict was reached:
// an object is missing (the error wraps ErrNotFound), the source failed, or the starting Position
// is invalid.
func Verify(src Source, from Position, tip Hash, opts Options) (*Verdict, error) {
	rv, err := newRangeVerifier(src, from, opts)
	if err != nil {
		return nil, fmt.Errorf("load accepted commit %s: %w", from.Commit, err)
	}
	defer rv.signatures.stop()
	rv.tip = tip
	if err := rv.addWithdrawals(); err != nil {
		return nil, fmt.Errorf("read the approval tags: %w", err)
	}
	if err := rv.addSectionGrounds(rv.trust); err != nil {
		return nil, fmt.Errorf("read the accepted %s: %w", clusterFile, err)
	}
	if err := rv.rules.procedure.prepare(rv); err != nil {
		return nil, fmt.Errorf("read the pending changes: %w", err)
	}
	if err := rv.revisit(); err != nil {
		return nil, fmt.Errorf("verify tags at accepted commit %s: %w", from.Commit, err)
	}
	chain, err := rv.history.chain(from.Commit, tip)
	for {
		var at Hash
		if err == nil {
			if at, err = rv.walk(chain); err == nil {
				return rv.finish(Hash{}, nil)
			}
		}
		r, refused := errors.AsType[*refusalError](err)
		if !refused {
			return nil, err
		}
		// The root signers may have ordered a reanchor past the refused commit.
		if chain, err = rv.reanchor(tip, r); err != nil {
			return rv.finish(at, err)
		}
	}
}

// walk verifies the mainline commits in order. Unsigned and vouched-for commits are accepted
// provisionally, until later commits confirm them. So are trust changes before RulesChanges. If such
// a commit is still unconfirmed when the walk ends, walk rolls the state back.
//
// The first result is the mainline commit that the error concerns. It is zero for an unapproved
// trust change, whose refusal already names a mainline commit.
func (rv *rangeVerifier) walk(line []Hash) (at Hash, err error) {
	rv.vouched = nil
	for i, id := range line {
		rv.ahead = line[i:]
		if err = rv.rules.procedure.advance(rv, id); err != nil {
			at = id
			break
		}
	}
	if _, refused := errors.AsType[*refusalError](err); err != nil && !refused {
		return at, err
	}
	if rv.trustHold != nil {
		at, err = Hash{}, rv.rollBackTrustChange()
	}
	if rv.vouchHold != nil {
		at, err = rv.rollBackVouched(err)
	}
	if rv.unsigned != nil {
		dropped := rv.save()
		rv.restore(rv.unsigned)
		if err == nil {
			rv.dropped = dropped
		}
	}
	return at, err
}

// rangeVerifier holds the state of one call of Verify.
type rangeVerifier struct {
	history    *history
	opts       Options
	rules      ruleSet
	tip        Hash
	ahead      []Hash // the current mainline commit and those after it
	signatures signatures
	planned    plannedKeys // nil except in Predict

	// The next fields hold the verification state reached so far (see Position),
	// including the trust policy in force.
	commit       Hash
	anchor       bool
	surface      surface
	trust        *Trust
	units        map[string]unitState
	environments []string
	policy       *WaitingPolicy
	pulled       Hash
	notBefore    int64 // Position.NotBefore
	withdrawals  Withdrawals

	policies []Hash
	commits  []SignedCommit
	giveUps  giveUps // Give-Up trailers of all visited commits, even commits that were rolled back
	approved map[string]bool
	passed   map[string][]Passed
	counted  map[countedTag]bool // the tags of Options.Tags that counted as approvals

	reapproved map[string]bool

	tags      tagOffers
	sides     map[Hash][]Hash // the side branch commits of each mainline merge
	trustHold *trustHold      // the trust change that awaits approval, or nil

	vouched   map[Hash][]*Commit // for each vouched commit, the commits that vouch for it; nil until needed
	admitting []*Commit          // the commits with admitTrailer; set together with vouched
	vouchHold *vouchHold         // the vouching commits that still have to be accepted, or nil

	unsigned *rangeVerifier // the state before the unsigned commits that nothing has admitted yet, or nil
	dropped  *rangeVerifier // the state at an unsigned tip, which the walk has rolled back, or nil

	reanchored *Reanchored
	awaits     rootRequest // the request whose approval would resolve the refusal, or nil
}

func newRangeVerifier(src Source, from Position, opts Options) (*rangeVerifier, error) {
	if opts.Now.IsZero() {
		return nil, errors.New("the verification time (Options.Now) is not set")
	}
	rules := opts.Rules.ruleSet()
	if rules.guardsSections && opts.Sections == nil {
		return nil, errors.New("RulesSections requires Options.Sections")
	}
	if opts.MaxStep <= 0 {
		opts.MaxStep = defaultMaxStep
	}
	if opts.Branch == "" {
		opts.Branch = "main"
	}
	h := newHistory(src)
	h.environment = firstEnvironment(from.Environments)
	h.stopAtAncestors = rules.stopAtAncestors
	h.exactMerges = rules.exactMerges
	h.refusesUnknownHeaders = !rules.acceptsUnknownHeaders
	h.checkPolicy = opts.Rules.checkPolicy
	rv := &rangeVerifier{
		history:      h,
		opts:         opts,
		rules:        rules,
		signatures:   signatures{history: h, now: opts.Now, known: make(map[Hash]signatureResult)},
		planned:      plannedKeysOf(src),
		commit:       from.Commit,
		anchor:       from.Anchor,
		units:        unitStates(from),
		environments: from.Environments,
		policy:       from.Policy,
		pulled:       from.Pulled,
		notBefore:    from.NotBefore,
		withdrawals:  from.Withdrawals,
		approved:     make(map[string]bool),
		reapproved:   make(map[string]bool),
		counted:      make(map[countedTag]bool),
		tags:         newTagOffers(opts.Tags, opts.TagCache, rules.readsLists),
		sides:        make(map[Hash][]Hash),
	}
	var err error
	if rv.surface, err = rv.history.surface(from.Commit); err != nil {
		return nil, err
	}
	if rv.trust, err = from.Trust(rv.history.src); err != nil {
		return nil, err
	}
	return rv, nil
}

// position returns the Position that has been reached.
func (rv *rangeVerifier) position() Position {
	return Position{
		Commit: rv.commit, Anchor: rv.anchor, Units: exportUnits(rv.units),
		Environments: rv.environments, Pulled: rv.pulled, NotBefore: rv.notBefore, Policy: rv.policy,
		Withdrawals: rv.withdrawals.stored(),
	}
}

// layout returns the layout at the accepted commit.
func (rv *rangeVerifier) layout() layout {
	return layout{history: rv.history, pinned: rv.environments, declared: rv.trust.Environments, units: rv.units}
}

// signer returns the signer of a commit, or the reason why its signature does not count.
func (rv *rangeVerifier) signer(id Hash) (Approval, error) {
	if key, planned := rv.planned[id]; planned {
		who, err := rv.trust.KeySigner(key, rv.opts.Now)
		who.Commit = id
		return who, err
	}
	return rv.signatures.of(id, rv.ahead, rv.trust)
}

// finish builds the Verdict from the current state and from the refusal that stopped the walk, if
// any. The parameter "chain" is the mainline commit at which the walk stopped. If chain is zero,
// Refusal.Chain is set to the refused commit.
func (rv *rangeVerifier) finish(chain Hash, stopped error) (*Verdict, error) {
	if _, refused := errors.AsType[*refusalError](stopped); stopped != nil && !refused {
		return nil, stopped
	}
	maps.DeleteFunc(rv.counted, func(tag countedTag, _ bool) bool { return rv.tags.unreadable[tag.id] })
	v := &Verdict{
		Position:     rv.position(),
		Commits:      rv.commits,
		Approved:     slices.Sorted(maps.Keys(rv.approved)),
		Reapproved:   slices.Sorted(maps.Keys(rv.reapproved)),
		Passed:       rv.passed,
		Tags:         idsOf(rv.counted),
		TagApprovals: len(rv.counted),
		Reanchored:   rv.reanchored,
		Policies:     rv.policies,
	}
	for _, name := range v.Approved {
		v.Computed = rv.history.exportTree(rv.units[name].tree, v.Computed)
		if review := rv.units[name].review; review != nil {
			if v.Reviews == nil {
				v.Reviews = make(map[string]ChangeReview)
			}
			v.Reviews[name] = *review
		}
		for _, passed := range rv.passed[name] {
			v.Computed = rv.history.exportTree(passed.Tree, v.Computed)
		}
	}
	v.GiveUps, v.GiveUpProblems = rv.giveUps.filter(v.Commits)
	if r, refused := errors.AsType[*refusalError](stopped); refused {
		v.Refusal = &Refusal{Commit: r.commit, Chain: cmp.Or(chain, r.commit), Reason: r.reason, Detail: r.detail}
	}
	rv.explain(v)
	return v, nil
}

// sortedHashes returns the members of a set in order, or nil if it is empty.
func sortedHashes(set map[Hash]bool) []Hash {
	return slices.SortedFunc(maps.Keys(set), func(a, b Hash) int { return bytes.Compare(a[:], b[:]) })
}
