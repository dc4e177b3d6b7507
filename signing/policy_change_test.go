package signing

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestMistakeInPolicyIsFixedByNextCommit(t *testing.T) {
	for name, mistake := range map[string]func(b *branch) edits{
		"forgotten version": func(b *branch) edits { return edits{trustFile: b.policy(1) + "# note\n"} },
		"unknown field":     func(b *branch) edits { return edits{trustFile: b.policy(2) + "imagez: pinned\n"} },
		"syntax":            func(b *branch) edits { return edits{trustFile: b.policy(2) + "images: [\n"} },
		"hidden line":       func(b *branch) edits { return edits{trustFile: b.policy(2) + "# note\rmerges_approve: true\n"} },
		"symlink":           func(b *branch) edits { return edits{trustFile: b.policy(2), "keys/x": symlink} },
	} {
		t.Run(name, func(t *testing.T) {
			b := newBranch(t)
			b.add("alice", mistake(b))
			b.add("carol", edits{blogFile: "2"})
			b.want("blog=2 v1 trust?")
			if p := b.last.Pending[0]; !p.Invalid || !strings.Contains(p.Reason, "version 1 stays in force") {
				t.Errorf("pending %+v", p)
			}
			b.add("alice", edits{trustFile: b.policy(3), "keys/x": gone})
			b.want("v1 trust?")
			b.wantReason("1 of 2 under the current trust.yaml")
			b.approve("bob", "trust", b.tip)
			b.want("v3")
			if b.at.Policy != nil || len(b.last.Policies) != 1 {
				t.Errorf("policy %+v, and %d took effect", b.at.Policy, len(b.last.Policies))
			}
		})
	}
}

func TestPolicyNeedsRootSignersForEveryChange(t *testing.T) {
	for name, first := range map[string]func(b *branch){
		"unsigned":    func(b *branch) { b.add("", edits{trustFile: b.policy(2)}) },
		"forge":       func(b *branch) { b.add("hub", edits{trustFile: b.policy(2)}) },
		"not root":    func(b *branch) { b.add("carol", edits{trustFile: b.policy(2)}) },
		"other files": func(b *branch) { b.add("alice", edits{trustFile: b.policy(2), "README": "2"}) },
		"merged": func(b *branch) {
			b.mergeIn("alice", b.tip, b.commit("alice", "Side", edits{trustFile: b.policy(2)}, b.tip), nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBranch(t, waitLine)
			first(b)
			b.add("alice", edits{trustFile: b.policy(2) + "# note\n"})
			b.approve("bob", "trust", b.tip)
			b.approve("alice", "all", b.tip)
			b.want("v1 trust?")
			b.wantReason("can still sign: alice")
			b.add("alice", nil, "Approves: "+b.tip.String()+" trust")
			b.want("v2")
		})
	}
}

func TestNewRootSignersMustSign(t *testing.T) {
	b := newBranch(t)
	next := strings.Replace(b.rootText(2, 1, "dave"), "signers:\n", fmt.Sprintf("signers:\n  dave: {keys: [%q]}\n", b.public("dave")), 1)
	b.add("carol", edits{trustFile: next})
	b.approve("dave", "trust", b.tip)
	if b.want("v1 trust?"); len(b.last.Tags) > 0 {
		t.Error("a key that only the unapproved policy lists has caused a claim")
	}
	b.tags = nil
	b.approve("alice", "trust", b.tip)
	b.approve("bob", "trust", b.tip)
	b.want("v1 trust?")
	b.wantReason("can still sign: dave")
	b.approve("dave", "trust", b.tip)
	b.want("v2")
}

func TestReplacedRootKeyMustSignToo(t *testing.T) {
	b := newBranch(t)
	b.add("alice", edits{trustFile: strings.Replace(b.policy(2), b.public("alice"), b.public("alice-new"), 1)})
	b.approve("bob", "trust", b.tip)
	b.want("v1 trust?")
	b.wantReason("alice must sign with both the old and the new key")
	b.approve("alice-new", "trust", b.tip)
	b.want("v2")
}

