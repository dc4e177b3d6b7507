package signing

import (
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

// differences lists the paths of a unit that differ from the approved content, without approvals.
// The parameter "sections" is nil if cluster.yaml is one path. If the result "fault" is not zero, the
// unit cannot be read completely and must not be approved.
func (h *history) differences(at site, sections SectionReader, state unitState, here version) (all []difference, fault blockCause, err error) {
	visit := func(path string, now version) error {
		all = append(all, difference{path: path, now: now})
		return nil
	}
	if at.unit == ClusterUnit && sections != nil {
		fault, err = h.eachClusterDifference(sections, state.tree, here, visit)
	} else {
		fault, err = h.eachDifference(at, state.tree, here, visit)
	}
	if err == nil && at.switchesClusterFile(state.environment, here) && !slices.ContainsFunc(all, func(d difference) bool { return d.path == clusterFile }) {
		err = visit(clusterFile, here)
	}
	return all, fault, err
}

// conclude decides whether a unit's content is approved, given the approvals of its differing paths.
// It returns the unit's next state. The parameter "since" is the commit that introduced the content.
func (s *step) conclude(at site, trust *Trust, state unitState, here version, since Hash, differing []difference) (unitState, bool, error) {
	var err error
	approved := unitState{revision: s.commit.ID, tree: here.id, at: s.verifier.opts.Now.UTC()}
	approved.folder, approved.environment = at.origin()
	if approved.promotion, err = s.checkPromotion(at, trust, &state, here, since, differing); err != nil {
		return state, false, err
	}
	blocked := state.blocked != nil
	lacksReceipt := !state.promoting.met(trust)
	lacksApprovals := false
	var grounded []difference
	previous := state
	for _, d := range differing {
		good := trust.countingApprovals(d.path, d.signers)
		lacksApprovals = lacksApprovals || !trust.satisfied(d.path, good)
		approved.signers = append(approved.signers, good...)
		if byForge(good) {
			approved.addImageTagGround(&previous, d.path, good)
		} else if !trust.needsReapproval(state, d) {
			approved.addGround(d.path, signerNames(good))
			grounded = append(grounded, d)
		}
	}
	if !blocked && !lacksReceipt && !lacksApprovals {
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

// addsApprover reports whether the approval counts for at least one path that its signer has not
// approved yet.
func (t *Trust) addsApprover(who Approval, differing []difference) bool {
	return slices.ContainsFunc(differing, func(d difference) bool {
		return rightsTo(t, d.path).counts(who.Signer) &&
			!slices.Contains(signerNames(t.validApprovals(d.path, d.signers)), who.Signer)
	})
}

// countTag records that a tag counted as an approval. Mergetags are not recorded, because they are
// part of a commit.
func (s *step) countTag(o *tagOffer) {
	if !o.mergetag {
		s.counted = append(s.counted, countedTag{o.id, o.scope})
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
		if t.stillValid(a) && rightsTo(t, path).counts(a.Signer) {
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
