package signing

import (
	"cmp"
	"slices"
	"strings"
)

// difference is a path of a unit that differs from the approved content, with the approvals of its
// new version.
type difference struct {
	path    string
	now     version
	signers []Approval
}

// evaluateUnit returns the state of a unit at the mainline commit, and whether that commit becomes
// its approved revision.
func (s *step) evaluateUnit(name string, trust *Trust) (unitState, bool, error) {
	state := s.verifier.units[name]
	at, here, err := s.layout.locate(s.surface, name)
	if err != nil {
		return state, false, err
	}
	trust = trust.In(at.environment)
	cause, err := s.findFault(at, state, here)
	if err != nil {
		return state, false, err
	}
	// A unit with an invalid name is never approved. If a new environment has reserved the name of a
	// running deployment, the deployment stays until its removal is approved.
	if at.nameProblem != notBlocked && (at.nameProblem != blockEnvironmentName || !at.running) {
		invalid := unitState{blocked: s.block(at, state, here, cause), proposed: state.proposed}
		invalid.proposed = s.applyProposals(at, invalid, nil)
		return invalid, false, nil
	}
	if name == ClusterUnit && s.surface.hasOwnClusterFile() != s.verifier.surface.hasOwnClusterFile() {
		state.vouched, state.since = nil, Hash{} // the approvals so far are for the other file
	}
	since := state.since
	if since.IsZero() || state.waits != here.id {
		since = s.commit.ID
	}
	differing, fault, err := s.differences(at, trust, state, here)
	if err != nil {
		return state, false, err
	}
	state.blocked = s.block(at, state, here, cmp.Or(fault, cause))
	if state.proposed, err = s.addUntrackedPaths(at, state, differing); err != nil {
		return state, false, err
	}
	state.proposed = s.applyProposals(at, state, differing)
	if len(differing) == 0 { // no difference, except perhaps empty folders
		state.vouched, state.since, state.waits, state.promoting = nil, Hash{}, Hash{}, nil
		return state, false, nil
	}
	if err := s.addImageTagApprovals(at, trust, state, differing); err != nil {
		return state, false, err
	}
	if err := s.addUnitApprovals(at, trust, here, since, differing, len(state.proposed) > 0); err != nil {
		return state, false, err
	}
	approved := unitState{revision: s.commit.ID, tree: here.id, at: s.verifier.opts.Now.UTC()}
	approved.folder, approved.environment = at.origin()
	if approved.promotion, err = s.checkPromotion(at, trust, &state, here, since, differing); err != nil {
		return state, false, err
	}
	waiting := state.blocked != nil || !state.promoting.met(trust)
	var grounded []difference
	previous := state
	for _, d := range differing {
		good := trust.countingApprovals(d.path, d.signers)
		waiting = waiting || !trust.satisfied(d.path, good)
		approved.signers = append(approved.signers, good...)
		if byForge(good) {
			approved.addImageTagGround(&previous, d.path, good)
		} else if !trust.needsReapproval(state, d) {
			approved.addGround(d.path, signerNames(good))
			grounded = append(grounded, d)
		}
	}
	if !waiting {
		approved.signers = distinct(approved.signers)
		approved.keepGrounds(previous, grounded)
		return approved, true, nil
	}
	state.vouched = make(map[string]vouch, len(differing))
	for _, d := range differing {
		state.vouched[d.path] = vouch{content: d.now, signers: oneOfEach(d.signers)}
	}
	state.since, state.waits = since, here.id
	return state, false, nil
}

