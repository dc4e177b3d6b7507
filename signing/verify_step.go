package signing

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// step holds the state for verifying one mainline commit together with the side branch commits that
// it merges. All of these commits are the step's members. The accepted commit advances only after
// every member has passed verification.
type step struct {
	verifier *rangeVerifier
	commit   *Commit // the mainline commit
	root     []TreeEntry
	surface  surface
	members  []Hash // parents before children; the mainline commit is last

	vouches      map[Hash]vouches // per-path approvals by member; an entry is deleted once the member's last child has inherited it
	children     map[Hash]int     // for each commit, the number of its children in the step that are not verified yet
	vouchedPaths int              // total number of paths in the map vouches
	trailers     []trailerApproval
	commits      []SignedCommit
	trust        *Trust // the new policy, if the step changes it
	proposals    proposalTracker
	layout       layout // the layout after the step; set by evaluateUnits

	mergeTags       []*tagOffer
	counted         []Hash                   // the tags of Options.Tags that counted as approvals
	anchorSigners   []Approval               // the signer of the anchor's first descendant, or the signers of a reanchor
	targeted        bool                     // the mainline commit has a Deploy-Target trailer for this branch
	untargeted      []commitChange           // changes that no Deploy-Target trailer for this branch covers
	withheld        map[environmentPath]bool // changes whose signatures do not count in an environment
	targets         map[string][]*tagOffer   // cache for targetOffers
	ancestors       map[Hash]map[Hash]bool   // cache for ancestorsInStep
	revisit         bool                     // the commit is already accepted, and the step only applies new tags or completes a reanchor
	awaitedVouchers map[Hash]bool            // later mainline commits that vouch for members
	vouchedRefusal  *refusalError            // the original refusal of the first member that depends on a commit in awaitedVouchers
}

// maxStepPaths limits the total number of paths in step.vouches and step.untargeted. Each parallel
// line of history tracks its own copy of the changed paths. Without the limit, a few hundred
// branches that fork from one large change would exhaust the memory of every node.
const maxStepPaths = 25 * maxUnitPaths

