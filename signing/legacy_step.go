package signing

import (
	"cmp"
	"errors"
	"maps"
	"slices"
)

// The files named legacy_*.go implement the rules before RulesChanges. Those rules approve each
// resulting file, and refuse a commit that breaks a rule. They must keep giving the same verdicts,
// because nodes and audit bundles verify old claims again. Do not change or extend them.

// legacyProcedure is the procedure of the rules before RulesChanges.
type legacyProcedure struct{}

// legacyStep is a step with the state that only legacyProcedure needs.
type legacyStep struct {
	*step

	vouches      map[Hash]vouches // per-path approvals by member; an entry is deleted once the member's last child has inherited it
	children     map[Hash]int     // for each commit, the number of its children in the step that are not verified yet
	vouchedPaths int              // total number of paths in the map vouches
	proposals    proposalTracker

	anchorSigners []Approval               // the signer of the anchor's first descendant, or the signers of a reanchor
	targeted      bool                     // the mainline commit has a Deploy-Target trailer for this branch
	untargeted    []commitChange           // changes that no Deploy-Target trailer for this branch covers
	withheld      map[environmentPath]bool // changes whose signatures do not count in an environment
	targets       map[string][]*tagOffer   // cache for targetOffers
	ancestors     map[Hash]map[Hash]bool   // cache for ancestorsInStep
}

func (legacyProcedure) prepare(*rangeVerifier) error { return nil }

func (legacyProcedure) revisit(s *step) error { return (&legacyStep{step: s}).evaluateVouches() }

func (legacyProcedure) advance(rv *rangeVerifier, id Hash) error {
	s := &legacyStep{step: &step{verifier: rv}, vouches: make(map[Hash]vouches), children: make(map[Hash]int)}
	if _, _, err := s.signer(id); err != nil { // first, so that an unsigned commit cannot trigger an expensive walk
		return blame(id, err)
	}
	if err := s.load(id); err != nil {
		return blame(id, err)
	}
	for _, member := range s.members {
		for _, parent := range distinctParents(rv.history.nodes[member].parents) {
			s.children[parent]++
		}
	}
	for _, member := range s.members {
		if err := s.verifyMember(member); err != nil {
			return blame(member, err)
		}
	}
	if err := s.checkTarget(); err != nil {
		return blame(id, err)
	}
	previousHold := rv.vouchHold
	rv.holdForVouchers(s.step)
	if s.trust != nil {
		rv.holdTrustChange(s)
	}
	if err := s.evaluateVouches(); err != nil {
		if rv.vouchHold = previousHold; s.trust != nil {
			rv.trustHold = nil
		}
		return blame(id, err)
	}
	rv.confirmVoucher(id)
	return blame(id, rv.collectTrustApprovals(s))
}

// evaluateVouches applies the step to the units, and makes its mainline commit the accepted commit.
func (s *legacyStep) evaluateVouches() error {
	return s.evaluateUnits(slices.Collect(maps.Keys(s.vouches[s.commit.ID])), s.evaluateVouchedUnit)
}

// verifyMember verifies one commit of the step, and records its signer as an approver of the
// changes that the commit itself made.
func (s *legacyStep) verifyMember(id Hash) error {
	rv := s.verifier
	who, by, err := s.signer(id)
	if err != nil {
		return err
	}
	c, err := rv.history.commit(id)
	if err != nil {
		return err
	}
	changes, err := s.changesOf(c, who)
	if r, refused := errors.AsType[*refusalError](err); refused && r.reason == ReasonMerge { // signed by a forge, but not a clean merge
		var failed error
		if by, failed = s.voucherOf(id); failed != nil || by == nil {
			return cmp.Or(failed, err)
		}
		who = by.who
		changes, err = s.changesOf(c, who)
	}
	if err != nil {
		return err
	}
	if by != nil {
		if err := s.recordVoucher(c, by, changes); err != nil {
			return err
		}
	}
	if err := s.checkChanges(c, changes, who); err != nil {
		return err
	}
	if err := s.trackProposals(c, changes, who); err != nil {
		return err
	}
	if err := s.withholdUnseen(c, changes); err != nil {
		return err
	}
	held := s.inherit(c)
	for _, change := range changes {
		if change.area != areaTrust {
			held[change.path] = []vouch{{content: change.now, signers: rv.trust.vouchers(who)}}
		}
		if change.path == clusterFile && rv.opts.Guards(rv.trust) {
			if err := s.ownSectionVouches(held, c, who); err != nil {
				return err
			}
		}
	}
	if id == s.commit.ID {
		if err := s.vouchOnChain(held, who); err != nil {
			return err
		}
	}
	s.vouches[id] = held
	s.vouchedPaths += len(held)
	switch {
	case rv.trust.proposes(who.Signer): // a proposal needs an explicit approval in any case
	case by != nil:
		s.recordTarget(c, by.in, changes)
	case rv.trust.isForge(who.Signer):
		s.recordTarget(c, nil, changes)
	default:
		s.recordTarget(c, c, changes)
	}
	s.recordCommit(c, changes, who, by == nil)
	if s.vouchedPaths+len(s.untargeted)+s.proposals.size() > maxStepPaths {
		return refuse(ReasonTooLarge, "the merged commits change more than %d paths, summed over all merged branches", maxStepPaths)
	}
	return nil
}