// differences lists the paths of a unit that differ from the approved content, with their approvals
// so far. If the result "fault" is not zero, the unit cannot be read completely and must not be
// approved.
func (s *step) differences(at site, trust *Trust, state unitState, here version) (all []difference, fault blockCause, err error) {
	visit := func(path string, now version) error {
		d := difference{path: path, now: now}
		if before := state.vouched[path]; before.content == now {
			for _, a := range before.signers {
				if a.Tree.IsZero() || a.Tree == wholeUnit(here) {
					d.signers = append(d.signers, a)
				}
			}
		}
		if !s.isWithheld(at, path) {
			d.signers = append(d.signers, s.vouches[s.commit.ID].of(path, now)...)
			d.signers = append(d.signers, s.anchorSigners...)
		}
		d.signers = oneOfEach(d.signers)
		all = append(all, d)
		return nil
	}
	rv := s.verifier
	if at.unit == ClusterUnit && rv.opts.Guards(trust) {
		fault, err = rv.history.eachClusterDifference(rv.opts.Sections, state.tree, here, visit)
	} else {
		fault, err = rv.history.eachDifference(at, state.tree, here, visit)
	}
	if err == nil && at.switchesClusterFile(state.environment, here) && !slices.ContainsFunc(all, func(d difference) bool { return d.path == clusterFile }) {
		err = visit(clusterFile, here)
	}
	return all, fault, err
}

// addUnitApprovals finds the trailers and tags that approve the whole unit, and adds those
// approvals to each differing path. It skips tags that add no new approver. If the unit is
// proposed, a tag on a pull request's head can count too.
func (s *step) addUnitApprovals(at site, trust *Trust, here version, since Hash, differing []difference, proposed bool) error {
	rv := s.verifier
	trailers := slices.DeleteFunc(slices.Clone(s.trailers), func(c trailerApproval) bool { return !at.inScope(c.unit) })
	tags, err := rv.tags.forUnit(rv.history, at)
	if err != nil {
		return err
	}
	offers := slices.Concat(tags, s.mergeTags)
	offers = slices.DeleteFunc(offers, func(o *tagOffer) bool { return !at.inScope(o.scope) })
	if len(trailers) == 0 && len(offers) == 0 {
		return nil
	}
	covered, err := rv.newApprovalWindow(at, here, since, s.commit.ID)
	if err != nil {
		return err
	}
	add := func(who Approval) {
		who.Tree = wholeUnit(here)
		for i := range differing {
			differing[i].signers = oneOfEach(append(differing[i].signers, who))
		}
	}
	for _, c := range trailers {
		counts, err := covered.accepts(c.named)
		if err != nil {
			return err
		}
		if counts {
			add(c.who)
		}
	}
	for _, o := range offers {
		counts, err := covered.accepts(o.tag.Object)
		if err != nil {
			return err
		}
		if !counts && !proposed {
			continue
		}
		who, valid := o.signer(rv, trust)
		if !valid || !trust.addsApprover(who, differing) {
			continue
		}
		if !counts {
			if counts, err = covered.approvesHead(o, since); err != nil {
				return err
			}
		}
		if counts {
			add(who)
			s.countTag(o)
		}
	}
	return nil
}

// addsApprover reports whether the approval counts for at least one path that its signer has not
// approved yet.
func (t *Trust) addsApprover(who Approval, differing []difference) bool {
	return slices.ContainsFunc(differing, func(d difference) bool {
		return t.mayApprove(d.path, who.Signer) &&
			!slices.Contains(signerNames(t.validApprovals(d.path, d.signers)), who.Signer)
	})
}

// countTag records that a tag counted as an approval. Mergetags are not recorded, because they are
// part of a commit.
func (s *step) countTag(o *tagOffer) {
	if !o.mergetag {
		s.counted = append(s.counted, o.id)
	}
}

// eachDifference calls visit for every path of a unit that differs from the approved content. If
// the folder cannot be walked completely, only some paths are visited, and the result "fault" holds
// the reason.
func (h *history) eachDifference(unit site, approved Hash, here version, visit func(path string, now version) error) (fault blockCause, err error) {
	here = here.deployable(unit.unit)
	if approved, err = unit.baseline(h, approved); err != nil || here.id == approved {
		return blockCause{}, err
	}
	at := pathVersions{path: clusterFile, versions: []version{here, {mode: here.mode, id: approved}}}
	if unit.unit != ClusterUnit {
		at.path, at.tree = deployDir+"/"+unit.folder, true
	}
	c := comparison{read: h.tree, settled: same}
	err = c.walk([]pathVersions{at}, func(path string, versions []version) error {
		if at.tree && path == at.path {
			return nil // a folder that cannot be walked is reported in the result fault
		}
		return visit(path, versions[0])
	})
	return c.fault, err
}

