package signing

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
)

// edit is one commit of a step, with the changes that the commit itself made.
type edit struct {
	commit *Commit
	// base and tagged are set instead of commit if the changes are the diff that a tag approves.
	base, tagged Hash
	// who is the commit's signer, or the root signer who vouched for it. It is zero if there is none.
	who     Approval
	forge   bool    // who is a forge
	ignored Ignored // why the signature counts for no unit, or ""
	// targetedBy names the person whose merge meets require_target on behalf of the commit. The commit's
	// signature then counts only for the files that this person may approve. It is "" if the commit needs no such merge.
	targetedBy string
	// changes is keyed by the path of an entry of deployments/, or by clusterFile, or by trustFile for all
	// trust files.
	changes map[string][]change
}

// part returns the edit's share in a change of the given paths.
func (e *edit) part(paths []string) ChangePart {
	p := ChangePart{Commit: e.commit.ID, Paths: paths, Ignored: e.ignored}
	switch {
	case e.forge:
		p.Forge = e.who
	case e.ignored == "":
		p.Signers = []Approval{e.who}
	}
	return p
}

// changeKey returns the key of a change in edit.changes.
func changeKey(c change) string {
	switch c.area {
	case areaTrust:
		return trustFile
	case areaCluster:
		return clusterFile
	case areaDeploy:
	}
	return topFolder(c.path)
}

// setChanges sets e.changes.
func (e *edit) setChanges(changes []change) {
	e.changes = make(map[string][]change)
	for _, c := range changes {
		e.changes[changeKey(c)] = append(e.changes[changeKey(c)], c)
	}
}

// changeProcedure is the procedure of RulesChanges and later versions.
type changeProcedure struct{}

func (changeProcedure) prepare(rv *rangeVerifier) error { return rv.adoptPending() }

func (changeProcedure) revisit(s *step) error { return s.evaluateChanges() }

func (changeProcedure) reanchor(rv *rangeVerifier, to *reanchorTarget, _ []*tagOffer) (problem string, err error) {
	return "", rv.skipTo(to)
}

func (changeProcedure) advance(rv *rangeVerifier, id Hash) error {
	s := &step{verifier: rv}
	if err := s.readEdits(id); err != nil {
		return blame(id, err)
	}
	admitted, err := s.isAdmitted()
	if err != nil {
		return err
	}
	before := rv.unsigned
	if !admitted && before == nil {
		before = rv.save()
	}
	previousHold := rv.vouchHold
	rv.holdForVouchers(s)
	if err := s.evaluateChanges(); err != nil {
		rv.vouchHold = previousHold
		return blame(id, err)
	}
	rv.unsigned = before
	if admitted || s.covered {
		rv.unsigned = nil
	}
	rv.confirmVoucher(id)
	return nil
}

// readEdits verifies the commits of a step, and sets s.edits.
func (s *step) readEdits(id Hash) error {
	c, err := s.verifier.history.commit(id)
	if err != nil {
		return err
	}
	s.commit = c
	if _, _, err := s.author(c); err != nil { // first, so that a refused commit cannot trigger an expensive walk
		return err
	}
	if err := s.load(id); err != nil {
		return err
	}
	paths := 0
	for _, member := range s.members {
		e, changed, err := s.readEdit(member)
		if err != nil {
			return blame(member, err)
		}
		if s.edits, paths = append(s.edits, e), paths+changed; paths > maxStepPaths {
			return refuse(ReasonTooLarge, "the merged commits change more than %d paths", maxStepPaths)
		}
	}
	if s.verifier.trust.FirstParent && len(s.commit.Parents) > 1 {
		return s.addProposedEdits()
	}
	return nil
}

// mainline returns the edit of the step's mainline commit, or nil if the step verifies no commit.
func (s *step) mainline() *edit {
	if len(s.edits) == 0 {
		return nil
	}
	return s.edits[len(s.edits)-1]
}

// lastPull returns the value of Position.Pulled after the step.
func (s *step) lastPull() Hash {
	rv := s.verifier
	pulled := len(s.commit.Parents) > 1 && s.commit.Parents[0] != rv.commit
	if rv.rules.tracksPulls && pulled && !s.revisit {
		return s.commit.ID
	}
	return rv.pulled
}

