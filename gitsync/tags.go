package gitsync

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// Annotated tags below approveRefs are approvals. A tag's name is its ref without the prefix
// "refs/tags/".
const (
	tagRefs     = "refs/tags/"
	approveRefs = tagRefs + "approve/"
)

// tagRef is an approval tag or a request tag.
type tagRef struct {
	name string // "approve/…"
	id   signing.Hash
	// light is set if the refs show that the tag is lightweight, and therefore has no signature.
	light bool
}

// isRequest reports whether the tag requests a signing.Action.
func (r tagRef) isRequest() bool { return signing.RequestKindOf(r.name).Action != "" }

// isRelevantTag reports whether a ref is an approval tag or a request tag.
func isRelevantTag(ref string) bool {
	name, isTag := strings.CutPrefix(ref, tagRefs)
	return strings.HasPrefix(ref, approveRefs) || isTag && tagRef{name: name}.isRequest()
}

// sortTags sorts tags by name.
func sortTags(tags []tagRef) []tagRef {
	slices.SortFunc(tags, func(a, b tagRef) int { return strings.Compare(a.name, b.name) })
	return tags
}

// tags returns the approval and request tags among the refs, sorted by name.
func (a *advertised) tags() []tagRef {
	var tags []tagRef
	for ref, id := range a.refs {
		if _, annotated := a.peeled[ref]; isRelevantTag(ref) {
			tags = append(tags, tagRef{name: strings.TrimPrefix(ref, tagRefs), id: signing.Hash(id), light: !annotated})
		}
	}
	return sortTags(tags)
}

// missingTags returns the ids of the tags that the mirror lacks, without duplicates. It skips tags
// that were too large in an earlier fetch. The caller must hold m.fetching.
func (m *Mirror) missingTags(tags []tagRef) []signing.Hash {
	var missing []signing.Hash
	seen := map[signing.Hash]bool{}
	for _, tag := range tags {
		if tag.light || m.storedTags[tag.id] || m.oversizedTags[tag.id] || seen[tag.id] {
			continue
		}
		if _, err := m.store.Object(tag.id); err == nil {
			m.storedTags[tag.id] = true
			continue
		}
		missing, seen[tag.id] = append(missing, tag.id), true
	}
	return missing
}

// receiveWithTags fetches the wanted objects and the tags into a git directory. If the combined
// pack exceeds a limit, it fetches the branch and the tags separately, and skips the tags that are
// too large. Without this fallback, anyone who can push tags could stop the sync. The caller must
// hold m.fetching.
func (m *Mirror) receiveWithTags(ctx context.Context, c session, refs *advertised, t transfer, tags []signing.Hash) error {
	branch := t.want
	if t.depth > 0 { // the depth would also apply to the tags, and add all files of each tag's commit
		if _, err := receive(ctx, c, refs, t); err != nil || len(tags) == 0 {
			return err
		}
		next, refs, _, err := m.query(ctx)
		if err != nil {
			return err
		}
		defer func() { _ = next.Close() }() // everything needed has been read
		return m.receiveWithTags(ctx, next, refs, transfer{dir: t.dir, have: branch, limits: t.limits}, tags)
	}
	if t.want = slices.Concat(branch, tags); len(t.want) == 0 {
		return nil
	}
	_, err := receive(ctx, c, refs, t)
	if !errors.Is(err, ErrTooLarge) || len(tags) == 0 {
		return err
	}
	if len(branch) > 0 {
		t.want = branch
		if err := m.receiveAgain(ctx, t); err != nil {
			return err
		}
		t.have = slices.Concat(branch, t.have)
	}
	return m.receiveTags(ctx, t, tags, len(m.oversizedTags)+maxOversizedPerFetch)
}

// maxOversizedPerFetch limits the oversized tags that one fetch identifies, because each costs several
// large downloads. The remaining tags wait for the next fetch, so that they do not delay the branch.
const maxOversizedPerFetch = 2

