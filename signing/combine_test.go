package signing

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const (
	combineLine = "combine_approvals: true"
	shopImages  = "deployments/shop/images.env"
)

// lines returns a file with one line for each letter.
func lines(letters string) string { return strings.Join(strings.Split(letters, ""), "\n") + "\n" }

// newCombining returns a branch with combine_approvals, on which blog and shop run the lines "abcdefg".
func newCombining(t *testing.T, extra ...string) *branch {
	t.Helper()
	return withLines(newBranch(t, append(extra, combineLine)...))
}

func withLines(b *branch) *branch {
	b.t.Helper()
	b.approve("bob", "shop", b.add("alice", edits{shopFile: lines("abcdefg"), blogFile: lines("abcdefg")}, "Deploy-Target: main"))
	b.wantLines("shop", "abcdefg", false)
	return b
}

// wantLines syncs, and checks the one-letter lines that a unit runs and whether it waits.
func (b *branch) wantLines(unit, letters string, waits bool) {
	b.t.Helper()
	v := b.sync()
	got := strings.NewReplacer("\n", "", "+", "").Replace(b.runs(unit))
	pending := v.Pending
	if v.Unsigned != nil {
		pending = slices.Concat(pending, v.Unsigned.Pending)
	}
	if v.Refusal != nil || got != letters || waits != slices.ContainsFunc(pending, func(p Pending) bool { return p.Unit == unit }) {
		b.t.Fatalf("%s runs %q, want %q and waiting %t\n%s\nignored: %v", unit, got, letters, waits, b.show(v), b.ignored())
	}
}

func (b *branch) ignored() []IgnoredTag {
	b.t.Helper()
	at := b.at
	if b.last.Unsigned != nil {
		at = b.last.Unsigned.Position
	}
	tags, err := IgnoredTags(b, at, changeOptions(b.tags))
	if err != nil {
		b.t.Fatal(err)
	}
	return tags
}

// wantIgnored checks the signers and reasons of the ignored tags, as in "bob:overlap".
func (b *branch) wantIgnored(want ...string) {
	b.t.Helper()
	var got []string
	for _, tag := range b.ignored() {
		got = append(got, tag.Signer+":"+string(tag.Reason))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		b.t.Fatalf("ignored tags: %v, want %v", got, want)
	}
}

// review adds the tag that "jaco audit review --head" makes.
func (b *branch) review(by, unit string, base, head Hash) {
	b.t.Helper()
	trust, err := b.at.Trust(b)
	if err != nil {
		b.t.Fatal(err)
	}
	c, err := trust.Compare(b, CompareRequest{Unit: unit, Base: base, Head: head})
	if err != nil {
		b.t.Fatal(err)
	}
	b.approve(by, unit, head, c.TagMessage("Approve"))
}

// landing puts a pull request on the branch, with the given result.
type landing func(b *branch, base, head Hash, result edits)

func landings() map[string]landing {
	return map[string]landing{
		"squash": func(b *branch, _, _ Hash, result edits) { b.add("hub", result) },
		"rebase": func(b *branch, _, _ Hash, result edits) {
			b.add("", edits{blogEnv: "first", "deployments/shop/first": "x"})
			b.add("", edits{blogEnv: gone, "deployments/shop/first": gone, blogFile: "second", shopFile: "second"})
			restored := edits{blogFile: b.files[b.at.Commit][blogFile], shopFile: b.files[b.at.Commit][shopFile]}
			maps.Copy(restored, result)
			b.add("", restored)
		},
		"merge": func(b *branch, base, head Hash, result edits) { b.mergeIn("hub", base, head, result) },
		"update and merge": func(b *branch, base, head Hash, result edits) {
			updated := b.merge("hub", "Update", result, base, head, b.tip)
			b.mergeIn("hub", b.tip, updated, nil)
		},
		"pull": func(b *branch, base, head Hash, result edits) {
			b.tip = b.merge("bob", "Pull", result, base, head, b.tip)
		},
	}
}

func TestApprovedChangesCombine(t *testing.T) {
	for name, land := range landings() {
		for _, reviewed := range []bool{true, false} {
			t.Run(fmt.Sprint(name, reviewed), func(t *testing.T) {
				b := newCombining(t, waitLine)
				base := b.tip
				head := b.commit("alice", "Second", edits{shopFile: lines("AbCdefg")}, b.commit("alice", "First", edits{shopFile: lines("Abcdefg")}, base))
				if reviewed {
					b.review("bob", "shop", base, head)
				} else {
					b.approve("bob", "shop", head)
				}
				b.add("ci", edits{shopImages: "1"})
				b.approve("alice", "shop", b.add("bob", edits{shopFile: lines("abcdEfg")}))
				b.wantLines("shop", "abcdEfg1", false)
				land(b, base, head, edits{shopFile: lines("AbCdEfg")})
				b.wantLines("shop", "AbCdEfg1", false)
			})
		}
	}
}

