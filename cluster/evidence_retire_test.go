package cluster

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/signing"
)

// retiringRig returns a rig with 12 claims, whose log format allows retirement.
func retiringRig(t testing.TB) *signedRig {
	t.Helper()
	r := newSignedRig(t)
	r.must(&SetFormat{Format: FormatDelivery})
	for i := range 10 {
		r.push(fmt.Sprint("shop:", i+4))
	}
	return r
}

// inUse returns the objects of the accepted content.
func (r *signedRig) inUse() map[signing.Hash]bool {
	r.t.Helper()
	recorder := signing.NewRecorder(r.objects)
	if _, err := ContentDigest(recorder, r.at); err != nil {
		r.t.Fatal(err)
	}
	ids := map[signing.Hash]bool{}
	for _, id := range recorder.IDs() {
		ids[id] = true
	}
	return ids
}

// retire keeps the given number of claims, and deletes the retired objects from the store.
func (r *signedRig) retire(claims int) {
	r.t.Helper()
	for _, command := range (Retention{Claims: claims, Bytes: 1 << 20}).Plan(r.state.Read(), r.inUse()) {
		if result := r.must(command); !result.Retired {
			r.t.Fatalf("the result is %+v", result)
		}
	}
	leftovers, err := r.state.Read().Leftovers()
	if err = errors.Join(err, r.state.Read().DeleteRetired(leftovers)); err != nil || len(leftovers) > 0 {
		r.t.Fatalf("%d objects are left: %v", len(leftovers), err)
	}
}

func TestRetiredEvidenceStaysReadable(t *testing.T) {
	r := retiringRig(t)
	before := r.state.Read()
	claims, snapshot := before.ClaimsAfter(0), saved(t, r.state)
	ids, _ := r.objects.IDs()
	r.retire(5)
	r.retire(2)
	after := r.state.Read()
	if left, _ := r.objects.IDs(); after.RetiredClaim() != 10 || len(after.ClaimsAfter(0)) != 2 || len(left) > len(ids)/2 {
		t.Fatalf("retired up to claim %d, and kept %d of %d objects", after.RetiredClaim(), len(left), len(ids))
	}
	evidence := after.Evidence()
	for from := range uint64(len(claims) + 1) {
		got := []Claim{}
		for c, err := range evidence.ClaimsAfter(from) {
			if got = append(got, c); err != nil {
				t.Fatal(err)
			}
		}
		if diff := cmp.Diff(claims[from:], got); diff != "" {
			t.Errorf("claims after %d:\n%s", from, diff)
		}
	}
	for _, id := range ids {
		o, err := evidence.Object(id)
		if had, failed := after.HadCommit(id); errors.Join(err, failed, checkObject(StoredObject{ID: id, Object: o})) != nil || !had {
			t.Errorf("object %s: %v, %v, in the history: %t", id, err, failed, had)
		}
	}
	if had, err := after.HadCommit(signing.Hash{1}); had || err != nil {
		t.Errorf("an unknown commit: %t, %v", had, err)
	}
	var late bytes.Buffer // raft saves a snapshot while later entries are applied
	if err := before.Save(&late); err != nil || !bytes.Equal(late.Bytes(), snapshot) {
		t.Errorf("the earlier snapshot has changed: %v", err)
	}
}

func TestBundleWithRetiredEvidence(t *testing.T) {
	r := retiringRig(t)
	r.retire(2)
	clear(r.history.made) // the next push stores retired objects again
	r.push("shop:4")
	r.push("shop:20")
	r.retire(1)
	report, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
	if err != nil || len(report.Claims) != 14 || report.Accepted != r.at.Commit || len(report.Warnings) > 0 {
		t.Fatalf("report %+v, error %v", report, err)
	}
}

func TestMissingSegmentIsNotAMissingObject(t *testing.T) {
	r := retiringRig(t)
	first, _ := r.state.Read().Claim(1)
	r.retire(2)
	joined := newRig(t)
	if err := joined.state.Load(bytes.NewReader(saved(t, r.state))); err != nil {
		t.Fatal(err)
	}
	s := joined.state.Read()
	_, objectErr := s.Evidence().Object(first.Commit)
	_, claimErr := s.Evidence().Claim(1)
	_, lookupErr := s.HadCommit(first.Commit)
	for _, err := range []error{objectErr, claimErr, lookupErr, WriteBundle(new(bytes.Buffer), s, r.signer)} {
		if !errors.Is(err, ErrSegmentMissing) || errors.Is(err, signing.ErrNotFound) {
			t.Errorf("error %v", err)
		}
	}
	// An object is deleted only if a local segment has it.
	commit, _ := r.state.Read().Evidence().Object(first.Commit)
	err := errors.Join(s.KeepObjects([]StoredObject{{ID: first.Commit, Object: commit}}), s.DeleteRetired(map[signing.Hash]bool{first.Commit: true}))
	if kept, _ := joined.objects.Has(first.Commit); !kept || !errors.Is(err, ErrSegmentMissing) {
		t.Errorf("kept: %t, error %v", kept, err)
	}
}

