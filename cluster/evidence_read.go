package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"

	"github.com/jaco-sh/jaco/signing"
)

// The sizes in bytes of one generation of an Evidence's caches.
const (
	evidenceSegmentCache = 6 << 20
	evidenceObjectCache  = 8 << 20
)

// Evidence reads the claims and git objects of a snapshot, including the retired ones. It searches
// the evidence segments from the newest to the oldest, and indexes the segments that it has passed.
// The index grows with the age of the cluster, so use an Evidence for one task and then drop it. It
// is safe for concurrent use.
type Evidence struct {
	snapshot *Snapshot

	mu       sync.Mutex // guards the fields below
	indexed  []Segment  // newest first
	location map[signing.Hash]int
	segments recentCache[uint64, *evidenceContent]
	objects  recentCache[signing.Hash, signing.Object]
	later    *Evidence // of a later state; see laterObject
}

var _ signing.Source = (*Evidence)(nil)

// Evidence returns a reader for the snapshot's current and retired evidence. The reader fetches
// segments from other nodes only if the snapshot comes from Fetching.
func (s *Snapshot) Evidence() *Evidence {
	e := &Evidence{snapshot: s, location: map[signing.Hash]int{}}
	e.segments.limit, e.objects.limit = evidenceSegmentCache, evidenceObjectCache
	return e
}

// Snapshot returns the snapshot that e reads.
func (e *Evidence) Snapshot() *Snapshot { return e.snapshot }

// Object implements signing.Source. The error wraps signing.ErrNotFound only if neither the
// ObjectStore nor any segment has the object, and never if a segment cannot be read.
func (e *Evidence) Object(id signing.Hash) (signing.Object, error) {
	o, err := e.snapshot.objects.Object(id)
	if !errors.Is(err, signing.ErrNotFound) {
		return o, err
	}
	return e.RetiredObject(id)
}

// RetiredObject is like Object, but ignores the ObjectStore.
func (e *Evidence) RetiredObject(id signing.Hash) (signing.Object, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if o, found := e.objects.get(id); found {
		return o, nil
	}
	if e.snapshot.HasObject(id) {
		return e.laterObject(id)
	}
	return e.search(id)
}

// laterObject reads an object of the snapshot that was retired and deleted from the ObjectStore
// after the snapshot was taken.
func (e *Evidence) laterObject(id signing.Hash) (signing.Object, error) {
	now := e.snapshot.state.Read()
	if e.later == nil || e.later.snapshot.LastSegment(EvidenceSegment) != now.LastSegment(EvidenceSegment) {
		e.later = now.Evidence()
	}
	return e.later.search(id)
}

// search finds an object in the segments.
func (e *Evidence) search(id signing.Hash) (signing.Object, error) {
	err := e.indexUntil(func() bool {
		_, found := e.location[id]
		return found
	})
	if err != nil {
		return signing.Object{}, fmt.Errorf("object %s: %w", id, err)
	}
	at, found := e.location[id]
	if !found {
		return signing.Object{}, fmt.Errorf("object %s: %w", id, signing.ErrNotFound)
	}
	content, err := e.read(e.indexed[at])
	if err != nil {
		return signing.Object{}, fmt.Errorf("object %s: %w", id, err)
	}
	i, _ := slices.BinarySearchFunc(content.objects, id, func(o indexedObject, id signing.Hash) int { return compareHash(o.ID, id) })
	o := content.objects[i].Object
	o.Data = bytes.Clone(o.Data) // do not keep the whole segment in memory
	e.objects.put(id, o, len(o.Data)+len(id))
	return o, nil
}

// indexUntil indexes older segments until done returns true or no segment is left.
func (e *Evidence) indexUntil(done func() bool) error {
	if done() || uint64(len(e.indexed)) == e.snapshot.LastSegment(EvidenceSegment).Last {
		return nil
	}
	skip := len(e.indexed)
	for segment, err := range e.snapshot.SegmentsBackward(EvidenceSegment) {
		if err != nil {
			return err
		}
		if skip--; skip >= 0 {
			continue
		}
		content, err := e.read(segment)
		if err != nil {
			return err
		}
		for _, o := range content.objects {
			if _, newer := e.location[o.ID]; !newer {
				e.location[o.ID] = len(e.indexed)
			}
		}
		if e.indexed = append(e.indexed, segment); done() {
			break
		}
	}
	return nil
}

func (e *Evidence) read(segment Segment) (*evidenceContent, error) {
	if content, found := e.segments.get(segment.Last); found {
		return content, nil
	}
	content, size, err := e.snapshot.readEvidence(segment)
	if err == nil {
		e.segments.put(segment.Last, content, size)
	}
	return content, err
}

// Claim returns the claim with the given number. The error wraps ErrNotFound if there is no such
// claim, or if its segment is missing.
func (e *Evidence) Claim(number uint64) (Claim, error) {
	if number > 0 {
		for c, err := range e.ClaimsAfter(number - 1) {
			return c, err
		}
	}
	return Claim{}, fmt.Errorf("claim %d: %w", number, ErrNotFound)
}

