package signing

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// refusalCase builds a bad commit on top of a good commit. It returns the bad commit and the
// mainline commit that brings it in.
type refusalCase struct {
	name   string
	reason Reason
	detail string
	build  func(r *testRepo, good Hash) (bad, chain Hash)
}

// onMainline adapts a builder whose bad commit is itself on the mainline.
func onMainline(build func(r *testRepo, good Hash) Hash) func(*testRepo, Hash) (Hash, Hash) {
	return func(r *testRepo, good Hash) (Hash, Hash) {
		bad := build(r, good)
		return bad, bad
	}
}

// by returns a builder for a commit with the given signer and edits.
func by(signer string, change edits) func(*testRepo, Hash) (Hash, Hash) {
	return onMainline(func(r *testRepo, good Hash) Hash { return r.commit(signer, "Bad", change, good) })
}

// shop is an edit of the shop deployment.
func shop(content string) edits { return edits{"deployments/shop/compose.yaml": content} }

func signatureCases() []refusalCase {
	return []refusalCase{
		{"unsigned", ReasonUnsigned, "no signature", by("", shop("2"))},
		{"unsigned outside deployments", ReasonUnsigned, "no signature", by("", edits{"README.md": "2"})},
		{"unknown signer", ReasonUnknownSigner, "is not listed in trust.yaml", by("mallory", shop("2"))},
		{"revoked key", ReasonRevoked, "carol is revoked: laptop lost", by("carol-laptop", edits{"README.md": "2"})},
		{"expired signer", ReasonExpired, "signer dave expired at 2026-11-23T00:00:00Z", by("dave", edits{"README.md": "2"})},
		{"changed message", ReasonBadSignature, "bad signature", onMainline(func(r *testRepo, good Hash) Hash {
			id := r.commit("bob", "Bad", shop("2"), good)
			data := bytes.Replace(r.objects[id].Data, []byte("Bad"), []byte("Bed"), 1)
			return r.put(CommitObject, data)
		})},
		{"unsigned side commit", ReasonUnsigned, "no signature", func(r *testRepo, good Hash) (Hash, Hash) {
			bad := r.commit("", "Bad", edits{"notes.md": "1"}, good)
			side := r.commit("bob", "Good", shop("2"), bad)
			return bad, r.merge("bob", "Merge", nil, good, good, side)
		}},
		{"unsigned side commit of a merged side", ReasonUnsigned, "no signature", func(r *testRepo, good Hash) (Hash, Hash) {
			bad := r.commit("", "Bad", edits{"notes.md": "1"}, good)
			side := r.merge("bob", "Inner", nil, good, r.commit("bob", "Good", shop("2"), good), bad)
			return bad, r.merge("bob", "Merge", nil, good, good, side)
		}},
		{"unsigned merge", ReasonUnsigned, "no signature", onMainline(func(r *testRepo, good Hash) Hash {
			return r.merge("", "Merge", nil, good, good, r.commit("bob", "Good", shop("2"), good))
		})},
	}
}

func objectCases() []refusalCase {
	raw := func(change func(data []byte) []byte) func(*testRepo, Hash) (Hash, Hash) {
		return onMainline(func(r *testRepo, good Hash) Hash {
			return r.put(CommitObject, change(r.objects[r.commit("bob", "Bad", shop("2"), good)].Data))
		})
	}
	withTree := func(entries func(r *testRepo) []TreeEntry) func(*testRepo, Hash) (Hash, Hash) {
		return onMainline(func(r *testRepo, good Hash) Hash {
			return r.commitTree("bob", r.put(TreeObject, encodeTree(entries(r))), good)
		})
	}
	return []refusalCase{
		{"unknown header", ReasonMalformed, "unexpected header", raw(func(data []byte) []byte {
			return bytes.Replace(data, []byte("\ngpgsig "), []byte("\nnote x\ngpgsig "), 1)
		})},
		{"parent zero", ReasonMalformed, "the object id is all zeros", raw(func(data []byte) []byte {
			return bytes.Replace(data, []byte("\nauthor "), []byte("\nparent "+strings.Repeat("0", 40)+"\nauthor "), 1)
		})},
		{"unsorted tree", ReasonMalformed, "out of order", withTree(func(r *testRepo) []TreeEntry {
			blob := r.put(BlobObject, []byte("x"))
			return []TreeEntry{{Mode: ModeFile, Name: "b", ID: blob}, {Mode: ModeFile, Name: "a", ID: blob}}
		})},
		{"tampered tree", ReasonTampered, "does not match its id", onMainline(func(r *testRepo, good Hash) Hash {
			bad := r.commit("bob", "Bad", shop("2"), good)
			c, _ := ReadCommit(r, bad)
			r.objects[c.Tree] = Object{Type: TreeObject, Data: nil}
			return bad
		})},
	}
}

