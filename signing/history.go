package signing

import (
	"errors"
	"fmt"

	"github.com/jaco-sh/jaco/signing/gitobject"
)

// Limits of the caches of one verification. Sizes are in bytes.
const (
	rawCacheSize    = 16 << 20
	commitCacheSize = 32 << 20
	treeCacheSize   = 32 << 20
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
	src     Source
	nodes   map[Hash]node
	raw     *gitobject.Cache[[]byte]
	commits *gitobject.Cache[*Commit]
	trees   *gitobject.Cache[[]TreeEntry]
	decoder gitobject.TreeDecoder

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
	// refusesUnknownHeaders makes a commit with an unknown header malformed, instead of unsigned.
	refusesUnknownHeaders bool
	// checkPolicy is Rules.checkPolicy, or nil to accept every field.
	checkPolicy func(*Trust) error
}

func newHistory(src Source) *history {
	return &history{
		src:      guardedSource{src},
		nodes:    make(map[Hash]node),
		sections: make(map[Hash]*clusterSections),
		computed: Objects{},
		raw:      gitobject.NewCache[[]byte](rawCacheSize),
		commits:  gitobject.NewCache[*Commit](commitCacheSize),
		trees:    gitobject.NewCache[[]TreeEntry](treeCacheSize),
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
	parents, date, err := gitobject.DecodeParents(data)
	if err != nil {
		return node{}, fmt.Errorf("commit %s: %w", id, err)
	}
	n := node{parents: parents, date: date}
	h.nodes[id] = n
	h.raw.Put(id, data, len(data))
	return n, nil
}

// commit reads and strictly decodes a commit.
func (h *history) commit(id Hash) (*Commit, error) {
	if c, cached := h.commits.Get(id); cached {
		return c, nil
	}
	data, cached := h.raw.Get(id)
	if !cached {
		var err error
		if data, err = ReadObject(h.src, id, CommitObject); err != nil {
			return nil, err
		}
	}
	decode := gitobject.DecodeExtendedCommit
	if h.refusesUnknownHeaders {
		decode = gitobject.DecodeCommit
	}
	c, err := decode(data)
	if err != nil {
		return nil, err
	}
	c.ID = id
	h.commits.Put(id, c, 2*len(data))
	return c, nil
}

// tree reads and strictly decodes a tree.
func (h *history) tree(id Hash) ([]TreeEntry, error) {
	if entries, cached := h.trees.Get(id); cached {
		return entries, nil
	}
	data, err := ReadObject(h.computed.Over(h.src), id, TreeObject)
	if err != nil {
		return nil, err
	}
	entries, err := h.decoder.Decode(data)
	if err != nil {
		return nil, fmt.Errorf("tree %s: %w", id, err)
	}
	h.trees.Put(id, entries, 64*len(entries)+64)
	return entries, nil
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

// refuse returns a refusalError that does not name a commit yet. The function "blame" adds the
// commit.
func refuse(reason Reason, format string, args ...any) error {
	return &refusalError{reason: reason, detail: fmt.Sprintf(format, args...)}
}

// IsRevoked reports whether an error of Trust.SignerOf means that the key is revoked, or suspended until its
// revocation is approved.
func IsRevoked(err error) bool {
	r, found := errors.AsType[*refusalError](err)
	return found && r.reason == ReasonRevoked
}

// blame converts an error from reading or verifying a commit into a refusal of that commit. Two
// kinds of errors are returned unchanged: a refusal that already names a commit, and an error that
// is not a fault in the history, such as a missing object.
func blame(commit Hash, err error) error {
	r, isRefusal := errors.AsType[*refusalError](err)
	switch {
	case err == nil:
		return nil
	case isSourceError(err):
		return err
	case isRefusal:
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
	_, found := errors.AsType[*sourceError](err)
	return found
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