// changesOf returns the changes for which the commit's signer is responsible. With "history:
// first-parent", that includes everything that a merge brings in.
func (s *legacyStep) changesOf(c *Commit, who Approval) ([]change, error) {
	rv := s.verifier
	if rv.trust.proposes(who.Signer) {
		return s.proposedChanges(c, who)
	}
	if rv.trust.isForge(who.Signer) {
		if err := rv.checkForge(c, who); err != nil {
			return nil, err
		}
	}
	return s.signedChanges(c)
}

// vouchers returns the approvals that a signature gives to the commit's changes. A forge's
// signature gives none.
func (t *Trust) vouchers(who Approval) []Approval {
	if t.isForge(who.Signer) {
		return nil
	}
	return []Approval{who}
}

// vouchOnChain extends the approval of the mainline commit's signer beyond the commit's own
// changes. In the first commit after an anchor, the signer approves the whole tree. If
// merges_approve is set in trust.yaml, the signer of a merge approves the merged changes.
func (s *legacyStep) vouchOnChain(held vouches, who Approval) error {
	rv := s.verifier
	if rv.anchor && rv.trust.proposes(who.Signer) {
		return s.listAllPaths(held)
	}
	if rv.anchor {
		if !rv.trust.isForge(who.Signer) {
			s.anchorSigners = []Approval{who}
		}
		return s.vouchForAll(held, who)
	}
	if !rv.trust.MergesApprove || len(s.commit.Parents) < 2 || rv.trust.isForge(who.Signer) {
		return nil
	}
	brought, err := rv.history.changes([]surface{s.surface, rv.surface}, same)
	if err != nil {
		return err
	}
	for _, change := range brought {
		if change.area != areaTrust {
			held.add(change.path, []vouch{{content: change.now, signers: []Approval{who}}})
		}
	}
	if !rv.opts.Guards(rv.trust) {
		return nil
	}
	edited, err := s.editedSections(held, s.surface, []surface{rv.surface}, who)
	for path, list := range edited {
		held.add(path, list)
	}
	return err
}

// checkChanges enforces the rules for changing trust.yaml and keys/.
func (s *legacyStep) checkChanges(c *Commit, changes []change, who Approval) error {
	trust := 0
	for _, change := range changes {
		if change.area == areaTrust {
			trust++
			if err := checkTrustFile(change); err != nil {
				return err
			}
		}
	}
	onChain := c.ID == s.commit.ID
	switch {
	case trust > 0 && !onChain:
		return refuse(ReasonTrust, "trust.yaml or keys/ was changed on a side branch: commit such a change directly to %s", s.verifier.opts.Branch)
	case trust > 0:
		return s.changeTrust(who)
	case onChain && (s.surface[surfaceTrust] != s.verifier.surface[surfaceTrust] ||
		s.surface[surfaceKeys] != s.verifier.surface[surfaceKeys]):
		return refuse(ReasonTrust, "the merge changes trust.yaml or keys/, which may only be changed by a regular commit")
	}
	return nil
}

