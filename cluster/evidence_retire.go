package cluster

import (
	"fmt"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
	"github.com/jaco-sh/jaco/signing"
)

// KindRetireEvidence is the kind of RetireEvidence.
const KindRetireEvidence CommandKind = "evidence-retired"

// Limits of one RetireEvidence command. A single claim or object may exceed MaxRetireBytes.
const (
	maxRetireObjects = 10_000
	MaxRetireBytes   = 2 << 20
)

// RetireEvidence moves old claims and git objects from the state into the next evidence segment.
// Evidence reads them from there. A later PutObjects may store a retired object again.
//
// Apply returns ErrInvalid for an empty or oversized command, or for unsorted objects. It returns
// ErrConflict if Claim is the newest claim or is older than the newest retired claim, or if an
// object is not in the state.
type RetireEvidence struct {
	// Claim is the number of the newest claim that is retired afterwards.
	Claim uint64
	// Objects lists the objects to retire, sorted and without duplicates.
	Objects []signing.Hash
}

// Kind implements Command.
func (*RetireEvidence) Kind() CommandKind { return KindRetireEvidence }

func (c *RetireEvidence) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	previous := lastSegment(t.tables, EvidenceSegment)
	if last := lastClaim(t.tables); last == nil || c.Claim >= last.Number || c.Claim < previous.Claim {
		return fmt.Errorf("%w: claim %d cannot be retired", ErrConflict, c.Claim)
	}
	retiredClaims, known, err := t.retiredRecords(c, previous.Claim)
	if err != nil {
		return err
	}
	content := evidenceContent{claims: retiredClaims}
	for _, k := range known {
		// Every node must write the same segment, so a damaged object stops this node.
		o, err := t.objects.Object(k.ID)
		if err == nil {
			err = checkObject(StoredObject{ID: k.ID, Object: o})
		}
		if err != nil {
			return fmt.Errorf("%w: %w", ErrStorage, damagedObjectError(k.ID, err))
		}
		content.objects = append(content.objects, indexedObject{StoredObject{ID: k.ID, Object: o}, k.Index})
		if err := knownObjects().drop(t.tables, string(k.ID[:])); err != nil {
			return err
		}
	}
	for _, claim := range retiredClaims {
		if err := claims().drop(t.tables, numberKey(claim.Number)); err != nil {
			return err
		}
	}
	t.changed = true
	number := previous.Last + 1
	return t.addSegment(Segment{Kind: EvidenceSegment, First: number, Last: number, Claim: c.Claim}, content.encode())
}

// retiredRecords returns the records that a command retires, and checks the command's limits.
func (t *applier) retiredRecords(c *RetireEvidence, retired uint64) ([]Claim, []knownObject, error) {
	var (
		batch      retireBatch
		foundClaim []Claim
		known      []knownObject
	)
	errTooLarge := fmt.Errorf("%w: at most %d objects and %d bytes can be retired at once", ErrInvalid, maxRetireObjects, MaxRetireBytes)
	for number := retired + 1; number <= c.Claim; number++ {
		claim := claims().get(t.tables, numberKey(number))
		if claim == nil {
			return nil, nil, fmt.Errorf("%w: claim %d is not in the state", ErrConflict, number)
		}
		if !batch.addClaim(claim) {
			return nil, nil, errTooLarge
		}
		foundClaim = append(foundClaim, *claim)
	}
	for i, id := range c.Objects {
		k := knownObjects().get(t.tables, string(id[:]))
		switch {
		case i > 0 && compareHash(c.Objects[i-1], id) >= 0:
			return nil, nil, fmt.Errorf("%w: the objects are not in the order of their ids", ErrInvalid)
		case k == nil:
			return nil, nil, fmt.Errorf("%w: object %s is not in the state", ErrConflict, id)
		case !batch.addObject(k):
			return nil, nil, errTooLarge
		}
		known = append(known, *k)
	}
	if len(foundClaim)+len(known) == 0 {
		return nil, nil, fmt.Errorf("%w: nothing to retire", ErrInvalid)
	}
	return foundClaim, known, nil
}

// retireBatch measures the content of one evidence segment.
type retireBatch struct{ records, objects, bytes int }

// addClaim counts a claim, or returns false if it does not fit.
func (b *retireBatch) addClaim(c *Claim) bool {
	return b.add(encodedClaimBytes + len(c.Tags)*len(signing.Hash{}))
}

// addObject counts an object, or returns false if it does not fit.
func (b *retireBatch) addObject(k *knownObject) bool {
	if b.objects == maxRetireObjects || !b.add(k.Size) {
		return false
	}
	b.objects++
	return true
}

func (b *retireBatch) add(size int) bool {
	if b.records > 0 && b.bytes+size > MaxRetireBytes {
		return false
	}
	b.records, b.bytes = b.records+1, b.bytes+size
	return true
}

// RetiredClaim returns the number of the newest retired claim, or 0 if the state has all claims.
func (s *Snapshot) RetiredClaim() uint64 { return s.LastSegment(EvidenceSegment).Claim }

func (c *RetireEvidence) describe(*AuditRecord) string {
	return fmt.Sprintf("moved %d git objects and the claims up to %d into an evidence segment", len(c.Objects), c.Claim)
}

func (c *RetireEvidence) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_RetireEvidence{RetireEvidence: &jacov1.RetireEvidence{Claim: c.Claim, Objects: each(c.Objects, w.hash)}}
}

func (r *decoder) retireEvidence(m *jacov1.RetireEvidence) *RetireEvidence {
	return &RetireEvidence{Claim: m.GetClaim(), Objects: each(m.GetObjects(), r.hash)}
}