// readEdit verifies one commit of the step and records it. It also returns the number of paths that
// the commit changes.
func (s *step) readEdit(id Hash) (*edit, int, error) {
	rv := s.verifier
	c, err := rv.history.commit(id)
	if err != nil {
		return nil, 0, err
	}
	who, by, err := s.author(c)
	if err != nil {
		return nil, 0, err
	}
	changes, err := s.signedChanges(c)
	if err != nil {
		return nil, 0, err
	}
	e := &edit{commit: c, who: who, forge: rv.trust.isForge(who.Signer)}
	e.setChanges(changes)
	signed := c
	if by != nil {
		signed = by.in
	}
	switch {
	case who.Signer == "":
		e.ignored = IgnoredUnsigned
	case rv.predatesReanchor(signed.Committer):
		e.ignored, e.forge = IgnoredOld, false
	case rv.withdrawals.coversCommit(who.Signer, c.ID):
		e.ignored = IgnoredWithdrawn
	case e.forge, rv.isMeantForBranch(signed), len(changes) == 0:
	default:
		if e.targetedBy = s.targetingMerger(); e.targetedBy == "" {
			e.ignored = IgnoredNoTarget
		}
	}
	vouched := by != nil
	suspended := rv.trust.suspended[who.Key]
	ownSignatureCounts := !vouched && !suspended && e.ignored == ""
	s.recordCommit(c, changes, who, ownSignatureCounts)
	return e, len(changes), nil
}

// author returns the signer of a commit. If the commit has no signature that JACO accepts, the
// result is the root signer who vouched for it. The signer is zero if the policy or a root signer
// admits the commit without approving it. Otherwise the error is a refusal.
func (s *step) author(c *Commit) (Approval, *voucher, error) {
	rv := s.verifier
	who, err := rv.signer(c.ID)
	if rv.trust.suspended[who.Key] {
		return who, nil, nil // the signature counts again if the suspension ends
	}
	mayOnlyMerge := rv.trust.isForge(who.Signer) && !rv.trust.proposes(who.Signer)
	if err == nil && mayOnlyMerge {
		err = rv.checkForge(c, who)
	}
	refusal, refused := errors.AsType[*refusalError](blame(c.ID, err))
	if !refused {
		return who, nil, err
	}
	if rv.trust.UnsignedWait {
		return Approval{}, nil, nil
	}
	by, err := s.voucherOf(c.ID)
	if err != nil {
		return Approval{}, nil, err
	}
	if by = cmp.Or(by, s.admitter()); by == nil {
		return Approval{}, nil, refusal
	}
	s.awaitVoucher(by, refusal)
	return by.who, by, nil
}

// addProposedEdits adds the forge's commits that a merge brings in under "history: first-parent".
// The merge's signer approves all other merged commits, but "git pull" must not approve a web edit.
func (s *step) addProposedEdits() error {
	rv, merge := s.verifier, s.mainline()
	if merge.forge || merge.ignored != "" {
		return nil
	}
	own, err := s.mergesOwnWork()
	if !own {
		merge.ignored = IgnoredElsewhere
	}
	if !own || len(rv.trust.Proposers()) == 0 {
		return err
	}
	proposed, err := s.proposedEdits()
	if _, refused := errors.AsType[*refusalError](blame(s.commit.ID, err)); refused {
		merge.ignored = IgnoredUnknown
		return nil
	}
	s.edits = slices.Concat(proposed, []*edit{merge})
	return err
}

// proposedEdits returns the edits of the merged commits that a forge with "commits: propose" signed.
func (s *step) proposedEdits() ([]*edit, error) {
	rv := s.verifier
	members, err := rv.history.newCommits(s.commit.ID, rv.opts.MaxStep-1, rv.commit)
	if err != nil {
		return nil, err
	}
	var edits []*edit
	paths := 0
	for _, id := range members {
		c, err := rv.history.commit(id)
		if err != nil {
			return nil, err
		}
		who, _ := rv.trust.signature(c.Payload, c.Signature, rv.opts.Now) // a merged commit needs no signature
		if who.Commit = id; !rv.trust.proposes(who.Signer) {
			continue
		}
		changes, err := rv.history.ownChanges(c)
		if err != nil {
			return nil, err
		}
		if paths += len(changes); paths > maxStepPaths {
			return nil, refuse(ReasonTooLarge, "the merged commits change more than %d paths", maxStepPaths)
		}
		e := &edit{commit: c, who: who, forge: true}
		e.setChanges(changes)
		edits = append(edits, e)
	}
	return edits, nil
}

// evaluateChanges applies the step to the trust policy and then to the units, and makes the step's
// mainline commit the accepted commit.
func (s *step) evaluateChanges() (err error) {
	if s.policy, err = s.evaluatePolicy(); err != nil {
		return err
	}
	var edited []string
	for _, e := range s.edits {
		edited = slices.AppendSeq(edited, maps.Keys(e.changes))
	}
	return s.evaluateUnits(edited, s.evaluateUnit)
}

// topFolder returns the entry of deployments/ that contains the path, or the path itself.
func topFolder(path string) string {
	if below, found := strings.CutPrefix(path, deployDir+"/"); found {
		return deployDir + "/" + firstSegment(below)
	}
	return path
}
