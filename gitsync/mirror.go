package gitsync

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/jaco-sh/jaco/signing"
)

// headRef is the private ref in which the mirror stores the branch head. The ref follows the
// server's branch without any verification. The Judge decides later which commits are accepted.
const headRef = "refs/jaco/head"

// Mirror provides the objects of one branch, with its history and the approval and request tags. It
// keeps a bare mirror of a remote repository, and reads a local repository in place. It never
// creates a checkout. See Config.Partial for a mirror without old history.
//
// Object and Contains may be called during a fetch. Calls of Fetch and Push are serialized.
type Mirror struct {
	config Config
	remote dialer // nil for a local repository
	store  *store
	packs  int // maxPacks, except in tests

	fetching      sync.Mutex // held during every exchange with the server; guards the fields below
	tooLarge      map[fetchRange]error
	backfill      backfill
	tagTargets    map[signing.Hash]string // see advertised.tagTargets
	rebuiltIndex  int64                   // total size of the pack indexes after the last rebuild
	storedTags    map[signing.Hash]bool   // tags that are known to be in the store
	oversizedTags map[signing.Hash]bool   // tags whose fetch exceeded a limit
	tagProblems   map[tagRef]string       // the final results of checkTag at the last Fetch

	mu           sync.Mutex   // guards the fields below
	broken       bool         // the next Fetch rebuilds the mirror
	rebuilt      signing.Hash // the head at the last rebuild
	approvalTags []signing.Hash
	allTags      []fetchedTag
}

var _ signing.Source = (*Mirror)(nil)

// OpenMirror opens the mirror in config.Directory, and creates it if necessary. It does not access
// the network.
func OpenMirror(config Config) (*Mirror, error) {
	config = config.withDefaults()
	if err := config.Validate(); err != nil {
		return nil, err
	}
	where, err := parseEndpoint(config.Repository.URL)
	if err != nil {
		return nil, err
	}
	m := &Mirror{
		config: config, packs: maxPacks, tooLarge: make(map[fetchRange]error), storedTags: make(map[signing.Hash]bool), oversizedTags: make(map[signing.Hash]bool),
	}
	switch where.scheme {
	case schemeLocal:
		// The repository need not exist yet. Every Fetch looks for it.
		m.store = newStore(where.path, config.Limits.ObjectBytes)
		return m, nil
	case schemeSSH:
		if m.remote, err = newSSHDialer(where, config.Repository.Credentials); err != nil {
			return nil, fmt.Errorf("repository %s: %w", config.Repository.URL, err)
		}
	default:
		m.remote = newHTTPDialer(config.Repository.URL, config.Repository.Credentials)
	}
	if err := prepareDirectory(config.Directory); err != nil {
		return nil, adviseDisk(config.Directory, err)
	}
	m.store = newStore(config.Directory, config.Limits.ObjectBytes)
	return m, nil
}

// prepareDirectory removes the leftovers of an interrupted fetch or rebuild, and creates an empty
// bare repository if there is none.
func prepareDirectory(dir string) error {
	for _, path := range []string{dir + rebuildSuffix, dir + discardSuffix} {
		if err := os.RemoveAll(path); err != nil {
			return fmt.Errorf("clean up mirror: %w", err)
		}
	}
	leftovers, err := filepath.Glob(filepath.Join(dir, "objects", "pack", incomingPattern))
	if err != nil {
		return fmt.Errorf("clean up mirror: %w", err)
	}
	for _, path := range leftovers {
		if err := os.Remove(path); err != nil {
			return fmt.Errorf("clean up mirror: %w", err)
		}
	}
	return initMirror(dir)
}

// initMirror creates the files that git needs to recognize a bare repository. It keeps existing
// files.
func initMirror(dir string) error {
	for _, d := range []string{"objects/pack", "objects/info", "refs/jaco", "refs/heads"} {
		if err := os.MkdirAll(filepath.Join(dir, d), 0o700); err != nil {
			return fmt.Errorf("create mirror: %w", err)
		}
	}
	for name, content := range map[string]string{
		"HEAD":   "ref: refs/heads/main\n", // git requires a branch name, but the branch need not exist
		"config": "[core]\n\trepositoryformatversion = 0\n\tbare = true\n",
	} {
		path := filepath.Join(dir, name)
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
				return fmt.Errorf("create mirror: %w", err)
			}
		}
	}
	return nil
}

