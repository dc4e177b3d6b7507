package signing

import (
	"errors"
	"slices"
)

// A squash merge copies the content of a pull request's head into a new commit. An approval tag on
// the head counts for that commit, although the head is not on the branch.

// approvesHead reports whether a tag, whose commit is outside the window, counts as an approval of
// a pull request's head. The caller must have verified the tag's signature, so that only signers
// can cause a walk. A tag on a malformed or oversized history does not count.
func (c *approvalWindow) approvesHead(o *tagOffer, since Hash) (bool, error) {
	rv := c.verifier
	if o.mergetag {
		return false, nil
	}
	counts, err := c.isSquashOf(since, o.tag.Object)
	switch {
	case err == nil:
		return counts, nil
	case errors.Is(err, errHeadTooLarge), !isSourceError(err):
		return false, nil
	case rv.opts.SkipUnreadableTags:
		rv.tags.unreadable[o.id] = true
		return false, nil
	}
	return false, err
}

// isSquashOf reports whether since, which introduced the pending content, is a squash of head, as
// far as the unit is concerned:
//   - The head has the pending content.
//   - Before the squash, the branch had the same content as its merge base with the head.
//   - No commit between the merge base and the squash changed the unit, or had the pending content.
//     A forge therefore cannot use a tag again after the first squash was reverted.
func (c *approvalWindow) isSquashOf(since, head Hash) (bool, error) {
	h := c.verifier.history
	squash, err := h.node(since)
	if err != nil || len(squash.parents) != 1 {
		return false, err
	}
	parent := squash.parents[0]
	before, err := h.unitAt(parent, c.unit)
	if err != nil || before == c.here {
		return false, err
	}
	if there, err := c.contentAt(head); err != nil || there != c.here {
		return false, err
	}
	graph := newHistory(&limitedSource{src: h.src, objects: maxHeadCommits, bytes: maxHeadBytes})
	bases, err := graph.mergeBases([]Hash{since}, head)
	if err != nil || len(bases) == 0 {
		return false, err
	}
	for _, base := range bases {
		if there, err := h.unitAt(base, c.unit); err != nil || there != before {
			return false, err
		}
	}
	between, err := graph.exclusiveAncestors(since, []Hash{parent}, []Hash{head}, approvalReach)
	if err != nil {
		return false, err
	}
	for _, id := range between {
		if kept, err := c.keepsUnit(id, graph.nodes[id].parents); err != nil || !kept {
			return false, err
		}
	}
	return true, nil
}

// keepsUnit reports whether a commit has the unit's content of one of its parents, and that content
// is not the pending content.
func (c *approvalWindow) keepsUnit(id Hash, parents []Hash) (bool, error) {
	versions := make([]version, 0, 1+len(parents))
	for _, at := range append([]Hash{id}, parents...) {
		v, err := c.verifier.history.unitAt(at, c.unit)
		if err != nil {
			return false, err
		}
		versions = append(versions, v)
	}
	return versions[0] != c.here && slices.Contains(versions[1:], versions[0]), nil
}