// receiveTags fetches tags in a new session. If the pack exceeds a limit, it fetches each half of the
// list separately, so that a few oversized tags among many cost few sessions. It stops once
// m.oversizedTags has stopAt entries.
func (m *Mirror) receiveTags(ctx context.Context, t transfer, tags []signing.Hash, stopAt int) error {
	if len(m.oversizedTags) >= stopAt {
		return nil
	}
	t.want = tags
	switch err := m.receiveAgain(ctx, t); {
	case !errors.Is(err, ErrTooLarge):
		return err
	case len(tags) == 1:
		m.config.Logger.Warn("skipping a tag that exceeds a limit", "tag", tags[0].String(), "error", err)
		m.oversizedTags[tags[0]] = true
		return nil
	}
	if err := m.receiveTags(ctx, t, tags[:len(tags)/2], stopAt); err != nil {
		return err
	}
	return m.receiveTags(ctx, t, tags[len(tags)/2:], stopAt)
}

// receiveAgain runs a transfer in a new session.
func (m *Mirror) receiveAgain(ctx context.Context, t transfer) error {
	c, refs, _, err := m.query(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // everything needed has been read
	_, err = receive(ctx, c, refs, t)
	return err
}

// fetchedTag is a tag whose object was checked. Its signature is not verified.
type fetchedTag struct {
	tagRef
	problem string // why the object cannot be a signed tag with this name, or ""
}

// updateTags stores the tags that Mirror.Tags and Mirror.fetchedTags will return. The caller must hold
// m.fetching.
func (m *Mirror) updateTags(tags []tagRef) {
	isChecked := func(tag tagRef, old fetchedTag) bool { return tag == old.tagRef }
	if old := m.fetchedTags(); len(m.tagProblems) == len(old) && slices.EqualFunc(tags, old, isChecked) {
		return
	}
	problems := make(map[tagRef]string, len(tags))
	var approvals []signing.Hash
	fetched := make([]fetchedTag, len(tags))
	for i, tag := range tags {
		problem, final := m.tagProblems[tag]
		if !final {
			problem, final = m.checkTag(tag)
		}
		if final {
			problems[tag] = problem
		}
		if fetched[i] = (fetchedTag{tag, problem}); problem == "" && !tag.isRequest() {
			approvals = append(approvals, tag.id)
		}
	}
	m.tagProblems = problems
	m.mu.Lock()
	defer m.mu.Unlock()
	m.approvalTags, m.allTags = approvals, fetched
}

// checkTag returns the value for fetchedTag.problem. The result "final" is false if the next Fetch
// must check the tag again.
func (m *Mirror) checkTag(tag tagRef) (problem string, final bool) {
	const lightweight = "a lightweight tag has no signature"
	if tag.light {
		return lightweight, true
	}
	object, err := m.store.Object(tag.id)
	switch {
	case err != nil:
		return "its objects are too large, or are not fetched yet", false
	case object.Type != signing.TagObject: // in a local repository, the refs do not show which tags are lightweight
		return lightweight, true
	case len(object.Data) > signing.MaxApprovalTag:
		return fmt.Sprintf("it has %d bytes, and the limit is %d", len(object.Data), signing.MaxApprovalTag), true
	}
	decoded, err := signing.DecodeTag(object.Data)
	switch {
	case err != nil:
		return "it is malformed", true
	case decoded.Name != tag.name: // the signature does not cover the ref
		return "it was created under another name", true
	}
	return "", true
}

// Tags returns the ids of the approval tags at the last Fetch, sorted by name. These are the
// annotated tags below refs/tags/approve/ whose name matches their ref. Their signatures are not
// verified. The caller must not modify the slice.
func (m *Mirror) Tags() []signing.Hash {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.approvalTags
}

// fetchedTags returns the approval and request tags of the last Fetch, sorted by name. The caller must
// not modify the slice.
func (m *Mirror) fetchedTags() []fetchedTag {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.allTags
}
