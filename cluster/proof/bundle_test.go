package proof

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/signing"
)

// options returns BundleOptions that pin the rig's anchor and CA.
func (r *signedRig) options() BundleOptions {
	anchor := r.State.Read().Meta().Anchor
	hash := sha256.Sum256(r.ca.cert.Raw)
	return BundleOptions{Anchor: &anchor, CAHash: &hash}
}

func TestBundleVerifies(t *testing.T) {
	r := newSignedRig(t)
	report, err := VerifyBundle(bytes.NewReader(r.bundle()), r.options())
	if err != nil {
		t.Fatal(err)
	}
	s := r.State.Read()
	claims := s.ClaimsAfter(0)
	head := s.AuditHead()
	objects, _ := r.Objects.IDs()
	want := &BundleReport{
		Cluster: "0123456789abcdef", Name: "test", CA: fmt.Sprintf("%x", sha256.Sum256(r.ca.cert.Raw)),
		Index: s.Index(), Time: s.Time(), Entries: head.Number, Head: fmt.Sprintf("%x", head.Hash),
		Objects: len(objects), Branch: "main", Anchor: s.Meta().Anchor, RootChecked: true, Accepted: r.At.Commit,
		Claims: []BundleClaim{
			{Number: 1, Index: 5, Entry: 5, Time: claims[0].Time, Commit: claims[0].Commit, Commits: 1, Signers: []string{"alice"}, Tags: []BundleTag{}},
			{Number: 2, Index: 7, Entry: 7, Time: claims[1].Time, Commit: claims[1].Commit, Commits: 1, Signers: []string{"alice"}, Tags: []BundleTag{}},
		},
		Signatures: []BundleSignature{{Node: "node-1", Key: fmt.Sprintf("%x", r.signer.fingerprint())}},
		Requests:   []BundleRequest{},
		Warnings:   []string{},
	}
	if diff := cmp.Diff(want, report); diff != "" {
		t.Errorf("report (-want +got):\n%s", diff)
	}
}

func TestBundleWithoutARootSaysSo(t *testing.T) {
	r := newSignedRig(t)
	report, err := VerifyBundle(bytes.NewReader(r.bundle()), BundleOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if report.RootChecked || !strings.Contains(strings.Join(report.Warnings, "\n"), "its root of trust was not checked") {
		t.Errorf("root checked %v, warnings %q", report.RootChecked, report.Warnings)
	}
}

// bundlePart is one record of a bundle.
type bundlePart struct {
	kind  bundleKind
	body  []byte
	start int // offset of the record in the bundle
	end   int
	entry uint64 // number of the audit entry in the record, or 0
}

// parts splits a bundle into its records.
func parts(t *testing.T, bundle []byte) []bundlePart {
	t.Helper()
	var out []bundlePart
	for at := len(bundleMagic); at < len(bundle); {
		length := int(binary.BigEndian.Uint32(bundle[at+1:]))
		p := bundlePart{kind: bundleKind(bundle[at]), body: bundle[at+5 : at+5+length], start: at, end: at + 5 + length + 32}
		if p.kind == bundleAudit {
			p.entry = binary.BigEndian.Uint64(p.body)
		}
		out = append(out, p)
		at = p.end
	}
	return out
}

// checkFlip flips bits in one byte and checks that the error identifies the right record.
func checkFlip(t testing.TB, opts BundleOptions, bundle []byte, records []bundlePart, at int, mask byte) {
	t.Helper()
	damaged := bytes.Clone(bundle)
	damaged[at] ^= mask
	_, err := VerifyBundle(bytes.NewReader(damaged), opts)
	var failed *VerificationError
	if !errors.As(err, &failed) {
		t.Fatalf("byte %d ^ %#x: %v", at, mask, err)
	}
	record, entry := 0, uint64(0)
	for i, p := range records {
		if at >= p.start && at < p.end {
			record = i + 1
			if at > p.start { // with a changed kind byte, the record is no longer an audit entry
				entry = p.entry
			}
		}
	}
	if failed.Record != record || entry != 0 && failed.Entry != entry {
		t.Fatalf("byte %d ^ %#x is of record %d, entry %d: %v", at, mask, record, entry, err)
	}
}

// TestEveryFlippedByteIsFound flips a bit in each byte of a bundle in turn.
func TestEveryFlippedByteIsFound(t *testing.T) {
	r := newSignedRig(t)
	bundle := r.bundle()
	records, opts := parts(t, bundle), r.options()
	step := 1
	if testing.Short() {
		step = 7 // coprime with 8, so that every bit position occurs
	}
	for at := 0; at < len(bundle); at += step {
		checkFlip(t, opts, bundle, records, at, 1<<(at%8))
	}
}

// TestFlippedBytesOfALargerBundle flips random bytes in a bundle whose audit log has segments.
func TestFlippedBytesOfALargerBundle(t *testing.T) {
	r := newSignedRig(t)
	for r.State.Read().LastSegment(cluster.AuditSegment).Last == 0 {
		r.Must(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventConverged, Deployment: "shop"}}})
	}
	bundle := r.bundle()
	if _, err := VerifyBundle(bytes.NewReader(bundle), r.options()); err != nil {
		t.Fatal(err)
	}
	records, opts := parts(t, bundle), r.options()
	rapid.Check(t, func(rt *rapid.T) {
		at := rapid.IntRange(0, len(bundle)-1).Draw(rt, "byte")
		checkFlip(t, opts, bundle, records, at, rapid.ByteRange(1, 255).Draw(rt, "mask"))
	})
}

