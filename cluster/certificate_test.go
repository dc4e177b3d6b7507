package cluster

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// requestNumber returns a distinct RequestID for each number.
func requestNumber(n int) RequestID { return RequestID{15: 1, 0: byte(n), 1: byte(n >> 8)} }

// certificateRig is a rig that generates request ids.
type certificateRig struct {
	*rig
	requests int
}

func newCertificateRig(t testing.TB) *certificateRig { return &certificateRig{rig: initialized(t)} }

func (r *certificateRig) request() RequestID {
	r.requests++
	return requestNumber(r.requests)
}

func testValue(key, content string) CertificateValue {
	return CertificateValue{Key: key, Recipients: []string{"node-1", "node-2"}, Ciphertext: []byte(content), Size: int64(len(content))}
}

func (r *certificateRig) store(node, key, content string, fences ...CertificateFence) error {
	return r.apply(&WriteCertificates{Node: node, Request: r.request(), Fences: fences, Put: []CertificateValue{testValue(key, content)}}).Err
}

func (r *certificateRig) acquire(node, session, name string) (CertificateFence, error) {
	result := r.apply(&LockCertificates{Node: node, Request: r.request(), Session: session, Lease: 30 * time.Second, Acquire: name})
	return CertificateFence{Lock: name, Token: result.Index}, result.Err
}

func (r *certificateRig) content(key string) string {
	v, _ := r.state.Read().Certificate(key)
	return string(v.Ciphertext)
}

func TestCertificateValues(t *testing.T) {
	r := newCertificateRig(t)
	for _, key := range []string{"a/b/c", "a/b-x", "a/bc", "a/b/d/e", "f"} {
		if err := r.store("node-1", key, "old "+key); err != nil {
			t.Fatal(err)
		}
	}
	created, _ := r.state.Read().Certificate("f")
	if err := r.store("node-2", "f", "new"); err != nil {
		t.Fatal(err)
	}
	f, _ := r.state.Read().Certificate("f")
	if f.Node != "node-2" || f.Size != 3 || f.CreateIndex != created.CreateIndex || f.ModifyIndex != r.index || !f.Modified.Equal(r.now) {
		t.Errorf("after it was written again: %+v", f)
	}
	for _, c := range []struct {
		path      string
		recursive bool
		want      string
	}{
		{"", false, "a/ f"},
		{"", true, "a/ a/b-x a/b/ a/b/c a/b/d/ a/b/d/e a/bc f"},
		{"a", false, "a/b-x a/b/ a/bc"},
		{"a/b", false, "a/b/c a/b/d/"},
		{"a/b", true, "a/b/c a/b/d/ a/b/d/e"},
		{"f", true, ""},
		{"a/", false, "none"},
		{"nothing", true, "none"},
	} {
		entries, found := r.state.Read().CertificateEntries(c.path, c.recursive)
		names := make([]string, len(entries))
		for i, e := range entries {
			if names[i] = e.Key; e.Directory {
				names[i] += "/"
			}
		}
		got := strings.Join(names, " ")
		if !found {
			got = "none"
		}
		if got != c.want {
			t.Errorf("below %q, recursive %t: %q, want %q", c.path, c.recursive, got, c.want)
		}
	}
	r.must(&WriteCertificates{Node: "node-1", Request: r.request(), Delete: []string{"a/b", "nothing"}})
	if left := r.state.Read().Certificates(""); len(left) != 3 {
		t.Errorf("after a directory was deleted: %+v", left)
	}
}

// TestCertificateRequestIsAppliedOnce checks that a retried request is not applied again, even
// after another node has written the same key.
func TestCertificateRequestIsAppliedOnce(t *testing.T) {
	r := newCertificateRig(t)
	first := &WriteCertificates{Node: "node-1", Request: requestNumber(9000), Put: []CertificateValue{testValue("k", "first")}}
	r.must(first)
	if err := r.store("node-2", "k", "second"); err != nil {
		t.Fatal(err)
	}
	if result := r.must(first); result.Changed || r.content("k") != "second" {
		t.Errorf("changed %t, the value is %q", result.Changed, r.content("k"))
	}
	// The same id from another node is a different request.
	r.must(&WriteCertificates{Node: "node-2", Request: first.Request, Put: first.Put})
	if r.content("k") != "first" {
		t.Errorf("the value is %q", r.content("k"))
	}
	// A refused request is not remembered, so its retry is applied.
	refused := &WriteCertificates{
		Node: "node-1", Request: requestNumber(9001), Fences: []CertificateFence{{Lock: "l", Token: r.index + 2}}, Put: []CertificateValue{testValue("k", "third")},
	}
	if err := r.apply(refused).Err; !errors.Is(err, ErrConflict) {
		t.Fatal(err)
	}
	if _, err := r.acquire("node-1", "s", "l"); err != nil {
		t.Fatal(err)
	}
	if result := r.must(refused); !result.Changed || r.content("k") != "third" {
		t.Errorf("changed %t, the value is %q", result.Changed, r.content("k"))
	}
	// After keptRequests more requests, the oldest id is forgotten.
	for range keptRequests {
		r.must(&WriteCertificates{Node: "node-1", Request: r.request(), Delete: []string{"other"}})
	}
	if !r.must(first).Changed {
		t.Error("more requests are remembered than the bound says")
	}
	if w := certificateWriters().get(r.state.Read().tables, "node-1"); len(w.Requests) != keptRequests*16 {
		t.Errorf("%d bytes of requests are kept", len(w.Requests))
	}
}