func TestObjectStoredAgainIsNotDeleted(t *testing.T) {
	r := retiringRig(t)
	o := testObject(signing.BlobObject, "returns")
	r.must(&PutObjects{Objects: []StoredObject{o}})
	r.must(&RetireEvidence{Objects: []signing.Hash{o.ID}})
	stale := r.state.Read()
	r.must(&PutObjects{Objects: []StoredObject{o}})
	err := stale.DeleteRetired(map[signing.Hash]bool{o.ID: true})
	if kept, _ := r.objects.Has(o.ID); !kept || err != nil {
		t.Errorf("kept: %t, error %v", kept, err)
	}
}

func TestRetireEvidenceRefusals(t *testing.T) {
	r := retiringRig(t)
	large := numbered(2, maxRetireBytes/2+1)
	slices.SortFunc(large, func(a, b StoredObject) int { return compareHash(a.ID, b.ID) })
	r.must(&PutObjects{Objects: large[:1]})
	r.must(&PutObjects{Objects: large[1:]})
	r.must(&RetireEvidence{Claim: 3})
	for name, test := range map[string]struct {
		command RetireEvidence
		want    error
	}{
		"nothing":            {RetireEvidence{Claim: 3}, ErrInvalid},
		"a retired claim":    {RetireEvidence{Claim: 2, Objects: []signing.Hash{large[0].ID}}, ErrConflict},
		"the newest claim":   {RetireEvidence{Claim: 12}, ErrConflict},
		"an unknown object":  {RetireEvidence{Claim: 4, Objects: []signing.Hash{{1}}}, ErrConflict},
		"a duplicate object": {RetireEvidence{Claim: 4, Objects: []signing.Hash{r.at.Commit, r.at.Commit}}, ErrInvalid},
		"too many bytes":     {RetireEvidence{Claim: 3, Objects: []signing.Hash{large[0].ID, large[1].ID}}, ErrInvalid},
	} {
		if result := r.apply(&test.command); !errors.Is(result.Err, test.want) || r.state.Read().LastSegment(EvidenceSegment).Last != 1 {
			t.Errorf("%s: %v", name, result.Err)
		}
	}
	if result := newSignedRig(t).apply(&RetireEvidence{Claim: 1}); !errors.Is(result.Err, ErrConflict) {
		t.Errorf("in an older format: %v", result.Err)
	}
}

// The node stops after it has written the segment, and before the entry counts as applied.
func TestRetirementIsReplayedAfterACrash(t *testing.T) {
	r := retiringRig(t)
	snapshot, index, now := saved(t, r.state), r.index, r.now
	r.retire(2)
	want := saved(t, r.state)
	state := NewState(r.objects, r.audit)
	if err := state.Load(bytes.NewReader(snapshot)); err != nil {
		t.Fatal(err)
	}
	r.state, r.index, r.now = state, index, now
	r.retire(2)
	if !bytes.Equal(want, saved(t, r.state)) {
		t.Error("the replay has another result")
	}
}

// TestRestartRepairsADamagedObject follows the advice in the error.
func TestRestartRepairsADamagedObject(t *testing.T) {
	for name, store := range map[string]ObjectStore{"memory": NewMemoryObjects(), "disk": openObjects(t, filepath.Join(t.TempDir(), "objects.db"))} {
		r := retiringRig(t)
		snapshot := saved(t, r.state)
		restart := func() {
			r.state = NewState(store, r.audit)
			if err := r.state.Load(bytes.NewReader(snapshot)); err != nil {
				t.Fatal(err)
			}
		}
		restart()
		damaged := StoredObject{ID: r.at.Commit, Object: signing.Object{Type: signing.CommitObject, Data: []byte("damaged")}}
		if err := errors.Join(store.Delete([]signing.Hash{damaged.ID}), store.Put([]StoredObject{damaged})); err != nil {
			t.Fatal(err)
		}
		retire := &RetireEvidence{Objects: []signing.Hash{damaged.ID}}
		// A snapshot with the damaged object could not be loaded, and would replace the intact copy.
		for _, err := range []error{r.state.Save(new(bytes.Buffer)), r.apply(retire).Err} {
			if !strings.Contains(fmt.Sprint(err), "restart jacod") {
				t.Errorf("%s: error %v", name, err)
			}
		}
		restart()
		if result := r.apply(retire); result.Err != nil {
			t.Errorf("%s: after a restart: %v", name, result.Err)
		}
	}
}

