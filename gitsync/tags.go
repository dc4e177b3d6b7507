package gitsync

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// Annotated tags below approveRefs are approvals. Tags below runRefs and backupRefs request job
// runs and backups. A tag's name is its ref without tagRefs.
const (
	tagRefs     = "refs/tags/"
	approveRefs = tagRefs + "approve/"
	runRefs     = tagRefs + signing.RunPrefix
	backupRefs  = tagRefs + signing.BackupPrefix
)

// tagRef is one ref below approveRefs, runRefs or backupRefs.
type tagRef struct {
	name string // "approve/…"
	id   signing.Hash
	// light says that it is a lightweight tag: no object of its own, so that it can carry no
	// signature.
	light bool
}

// isRequest reports whether the tag requests a job run or a backup.
func (r tagRef) isRequest() bool {
	return strings.HasPrefix(r.name, signing.RunPrefix) || strings.HasPrefix(r.name, signing.BackupPrefix)
}

// isMeant reports whether a ref is an approval or a request.
func isMeant(ref string) bool {
	return strings.HasPrefix(ref, approveRefs) || strings.HasPrefix(ref, runRefs) || strings.HasPrefix(ref, backupRefs)
}

// sortTags sorts tags by name and limits the number of each kind. Too many approvals are an
// error. Too many requests of one kind disable only that kind: they are replaced by a single
// placeholder that has their prefix as its name, and no id.
func sortTags(tags []tagRef, most int) ([]tagRef, error) {
	counts := map[string]int{}
	for _, tag := range tags {
		kind, _, _ := strings.Cut(tag.name, "/")
		counts[kind+"/"]++
	}
	approvals := strings.TrimPrefix(approveRefs, tagRefs)
	if n := counts[approvals]; n > most {
		return nil, fmt.Errorf("%w: it has %d tags below %s, more than %d; those that have approved something may be deleted",
			ErrTooLarge, n, approvals, most)
	}
	for _, prefix := range []string{signing.RunPrefix, signing.BackupPrefix} {
		if counts[prefix] > most {
			tags = slices.DeleteFunc(tags, func(tag tagRef) bool { return strings.HasPrefix(tag.name, prefix) })
			tags = append(tags, tagRef{name: prefix})
		}
	}
	slices.SortFunc(tags, func(a, b tagRef) int { return strings.Compare(a.name, b.name) })
	return tags, nil
}

// tags picks the tags that are looked at out of the refs.
func (a *advertised) tags(most int) ([]tagRef, error) {
	var tags []tagRef
	for ref, id := range a.refs {
		if _, annotated := a.peeled[ref]; isMeant(ref) {
			tags = append(tags, tagRef{name: strings.TrimPrefix(ref, tagRefs), id: signing.Hash(id), light: !annotated})
		}
	}
	return sortTags(slices.DeleteFunc(tags, func(tag tagRef) bool { return tag.light && !tag.isRequest() }), most)
}

// missingTags returns the tags whose objects are not here, each once. Those that
// were too large before are not asked for again. The caller holds fetching.
func (m *Mirror) missingTags(tags []tagRef) []signing.Hash {
	var missing []signing.Hash
	for _, tag := range tags {
		if tag.light || tag.id.IsZero() || m.have[tag.id] || m.unwanted[tag.id] || slices.Contains(missing, tag.id) {
			continue
		}
		if _, err := m.store.Object(tag.id); err == nil {
			m.have[tag.id] = true
			continue
		}
		missing = append(missing, tag.id)
	}
	return missing
}

// collect receives what is wanted and the tags into a git directory. When that
// exceeds a limit, each tag is received by itself, and those that are to blame
// are left out: who may push tags must not be able to stop the sync. The caller
// holds fetching.
func (m *Mirror) collect(ctx context.Context, c conversation, refs *advertised, t transfer, tags []signing.Hash) error {
	branch := t.want
	t.want = slices.Concat(branch, tags)
	err := receive(ctx, c, refs, t)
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
	for _, tag := range tags {
		t.want = []signing.Hash{tag}
		switch err := m.receiveAgain(ctx, t); {
		case errors.Is(err, ErrTooLarge):
			m.config.Logger.Warn("a tag was left out", "tag", tag.String(), "error", err)
			m.unwanted[tag] = true
		case err != nil:
			return err
		}
	}
	return nil
}

// receiveAgain receives in a conversation of its own.
func (m *Mirror) receiveAgain(ctx context.Context, t transfer) error {
	c, refs, _, err := m.query(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // what was to be read was read
	return receive(ctx, c, refs, t)
}

// offer takes note of which tags the repository has now. Only those whose own
// name is that of their ref are offered to the judge: the signature covers the
// name, never the ref. The caller holds fetching.
func (m *Mirror) offer(tags []tagRef) {
	kinds := make(map[tagRef]tagKind, len(tags))
	var ids []signing.Hash
	var runs []tagRef
	for _, tag := range tags {
		if tag.light || tag.id.IsZero() {
			runs = append(runs, tag)
			continue
		}
		kind, known := m.kinds[tag]
		if !known {
			object, err := m.store.Object(tag.id)
			if err != nil {
				continue // too large, or left out by the server: it is looked for again
			}
			kind = m.kindOf(tag, object)
		}
		kinds[tag] = kind
		switch {
		case kind != tagUseless && tag.isRequest():
			tag.light = kind == tagLight
			runs = append(runs, tag)
		case kind == tagGenuine && !slices.Contains(ids, tag.id):
			ids = append(ids, tag.id)
		}
	}
	m.kinds = kinds
	m.mu.Lock()
	defer m.mu.Unlock()
	m.offered, m.runs = ids, runs
}

// tagKind is what the object of a tag is.
type tagKind uint8

const (
	tagUseless tagKind = iota // it counts for nothing
	tagGenuine                // a tag with the name of its ref
	tagLight                  // none: the ref is a lightweight tag
)

// kindOf compares the object of a tag with its ref.
func (m *Mirror) kindOf(tag tagRef, object signing.Object) tagKind {
	if object.Type != signing.TagObject {
		return tagLight // of a repository that is read in place
	}
	decoded, err := signing.DecodeTag(object.Data)
	if err == nil && len(object.Data) > signing.MaxApprovalTag {
		err = fmt.Errorf("%w: it has %d bytes, at most %d count", ErrTooLarge, len(object.Data), signing.MaxApprovalTag)
	}
	if err != nil || decoded.Name != tag.name {
		m.config.Logger.Warn("a tag counts for nothing", "ref", tagRefs+tag.name, "error", err,
			"advice", "make a signed tag whose own name is that of its ref")
		return tagUseless
	}
	return tagGenuine
}

// Tags returns the approval tags that the repository had at the last Fetch, in
// the order of their names: annotated ones below refs/tags/approve/ whose own
// name is that of their ref. Their signatures are not looked at. The slice must
// not be changed.
func (m *Mirror) Tags() []signing.Hash {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.offered
}

// runTags returns the run and backup tags of the last Fetch, sorted by name.
// The slice must not be changed.
func (m *Mirror) runTags() []tagRef {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.runs
}

// fingerprint tells one list of tags from another.
func fingerprint(tags []signing.Hash) [sha256.Size]byte {
	h := sha256.New()
	for _, id := range tags {
		h.Write(id[:])
	}
	return [sha256.Size]byte(h.Sum(nil))
}