// commitTree is like commit, but takes an arbitrary tree.
func (r *testRepo) commitTree(by string, tree Hash, parents ...Hash) Hash {
	r.clock++
	c, err := ReadCommit(r, r.commit("", "Any", nil, parents...))
	if err != nil {
		r.tb.Fatal(err)
	}
	c.Tree = tree
	c.Signature = r.sign(by, encodeCommit(c))
	return r.put(CommitObject, encodeCommit(c))
}

func trustCases() []refusalCase {
	trust := func(signer string, change func(r *testRepo) edits) func(*testRepo, Hash) (Hash, Hash) {
		return onMainline(func(r *testRepo, good Hash) Hash { return r.commit(signer, "Bad", change(r), good) })
	}
	edited := func(signer, old, new string) func(*testRepo, Hash) (Hash, Hash) {
		return trust(signer, func(r *testRepo) edits {
			text := r.trustText(2, carolRevoked(r))
			changed := strings.Replace(text, old, new, 1)
			if changed == text {
				r.tb.Fatalf("%q is not in the policy", old)
			}
			return edits{"trust.yaml": changed}
		})
	}
	next := func(r *testRepo) edits { return edits{"trust.yaml": r.trustText(2, carolRevoked(r))} }
	return []refusalCase{
		{"by no root", ReasonTrust, "bob is not a root signer: only alice may change trust.yaml and keys/", trust("bob", next)},
		{"key file by no root", ReasonTrust, "bob is not a root signer", by("bob", edits{"keys/bob.pub": "x"})},
		{"same version", ReasonTrust, "version is 1, expected 2", edited("alice", "version: 2", "version: 1 # again")},
		{"version jumps", ReasonTrust, "version is 3, expected 2", edited("alice", "version: 2", "version: 3")},
		{"key file without a new version", ReasonTrust, "version is 1, expected 2", by("alice", edits{"keys/note.txt": "x"})},
		{"not parsable", ReasonTrust, "trust.yaml:2: unknown field", edited("alice", "root:", "roots: {}\nroot:")},
		{"not supported", ReasonTrust, "trust.yaml:2: root: threshold 2 exceeds the number of root signers (1)", edited("alice", "signers: [alice]", "signers: [alice], threshold: 2")},
		{"removed", ReasonTrust, "trust.yaml", by("alice", edits{"trust.yaml": gone})},
		{"symlink", ReasonTrust, "trust.yaml", by("alice", edits{"trust.yaml": symlink})},
		{"key file removed", ReasonTrust, "trust.yaml:5: key file keys/bob.pub", trust("alice", func(r *testRepo) edits {
			change := next(r)
			change["keys/bob.pub"] = gone
			return change
		})},
		{"revokes root's key", ReasonTrust, "would lock out the root signers", trust("alice", func(r *testRepo) edits {
			return edits{"trust.yaml": r.trustText(2, "revoked:", fmt.Sprintf("  - {key: %q}", r.fingerprint("alice")))}
		})},
		{"ends root's time", ReasonTrust, "would lock out the root signers", trust("alice", func(r *testRepo) edits {
			key := fmt.Sprintf("alice: {keys: [%q]", r.public("alice"))
			return edits{"trust.yaml": strings.Replace(r.trustText(2), key, key+", valid_until: 2026-11-22", 1)}
		})},
		{"with a deployment", ReasonTrust, `both the trust policy and "deployments"`, trust("alice", func(r *testRepo) edits {
			change := next(r)
			change["deployments/blog/compose.yaml"] = "2"
			return change
		})},
		{"with another file", ReasonTrust, `both the trust policy and "README.md"`, trust("alice", func(r *testRepo) edits {
			change := next(r)
			change["README.md"] = "2"
			return change
		})},
		{"on a side branch", ReasonTrust, "changed on a side branch", func(r *testRepo, good Hash) (Hash, Hash) {
			bad := r.commit("alice", "Bad", next(r), good)
			return bad, r.merge("alice", "Merge", nil, good, good, bad)
		}},
		{"by a merge", ReasonTrust, "the merge commit itself changes trust.yaml", onMainline(func(r *testRepo, good Hash) Hash {
			side := r.commit("alice", "Side", edits{"README.md": "2"}, good)
			return r.merge("alice", "Merge", next(r), good, good, side)
		})},
	}
}

