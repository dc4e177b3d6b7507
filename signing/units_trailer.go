package signing

import (
	"errors"
	"strings"
)

// approvalReach limits how many mainline commits back an approval can point. An approval of a
// commit outside that range is ignored without reading the commit. An approval therefore cannot
// make a node request an object that does not exist.
const approvalReach = 2_000

// maxStepApprovals limits the trailer approvals that one step (a mainline commit and the commits
// that it merges) may contain. The same limit applies separately to mergetags. The excess is
// ignored.
const maxStepApprovals = 1_000

// trailerApproval is the approval of one unit by the trailer "Approves: <full hash>
// <deployment>…".
type trailerApproval struct {
	unit  string
	named Hash
	who   Approval
}

// trailerApprovals returns the approvals in a commit's trailers, up to a limit. Malformed trailers
// are ignored, so their units stay pending.
func trailerApprovals(c *Commit, who Approval, most int) []trailerApproval {
	var approvals []trailerApproval
	for _, value := range c.Trailers("Approves") {
		words := strings.Fields(value)
		if len(words) < 2 || len(approvals)+len(words)-1 > most {
			continue
		}
		named, err := ParseHash(words[0])
		if err != nil || named.IsZero() {
			continue
		}
		for _, unit := range words[1:] {
			approvals = append(approvals, trailerApproval{unit: unit, named: named, who: who})
		}
	}
	return approvals
}

// unitAt returns the version of a unit in a commit.
func (h *history) unitAt(id Hash, unit site) (version, error) {
	at, err := h.surface(id)
	if err != nil {
		return version{}, err
	}
	return unit.read(h, at)
}

// approvalWindow decides which commits an approval of a unit's pending content may point to. The
// commit must have reached the branch together with that content or later, and must hold the same
// content. As a result, restoring old content does not revive an old approval tag.
type approvalWindow struct {
	verifier *rangeVerifier
	unit     site
	here     version
	// ownClusterFile is set if the content is clusters/ENVIRONMENT.yaml.
	ownClusterFile bool
	chain          map[Hash]bool   // the mainline commits since the content was introduced
	merges         []mainlineMerge // the merges among the commits in chain
	sides          map[Hash]bool   // the side branch commits of those merges; nil until needed
	known          map[Hash]bool   // cache for accepts
}

// newApprovalWindow returns the window for a unit's pending content. The window starts at the
// commit that introduced the content (the parameter "since") and ends at the current mainline
// commit (the parameter "at").
func (rv *rangeVerifier) newApprovalWindow(unit site, here version, since, at Hash) (*approvalWindow, error) {
	c := &approvalWindow{verifier: rv, unit: unit, here: here, chain: make(map[Hash]bool), known: make(map[Hash]bool)}
	if unit.unit == ClusterUnit {
		s, err := rv.history.surface(at)
		if err != nil {
			return nil, err
		}
		c.ownClusterFile = s.hasOwnClusterFile()
	}
	line, err := rv.history.line(since, at)
	if err != nil {
		return nil, err
	}
	start, before := max(0, len(line)-approvalReach), since
	if start > 0 {
		before = line[start-1]
	}
	for _, id := range line[start:] {
		c.chain[id] = true
		if n := rv.history.nodes[id]; len(n.parents) > 1 {
			c.merges = append(c.merges, mainlineMerge{id, []Hash{before}})
		}
		before = id
	}
	c.chain[since] = true // included even if it is beyond approvalReach
	if n, err := rv.history.node(since); err != nil || len(n.parents) < 2 {
		return c, err
	}
	other, err := c.parentsWithoutContent(since)
	c.merges = append(c.merges, mainlineMerge{since, other})
	return c, err
}

// mainlineMerge is a merge on the mainline, with the candidates for its mainline parent.
type mainlineMerge struct {
	id   Hash
	line []Hash
}

// parentsWithoutContent returns the parents of a merge that do not have the pending content. If the
// merge introduced the content, the result includes the merge's mainline parent.
func (c *approvalWindow) parentsWithoutContent(merge Hash) ([]Hash, error) {
	parents := c.verifier.history.nodes[merge].parents
	var other []Hash
	for _, parent := range parents {
		there, err := c.contentAt(parent)
		if err != nil && (isSourceError(err) || !isBadObject(err)) {
			return nil, err
		}
		if err != nil || there != c.here {
			other = append(other, parent)
		}
	}
	if len(other) == 0 { // the unit is pending for another reason, such as a new rule
		return parents[:1], nil
	}
	return other, nil
}

// accepts reports whether an approval that points to the commit counts.
func (c *approvalWindow) accepts(named Hash) (bool, error) {
	if answer, known := c.known[named]; known {
		return answer, nil
	}
	came, err := c.contains(named)
	if err != nil || !came {
		c.known[named] = false
		return false, err
	}
	there, err := c.contentAt(named)
	if err != nil {
		if isBadObject(err) && !isSourceError(err) {
			return false, nil // the commit is malformed or corrupt, so approvals of it do not count
		}
		return false, err
	}
	c.known[named] = there == c.here
	return there == c.here, nil
}

// contains reports whether the commit reached the branch together with the pending content, or
// after it.
func (c *approvalWindow) contains(named Hash) (bool, error) {
	if c.chain[named] {
		return true, nil
	}
	if c.sides == nil {
		c.sides = make(map[Hash]bool)
		for _, m := range c.merges {
			members, err := c.verifier.sideCommits(m)
			if err != nil {
				return false, err
			}
			for _, member := range members {
				c.sides[member] = true
			}
		}
	}
	return c.sides[named], nil
}

// sideCommits returns the side branch commits of a mainline merge. It returns nil, without an
// error, if the side branch would be refused, for example because it exceeds Options.MaxStep.
func (rv *rangeVerifier) sideCommits(m mainlineMerge) ([]Hash, error) {
	if members, known := rv.sides[m.id]; known {
		return members, nil
	}
	members, err := rv.history.newCommits(m.id, rv.opts.MaxStep-1, m.line...)
	if _, refused := errors.AsType[*refusalError](err); refused {
		members, err = nil, nil
	}
	if err == nil && len(m.line) == 1 {
		rv.sides[m.id] = members
	}
	return members, err
}

// wholeUnit returns the value of Approval.Tree for an approval of this version of a unit.
func wholeUnit(v version) Hash {
	if v.id.IsZero() {
		return emptyTree
	}
	return v.id
}
