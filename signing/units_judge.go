package signing

import (
	"slices"
	"strings"
)

// difference is one path of a unit that differs from the approved content, with
// who approves its present content.
type difference struct {
	path    string
	now     version
	signers []Approval
}

// judgeUnit returns the state of a unit at the chain's commit, and whether that commit becomes its
// approved revision.
func (s *step) judgeUnit(name string, trust *Trust) (unitState, bool, error) {
	state := s.judge.units[name]
	here, err := s.judge.history.unitVersion(s.surface, name)
	if err != nil {
		return state, false, err
	}
	blocked, err := s.block(name, state)
	if err != nil {
		return state, false, err
	}
	if name != ClusterUnit && deploymentNameProblem(folderOf(name)) != "" { // nothing of it is ever approved
		return unitState{blocked: blocked}, false, nil
	}
	since := state.since
	if since.IsZero() || state.waits != here.id {
		since = s.commit.ID
	}
	differing, fault, err := s.differences(name, trust, state, here)
	if err != nil {
		return state, false, err
	}
	if fault != "" {
		blocked = s.since(state, &Blocked{Reason: fault})
	}
	state.blocked = blocked
	if len(differing) == 0 { // nothing differs, or nothing but empty folders
		state.vouched, state.since, state.waits = nil, Hash{}, Hash{}
		return state, false, nil
	}
	if err := s.approveWhole(name, trust, here, since, differing); err != nil {
		return state, false, err
	}
	approved := unitState{revision: s.commit.ID, tree: here.id, at: s.judge.opts.Now.UTC()}
	waiting := blocked != nil
	var grounded []difference
	for _, d := range differing {
		good := trust.counting(d.path, d.signers)
		waiting = waiting || len(signerNames(good)) < trust.needed(d.path)
		approved.signers = append(approved.signers, good...)
		if !trust.needsReapproval(state, d) {
			approved.addGround(d.path, signerNames(good))
			grounded = append(grounded, d)
		}
	}
	if !waiting {
		approved.signers = distinct(approved.signers)
		approved.keepGrounds(state, grounded)
		return approved, true, nil
	}
	state.vouched = make(map[string]vouch, len(differing))
	for _, d := range differing {
		state.vouched[d.path] = vouch{content: d.now, signers: oneOfEach(d.signers)}
	}
	state.since, state.waits = since, here.id
	return state, false, nil
}

// differences lists the paths that differ from the approved content, with their approvals so far.
// A fault means that the unit cannot be read completely and must not be approved.
func (s *step) differences(name string, trust *Trust, state unitState, here version) (all []difference, fault string, err error) {
	visit := func(path string, now version) error {
		d := difference{path: path, now: now}
		if before := state.vouched[path]; before.content == now {
			for _, a := range before.signers {
				if a.Tree.IsZero() || a.Tree == wholeUnit(here) {
					d.signers = append(d.signers, a)
				}
			}
		}
		d.signers = append(d.signers, s.vouches[s.commit.ID].of(path, now)...)
		d.signers = append(d.signers, s.first...)
		d.signers = oneOfEach(d.signers)
		all = append(all, d)
		return nil
	}
	j := s.judge
	if name == ClusterUnit && j.opts.Guards(trust) {
		fault, err = j.history.eachClusterDifference(j.opts.Sections, state.tree, here, visit)
	} else if fault, err = j.history.eachDifference(name, state.tree, here, visit); fault != "" {
		fault = deployDir + "/" + name + ": " + fault
	}
	return all, fault, err
}