func TestBundleCutOrExtended(t *testing.T) {
	r := newSignedRig(t)
	bundle := r.bundle()
	records, opts := parts(t, bundle), r.options()
	damaged := [][]byte{nil, append(bytes.Clone(bundle), 0), append(bytes.Clone(bundle), bundle[len(bundleMagic):]...)}
	for _, p := range records {
		damaged = append(damaged, bundle[:p.start], bundle[:p.start+3], bundle[:p.end-1])
	}
	for _, d := range damaged {
		_, err := VerifyBundle(bytes.NewReader(d), opts)
		if _, ok := errors.AsType[*VerificationError](err); !ok {
			t.Errorf("%d of %d bytes: %v", len(d), len(bundle), err)
		}
	}
}

// forge applies change to every record of a bundle, and then repairs the audit chain, the head and
// the chain hashes. It signs the result with signer, or keeps the old signature if signer is nil.
func forge(t *testing.T, bundle []byte, signer BundleSigner, change func(p bundlePart) []bundlePart) []byte {
	t.Helper()
	var out bytes.Buffer
	out.WriteString(bundleMagic)
	bw := &bundleWriter{w: &out, chain: bundleStart()}
	var audit cluster.AuditHead
	var objects uint64
	for _, original := range parts(t, bundle) {
		for _, p := range change(original) {
			body := p.body
			switch p.kind {
			case bundleAudit:
				e, err := cluster.DecodeAuditEntry(p.body)
				if err != nil {
					t.Fatal(err)
				}
				e.Number, e.Previous = audit.Number+1, audit.Hash
				encoded := e.Encode()
				e.Hash = sha256.Sum256(append([]byte("jaco audit entry v1\x00"), encoded[:len(encoded)-sha256.Size]...))
				audit = cluster.AuditHead{Number: e.Number, Hash: e.Hash}
				body = e.Encode()
			case bundleObject:
				objects++
			case bundleHead:
				head, err := decodeHeadRecord(p.body)
				if err != nil {
					t.Fatal(err)
				}
				head.Audit, head.Objects = audit, objects
				body = head.encode()
			case bundleSignature:
				if signer == nil {
					break
				}
				signature, certificate, err := signer.Sign(bundleDigest(bw.chain))
				if err != nil {
					t.Fatal(err)
				}
				body = signatureRecord{Certificate: certificate, Signature: signature}.encode()
			default:
			}
			if err := bw.record(p.kind, body); err != nil {
				t.Fatal(err)
			}
		}
	}
	return out.Bytes()
}

// keep changes nothing.
func keep(p bundlePart) []bundlePart { return []bundlePart{p} }

// changeCommands returns a change for forge that calls change on every command in the audit log.
func changeCommands(t *testing.T, change func(c cluster.Command)) func(bundlePart) []bundlePart {
	return func(p bundlePart) []bundlePart {
		if p.kind != bundleAudit {
			return keep(p)
		}
		return changeEntry(t, p, func(_ *cluster.AuditEntry, entry *cluster.Entry) { change(entry.Command) })
	}
}

// changeEntry decodes an audit record and its log entry, calls change, and encodes them again.
func changeEntry(t *testing.T, p bundlePart, change func(e *cluster.AuditEntry, entry *cluster.Entry)) []bundlePart {
	t.Helper()
	e, err := cluster.DecodeAuditEntry(p.body)
	if err != nil {
		t.Fatal(err)
	}
	entry, err := cluster.DecodeAudited(e.Received)
	if err != nil {
		t.Fatal(err)
	}
	change(&e, &entry)
	if e.Received, err = cluster.Encode(entry); err != nil {
		t.Fatal(err)
	}
	p.body = e.Encode()
	return keep(p)
}