// Object implements signing.Source. The error wraps signing.ErrNotFound, ErrObjectTooLarge or
// ErrCorrupt. After ErrCorrupt, the next Fetch rebuilds the mirror.
func (m *Mirror) Object(id signing.Hash) (signing.Object, error) {
	if m.isPartial() && m.config.Stored != nil {
		if object, err := m.config.Stored.Object(id); err == nil {
			return object, nil
		}
	}
	object, err := m.store.Object(id)
	if errors.Is(err, ErrCorrupt) {
		m.markBroken()
	}
	if err != nil && m.remote != nil { // the advice is about the mirror, and does not apply to a local repository
		err = adviseDisk(m.config.Directory, err)
	}
	return object, err
}

// markBroken makes the next Fetch rebuild the mirror. It has no effect on a local repository.
func (m *Mirror) markBroken() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.broken = m.remote != nil
}

// requestRebuild makes the next Fetch rebuild the mirror. It is called when git objects of the
// branch head are missing. It returns false if a rebuild cannot help, because the repository is
// local or the mirror was already rebuilt for this head.
func (m *Mirror) requestRebuild(head signing.Hash) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.remote == nil || m.rebuilt == head {
		return false
	}
	m.broken = true
	return true
}

func (m *Mirror) isBroken() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.broken
}

// listHead returns the branch head without fetching objects. The caller must hold m.fetching.
func (m *Mirror) listHead(ctx context.Context) (signing.Hash, error) {
	if m.remote == nil {
		head, _, err := m.localRefs()
		return head, err
	}
	c, _, head, err := m.query(ctx)
	if err != nil {
		return signing.Hash{}, err
	}
	return head, c.Close()
}

// localRefs reads the branch head and the tags of a local repository. It locates the git directory
// every time, because an operator may have moved or recreated it.
func (m *Mirror) localRefs() (signing.Hash, []tagRef, error) {
	path := m.config.Repository.URL
	head, tags, err := localRefs(path, m.config.Repository.Branch)
	if err != nil {
		return signing.Hash{}, nil, err
	}
	dir, err := gitDirectory(path)
	if err != nil {
		return signing.Hash{}, nil, err
	}
	m.store.setDir(dir)
	return head, tags, nil
}

// query opens a session, and reads the refs and the branch head. The caller must close the session.
func (m *Mirror) query(ctx context.Context) (session, *advertised, signing.Hash, error) {
	c, err := m.remote.dial(ctx, uploadPack)
	if err != nil {
		return nil, nil, signing.Hash{}, fmt.Errorf("query %s: %w", m.config.Repository.URL, err)
	}
	refs, err := readAdvertisement(c)
	var head signing.Hash
	if err == nil {
		head, err = refs.head(m.config.Repository.Branch)
	}
	if err != nil {
		_ = c.Close() // err is more informative
		return nil, nil, signing.Hash{}, fmt.Errorf("query %s: %w", m.config.Repository.URL, err)
	}
	return c, refs, head, nil
}

// Fetch downloads the branch and its tags, and returns the branch head. Afterwards, Tags returns
// the approval tags. If nothing has changed, Fetch only queries the refs. An incomplete or invalid
// pack is discarded.
func (m *Mirror) Fetch(ctx context.Context) (signing.Hash, error) {
	m.fetching.Lock()
	defer m.fetching.Unlock()
	if m.remote == nil {
		head, tags, err := m.localRefs()
		if err == nil {
			m.updateTags(tags)
		}
		return head, err
	}
	c, refs, head, err := m.query(ctx)
	if err != nil {
		return signing.Hash{}, err
	}
	defer func() { _ = c.Close() }() // everything needed has been read
	m.tagTargets = refs.tagTargets()
	wanted := fetchRange{accepted: m.accepted(), head: head}
	if err := m.tooLarge[wanted]; err != nil {
		return signing.Hash{}, err // fetching this head again would hit the same limit
	}
	tags := refs.tags()
	have, err := m.readHead()
	if err != nil {
		m.markBroken()
	}
	missing := m.missingTags(tags)
	if have == head && len(missing) == 0 && !m.isBroken() {
		m.updateTags(tags)
		return head, nil
	}
	err = m.fetch(ctx, c, refs, fetchPlan{fetchRange: wanted, have: have, tags: missing})
	if errors.Is(err, ErrTooLarge) {
		clear(m.tooLarge) // remember only the latest head
		m.tooLarge[wanted] = err
	}
	if err != nil {
		err = fmt.Errorf("fetch %s from %s: %w", head.Short(), m.config.Repository.URL, err)
		return signing.Hash{}, adviseDisk(m.config.Directory, err)
	}
	m.updateTags(tags)
	return head, nil
}

// accepted returns the commit that a partial mirror starts from, or zero.
func (m *Mirror) accepted() signing.Hash {
	if !m.isPartial() || m.config.Accepted == nil {
		return signing.Hash{}
	}
	return m.config.Accepted()
}