// ClaimsAfter iterates over the claims that follow the claim with the given number, in order. It
// yields an error and stops if a segment cannot be read.
func (e *Evidence) ClaimsAfter(number uint64) iter.Seq2[Claim, error] {
	return func(yield func(Claim, error) bool) {
		next := number + 1
		holders, err := e.segmentsWithClaimsAfter(number)
		for _, segment := range holders {
			var retired []Claim
			if retired, err = e.claimsFrom(segment, next); err != nil {
				break
			}
			for _, c := range retired {
				if next++; !yield(c, nil) {
					return
				}
			}
		}
		if err != nil {
			yield(Claim{}, fmt.Errorf("claim %d: %w", next, err))
			return
		}
		for c, found := e.snapshot.Claim(next); found && yield(c, nil); c, found = e.snapshot.Claim(next) {
			next++
		}
	}
}

// segmentsWithClaimsAfter returns the segments that hold claims after the given claim, oldest first.
func (e *Evidence) segmentsWithClaimsAfter(number uint64) ([]Segment, error) {
	if number >= e.snapshot.RetiredClaim() {
		return nil, nil
	}
	var holders []Segment
	for segment, err := range e.snapshot.SegmentsBackward(EvidenceSegment) {
		if err != nil {
			return nil, err
		}
		if segment.Claim <= number {
			break
		}
		if n := len(holders); n > 0 && holders[n-1].Claim == segment.Claim { // the newer segment has only objects
			holders = holders[:n-1]
		}
		holders = append(holders, segment)
	}
	slices.Reverse(holders)
	return holders, nil
}

// claimsFrom returns a segment's claims, starting at the given number.
func (e *Evidence) claimsFrom(segment Segment, number uint64) ([]Claim, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	content, err := e.read(segment)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(content.claims, func(c Claim) bool { return c.Number == number })
	if i < 0 {
		return nil, fmt.Errorf("%w: %s lacks the claim", ErrCorrupt, segment)
	}
	return content.claims[i:], nil
}

// EachObjectRecord calls fn with the encoded form of the objects of every evidence segment, oldest segment first, and then for
// the objects of the state. An object that was stored again after its retirement appears again.
func (s *Snapshot) EachObjectRecord(fn func(body []byte) error) error {
	for segment, err := range s.SegmentsAfter(EvidenceSegment, 0) {
		if err != nil {
			return err
		}
		content, _, err := s.readEvidence(segment)
		if err != nil {
			return err
		}
		for _, o := range content.objects {
			if err := fn(o.encode()); err != nil {
				return err
			}
		}
	}
	return s.eachCurrentObject(func(o indexedObject) error { return fn(o.encode()) })
}

// DecodeObjectRecord decodes a record of EachObjectRecord, and checks the object against its id.
func DecodeObjectRecord(body []byte) (StoredObject, error) {
	_, o, err := decodeObject(body)
	if err != nil {
		return o, err
	}
	return o, checkObject(o)
}

// eachCurrentObject calls fn for the objects of the state, sorted by id.
func (s *Snapshot) eachCurrentObject(fn func(indexedObject) error) (err error) {
	evidence := s.Evidence()
	knownObjects().walk(s.tables, func(known *knownObject) bool {
		var o signing.Object
		switch o, err = evidence.Object(known.ID); {
		case err == nil:
			err = fn(indexedObject{StoredObject{ID: known.ID, Object: o}, known.Index})
		case errors.Is(err, ErrCorrupt):
			err = damagedObjectError(known.ID, err)
		}
		return err == nil
	}, allRecords())
	return err
}

// recentCache holds the most recently used values, up to about twice its limit in bytes.
type recentCache[K comparable, V any] struct {
	limit, size int // size counts the values in young
	young, old  map[K]sized[V]
}

type sized[V any] struct {
	value V
	size  int
}

func (c *recentCache[K, V]) get(key K) (V, bool) {
	entry, found := c.young[key]
	if !found {
		if entry, found = c.old[key]; found {
			c.put(key, entry.value, entry.size)
		}
	}
	return entry.value, found
}

func (c *recentCache[K, V]) put(key K, value V, size int) {
	if c.young == nil || c.size+size > c.limit {
		c.old, c.young, c.size = c.young, map[K]sized[V]{}, 0
	}
	c.young[key], c.size = sized[V]{value, size}, c.size+size
}

// maxCommitLookups limits the results that commitLookups keeps.
const maxCommitLookups = 10_000

// commitLookups keeps the results of HadCommit, which searches the evidence segments.
type commitLookups struct {
	mu      sync.Mutex // guards the fields below
	newest  Segment    // the newest evidence segment when the negative results were found
	results map[signing.Hash]bool
}

// HadCommit reports whether a commit is part of the state, or was retired from it. It returns an
// error if the answer depends on a segment that this node cannot read.
func (s *Snapshot) HadCommit(id signing.Hash) (bool, error) {
	if s.HasObject(id) {
		return true, nil
	}
	l := &s.state.lookups
	l.mu.Lock()
	defer l.mu.Unlock()
	if newest := s.LastSegment(EvidenceSegment); newest != l.newest {
		appended := newest.Last > l.newest.Last
		maps.DeleteFunc(l.results, func(_ signing.Hash, found bool) bool { return !found || !appended })
		l.newest = newest
	}
	if found, known := l.results[id]; known {
		return found, nil
	}
	_, err := s.Evidence().RetiredObject(id)
	if err != nil && !errors.Is(err, signing.ErrNotFound) {
		return false, err
	}
	if l.results == nil || len(l.results) >= maxCommitLookups {
		l.results = map[signing.Hash]bool{}
	}
	l.results[id] = err == nil
	return err == nil, nil
}