func TestKeyThatIsBeingRevokedCannotDeploy(t *testing.T) {
	withoutCarol := func(b *branch, version int) string {
		return strings.Replace(b.policy(version), "  carol:", "  # carol:", 1)
	}
	revoked := func(b *branch) string { return fmt.Sprintf("revoked: [{key: %q}]\n", b.fingerprint("carol")) }
	for name, attempt := range map[string]func(b *branch) string{
		"awaits a second signature": func(b *branch) string { return b.policy(2) + revoked(b) },
		"forgotten version":         func(b *branch) string { return withoutCarol(b, 1) },
		"misspelt field":            func(b *branch) string { return b.policy(2) + "un" + revoked(b) },
		"removed, bad syntax":       func(b *branch) string { return withoutCarol(b, 2) + "[" },
		"expired, bad syntax": func(b *branch) string {
			return strings.Replace(b.policy(2), "  carol: {", "  carol: {valid_until: 2020-01-01 ", 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBranch(t)
			b.add("carol", edits{shopFile: "stolen"})
			b.add("alice", edits{trustFile: attempt(b)})
			b.approve("bob", "shop", b.tip)
			b.add("carol", edits{trustFile: b.policy(1)})
			b.add("carol", edits{blogFile: "stolen"}, "Rollback-Floor: true")
			b.approve("carol", "all", b.tip)
			b.add("alice", edits{vaultFile: "2"})
			b.want("shop=1 blog=1 vault=2 blog? shop? trust?")
			if !strings.Contains(b.last.Pending[2].Reason, b.fingerprint("carol")+" of carol") || b.last.Pending[2].Command != "" {
				t.Errorf("pending %+v", b.last.Pending[2])
			}
			if slices.ContainsFunc(b.last.Commits, func(c SignedCommit) bool { return c.RollbackFloor }) {
				t.Error("a suspended key's trailer counts")
			}
			b.add("alice", edits{trustFile: withoutCarol(b, 2)})
			b.approve("bob", "trust", b.tip)
			b.want("shop=1 blog=1 v2 blog? shop?")
		})
	}
}

func TestSuspensionEndsWithRootSignersRevert(t *testing.T) {
	b := newBranch(t)
	b.add("alice", edits{trustFile: strings.Replace(b.policy(2), "  carol:", "  # carol:", 1)})
	b.add("carol", edits{blogFile: "2"})
	b.want("blog=1 blog? trust?")
	b.add("bob", edits{trustFile: b.policy(1)})
	b.want("blog=2 v1")
}

func TestOnlyRootSignersSuspendKeys(t *testing.T) {
	b := newBranch(t, waitLine)
	b.add("", edits{trustFile: gone})
	b.add("ci", edits{trustFile: "version: 2"})
	b.add("carol", edits{blogFile: "2"})
	b.want("blog=2 trust?")
}

func TestRootSignerSuspendsOnlyWhatTheirCommitDrops(t *testing.T) {
	withoutCarol := func(b *branch) string { return strings.Replace(b.policy(2), "  carol:", "  # carol:", 1) }
	b := newBranch(t, waitLine)
	b.add("", edits{trustFile: withoutCarol(b)})
	b.add("alice", edits{trustFile: withoutCarol(b) + "merges_approve: true\n"})
	b.add("carol", edits{blogFile: "2"})
	b.want("blog=2 trust?")

	b = newBranch(t, waitLine)
	b.add("carol", edits{trustFile: "{"})
	b.add("alice", edits{trustFile: b.policy(2) + fmt.Sprintf("revoked: [{key: %q}]\n", b.fingerprint("carol"))})
	b.add("carol", edits{blogFile: "2"})
	b.want("blog=1 blog? trust?")
}