// fetchRange is the range of commits that a fetch covers.
type fetchRange struct {
	accepted signing.Hash // zero if there is no accepted commit
	head     signing.Hash
}

// fetchPlan describes the objects that a fetch needs.
type fetchPlan struct {
	fetchRange
	have signing.Hash   // the mirror's current head, or zero
	tags []signing.Hash // the tags that the mirror lacks
}

// transferOf returns the request for the branch's part of a plan.
//
// In git's protocol, "have" implies all ancestors of a commit with all their files. A partial
// mirror lacks most of them, and the server may omit any of them. History fetches them on demand.
func (m *Mirror) transferOf(dir string, plan fetchPlan) transfer {
	t := transfer{dir: dir, limits: m.config.Limits, have: m.negotiate(plan.have)}
	if !plan.accepted.IsZero() && !slices.Contains(t.have, plan.accepted) {
		t.have = slices.Compact(slices.Concat(t.have, []signing.Hash{plan.accepted}, m.negotiate(plan.accepted)))
	}
	if !slices.Contains(t.have, plan.head) {
		t.want = []signing.Hash{plan.head}
	}
	if m.isPartial() && len(t.have) == 0 {
		t.depth = 1
	}
	return t
}

// fetch downloads the missing objects, or rebuilds the mirror if it is broken or overgrown.
func (m *Mirror) fetch(ctx context.Context, c session, refs *advertised, plan fetchPlan) error {
	m.backfill = backfill{}
	if m.isBroken() || m.isOvergrown() {
		return m.rebuild(ctx, c, refs, plan.fetchRange)
	}
	if err := m.receiveWithTags(ctx, c, refs, m.transferOf(m.config.Directory, plan), plan.tags); err != nil {
		return err
	}
	if err := m.checkHead(m.store, plan.head); err != nil {
		// Either the mirror is missing objects that its "have" lines implied, or the server omitted
		// some objects. A rebuild will show which is the case.
		m.markBroken()
		return err
	}
	return writeHead(m.config.Directory, plan.head)
}

// checkHead returns an error unless id is a commit in the store. A partial mirror may lack the
// commit, if it is the accepted commit or an ancestor of it.
func (m *Mirror) checkHead(s *store, id signing.Hash) error {
	object, err := s.Object(id)
	if m.isPartial() && errors.Is(err, signing.ErrNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("after the fetch: %w", err)
	}
	if object.Type != signing.CommitObject {
		return fmt.Errorf("%w: the branch points to a %s", ErrFormat, object.Type)
	}
	return nil
}

// readHead reads headRef. It returns zero if the ref does not exist yet.
func (m *Mirror) readHead() (signing.Hash, error) {
	data, err := os.ReadFile(filepath.Join(m.config.Directory, headRef))
	if errors.Is(err, fs.ErrNotExist) {
		return signing.Hash{}, nil
	}
	if err != nil {
		return signing.Hash{}, fmt.Errorf("read the mirror's head: %w", err)
	}
	head, err := signing.ParseHash(strings.TrimSpace(string(data)))
	if err != nil {
		return signing.Hash{}, fmt.Errorf("read the mirror's head: %w: %w", ErrCorrupt, err)
	}
	return head, nil
}

// writeHead updates headRef. Call it only after the objects have been synced to disk.
func writeHead(dir string, head signing.Hash) error {
	if err := initMirror(dir); err != nil {
		return err
	}
	path := filepath.Join(dir, headRef)
	if err := os.WriteFile(path+".new", []byte(head.String()+"\n"), 0o600); err != nil {
		return fmt.Errorf("write the mirror's head: %w", err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		return fmt.Errorf("write the mirror's head: %w", err)
	}
	return nil
}

// negotiate returns the commits to send as "have" lines: a known commit and some of its
// ancestors, at doubling distances. Even a rewritten branch usually contains one of these commits.
// Otherwise the server sends the whole history.
func (m *Mirror) negotiate(head signing.Hash) []signing.Hash {
	const deepest = 64
	var have []signing.Hash
	at, next := 0, 0
	for id := head; !id.IsZero() && at <= deepest; at++ {
		parents, err := parentsOf(m, id)
		if err != nil {
			break // a shorter list is safe, and the result of the fetch is checked
		}
		if at == next {
			have = append(have, id)
			next = max(1, 2*next)
		}
		if len(parents) == 0 {
			break
		}
		id = parents[0]
	}
	return have
}

// release frees caches and open files until the next read.
func (m *Mirror) release() { m.store.release() }

// Close releases files and connections. The Mirror remains usable.
func (m *Mirror) Close() error {
	m.fetching.Lock()
	defer m.fetching.Unlock()
	m.store.release()
	if h, ok := m.remote.(*httpDialer); ok {
		h.close()
	}
	return nil
}