func TestChangesCombineOnlyWithTheSetting(t *testing.T) {
	b := withLines(newBranch(t))
	base := b.tip
	b.review("bob", "blog", base, b.commit("hub", "Head", edits{blogFile: lines("Abcdefg")}, base))
	b.add("alice", edits{blogFile: lines("abcdEfg")})
	b.add("hub", edits{blogFile: lines("AbcdEfg")})
	b.wantLines("blog", "abcdEfg", true)
	b.wantIgnored("bob:outdated")
	if len(b.at.Units["blog"].History) > 0 {
		t.Error("the position has a history")
	}
}

func TestSettingNeedsNewestRules(t *testing.T) {
	for rules, want := range map[Rules]string{RulesChanges: "v1 trust?", RulesRelease5: "v2"} {
		b := newBranch(t)
		b.rules = rules
		b.approve("bob", "trust", b.add("alice", edits{trustFile: b.policy(2) + combineLine}))
		b.want(want)
	}
}

func TestMergedCommitsCombineWithoutTag(t *testing.T) {
	// The forge may not propose, and the first merge has needed a tag.
	b := newBranch(t)
	b.approve("bob", "trust", b.add("alice", edits{trustFile: b.rootText(2, 2, "alice", "bob") + combineLine}))
	base := withLines(b).tip
	head := b.commit("alice", "Head", edits{blogFile: lines("Abcdefg")}, base)
	b.approve("bob", "blog", b.mergeIn("hub", base, b.commit("ci", "Other", edits{blogFile: lines("abcdEfg")}, base), nil))
	b.wantLines("blog", "abcdEfg", false)
	b.mergeIn("hub", base, head, edits{blogFile: lines("AbcdEfg")})
	b.wantLines("blog", "AbcdEfg", false)
}

func TestCombinedChangeMustBeExact(t *testing.T) {
	for name, c := range map[string]struct{ branch, result, why string }{
		"an extra line":   {"abcdefG", "AbCdXefG", "differs"},
		"a part":          {"abcdefG", "AbcdefG", "differs"},
		"another place":   {"abcdefG", "AbdeCfG", "differs"},
		"undoes the rest": {"abcdefG", "AbCdefg", "differs"},
		"adjacent lines":  {"abcDefg", "AbCDefg", "overlap"},
		"the same line":   {"abXdefg", "AbCdefg", "overlap"},
		"the same edit":   {"abCdefg", "AbCdefg", "overlap"},
	} {
		for _, way := range []string{"squash", "merge", "update and merge"} {
			t.Run(name+", "+way, func(t *testing.T) {
				b := newCombining(t)
				base := b.tip
				head := b.commit("alice", "Head", edits{blogFile: lines("AbCdefg")}, base)
				b.review("bob", "blog", base, head)
				b.add("alice", edits{blogFile: lines(c.branch)})
				landings()[way](b, base, head, edits{blogFile: lines(c.result)})
				b.wantLines("blog", c.branch, true)
				b.wantIgnored("bob:" + c.why)
			})
		}
	}
}

func TestCombinedApprovalCountsOnce(t *testing.T) {
	for _, way := range []string{"squash", "merge", "update and merge"} {
		for _, ran := range []bool{true, false} {
			t.Run(fmt.Sprint(way, ran), func(t *testing.T) {
				b := newCombining(t)
				base := b.tip
				head := b.commit("alice", "Head", edits{blogFile: lines("Abcdefg")}, base)
				b.add("alice", edits{blogFile: lines("abcdEfg")})
				if ran {
					b.review("bob", "blog", base, head)
				}
				b.add("hub", edits{blogFile: lines("AbcdEfg")})
				b.add("alice", edits{blogFile: lines("abcdEfg")})
				b.add("alice", edits{blogFile: lines("abcdEfG")})
				b.wantLines("blog", "abcdEfG", false)
				if !ran {
					b.review("bob", "blog", base, head)
				}
				landings()[way](b, base, head, edits{blogFile: lines("AbcdEfG")})
				b.wantLines("blog", "abcdEfG", true)
				b.wantIgnored("bob:overlap")
			})
		}
	}
}

