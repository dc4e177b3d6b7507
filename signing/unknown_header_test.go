package signing

import (
	"bytes"
	"strings"
	"testing"
)

// withHeader returns a copy of a signed commit with another header, and a valid signature that covers the header.
func (b *branch) withHeader(id Hash, by, header string) Hash {
	c, err := ReadCommit(b, id)
	if err != nil {
		b.t.Fatal(err)
	}
	payload := bytes.Replace(c.Payload, []byte("\n\n"), []byte("\n"+header+"\n\n"), 1)
	signature := strings.ReplaceAll(strings.TrimSuffix(string(b.sign(by, payload)), "\n"), "\n", "\n ")
	copied := b.put(CommitObject, bytes.Replace(payload, []byte("\n\n"), []byte("\ngpgsig "+signature+"\n\n"), 1))
	b.files[copied] = b.files[id]
	return copied
}

// TestUnknownHeader merges a pull request from GitButler. The same history stays refused under older rules.
func TestUnknownHeader(t *testing.T) {
	b := newBranch(t, waitLine)
	base := b.tip
	side := b.withHeader(
		b.commit("alice", "Change blog", edits{blogFile: "2"}, base),
		"alice",
		"gitbutler-headers-version 2",
	)
	b.mergeIn("hub", base, side, nil)
	b.add("alice", edits{vaultFile: "2"})

	b.rules = RulesRelease7
	refusal := b.sync().Refusal
	if refusal == nil || refusal.Reason != ReasonMalformed ||
		!strings.Contains(refusal.Detail, `unexpected header "gitbutler-headers-version"`) {
		t.Fatalf("older rules: %+v", refusal)
	}

	b.rules = RulesRelease8
	b.want("vault=2 blog=1 blog?")
	b.approve("bob", "blog", b.tip)
	b.want("blog=2")
}

func TestUnknownHeaderIsAdmittedWithoutReanchor(t *testing.T) {
	b := newBranch(t)
	b.rules = RulesRelease8
	b.tip = b.withHeader(b.add("alice", edits{blogFile: "2"}), "alice", "predecessor 1234")
	refusal := b.sync().Refusal
	if refusal == nil || refusal.Reason != ReasonUnsigned ||
		!strings.Contains(refusal.Detail, `unknown header "predecessor"`) {
		t.Fatalf("got %+v", refusal)
	}
	b.add("alice", nil, "Admit-Unsigned: true")
	b.want("blog=1 blog?")
}