// advance verifies the next mainline commit and makes it the accepted commit. If the commit is bad,
// the accepted commit is unchanged.
func (rv *rangeVerifier) advance(id Hash) error {
	s := &step{verifier: rv, vouches: make(map[Hash]vouches), children: make(map[Hash]int)}
	if err := s.load(id); err != nil {
		return blame(id, err)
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
	rv.holdForVouchers(s)
	if s.trust != nil {
		rv.holdTrustChange(s)
	}
	if err := s.evaluateUnits(); err != nil {
		if rv.vouchHold = previousHold; s.trust != nil {
			rv.trustHold = nil
		}
		return blame(id, err)
	}
	rv.confirmVoucher(id)
	return blame(id, rv.collectTrustApprovals(s))
}

// load reads the mainline commit and lists the step's members. It checks the signature first, so
// that an unsigned commit cannot trigger an expensive walk.
func (s *step) load(id Hash) error {
	rv := s.verifier
	if _, _, err := s.signer(id); err != nil {
		return err
	}
	var err error
	if s.commit, err = rv.history.commit(id); err != nil {
		return err
	}
	if s.root, err = rv.history.tree(s.commit.Tree); err != nil {
		return err
	}
	if s.surface, err = rv.history.surfaceOf(s.root); err != nil {
		return err
	}
	if len(s.commit.Parents) > 1 && !rv.trust.FirstParent {
		if s.members, err = rv.history.newCommits(id, rv.opts.MaxStep-1, rv.commit); err != nil {
			return err
		}
		rv.sides[id] = s.members
		rv.signatures.check(s.members, rv.trust)
	}
	s.members = append(s.members, id)
	for _, member := range s.members {
		for _, parent := range distinctParents(rv.history.nodes[member].parents) {
			s.children[parent]++
		}
	}
	return nil
}

// verifyMember verifies one commit of the step, and records its signer as an approver of the
// changes that the commit itself made.
func (s *step) verifyMember(id Hash) error {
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
	if r, refused := asRefusal(err); refused && r.reason == ReasonMerge { // signed by a forge, but not a clean merge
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
	s.recordCommit(c, changes, who, by)
	if s.vouchedPaths+len(s.untargeted)+s.proposals.size() > maxStepPaths {
		return refuse(ReasonTooLarge, "the merged commits change more than %d paths, summed over all merged branches", maxStepPaths)
	}
	return nil
}

// changesOf returns the changes for which the commit's signer is responsible. With "history:
// first-parent", that includes everything that a merge brings in.
func (s *step) changesOf(c *Commit, who Approval) ([]change, error) {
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

// signedChanges is changesOf without the restrictions for forges.
func (s *step) signedChanges(c *Commit) ([]change, error) {
	rv := s.verifier
	if rv.trust.FirstParent && len(c.Parents) > 1 {
		return rv.history.changes([]surface{s.surface, rv.surface}, same)
	}
	return rv.history.ownChanges(c)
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
func (s *step) vouchOnChain(held vouches, who Approval) error {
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

// recordCommit records a verified commit and the effects of its trailers. Trailers do not count if
// a forge signed the commit, or if a root signer vouched for it with Vouch-For. Vouching covers
// only the files, not the commit message: after a squash merge, the message combines the messages
// of many commits.
func (s *step) recordCommit(c *Commit, changes []change, who Approval, by *voucher) {
	trust := s.verifier.trust
	trailersCount := by == nil && !trust.isForge(who.Signer)
	if trailersCount {
		s.trailers = append(s.trailers, trailerApprovals(c, who, maxStepApprovals-len(s.trailers))...)
	}
	proposal := trust.proposes(who.Signer)
	if tags := mergeTags(c); !proposal && len(s.mergeTags)+len(tags) <= maxStepApprovals {
		s.mergeTags = append(s.mergeTags, tags...)
	}
	targetSource := c
	if by != nil {
		targetSource = by.in
	} else if !trailersCount {
		targetSource = nil
	}
	if !proposal { // a proposal needs an explicit approval in any case
		s.recordTarget(c, targetSource, changes)
	}
	made := SignedCommit{
		Commit: c.ID, Signer: who.Signer, Key: who.Key,
		TrustVersion: trust.Version, Subject: showSubject(c), Paths: len(changes), Proposal: proposal,
	}
	if trailersCount {
		made.RollbackFloor = slices.Contains(c.Trailers("Rollback-Floor"), "true")
	}
	if made.RollbackFloor && len(trust.Environments)+len(s.verifier.environments) > 0 {
		for _, change := range changes {
			if change.area == areaDeploy {
				made.FloorChanges = append(made.FloorChanges, FileVersion{Path: change.path, Content: change.now.id, Mode: change.now.mode})
			}
		}
	}
	if trailersCount && trust.isRoot(who.Signer) {
		made.AllowPrune = allowPrune(c)
	}
	if by == nil {
		s.recordGiveUps(c, who)
	}
	s.commits = append(s.commits, made)
}

// allowPrune returns the highest N among the commit's "Allow-Prune: N" trailers, or 0.
func allowPrune(c *Commit) int {
	most := 0
	for _, value := range c.Trailers("Allow-Prune") {
		n, err := strconv.ParseUint(value, 10, 31)
		if err == nil && value[0] != '0' && value[0] != '+' {
			most = max(most, int(n))
		}
	}
	return most
}

// maxSubject is the length in bytes at which SignedCommit.Subject is truncated.
const maxSubject = 200

// showSubject returns the commit's subject, truncated and sanitized for JSON, logs and terminals.
func showSubject(c *Commit) string {
	subject := strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return -1
		}
		return r
	}, strings.ToValidUTF8(c.Subject(), "\uFFFD"))
	if len(subject) <= maxSubject {
		return subject
	}
	return strings.ToValidUTF8(subject[:maxSubject], "") + "…"
}

// change is a path that a commit changed, with its new version.
type change struct {
	path string
	area area
	unit string // "" if the path belongs to no unit
	now  version
}

// ownChanges returns the changes that a commit itself made. For an ordinary commit, that is the
// difference from its parent. For a merge, it is the difference from the result of threeWay. For a
// root commit, it is every path.
func (h *history) ownChanges(c *Commit) ([]change, error) {
	own, err := h.surface(c.ID)
	if err != nil {
		return nil, err
	}
	surfaces := []surface{own}
	for _, parent := range c.Parents {
		s, err := h.surface(parent)
		if err != nil {
			return nil, fmt.Errorf("parent %s: %w", parent.Short(), err)
		}
		surfaces = append(surfaces, s)
	}
	if len(c.Parents) == 0 {
		surfaces = append(surfaces, surface{})
	}
	if !slices.ContainsFunc(surfaces, func(s surface) bool { return s != own }) {
		return nil, nil
	}
	settled := same
	if len(c.Parents) > 1 {
		shape := mergeShape{parents: len(c.Parents)}
		for i := 1; i < len(c.Parents); i++ {
			bases, err := h.baseSurfaces(c.Parents[:i], c.Parents[i])
			if err != nil {
				return nil, err
			}
			shape.bases = append(shape.bases, len(bases))
			surfaces = append(surfaces, bases...)
		}
		settled = shape.isAutomatic
	}
	return h.changes(surfaces, settled)
}

// baseSurfaces returns the top-level entries (the surface) of each merge base that mergeBases
// finds. For unrelated histories it returns one empty surface.
func (h *history) baseSurfaces(others []Hash, one Hash) ([]surface, error) {
	bases, err := h.mergeBases(others, one)
	if err != nil {
		return nil, err
	}
	if len(bases) == 0 {
		return []surface{{}}, nil
	}
	surfaces := make([]surface, len(bases))
	for i, base := range bases {
		if surfaces[i], err = h.surface(base); err != nil {
			return nil, fmt.Errorf("merge base %s: %w", base.Short(), err)
		}
	}
	return surfaces, nil
}

// changes compares the trees of several commits, given their top-level entries. It returns the
// paths for which the function "settled" returns false. The first element of surfaces holds the new
// versions.
func (h *history) changes(surfaces []surface, settled func([]version) bool) ([]change, error) {
	var changes []change
	c := comparison{read: h.tree, settled: settled}
	err := c.walk(surfacePaths(withoutSettledClusterFile(surfaces, settled), settled), func(path string, versions []version) error {
		in, unit := areaOf(path)
		changes = append(changes, change{path: path, area: in, unit: unit, now: versions[0]})
		return nil
	})
	return changes, err
}

// checkChanges enforces the rules for changing trust.yaml and keys/.
func (s *step) checkChanges(c *Commit, changes []change, who Approval) error {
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