// inherit returns the per-path approvals (vouches) that a commit inherits from its parents within
// the step. Approvals from earlier steps are not included; the method step.differences reads those
// from the unit's stored state.
func (s *legacyStep) inherit(c *Commit) vouches {
	var held vouches
	for _, parent := range distinctParents(c.Parents) {
		from, inside := s.vouches[parent]
		if !inside {
			continue
		}
		s.children[parent]--
		last := s.children[parent] == 0
		if last {
			s.vouchedPaths -= len(from)
		}
		switch {
		case held == nil && last:
			held = from
		case held == nil:
			held = from.clone()
		default:
			for path, list := range from {
				held.add(path, list)
			}
		}
		if last {
			delete(s.vouches, parent)
		}
	}
	if held == nil {
		held = vouches{}
	}
	return held
}

// distinctParents returns the parents without duplicates.
func distinctParents(parents []Hash) []Hash {
	var once []Hash
	for _, parent := range parents {
		if !slices.Contains(once, parent) {
			once = append(once, parent)
		}
	}
	return once
}

// vouchForAll records the signer's approval of every path in the step's tree. It is used after an
// anchor or a reanchor, where the whole tree needs approval. It skips trust.yaml and keys/, because
// the anchor pins them. If require_target is set, every path is also treated as a change that must
// be signed for this branch (see checkTarget).
func (s *legacyStep) vouchForAll(held vouches, who Approval) error {
	all, err := s.verifier.history.changes([]surface{s.surface, {}}, same)
	if err != nil {
		return err
	}
	for _, change := range all {
		if change.area == areaTrust {
			continue
		}
		held.add(change.path, []vouch{{content: change.now, signers: []Approval{who}}})
		if s.verifier.trust.RequireTarget {
			s.untargeted = append(s.untargeted, commitChange{commit: s.commit.ID, change: change})
		}
	}
	return nil
}

// vouches holds the vouches for each path. A path can have several, because side branches can hold
// different versions of it.
type vouches map[string][]vouch

// add merges the given vouches into the existing vouches for a path.
func (v vouches) add(path string, more []vouch) {
	for _, m := range more {
		at := slices.IndexFunc(v[path], func(have vouch) bool { return have.content == m.content })
		if at < 0 {
			v[path] = append(v[path], vouch{content: m.content, signers: slices.Clone(m.signers)})
			continue
		}
		v[path][at].signers = append(v[path][at].signers, m.signers...)
	}
}

// of returns the signers who approve this version of the path.
func (v vouches) of(path string, content version) []Approval {
	for _, have := range v[path] {
		if have.content == content {
			return have.signers
		}
	}
	return nil
}

// clone returns a copy that can be modified without affecting v.
func (v vouches) clone() vouches {
	c := make(vouches, len(v))
	for path, list := range v {
		c[path] = make([]vouch, len(list))
		for i, have := range list {
			c[path][i] = vouch{content: have.content, signers: slices.Clip(have.signers)}
		}
	}
	return c
}

// signer returns the signer of a commit in the step. If the commit's own signature does not count,
// a root signer may have vouched for the commit. In that case the results are that root signer and
// the voucher.
func (s *legacyStep) signer(id Hash) (Approval, *voucher, error) {
	who, err := s.verifier.signer(id)
	if _, refused := errors.AsType[*refusalError](err); !refused {
		return who, nil, err
	}
	by, failed := s.voucherOf(id)
	switch {
	case failed != nil:
		return Approval{}, nil, failed
	case by == nil:
		return Approval{}, nil, err
	}
	return by.who, by, nil
}

// recordVoucher records that commit c is valid only because of a Vouch-For trailer. A change of the
// trust policy cannot be vouched for: if c makes such a change, recordVoucher returns the original
// refusal of c.
func (s *legacyStep) recordVoucher(c *Commit, by *voucher, changes []change) error {
	refusal := s.refusalOf(c.ID)
	if slices.ContainsFunc(changes, func(change change) bool { return change.area == areaTrust }) {
		return refusal
	}
	s.awaitVoucher(by, refusal)
	return nil
}

// refusalOf returns the refusal that would apply to the commit if no root signer had vouched for
// it.
func (s *legacyStep) refusalOf(id Hash) *refusalError {
	_, err := s.verifier.signer(id)
	if err == nil {
		err = refuse(ReasonMerge, "the commit is signed by a forge, but is not a clean merge")
	}
	r, _ := errors.AsType[*refusalError](blame(id, err))
	return r
}
