package signing

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
)

// Limits of the caches of one verification. Sizes are in bytes.
const (
	rawCacheSize    = 16 << 20
	commitCacheSize = 32 << 20
	treeCacheSize   = 32 << 20

	maxTemplates    = 256
	maxTemplateSize = 64 << 10
)

// node is a commit's entry in the commit graph.
type node struct {
	parents []Hash
	// date is the committer date. It is untrusted, and only determines the order in which the
	// commit graph is walked. A false date can make a walk longer, or make old commits look new;
	// see history.withoutAncestors.
	date int64
}

// history reads commits and trees, and caches them so that they are not hashed and decoded
// repeatedly. It belongs to one verification and is not safe for concurrent use.
type history struct {
	src       Source
	nodes     map[Hash]node
	raw       generations[[]byte]
	commits   generations[*Commit]
	trees     generations[[]TreeEntry]
	templates map[int]treeTemplate // by size of the tree in bytes

	sections map[Hash]*clusterSections // parsed versions of cluster.yaml, by blob
	policy   *parsedPolicy             // the last result of policyOf, or nil

	environment string  // the cluster's first environment, which selects the cluster file
	computed    Objects // the trees of units in environments

	// stopAtAncestors makes line skip the history before the start of its range. That changes the
	// evidence that a claim needs, so it depends on the rules.
	stopAtAncestors bool
	// exactMerges makes the result of newCommits independent of commit dates. It depends on the
	// rules for the same reason.
	exactMerges bool
}

func newHistory(src Source) *history {
	return &history{
		src:       guardedSource{src},
		nodes:     make(map[Hash]node),
		templates: make(map[int]treeTemplate),
		sections:  make(map[Hash]*clusterSections),
		computed:  Objects{},
		raw:       generations[[]byte]{limit: rawCacheSize},
		commits:   generations[*Commit]{limit: commitCacheSize},
		trees:     generations[[]TreeEntry]{limit: treeCacheSize},
	}
}

// node reads a commit's parents and date leniently, as git does, without validating the rest.
// Commits older than the anchor need not pass the strict decoder. Also, the valid ancestors of a
// malformed commit must stay reachable, so that they can be accepted.
func (h *history) node(id Hash) (node, error) {
	if n, known := h.nodes[id]; known {
		return n, nil
	}
	data, err := ReadObject(h.src, id, CommitObject)
	if err != nil {
		return node{}, err
	}
	n, err := parseNode(data)
	if err != nil {
		return node{}, fmt.Errorf("commit %s: %w", id, err)
	}
	h.nodes[id] = n
	h.raw.put(id, data, len(data))
	return n, nil
}

// parseNode parses the parents and the committer date of a commit.
func parseNode(data []byte) (node, error) {
	var n node
	line, rest, ok := bytes.Cut(data, []byte("\n"))
	if _, isTree := bytes.CutPrefix(line, []byte("tree ")); !ok || !isTree {
		return n, malformed("the commit does not start with a tree header")
	}
	for {
		line, rest, ok = bytes.Cut(rest, []byte("\n"))
		if ok && bytes.HasPrefix(line, []byte("tree ")) {
			continue // a second tree header is malformed, but the ancestors must stay reachable
		}
		value, isParent := bytes.CutPrefix(line, []byte("parent "))
		if !isParent {
			break
		}
		parent, err := ParseHash(string(clip(value)))
		if err != nil || !ok {
			return n, malformed("invalid parent header")
		}
		if parent.IsZero() {
			continue // the zero id cannot be fetched; the strict decoder rejects the commit
		}
		if n.parents = append(n.parents, parent); len(n.parents) > maxParents {
			return n, malformed("more than %d parents", maxParents)
		}
	}
	line, _, _ = bytes.Cut(rest, []byte("\n"))
	if value, found := bytes.CutPrefix(line, []byte("committer ")); found {
		words := bytes.Fields(value[bytes.LastIndexByte(value, '>')+1:])
		if len(words) > 0 {
			n.date, _ = strconv.ParseInt(string(words[0]), 10, 64) // 0 if invalid
		}
	}
	return n, nil
}

// commit reads and strictly decodes a commit.
func (h *history) commit(id Hash) (*Commit, error) {
	if c, cached := h.commits.get(id); cached {
		return c, nil
	}
	data, cached := h.raw.get(id)
	if !cached {
		var err error
		if data, err = ReadObject(h.src, id, CommitObject); err != nil {
			return nil, err
		}
	}
	c, err := DecodeCommit(data)
	if err != nil {
		return nil, err
	}
	c.ID = id
	h.commits.put(id, c, 2*len(data))
	return c, nil
}

// tree reads and strictly decodes a tree.
func (h *history) tree(id Hash) ([]TreeEntry, error) {
	if entries, cached := h.trees.get(id); cached {
		return entries, nil
	}
	data, err := ReadObject(h.computed.Over(h.src), id, TreeObject)
	if err != nil {
		return nil, err
	}
	entries, ok := h.templates[len(data)].decode(data)
	if !ok {
		if entries, err = DecodeTree(data); err != nil {
			return nil, fmt.Errorf("tree %s: %w", id, err)
		}
	}
	if len(data) <= maxTemplateSize {
		if len(h.templates) == maxTemplates {
			clear(h.templates)
		}
		h.templates[len(data)] = treeTemplate{data: data, entries: entries}
	}
	h.trees.put(id, entries, 64*len(entries)+64)
	return entries, nil
}