// lastClaimTo returns a change that replaces the commit and digest of the last claim.
func lastClaimTo(t *testing.T, commit signing.Hash, digest [32]byte) func(bundlePart) []bundlePart {
	return changeCommands(t, func(c cluster.Command) {
		if a, ok := c.(*cluster.AdvanceRevision); ok && a.Claim.Number == 2 {
			a.Claim.Commit, a.Claim.Digest = commit, digest
		}
	})
}

// forgery is a test case for a bundle that was modified with forge.
type forgery struct {
	name   string
	signer BundleSigner // nil keeps the signature
	change func(bundlePart) []bundlePart
	entry  uint64
	want   string // substring of the error; "" if the bundle must verify
}

func TestForgedBundles(t *testing.T) {
	r := newSignedRig(t)
	// These commits are stored, as if they came from the git host, but never claimed.
	unsigned := r.History.Commit(r.At.Commit, clustertest.Fleet(t, "evil:1"), "no signature", nil)
	stranger := r.History.Commit(r.At.Commit, clustertest.Fleet(t, "evil:2"), "by mallory", clustertest.Key("mallory"))
	r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
	bundle := r.bundle()
	tests := append(forgedForms(), forgedEntries(t, r)...)
	for _, test := range append(tests, forgedClaims(t, r, unsigned, stranger)...) {
		t.Run(test.name, func(t *testing.T) {
			_, err := VerifyBundle(bytes.NewReader(forge(t, bundle, test.signer, test.change)), r.options())
			if test.want == "" {
				if err != nil {
					t.Error(err)
				}
				return
			}
			var failed *VerificationError
			if !errors.As(err, &failed) || !strings.Contains(err.Error(), test.want) {
				t.Fatalf("error %v, want %q", err, test.want)
			}
			if failed.Record == 0 || failed.Entry != test.entry {
				t.Errorf("record %d, entry %d, want entry %d", failed.Record, failed.Entry, test.entry)
			}
		})
	}
}

// without returns a change that omits the nth record of a kind.
func without(kind bundleKind, n int) func(bundlePart) []bundlePart {
	return func(p bundlePart) []bundlePart {
		if p.kind == kind {
			if n--; n == 0 {
				return nil
			}
		}
		return keep(p)
	}
}

// withoutAll returns a change that omits all records of a kind.
func withoutAll(kind bundleKind) func(bundlePart) []bundlePart {
	return func(p bundlePart) []bundlePart {
		if p.kind == kind {
			return nil
		}
		return keep(p)
	}
}

// forgedForms returns forgeries with missing, duplicate or unknown records.
func forgedForms() []forgery {
	return []forgery{
		{"no signature", nil, withoutAll(bundleSignature), 0, "ends before its signatures"},
		{"no head", nil, withoutAll(bundleHead), 0, "no head record to sign"},
		{"no description", nil, withoutAll(bundleMeta), 0, "exactly one cluster description"},
		{"two descriptions", nil, func(p bundlePart) []bundlePart {
			if p.kind == bundleMeta {
				return []bundlePart{p, p}
			}
			return keep(p)
		}, 0, "exactly one cluster description"},
		{"a record of a newer kind", nil, func(p bundlePart) []bundlePart {
			if p.kind == bundleHead {
				return []bundlePart{p, {kind: 9}}
			}
			return keep(p)
		}, 0, "unknown record kind"},
	}
}

// forgedEntries returns forgeries with a modified history. They keep the old signature, or are
// signed by another cluster's node, a node that never joined, or a dishonest member.
func forgedEntries(t *testing.T, r *signedRig) []forgery {
	other := newAuthority(t, "other").node(t, "node-1")
	outcome := func(p bundlePart) []bundlePart {
		if p.entry == 3 {
			e, err := cluster.DecodeAuditEntry(p.body)
			if err != nil {
				t.Fatal(err)
			}
			e.Outcome = "invalid: never happened"
			p.body = e.Encode()
		}
		return keep(p)
	}
	return []forgery{
		{"nothing changed, signed again", r.signer, keep, 0, ""},
		{"an outcome, signature kept", nil, outcome, 0, "signature by node node-1 is invalid"},
		{"an entry left out, signature kept", nil, without(bundleAudit, 3), 0, "signature by node node-1"},
		{"an outcome, by another cluster's node", other, outcome, 0, "not issued by this cluster's CA"},
		{"by a key that never joined", r.ca.node(t, "node-9"), keep, 0, "belongs to no node"},
		{"another anchor, by a member", r.signer, changeCommands(t, func(c cluster.Command) {
			if init, ok := c.(*cluster.InitCluster); ok {
				init.Meta.Anchor = signing.Hash{1}
			}
		}), 0, "does not match its audit log"},
		{"another branch, by a member", r.signer, changeCommands(t, func(c cluster.Command) {
			if init, ok := c.(*cluster.InitCluster); ok {
				init.Meta.Repo.Branch = "staging"
			}
		}), 0, "does not match its audit log"},
		{"initialized twice, by a member", r.signer, func(p bundlePart) []bundlePart {
			if p.entry == 1 {
				return []bundlePart{p, p}
			}
			return keep(p)
		}, 2, "initialized twice"},
		{"an index that goes back, by a member", r.signer, func(p bundlePart) []bundlePart {
			if p.entry == 3 {
				e, err := cluster.DecodeAuditEntry(p.body)
				if err != nil {
					t.Fatal(err)
				}
				e.Index = 1
				p.body = e.Encode()
			}
			return keep(p)
		}, 3, "is not greater than"},
		{"no initialization, by a member", r.signer, without(bundleAudit, 1), 0, "no node"},
		{"an object changed, by a member", r.signer, func(p bundlePart) []bundlePart {
			if p.kind == bundleObject {
				p.body = append(bytes.Clone(p.body), ' ')
			}
			return keep(p)
		}, 0, "the bytes are those of"},
	}
}