// approveWhole adds the approvals of the whole unit: trailers, and those tags
// that somebody who counts has not given already.
func (s *step) approveWhole(name string, trust *Trust, here version, since Hash, differing []difference) error {
	j := s.judge
	claims := slices.DeleteFunc(slices.Clone(s.claims), func(c claim) bool { return !inScope(c.unit, name) })
	tags, err := j.tags.forUnit(j.history, name)
	if err != nil {
		return err
	}
	offers := slices.Concat(tags, s.mergeTags)
	offers = slices.DeleteFunc(offers, func(o *tagOffer) bool { return !inScope(o.scope, name) })
	if len(claims) == 0 && len(offers) == 0 {
		return nil
	}
	covered, err := j.newCover(name, here, since, s.commit.ID)
	if err != nil {
		return err
	}
	add := func(who Approval) {
		who.Tree = wholeUnit(here)
		for i := range differing {
			differing[i].signers = oneOfEach(append(differing[i].signers, who))
		}
	}
	for _, c := range claims {
		counts, err := covered.holds(c.named)
		if err != nil {
			return err
		}
		if counts {
			add(c.who)
		}
	}
	for _, o := range offers {
		counts, err := covered.holds(o.tag.Object)
		if err != nil {
			return err
		}
		if !counts {
			continue
		}
		who, valid := o.signer(j, trust)
		if valid && trust.adds(who, differing) {
			add(who)
			s.count(o)
		}
	}
	return nil
}

// adds reports whether the approval is the first of its signer that counts for
// one of the paths.
func (t *Trust) adds(who Approval, differing []difference) bool {
	return slices.ContainsFunc(differing, func(d difference) bool {
		return t.mayApprove(d.path, who.Signer) &&
			!slices.Contains(signerNames(t.counting(d.path, d.signers)), who.Signer)
	})
}

// count notes that an offered tag counted.
func (s *step) count(o *tagOffer) {
	if !o.folded {
		s.counted = append(s.counted, o.id)
	}
}

// eachDifference calls visit for every path of a unit whose content differs
// from the approved one. Fault says why the folder could not be walked to its end;
// then only some are visited.
func (h *history) eachDifference(unit string, approved Hash, here version, visit func(path string, now version) error) (fault string, err error) {
	here = here.deployable(unit)
	if here.id == approved {
		return "", nil
	}
	at := place{path: clusterFile, versions: []version{here, {mode: here.mode, id: approved}}}
	if unit != ClusterUnit {
		at.path, at.tree = deployDir+"/"+unit, true
	}
	c := comparison{read: h.tree, settled: same}
	err = c.walk([]place{at}, func(path string, versions []version) error {
		if at.tree && path == at.path {
			return nil // it is told by the fault
		}
		return visit(path, versions[0])
	})
	return c.fault, err
}

// counting returns those of the approvals that count for the path.
func (t *Trust) counting(path string, approvals []Approval) []Approval {
	var good []Approval
	for _, a := range approvals {
		if t.stands(a) && t.mayApprove(path, a.Signer) {
			good = append(good, a)
		}
	}
	return good
}

// signerNames names who gave the approvals, each once, sorted: somebody with
// many keys is one person.
func signerNames(approvals []Approval) []string {
	names := make([]string, len(approvals))
	for i, a := range approvals {
		names[i] = a.Signer
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// maxGroundPaths bounds the paths that a unit remembers for judging it again. Its
// compose file is remembered behind them, where it is not among them.
const maxGroundPaths = 100

// addGround remembers whose approvals a path was approved by.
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

// keepGrounds takes over what the paths rest on that have not changed since an
// earlier revision: who approved them is not forgotten because others approved
// something else.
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

// firstPaths cuts grounds down to their first maxGroundPaths paths.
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

// isComposeFile reports whether a deployment's compose file may have that path. Who
// approved it says whose volumes it may take over (Trust.AlsoApproves).
func isComposeFile(path string) bool {
	below, deployed := strings.CutPrefix(path, deployDir+"/")
	_, name, _ := strings.Cut(below, "/")
	return deployed && slices.Contains(composeNames(), name)
}

// composeNames are the names of a compose file, in docker compose's order.
func composeNames() []string {
	return []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"}
}

// approvalsOf picks the approvals that some people gave.
func approvalsOf(approvals []Approval, names []string) []Approval {
	return slices.DeleteFunc(slices.Clone(approvals), func(a Approval) bool { return !slices.Contains(names, a.Signer) })
}
