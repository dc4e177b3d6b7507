package signing

import (
	"fmt"
	"testing"
)

// withdraw adds a tag that withdraws an approval of a commit.
func (b *branch) withdraw(by, approval string, commit Hash) {
	name := fmt.Sprintf("approve/%s/%d", WithdrawalScope, len(b.tags))
	b.tags = append(b.tags, b.tag(by, name, commit, "Withdraw\n\n"+WithdrawsTrailer+": "+approval))
}

// openRelease returns a branch, a commit of shop that bob has signed and tagged apart from it, and the tag's name.
func openRelease(t *testing.T) (b *branch, head Hash, tag string) {
	b = newCombining(t, waitLine)
	head = b.commit("bob", "Release", edits{shopFile: lines("Abcdefg")}, b.tip)
	tag = fmt.Sprintf("approve/shop/%d", len(b.tags))
	b.review("bob", "shop", b.tip, head)
	return b, head, tag
}

func TestWithdrawnTagDoesNotCount(t *testing.T) {
	b, head, tag := openRelease(t)
	b.withdraw("bob", tag, head)
	if v := b.sync(); len(v.Tags) != 1 {
		t.Fatalf("the claim lists the tags %v, want the withdrawal", v.Tags)
	}
	if v := b.sync(); len(v.Tags) != 0 {
		t.Fatalf("a second claim lists the tags %v", v.Tags)
	}
	b.tags = b.tags[:len(b.tags)-1] // the position outlasts the tag
	b.add("alice", edits{shopFile: lines("Abcdefg")})
	b.wantLines("shop", "abcdefg", true)
	b.wantIgnored("bob:withdrawn")

	b.review("bob", "shop", b.at.Units["shop"].Revision, head)
	b.wantLines("shop", "Abcdefg", false)
}

// The commit of a release may be on a branch, which a colleague approves and merges.
func TestWithdrawalCoversTheTaggedCommit(t *testing.T) {
	for name, land := range landings() {
		for _, isWithdrawn := range []bool{false, true} {
			t.Run(fmt.Sprint(name, isWithdrawn), func(t *testing.T) {
				b, head, tag := openRelease(t)
				base := b.tip
				b.tags = b.tags[:len(b.tags)-1]
				want := "Abcdefg"
				if isWithdrawn {
					b.withdraw("bob", tag, head)
					want = "abcdefg"
				}
				b.review("alice", "shop", base, head)
				land(b, base, head, edits{shopFile: lines("Abcdefg")})
				b.wantLines("shop", want, isWithdrawn)
			})
		}
	}
}

func TestWithdrawalWithoutEffect(t *testing.T) {
	for name, test := range map[string]struct {
		by    string
		rules Rules
	}{
		"another signer": {"alice", RulesNewest},
		"unsigned":       {"", RulesNewest},
		"earlier rules":  {"bob", RulesRelease8},
	} {
		t.Run(name, func(t *testing.T) {
			b, head, tag := openRelease(t)
			b.rules = test.rules
			b.withdraw(test.by, tag, head)
			b.add("alice", edits{shopFile: lines("Abcdefg")})
			b.wantLines("shop", "Abcdefg", false)
		})
	}
}

func TestWithdrawalKeepsAcceptedHistory(t *testing.T) {
	b, head, tag := openRelease(t)
	b.add("alice", edits{shopFile: lines("Abcdefg")})
	b.sync()
	b.withdraw("bob", tag, head)
	b.wantLines("shop", "Abcdefg", false)
}

func TestWithdrawalAdmitsNoUnsignedCommit(t *testing.T) {
	b := newBranch(t, waitLine)
	b.withdraw("bob", "approve/shop/9", b.add("", edits{shopFile: "2"}))
	if b.sync(); b.at.Commit == b.tip {
		t.Error("the unsigned commit is accepted")
	}
}

func TestPositionKeepsALimitedNumberOfWithdrawals(t *testing.T) {
	b := newBranch(t)
	for i := range maxWithdrawals + 3 {
		b.withdraw("bob", fmt.Sprint("approve/shop/old-", i), b.tip)
	}
	b.sync()
	if v := b.sync(); len(v.Position.Withdrawals) != maxWithdrawals || len(v.Tags) > 0 {
		t.Errorf("the position has %d withdrawals, and %d need another claim", len(v.Position.Withdrawals), len(v.Tags))
	}
}

func TestWithdrawalOfAnApprovalThatHasCounted(t *testing.T) {
	for by, stillCounts := range map[string]bool{"bob": false, "alice": true} {
		b := newCombining(t, waitLine)
		base := b.tip
		head := b.add("", edits{shopFile: lines("Abcdefg")})
		approval := fmt.Sprintf("approve/shop/%d", len(b.tags))
		b.review("bob", "shop", base, head)
		b.wantLines("shop", "abcdefg", true)
		message := fmt.Sprintf("Withdraw\n\n%s: %s\n%s: %s",
			WithdrawsTrailer, approval, WithdrawsIDTrailer, b.tags[len(b.tags)-1])
		b.tags = append(b.tags, b.tag(by, "approve/"+WithdrawalScope+"/1", head, message))
		b.sync()
		b.review("alice", "shop", base, head)
		if stillCounts {
			b.wantLines("shop", "Abcdefg", false)
		} else {
			b.wantLines("shop", "abcdefg", true)
		}
	}
}