// validApprovals returns the approvals that count for the path.
func (t *Trust) validApprovals(path string, approvals []Approval) []Approval {
	var good []Approval
	for _, a := range approvals {
		if t.stillValid(a) && t.mayApprove(path, a.Signer) {
			good = append(good, a)
		}
	}
	return good
}

// signerNames returns the distinct signers of the approvals, sorted. A signer with several keys
// counts once.
func signerNames(approvals []Approval) []string {
	names := make([]string, len(approvals))
	for i, a := range approvals {
		names[i] = a.Signer
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// maxGroundPaths limits the number of paths whose approvers are stored in Unit.Grounds for
// Trust.Judge. The compose file's approvers are stored even if that exceeds the limit.
const maxGroundPaths = 100

// addGround records which signers approved a path.
func (u *unitState) addGround(path string, signers []string) {
	full := countPaths(u.grounds) >= maxGroundPaths
	if full && !isComposeFile(path) {
		return
	}
	for i, g := range u.grounds {
		if !full && slices.Equal(g.Signers, signers) {
			u.grounds[i].Paths = append(u.grounds[i].Paths, path)
			return
		}
	}
	u.grounds = append(u.grounds, Ground{Paths: []string{path}, Signers: signers})
}

// keepGrounds copies the recorded approvers (grounds) of unchanged paths from the previous
// revision, so that approving one file does not erase the approvers of the other files.
func (u *unitState) keepGrounds(before unitState, differing []difference) {
	changed := make(map[string]bool, len(differing))
	for _, d := range differing {
		changed[d.path] = true
	}
	total := countPaths(u.grounds)
	for _, g := range before.grounds {
		var paths []string
		for _, path := range g.Paths {
			if !changed[path] && (total < maxGroundPaths || isComposeFile(path)) {
				paths = append(paths, path)
				total++
			}
		}
		if len(paths) == 0 {
			continue
		}
		if len(g.Approvals) == 0 {
			g.Approvals, g.At = approvalsOf(before.signers, g.Signers), before.at
		}
		g.Paths = paths
		u.grounds = append(u.grounds, g)
	}
}

func countPaths(grounds []Ground) int {
	total := 0
	for _, g := range grounds {
		total += len(g.Paths)
	}
	return total
}

// firstPaths truncates grounds to their first maxGroundPaths paths.
func firstPaths(grounds []Ground) []Ground {
	var first []Ground
	left := maxGroundPaths
	for _, g := range grounds {
		g.Paths = g.Paths[:min(left, len(g.Paths))]
		if left -= len(g.Paths); len(g.Paths) > 0 {
			first = append(first, g)
		}
	}
	return first
}

// isComposeFile reports whether path is a standard location of a deployment's compose file. The
// approvers of that file determine whose volumes the deployment may take over (see
// Trust.AlsoApproves).
func isComposeFile(path string) bool {
	below, deployed := strings.CutPrefix(path, deployDir+"/")
	_, name, _ := strings.Cut(below, "/")
	return deployed && slices.Contains(composeNames(), name)
}

// composeNames returns the standard names of a compose file, in Docker Compose's order of
// preference.
func composeNames() []string {
	return []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"}
}

// approvalsOf returns the approvals by the named signers.
func approvalsOf(approvals []Approval, names []string) []Approval {
	return slices.DeleteFunc(slices.Clone(approvals), func(a Approval) bool { return !slices.Contains(names, a.Signer) })
}