func TestRenamedEntryDoesNotAvoidSuspension(t *testing.T) {
	for _, field := range []string{"valid_until: 2001-01-01", "unknown: 1"} {
		b := newBranch(t, waitLine)
		b.add("carol", edits{trustFile: strings.Replace(b.policy(1), "  carol: {", "  laptop: {"+field+", ", 1)})
		b.add("alice", edits{trustFile: strings.Replace(b.policy(2), "  carol:", "  # carol:", 1)})
		if !slices.Contains(b.sync().Position.Policy.Suspended, b.fingerprint("carol")) {
			t.Errorf("with %q, the key is not suspended", field)
		}
	}
}

func TestStolenRootKeyCanBeRevoked(t *testing.T) {
	b := newBranch(t)
	b.add("alice", edits{trustFile: b.rootText(2, 2, "alice", "bob", "carol")})
	b.approve("bob", "trust", b.tip)
	revocation := b.rootText(3, 2, "alice", "bob") + fmt.Sprintf("revoked: [{key: %q}]\n", b.fingerprint("carol"))
	b.add("alice", edits{trustFile: revocation})
	b.add("carol", edits{trustFile: "{"})
	b.want("v2 trust?")
	if slices.Contains(b.at.Policy.Suspended, b.fingerprint("ci")) {
		t.Error("a suspended key has suspended a key that is no root key")
	}
	b.add("alice", edits{trustFile: revocation + "# again\n"})
	b.approve("alice", "trust", b.tip)
	b.approve("bob", "trust", b.tip)
	b.add("carol", edits{trustFile: "{{"})
	if v := b.sync(); len(v.Policies) != 1 || v.Refusal == nil || v.Refusal.Reason != ReasonRevoked {
		t.Errorf("the thief's next commit has stopped the revocation:\n%s", b.show(v))
	}
}

func TestRootSignerCannotLockOutTheOthers(t *testing.T) {
	b := newBranch(t)
	b.add("alice", edits{trustFile: b.rootText(2, 2, "alice", "bob", "carol")})
	b.approve("bob", "trust", b.tip)
	b.want("v2")
	b.add("carol", edits{trustFile: gone})
	b.add("alice", edits{trustFile: b.rootText(3, 2, "alice", "bob")})
	b.approve("alice", "trust", b.tip)
	b.approve("bob", "trust", b.tip)
	b.want("v3")
}

func TestSuspendedRootKeyCannotReplacePolicy(t *testing.T) {
	b := newBranch(t)
	b.add("alice", edits{trustFile: b.rootText(2, 1, "alice", "bob")})
	b.approve("bob", "trust", b.tip)
	b.add("alice", edits{trustFile: b.rootText(2, 1, "alice") + fmt.Sprintf("revoked: [{key: %q}]\n", b.fingerprint("bob"))})
	b.approve("bob", "trust", b.add("bob", edits{trustFile: b.rootText(3, 1, "bob")}))
	b.want("v2 trust?")
}

func TestReviewComparesWithPolicyInForce(t *testing.T) {
	b := newBranch(t)
	b.add("alice", edits{trustFile: b.policy(1) + "# forgot the version\n"})
	b.want("trust?")
	review := func(change edits) *Review {
		files := b.files[b.commit("", "Draft", change, b.tip)]
		trust, err := b.at.Trust(b)
		if err != nil {
			t.Fatal(err)
		}
		r, err := trust.ReviewAt(b, b.tree(b.files[b.tip]), b.tree(files), b.at, changeOptions(nil))
		if err != nil || len(r.Refused) > 0 {
			t.Fatalf("review of %v: %+v, %v", change, r, err)
		}
		return r
	}
	for unit, change := range map[string]edits{"blog": {blogFile: "2"}, TrustUnit: {trustFile: b.policy(2)}} {
		if units := review(change).Units; len(units) != 1 || units[0].Unit != unit {
			t.Errorf("units %+v, want only %s", units, unit)
		}
	}
	if units := review(edits{trustFile: b.policy(1)}).Units; len(units) > 0 {
		t.Errorf("a revert needs approvals: %+v", units)
	}
}