func TestRetirementStopsAtADamagedObject(t *testing.T) {
	r := retiringRig(t)
	r.objects.objects[r.at.Commit] = signing.Object{Type: signing.CommitObject, Data: []byte("damaged")}
	if result := r.apply(&RetireEvidence{Objects: []signing.Hash{r.at.Commit}}); !Stops(result.Err) || !r.state.Read().HasObject(r.at.Commit) {
		t.Errorf("result %+v", result)
	}
}

func TestRetentionPlan(t *testing.T) {
	r := retiringRig(t)
	if commands := (Retention{Claims: 7, Bytes: 1 << 20}).Plan(r.state.Read(), nil); commands != nil {
		t.Errorf("5 old claims are retired: %+v", commands)
	}
	// As after an upgrade, one command is not enough.
	for i, o := range numbered(9, maxRetireBytes/2) {
		r.must(&PutObjects{Objects: []StoredObject{o}})
		r.push(fmt.Sprint("large:", i))
	}
	retention := Retention{Claims: 100, Bytes: maxRetireBytes + maxRetireBytes/4}
	commands := retention.Plan(r.state.Read(), r.inUse())
	for _, command := range commands {
		r.must(command)
	}
	s := r.state.Read()
	if len(commands) < 4 || len(s.ClaimsAfter(0)) != 2 || retention.Plan(s, r.inUse()) != nil || retention.Exceeded(s) {
		t.Errorf("%d commands leave %d claims", len(commands), len(s.ClaimsAfter(0)))
	}
	for id := range r.inUse() {
		if !s.HasObject(id) {
			t.Errorf("object %s is in use", id)
		}
	}
}

func sampleEvidence() (Segment, *evidenceContent) {
	return Segment{Kind: EvidenceSegment, First: 1, Last: 1, Claim: 7}, &evidenceContent{
		claims: []Claim{{
			Number: 7, From: signing.Hash{1}, Commit: signing.Hash{2}, Digest: [32]byte{3}, Tags: []signing.Hash{{4}, {5}},
			Time: time.Unix(6, 7).UTC(), Index: 8, Rules: signing.RulesSections,
		}},
		objects: []indexedObject{{testObject(signing.BlobObject, "body"), 5}},
	}
}

func TestEveryFieldOfARetiredClaim(t *testing.T) {
	segment, content := sampleEvidence()
	for field, value := range reflect.ValueOf(content.claims[0]).Fields() {
		if value.IsZero() {
			t.Errorf("the sample lacks the field %s, which needs a new version of evidence segments", field.Name)
		}
	}
	decoded, err := decodeEvidence(segment, content.encode())
	if err != nil || !reflect.DeepEqual(decoded, content) {
		t.Errorf("decoded %+v, error %v", decoded, err)
	}
	if sum := fmt.Sprintf("%x", sha256.Sum256(content.encode())); sum != "2dd5a7b06c9e4a6aaad206075d095c961f15a0011ebcd27f69c3d1bcfa97c119" {
		t.Errorf("the encoding has changed: %s", sum)
	}
}

func FuzzDecodeEvidence(f *testing.F) {
	segment, content := sampleEvidence()
	body := content.encode()
	for _, n := range []int{0, len(evidenceMagic) + 4, len(body) / 2, len(body) - 1, len(body)} {
		f.Add(body[:n])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		decoded, err := decodeEvidence(segment, body)
		if err != nil && !errors.Is(err, ErrCorrupt) || err == nil && len(decoded.encode()) != len(body) {
			t.Errorf("decoded %+v, error %v", decoded, err)
		}
	})
}

func TestObjectFileShrinks(t *testing.T) {
	path := filepath.Join(t.TempDir(), "objects.db")
	d := openObjects(t, path)
	objects := make([]StoredObject, 20)
	random := rand.NewChaCha8([32]byte{})
	for i := range objects {
		data := make([]byte, minShrinkBytes/16)
		_, _ = random.Read(data) // never fails
		objects[i] = testObject(signing.BlobObject, string(data))
	}
	retired := each(objects[1:], func(o StoredObject) signing.Hash { return o.ID })
	if err := errors.Join(d.Put(objects), d.Delete(retired), d.Close()); err != nil {
		t.Fatal(err)
	}
	kept, err := openObjects(t, path).Object(objects[0].ID)
	info, statErr := os.Stat(path)
	if err = errors.Join(err, statErr); err != nil || !bytes.Equal(kept.Data, objects[0].Data) || info.Size() > minShrinkBytes/4 {
		t.Errorf("file %+v, error %v", info, err)
	}
}