func historyCases() []refusalCase {
	return []refusalCase{
		{"too many commits in one merge", ReasonTooLarge, "the merge adds 8 commits, the limit is 7", onMainline(func(r *testRepo, good Hash) Hash {
			side := good
			for i := range 8 {
				side = r.commit("bob", fmt.Sprint("Side ", i), shop(fmt.Sprint(i)), side)
			}
			return r.merge("bob", "Merge", nil, good, good, side)
		})},
	}
}

func carolRevoked(r *testRepo) string {
	return fmt.Sprintf("revoked:\n  - {key: %q, since: 2026-10-01T00:00:00Z, compromised: true, reason: laptop lost}", r.fingerprint("carol-laptop"))
}

// TestRefusals puts each kind of bad commit between good commits. The commits before it must be
// accepted, the refusal must name it, and the commits after it must have no effect.
func TestRefusals(t *testing.T) {
	useRules(t, RulesWholeFile)
	var cases []refusalCase
	cases = append(cases, signatureCases()...)
	cases = append(cases, objectCases()...)
	cases = append(cases, trustCases()...)
	cases = append(cases, historyCases()...)
	for _, c := range cases {
		t.Run(string(c.reason)+" "+c.name, func(t *testing.T) {
			r, from := started(t, carolRevoked(newTestRepo(t)))
			good := r.commit("bob", "Good", edits{"deployments/shop/.env": "1"}, from.Commit)
			want := r.verify(from, good)
			if want.Refusal != nil || want.Position.Commit != good {
				t.Fatalf("the good commit was refused: %+v", want.Refusal)
			}
			bad, chain := c.build(r, good)
			for _, tip := range []Hash{chain, r.commitTree("bob", r.tree(edits{"after": "1"}), chain)} {
				got := r.verify(from, tip)
				if got.Refusal == nil {
					t.Fatalf("accepted up to %s", got.Position.Commit)
				}
				if got.Refusal.Reason != c.reason || got.Refusal.Commit != bad || got.Refusal.Chain != chain {
					t.Errorf("refusal %+v, want %s of %s by %s", got.Refusal, c.reason, bad, chain)
				}
				if !strings.Contains(got.Refusal.Detail, c.detail) {
					t.Errorf("detail %q, want %q in it", got.Refusal.Detail, c.detail)
				}
				if got.Refusal.Advice == "" || strings.Contains(got.Refusal.Advice, "%!") {
					t.Errorf("advice %q", got.Refusal.Advice)
				}
				got.Refusal = nil
				if diff := cmp.Diff(want, got); diff != "" {
					t.Errorf("the rest of the verdict is not that of the good commit (-want +got):\n%s", diff)
				}
			}
			if got := r.verify(want.Position, chain); got.Refusal == nil || len(got.Commits) != 0 ||
				!cmp.Equal(got.Position, want.Position) {
				t.Errorf("judged from the good commit: %+v", got)
			}
		})
	}
}

// TestDetachedTips checks that nothing is accepted from a tip that does not descend from the
// accepted commit.
func TestDetachedTips(t *testing.T) {
	cases := []struct {
		name   string
		reason Reason
		build  func(r *testRepo, anchor, accepted Hash) (bad, tip Hash)
	}{
		{"an older commit", ReasonRewritten, func(r *testRepo, anchor, accepted Hash) (Hash, Hash) {
			return anchor, anchor
		}},
		{"a sibling", ReasonRewritten, func(r *testRepo, anchor, accepted Hash) (Hash, Hash) {
			tip := r.commit("bob", "Other", shop("2"), anchor)
			return tip, tip
		}},
		{"another root", ReasonRewritten, func(r *testRepo, anchor, accepted Hash) (Hash, Hash) {
			tip := r.commit("bob", "Other", shop("2"))
			return tip, tip
		}},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			r, from := started(t)
			accepted, _ := ReadCommit(r, from.Commit)
			bad, tip := c.build(r, accepted.Parents[0], from.Commit)
			v := r.verify(from, tip)
			if v.Refusal == nil || v.Refusal.Reason != c.reason || v.Refusal.Commit != bad || v.Refusal.Chain != bad {
				t.Fatalf("refusal %+v, want %s of %s", v.Refusal, c.reason, bad)
			}
			if !strings.Contains(v.Refusal.Advice, from.Commit.String()) {
				t.Errorf("advice %q does not name the accepted commit", v.Refusal.Advice)
			}
			if !cmp.Equal(v.Position, from) || len(v.Commits) != 0 || len(v.Approved) != 0 {
				t.Errorf("something was accepted: %+v", v)
			}
		})
	}
}