// forgedClaims returns forgeries in which a member modified the claims and signed the result.
func forgedClaims(t *testing.T, r *signedRig, unsigned, stranger signing.Hash) []forgery {
	last, _ := r.State.Read().LastClaim()
	first, _ := r.State.Read().Claim(1)
	at := last.Index // in this rig, audit entry numbers equal raft indexes
	return []forgery{
		{"a claim of an unsigned commit", r.signer, lastClaimTo(t, unsigned, last.Digest), at, "unsigned"},
		{"a claim of a stranger's commit", r.signer, lastClaimTo(t, stranger, last.Digest), at, "unknown-signer"},
		{"a claim of no stored commit", r.signer, lastClaimTo(t, signing.Hash{7}, last.Digest), at, "not found"},
		{"a claim with another digest", r.signer, lastClaimTo(t, last.Commit, [32]byte{1}), at, "have the digest"},
		{"a claim of an old commit", r.signer, lastClaimTo(t, r.State.Read().Meta().Anchor, last.Digest), at, "rewritten"},
		{"another digest", r.signer, lastClaimTo(t, last.Commit, [32]byte{1}), at, "digest"},
		{"the first claim left out", r.signer, without(bundleAudit, int(first.Index)), at - 1, "expected claim 1"},
		{"no objects", r.signer, withoutAll(bundleObject), first.Index, "not found"},
	}
}

func TestBundleAgainstOtherRoots(t *testing.T) {
	r := newSignedRig(t)
	other, hash := signing.Hash{1}, [32]byte{1}
	for want, opts := range map[string]BundleOptions{
		"expected " + other.String():     {Anchor: &other},
		fmt.Sprintf("expected %x", hash): {CAHash: &hash},
	} {
		_, err := VerifyBundle(bytes.NewReader(r.bundle()), opts)
		var failed *VerificationError
		if !errors.As(err, &failed) || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}

var errFull = errors.New("no space left on device")

type failingWriter struct{}

func (failingWriter) Write([]byte) (int, error) { return 0, errFull }

func TestWriteBundleErrors(t *testing.T) {
	r := newSignedRig(t)
	if err := WriteBundle(failingWriter{}, r.State.Read(), r.signer); !errors.Is(err, errFull) {
		t.Errorf("a full disk: %v", err)
	}
	if err := WriteBundle(&bytes.Buffer{}, clustertest.NewRig(t).State.Read(), r.signer); !errors.Is(err, cluster.ErrNotFound) {
		t.Errorf("no cluster: %v", err)
	}
	if err := r.Objects.Delete([]signing.Hash{r.At.Commit}); err != nil {
		t.Fatal(err)
	}
	if err := WriteBundle(&bytes.Buffer{}, r.State.Read(), r.signer); !errors.Is(err, signing.ErrNotFound) {
		t.Errorf("lost objects: %v", err)
	}
}

func TestVerifyBundleReportsReadErrors(t *testing.T) {
	bundle := newSignedRig(t).bundle()
	for _, cut := range []int{5, len(bundleMagic) + 2, len(bundle) / 2} {
		_, err := VerifyBundle(io.MultiReader(bytes.NewReader(bundle[:cut]), iotest.ErrReader(errFull)), BundleOptions{})
		var failed *VerificationError
		if !errors.Is(err, errFull) || errors.As(err, &failed) {
			t.Errorf("after %d bytes: %v", cut, err)
		}
	}
}