func TestCertificateLocks(t *testing.T) {
	lose := map[string]func(r *certificateRig){
		"its lease has passed": func(r *certificateRig) { r.now = r.now.Add(30 * time.Second) },
		"its node is down": func(r *certificateRig) {
			n := testNode("node-1")
			n.State = NodeDown
			r.must(&UpdateNode{Node: n})
		},
		"its node was removed": func(r *certificateRig) { r.must(&RemoveNode{Name: "node-1"}) },
	}
	for name, change := range lose {
		t.Run(name, func(t *testing.T) {
			r := newCertificateRig(t)
			mine, err := r.acquire("node-1", "s1", "l")
			if err != nil {
				t.Fatal(err)
			}
			if _, err := r.acquire("node-2", "s2", "l"); !errors.Is(err, ErrConflict) {
				t.Fatalf("a lock that is held: %v", err)
			}
			if err := r.store("node-1", "k", "mine", mine); err != nil {
				t.Fatal(err)
			}
			change(r)
			theirs, err := r.acquire("node-2", "s2", "l")
			if err != nil || theirs.Token <= mine.Token {
				t.Fatalf("%+v after %+v, %v", theirs, mine, err)
			}
			if err := r.store("node-1", "k", "late", mine); !errors.Is(err, ErrConflict) || r.content("k") != "mine" {
				t.Errorf("a write after the lock was lost: %v, the value is %q", err, r.content("k"))
			}
			renew := &LockCertificates{Node: "node-1", Request: r.request(), Session: "s1", Lease: time.Minute, Renew: []CertificateFence{mine}}
			if err := r.apply(renew).Err; !errors.Is(err, ErrConflict) {
				t.Errorf("a renewal after the lock was lost: %v", err)
			}
			r.apply(&LockCertificates{Node: "node-1", Request: r.request(), Release: []CertificateFence{mine}})
			if err := r.store("node-2", "k", "theirs", theirs); err != nil {
				t.Errorf("the one that has the lock, after the one that lost it gave it back: %v", err)
			}
		})
	}
}

// TestCertificateLockNeedsNoHurry checks that an expired lock stays with its holder while no other
// caller acquires it, and that a renewed lease counts from the time of the renewal.
func TestCertificateLockNeedsNoHurry(t *testing.T) {
	r := newCertificateRig(t)
	mine, err := r.acquire("node-1", "s1", "l")
	if err != nil {
		t.Fatal(err)
	}
	r.now = r.now.Add(time.Hour)
	if err := r.store("node-1", "k", "v", mine); err != nil {
		t.Errorf("a write after the lease, nobody else having the lock: %v", err)
	}
	r.must(&LockCertificates{Node: "node-1", Request: r.request(), Session: "s1", Lease: 30 * time.Second, Renew: []CertificateFence{mine, {Lock: "other", Token: 1}}})
	if _, err := r.acquire("node-2", "s2", "l"); !errors.Is(err, ErrConflict) {
		t.Errorf("a lock that was renewed: %v", err)
	}
	// Another session on the same node must wait like any other caller.
	if _, err := r.acquire("node-1", "s3", "l"); !errors.Is(err, ErrConflict) {
		t.Errorf("another session of the node: %v", err)
	}
	again, err := r.acquire("node-1", "s1", "l")
	if err != nil || again.Token <= mine.Token {
		t.Errorf("the same session again: %+v, %v", again, err)
	}
	r.must(&LockCertificates{Node: "node-1", Request: r.request(), Release: []CertificateFence{mine}})
	if _, err := r.acquire("node-2", "s2", "l"); !errors.Is(err, ErrConflict) {
		t.Errorf("a lock that was released under an old token: %v", err)
	}
	r.must(&LockCertificates{Node: "node-1", Request: r.request(), Release: []CertificateFence{again}})
	if _, err := r.acquire("node-2", "s2", "l"); err != nil {
		t.Errorf("a lock that was released: %v", err)
	}
}