// TestTamperedCommit uses a mainline commit whose data does not match its id. Its parents cannot be
// trusted, so not even the commits before it are accepted.
func TestTamperedCommit(t *testing.T) {
	r, from := started(t)
	good := r.commit("bob", "Good", shop("2"), from.Commit)
	bad := r.commit("bob", "Bad", shop("3"), good)
	r.objects[bad] = r.objects[good]
	v := r.verify(from, r.commit("bob", "After", shop("4"), bad))
	if v.Refusal == nil || v.Refusal.Reason != ReasonTampered || v.Refusal.Commit != bad || v.Refusal.Chain != bad {
		t.Errorf("refusal %+v, want one of %s", v.Refusal, bad)
	}
	if !cmp.Equal(v.Position, from) {
		t.Errorf("moved to %+v", v.Position)
	}
}

// TestMissingEvidence removes each object that verification reads, one at a time, and expects an
// error each time.
func TestMissingEvidence(t *testing.T) {
	r, from := started(t)
	side := r.commit("bob", "Side", shop("2"), from.Commit)
	main := r.commit("alice", "Main", edits{"deployments/blog/compose.yaml": "2"}, from.Commit)
	merge := r.merge("alice", "Merge", nil, from.Commit, main, side)
	tip := r.commit("alice", "Policy", edits{"trust.yaml": r.trustText(2)}, merge)

	recorder := NewRecorder(r)
	want, err := Verify(recorder, from, tip, r.optionsWith())
	if err != nil || want.Refusal != nil {
		t.Fatal(err, want.Refusal)
	}
	evidence := fixtureSource{}
	for _, id := range recorder.IDs() {
		evidence[id] = r.objects[id]
	}
	got, err := Verify(evidence, from, tip, r.optionsWith())
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("verdict from the evidence alone (-want +got):\n%s", diff)
	}
	for _, id := range recorder.IDs() {
		kept := evidence[id]
		delete(evidence, id)
		if v, err := Verify(evidence, from, tip, r.optionsWith()); !errors.Is(err, ErrNotFound) || v != nil {
			t.Errorf("without %s %s: verdict %+v, error %v", kept.Type, id, v, err)
		}
		evidence[id] = kept
	}
	for _, read := range recorder.Reads() {
		if o := r.objects[read.ID]; read.Type != o.Type || read.Size != len(o.Data) {
			t.Errorf("recorded %+v, is a %s of %d bytes", read, o.Type, len(o.Data))
		}
		if string(r.objects[read.ID].Data) == "fleet" {
			t.Error("a file outside the surface was read")
		}
	}
}

// TestNothingNew verifies a position against its own commit.
func TestNothingNew(t *testing.T) {
	r, from := started(t)
	v := r.verify(from, from.Commit)
	if diff := cmp.Diff(&Verdict{Position: from}, v); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// TestSubjects checks that subjects are sanitized and truncated.
func TestSubjects(t *testing.T) {
	r, from := started(t)
	for subject, want := range map[string]string{
		"Plain":                   "Plain",
		"Bell \a and \x1b[31mred": "Bell  and [31mred",
		"Latin \xe9":              "Latin \uFFFD",
		strings.Repeat("ü", 150):  strings.Repeat("ü", 100) + "…",
	} {
		v := r.verify(from, r.commit("bob", subject, nil, from.Commit))
		if len(v.Commits) != 1 || v.Commits[0].Subject != want {
			t.Errorf("%q: %+v, want %q", subject, v.Commits, want)
		}
	}
}

// TestNoTime checks that Options.Now is required. With a zero time, no key would ever expire.
func TestNoTime(t *testing.T) {
	r, from := started(t)
	if v, err := Verify(r, from, from.Commit, Options{}); err == nil {
		t.Errorf("judged without a time: %+v", v)
	}
}

// TestBrokenPosition checks that a corrupt accepted commit is an error and not a verdict.
func TestBrokenPosition(t *testing.T) {
	r, from := started(t)
	tip := r.commit("bob", "Next", shop("2"), from.Commit)
	c, _ := ReadCommit(r, from.Commit)
	r.objects[c.Tree] = Object{Type: TreeObject}
	if v, err := Verify(r, from, tip, r.optionsWith()); err == nil || v != nil {
		t.Errorf("verdict %+v, error %v", v, err)
	}
}