// After its first use, the approved edit fits a copy of its lines.
func TestCombinedApprovalDoesNotApplyToCopy(t *testing.T) {
	b := newCombining(t)
	base := b.add("alice", edits{blogFile: lines("xa12cde")})
	b.review("bob", "blog", base, b.commit("hub", "Head", edits{blogFile: lines("xaBcde")}, base))
	b.add("alice", edits{blogFile: lines("a12cdexa12c")})
	b.add("hub", edits{blogFile: lines("aBcdexa12c")})
	b.wantLines("blog", "aBcdexa12c", false)
	b.add("hub", edits{blogFile: lines("aBcdexaBc")})
	b.wantLines("blog", "aBcdexa12c", true)
	b.wantIgnored("bob:overlap")
}

func TestApprovalOnAbandonedContentDoesNotCombine(t *testing.T) {
	for name, after := range map[string]string{"cancelled": "abcdefg", "replaced": "abcdefX"} {
		for _, way := range []string{"squash", "merge"} {
			t.Run(name+", "+way, func(t *testing.T) {
				b := newCombining(t)
				base := b.add("hub", edits{blogFile: lines("abcdefG")})
				head := b.commit("alice", "Head", edits{blogFile: lines("AbcdefG")}, base)
				b.review("bob", "blog", base, head)
				b.approve("alice", "blog", b.add("hub", edits{blogFile: lines(after)}))
				b.wantLines("blog", after, false)
				landings()[way](b, base, head, edits{blogFile: lines("A" + after[1:])})
				b.wantLines("blog", after, true)
				b.wantIgnored("bob:base")
			})
		}
	}
}

func TestApprovalOnLaterApprovedContentCombines(t *testing.T) {
	b := newCombining(t)
	b.add("alice", edits{shopFile: lines("abcdefG")})
	base := b.add("ci", edits{shopImages: "1"})
	head := b.commit("alice", "Head", edits{shopFile: lines("AbcdefG")}, base)
	b.approve("bob", "shop", b.add("ci", edits{shopImages: "2"}))
	b.review("bob", "shop", base, head)
	b.add("hub", edits{shopFile: lines("AbcdefG")})
	b.wantLines("shop", "AbcdefG2", false)
}

func TestApprovalOnSideCommitDoesNotCombine(t *testing.T) {
	b := newCombining(t)
	fork := b.tip
	base := b.commit("hub", "Dropped", edits{blogFile: lines("abcdefG")}, fork)
	head := b.commit("alice", "Head", edits{blogFile: lines("AbcdefG")}, base)
	b.review("bob", "blog", base, head)
	b.mergeIn("hub", fork, base, edits{blogFile: lines("abcdefg")})
	for _, way := range []string{"squash", "merge"} {
		tip, at := b.tip, b.at
		landings()[way](b, base, head, edits{blogFile: lines("Abcdefg")})
		b.wantLines("blog", "abcdefg", true)
		b.tip, b.at = tip, at
	}
}

func TestHistoryOfUnitIsBounded(t *testing.T) {
	b := newCombining(t)
	old := b.tip
	recent := b.add("alice", edits{blogEnv: "0"})
	for i := range maxUnitHistory - 2 {
		b.add("alice", edits{blogEnv: strconv.Itoa(i + 1)})
	}
	b.review("bob", "blog", old, b.commit("hub", "Old", edits{blogFile: lines("abcdEfg")}, old))
	b.review("bob", "blog", recent, b.commit("hub", "Recent", edits{blogFile: lines("Abcdefg")}, recent))
	b.add("hub", edits{blogFile: lines("Abcdefg")})
	b.wantLines("blog", "198Abcdefg", false)
	b.add("hub", edits{blogFile: lines("AbcdEfg")})
	b.wantLines("blog", "198Abcdefg", true)
	b.wantIgnored("bob:old-base")
	if n := len(b.at.Units["blog"].History); n != maxUnitHistory {
		t.Errorf("the history has %d changes", n)
	}
}

func TestAuthorCountsOnlyForOwnPullRequest(t *testing.T) {
	for name, c := range map[string]struct {
		first, last, setting string
		waits                bool
	}{
		"one author":          {first: "alice", last: "alice"},
		"the reviewer":        {first: "bob", last: "bob", waits: true},
		"an unsigned commit":  {first: "", last: "alice", waits: true},
		"a commit by another": {first: "ci", last: "alice", waits: true},
		"the forge":           {first: "hub", last: "hub", waits: true},
		"no Deploy-Target":    {first: "alice", last: "alice", setting: "require_target: true", waits: true},
	} {
		t.Run(name, func(t *testing.T) {
			b := newCombining(t, c.setting)
			base := b.tip
			head := b.commit(c.last, "Last", edits{shopFile: lines("AbCdefg")}, b.commit(c.first, "First", edits{shopFile: lines("Abcdefg")}, base))
			b.review("bob", "shop", base, head)
			b.add("hub", edits{shopFile: lines("AbCdefg")})
			b.wantLines("shop", map[bool]string{true: "abcdefg", false: "AbCdefg"}[c.waits], c.waits)
		})
	}
}