func TestCertificateBounds(t *testing.T) {
	r := newCertificateRig(t)
	long := strings.Repeat("k", MaxCertificateKey+1)
	unsorted, nobody, huge := testValue("k", "v"), testValue("k", "v"), testValue("k", strings.Repeat("x", maxSealedCertificate+1))
	unsorted.Recipients = []string{"b", "a"}
	nobody.Recipients = nil
	big := testValue("k", "v")
	big.Size = MaxCertificateBytes + 1
	full := make([]CertificateValue, 0, 5)
	for i := range 5 {
		v := testValue(fmt.Sprint("k", i), strings.Repeat("x", maxSealedCertificate))
		v.Size = MaxCertificateBytes
		full = append(full, v)
	}
	put := func(v ...CertificateValue) *WriteCertificates { return &WriteCertificates{Put: v} }
	many := make([]CertificateFence, MaxCertificateFences+1)
	for name, c := range map[string]Command{
		"nothing":               put(),
		"an empty key":          put(testValue("", "v")),
		"a long key":            put(testValue(long, "v")),
		"a key above":           put(testValue("a/../b", "v")),
		"a slash before":        put(testValue("/a", "v")),
		"a slash behind":        put(testValue("a/", "v")),
		"a backslash":           put(testValue(`a\b`, "v")),
		"a line feed":           put(testValue("a\nb", "v")),
		"no value":              put(testValue("k", "")),
		"a large value":         put(huge),
		"a large plaintext":     put(big),
		"for nobody":            put(nobody),
		"unsorted":              put(unsorted),
		"too much":              put(full...),
		"too many":              put(slices.Repeat([]CertificateValue{testValue("k", "v")}, MaxCertificateWrites+1)...),
		"a bad key to delete":   &WriteCertificates{Delete: []string{".."}},
		"too many fences":       &WriteCertificates{Fences: many, Delete: []string{"k"}},
		"delete and seal anew":  &WriteCertificates{Reseal: true, Delete: []string{"k"}},
		"no lock":               &LockCertificates{Session: "s", Lease: time.Minute},
		"no session":            &LockCertificates{Lease: time.Minute, Acquire: "l"},
		"a short lease":         &LockCertificates{Session: "s", Lease: MinCertificateLease - 1, Acquire: "l"},
		"a long lease":          &LockCertificates{Session: "s", Lease: MaxCertificateLease + 1, Acquire: "l"},
		"a long name of a lock": &LockCertificates{Session: "s", Lease: time.Minute, Acquire: long},
		"too many to release":   &LockCertificates{Release: many},
	} {
		switch c := c.(type) {
		case *WriteCertificates:
			c.Node, c.Request = "node-1", r.request()
		case *LockCertificates:
			c.Node, c.Request = "node-1", r.request()
		}
		if result := r.apply(c); !errors.Is(result.Err, ErrInvalid) || result.Changed {
			t.Errorf("%s: %+v", name, result)
		}
	}
	if err := r.apply(&WriteCertificates{Node: "node-1", Put: []CertificateValue{testValue("k", "v")}}).Err; !errors.Is(err, ErrInvalid) {
		t.Errorf("no request: %v", err)
	}
	if err := r.store("node-9", "k", "v"); !errors.Is(err, ErrConflict) {
		t.Errorf("a stranger: %v", err)
	}
	for i := range maxCertificateLocks {
		if _, err := r.acquire("node-1", "s", fmt.Sprint("l", i)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := r.acquire("node-1", "s", "one more"); !errors.Is(err, ErrConflict) {
		t.Errorf("one lock too many: %v", err)
	}
}

func TestCertificateStorageIsBounded(t *testing.T) {
	r := newCertificateRig(t)
	tx := r.state.current().begin()
	if err := certificateSums().put(tx, certificateTotals{Values: MaxCertificates - 1, Bytes: MaxCertificateTotal - 4}); err != nil {
		t.Fatal(err)
	}
	r.state.commit(tx)
	if err := r.store("node-1", "k", "12345"); !errors.Is(err, ErrConflict) {
		t.Errorf("too many bytes: %v", err)
	}
	if err := r.store("node-1", "k", "1234"); err != nil {
		t.Fatal(err)
	}
	if err := r.store("node-1", "k", "4321"); err != nil {
		t.Errorf("in the place of another: %v", err)
	}
	if err := r.store("node-1", "l", ""); !errors.Is(err, ErrInvalid) {
		t.Fatal(err)
	}
	if err := r.store("node-1", "l", "1"); !errors.Is(err, ErrConflict) {
		t.Errorf("too many values: %v", err)
	}
}

// TestCertificatesAreSealedAnew checks that Reseal succeeds only if the value is unchanged, and
// changes only its recipients and ciphertext. It also checks that a replaced node loses its locks
// and is removed from the recipients.
func TestCertificatesAreSealedAnew(t *testing.T) {
	r := newCertificateRig(t)
	if err := r.store("node-1", "k", "for two"); err != nil {
		t.Fatal(err)
	}
	old, _ := r.state.Read().Certificate("k")
	anew := old
	anew.Recipients, anew.Ciphertext, anew.Size = []string{"node-2"}, []byte("for one"), 1
	reseal := func(v CertificateValue) error {
		return r.apply(&WriteCertificates{Node: "node-2", Request: r.request(), Reseal: true, Put: []CertificateValue{v}}).Err
	}
	if err := reseal(anew); err != nil {
		t.Fatal(err)
	}
	got, _ := r.state.Read().Certificate("k")
	if got.Node != "node-1" || got.Size != old.Size || !got.Modified.Equal(old.Modified) || string(got.Ciphertext) != "for one" || !slices.Equal(got.Recipients, anew.Recipients) {
		t.Errorf("sealed anew: %+v", got)
	}
	if err := reseal(anew); !errors.Is(err, ErrConflict) {
		t.Errorf("from a state that has moved on: %v", err)
	}
	missing := testValue("missing", "v")
	if err := reseal(missing); !errors.Is(err, ErrConflict) {
		t.Errorf("what is not there: %v", err)
	}
	down := testNode("node-2")
	down.State = NodeDown
	r.must(&UpdateNode{Node: down})
	r.must(&PutToken{Token: Token{ID: "00000000000000aa", Kind: TokenJoin, Hash: [32]byte{1}, ExpiresAt: r.now.Add(time.Hour), Checkpoint: []byte("c")}})
	newcomer := testNode("node-2")
	newcomer.CertificateKey = [32]byte{7}
	if _, err := r.acquire("node-2", "s", "l"); err != nil {
		t.Fatal(err)
	}
	r.must(&AdmitNode{Node: newcomer, Token: "00000000000000aa"})
	if got, _ := r.state.Read().Certificate("k"); len(got.Recipients) != 0 || got.ModifyIndex != r.index {
		t.Errorf("after another machine took the name: %+v", got)
	}
	if locks := r.state.Read().CertificateLocks(); len(locks) != 0 {
		t.Errorf("locks of the machine that is gone: %+v", locks)
	}
}

// TestCertificatesSurviveASnapshot checks that a snapshot preserves values, locks and request ids,
// and that the audit log does not contain the values.
func TestCertificatesSurviveASnapshot(t *testing.T) {
	r := newCertificateRig(t)
	const content = "sealed content that must not be kept twice"
	write := &WriteCertificates{Node: "node-1", Request: r.request(), Put: []CertificateValue{testValue("acme/k", content)}, Delete: []string{"gone"}}
	r.must(write)
	fence, err := r.acquire("node-2", "s", "issue_cert_example.com")
	if err != nil {
		t.Fatal(err)
	}
	other := &certificateRig{rig: newRig(t), requests: r.requests}
	if err := other.state.Load(bytes.NewReader(saved(t, r.state))); err != nil {
		t.Fatal(err)
	}
	other.index, other.now = r.index, r.now
	if other.content("acme/k") != content {
		t.Errorf("the value is %q", other.content("acme/k"))
	}
	if other.must(write).Changed {
		t.Error("what was done is done again")
	}
	if _, err := other.acquire("node-1", "s", fence.Lock); !errors.Is(err, ErrConflict) {
		t.Errorf("the lock is free: %v", err)
	}
	if err := other.store("node-2", "k", "v", fence); err != nil {
		t.Errorf("the lock is lost: %v", err)
	}
	var messages []string
	s := r.state.Read()
	for n := uint64(1); n <= s.AuditHead().Number; n++ {
		entry, err := s.AuditEntry(n)
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(entry.Received, []byte(content)) {
			t.Errorf("audit entry %d holds the content", n)
		}
		record, err := Describe(entry)
		if err != nil {
			t.Fatal(err)
		}
		text, err := json.Marshal(record)
		if err != nil || record.Node == "" && record.Type == string(KindWriteCertificates) {
			t.Errorf("%s, %v", text, err)
		}
		messages = append(messages, record.Type+": "+record.Message)
	}
	want := []string{"certificates-written: node-1 stored acme/k and deleted gone", "certificates-locked: node-2 acquired the lock issue_cert_example.com"}
	if got := messages[len(messages)-2:]; !slices.Equal(got, want) {
		t.Errorf("the audit log says %q", got)
	}
}