// treeTemplate is a strictly decoded tree that speeds up decoding similar trees. Most trees in a
// history differ from an earlier tree only in the ids of some entries.
type treeTemplate struct {
	data    []byte
	entries []TreeEntry
}

// decode decodes a tree that has exactly the template's modes and names, in the same order. It
// returns false for any other tree.
func (t treeTemplate) decode(data []byte) ([]TreeEntry, bool) {
	if len(data) != len(t.data) {
		return nil, false
	}
	entries := make([]TreeEntry, len(t.entries))
	offset := 0
	for i, entry := range t.entries {
		end := offset + len("100644") + 1 + len(entry.Name) + 1
		if entry.Mode == ModeTree {
			end--
		}
		if !bytes.Equal(data[offset:end], t.data[offset:end]) {
			return nil, false
		}
		offset = end + len(Hash{})
		entry.ID = Hash(data[end:offset])
		if entry.ID.IsZero() {
			return nil, false
		}
		entries[i] = entry
	}
	return entries, offset == len(data)
}

// surface returns the top-level entries of a commit that JACO uses: cluster.yaml, deployments, keys
// and trust.yaml.
func (h *history) surface(id Hash) (surface, error) {
	c, err := h.commit(id)
	if err != nil {
		return surface{}, err
	}
	root, err := h.tree(c.Tree)
	if err != nil {
		return surface{}, err
	}
	return h.surfaceOf(root)
}

// generations is a two-generation cache that approximates LRU. When the young generation is full,
// it replaces the old generation. A hit in the old generation copies the entry to the young
// generation.
type generations[V any] struct {
	limit      int // maximum weight of one generation
	weight     int // current weight of the young generation
	young, old map[Hash]weighed[V]
}

type weighed[V any] struct {
	value  V
	weight int
}

func (g *generations[V]) get(id Hash) (V, bool) {
	if found, ok := g.young[id]; ok {
		return found.value, true
	}
	found, ok := g.old[id]
	if ok {
		g.put(id, found.value, found.weight)
	}
	return found.value, ok
}

func (g *generations[V]) put(id Hash, value V, weight int) {
	if g.young == nil || g.weight+weight > g.limit {
		g.old, g.young, g.weight = g.young, make(map[Hash]weighed[V]), 0
	}
	g.young[id] = weighed[V]{value, weight}
	g.weight += weight
}

// refusalError is the internal form of a Refusal. Functions return it as an error, and Verify
// converts it to a Refusal.
type refusalError struct {
	commit Hash // the refused commit; zero until the function blame sets it
	reason Reason
	detail string
	cause  error // ErrKeyNotYetValid if a later attempt can succeed, and otherwise nil
}

func (r *refusalError) Error() string { return string(r.reason) + ": " + r.detail }

func (r *refusalError) Unwrap() error { return r.cause }

// asRefusal returns the refusalError that err wraps, if any.
func asRefusal(err error) (*refusalError, bool) {
	var r *refusalError
	found := errors.As(err, &r)
	return r, found
}

// refuse returns a refusalError that does not name a commit yet. The function "blame" adds the
// commit.
func refuse(reason Reason, format string, args ...any) error {
	return &refusalError{reason: reason, detail: fmt.Sprintf(format, args...)}
}

// blame converts an error from reading or verifying a commit into a refusal of that commit. Two
// kinds of errors are returned unchanged: a refusal that already names a commit, and an error that
// is not a fault in the history, such as a missing object.
func blame(commit Hash, err error) error {
	var r *refusalError
	switch {
	case err == nil:
		return nil
	case isSourceError(err):
		return err
	case errors.As(err, &r):
		if r.commit.IsZero() {
			return &refusalError{commit: commit, reason: r.reason, detail: r.detail}
		}
		return r
	case errors.Is(err, ErrTampered):
		return &refusalError{commit: commit, reason: ReasonTampered, detail: err.Error()}
	case errors.Is(err, ErrMalformed):
		return &refusalError{commit: commit, reason: ReasonMalformed, detail: err.Error()}
	}
	return err
}

// isBadObject reports whether err means that an object is malformed or does not match its id.
func isBadObject(err error) bool {
	return errors.Is(err, ErrTampered) || errors.Is(err, ErrMalformed)
}

// sourceError wraps an error from the Source. Such an error never causes a commit to be refused,
// even if it wraps ErrMalformed or ErrTampered.
type sourceError struct{ err error }

func (e *sourceError) Error() string { return e.err.Error() }

func (e *sourceError) Unwrap() error { return e.err }

// isSourceError reports whether the error came from the Source.
func isSourceError(err error) bool {
	var source *sourceError
	return errors.As(err, &source)
}

// guardedSource wraps the errors of a Source in sourceError.
type guardedSource struct{ src Source }

// Object implements Source.
func (g guardedSource) Object(id Hash) (Object, error) {
	object, err := g.src.Object(id)
	if err != nil {
		return Object{}, &sourceError{err}
	}
	return object, nil
}