func TestAuthorCountsAfterUpdateAndFixup(t *testing.T) {
	for name, c := range map[string]struct {
		update, fixup edits
		want          string
	}{
		"a clean update":   {edits{shopFile: lines("AbcdEfg")}, edits{shopFile: lines("AbCdEfg")}, "AbCdEfg"},
		"an edited update": {edits{shopFile: lines("AbcdEfX")}, edits{shopFile: lines("AbCdEfX")}, "abcdEfg"},
		"a moved file":     {edits{shopFile: lines("AbcdEfg"), blogEnv: "X"}, edits{blogEnv: gone, "deployments/shop/z": "X"}, "abcdEfg"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newCombining(t)
			first := b.commit("alice", "First", edits{shopFile: lines("Abcdefg")}, b.tip)
			base := b.tip
			b.approve("alice", "shop", b.add("bob", edits{shopFile: lines("abcdEfg")}))
			head := b.commit("alice", "Fixup", c.fixup, b.merge("hub", "Update", c.update, base, first, b.tip))
			b.review("bob", "shop", b.tip, head)
			b.add("hub", b.files[head])
			b.wantLines("shop", c.want, c.want == "abcdEfg")
		})
	}
}

// The weak signer's line is harmless in its own section, until a heading is inserted or removed above it.
func TestLinesDoNotMoveIntoGuardedSection(t *testing.T) {
	const rule = `  - {paths: ["cluster.yaml"], signers: [alice, carol]}`
	file := func(heading, value string) edits {
		return edits{clusterFile: "nodes:\n  a: 1\n" + heading + "  b: 1\n  c: " + value + "\n"}
	}
	t.Run("merged commit", func(t *testing.T) {
		b := newCombining(t, rule)
		base := b.add("alice", file("", "1"))
		weak := b.commit("carol", "Weak", file("", "evil"), base)
		b.approve("bob", "cluster", b.add("alice", file("backup:\n", "1")))
		b.want("")
		b.mergeIn("hub", base, weak, file("backup:\n", "evil"))
		b.want("cluster?")
	})
	for heading, want := range map[string]string{"backup:\n": "cluster?", "sync:\n": ""} {
		t.Run("pull request", func(t *testing.T) {
			b := newCombining(t, rule)
			base := b.add("alice", file("", "1"))
			b.review("alice", ClusterUnit, base, b.commit("bob", "Head", file(heading, "1"), base))
			b.add("carol", file("", "evil"))
			b.add("hub", file(heading, "evil"))
			b.want(want)
		})
	}
	t.Run("revert", func(t *testing.T) {
		b := newBranch(t, rule)
		b.approve("bob", "cluster", b.add("alice", file("backup:\n", "1")))
		b.add("carol", file("sync:\n", "1"))
		base := b.add("carol", file("sync:\n", "evil"))
		b.approve("bob", "cluster", b.add("alice", file("backup:\n", "evil")), "Base: "+base.String())
		b.want("cluster?")
	})
}

func TestIgnoredTagsConcernTheWaitingChange(t *testing.T) {
	b := newCombining(t)
	base := b.tip
	b.review("bob", "shop", base, b.commit("alice", "Open", edits{shopFile: lines("abcdefG")}, base))
	waiting := b.add("alice", edits{shopFile: lines("Abcdefg")})
	for _, by := range []string{"alice", "ci", "mallory"} {
		b.approve(by, "shop", waiting)
	}
	b.wantLines("shop", "abcdefg", true)
	b.wantIgnored(":unsigned", "alice:repeated", "ci:signer")

	policy := edits{trustFile: b.policy(2)}
	b.tags = nil
	b.approve("bob", "trust", b.commit("alice", "Policy", policy, b.tip))
	b.add("hub", policy)
	b.want("shop? trust?")
	b.wantIgnored("bob:not-on-branch")
}

func TestIgnoredTagOfUnsignedTip(t *testing.T) {
	b := newCombining(t, waitLine)
	b.review("bob", "blog", b.tip, b.commit("alice", "Head", edits{blogFile: lines("Abcdefg")}, b.tip))
	b.add("alice", edits{blogFile: lines("aBcdefg")})
	b.add("", edits{blogFile: lines("ABcdefg")})
	b.wantLines("blog", "aBcdefg", true)
	b.wantIgnored("bob:overlap")
}
