package signing

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestVouch covers Vouch-For trailers for commits without a valid signature.
func TestVouch(t *testing.T) {
	useRules(t, RulesWholeFile)
	blog := func(content string) edits { return edits{"deployments/blog/compose.yaml": content} }
	vouch := func(r *testRepo, by string, parent Hash, named ...Hash) Hash {
		text := "Vouch\n"
		for _, id := range named {
			text += "\nVouch-For: " + id.String()
		}
		return r.commit(by, text, nil, parent)
	}
	const stays = "at Start\nblog: Start by bob in Start\n" + shopStart
	cases := []struct {
		name  string
		build func(r *testRepo, from Hash) (tip Hash)
		want  string
	}{
		{"a squash merge by the git host", func(r *testRepo, from Hash) Hash {
			squash := r.commit("hub", "Squash", blog("2"), from)
			return vouch(r, "alice", squash, squash)
		}, "at Vouch\n  - Squash by alice, 1 paths\n  - Vouch by alice, 0 paths\nblog: Squash by alice in Vouch, new\n" + shopStart},
		{"what takes two still does", func(r *testRepo, from Hash) Hash {
			bad := r.commit("", "Bad", shop("2"), from)
			return vouch(r, "alice", bad, bad)
		}, "at Vouch\n  - Bad by alice, 1 paths\n  - Vouch by alice, 0 paths\nblog: Start by bob in Start\n" + shopStart +
			"  deployments/shop/compose.yaml: alice in Vouch\nshop waits: deployments/shop/compose.yaml; has alice, needs 2 of bob carol\n"},
		{"what its message orders counts for nothing", func(r *testRepo, from Hash) Hash {
			waits := r.commit("carol", "Waits", shop("2"), from)
			bad := r.commit("", "Bad\n\nApproves: "+waits.String()+" shop\nRollback-Floor: true", blog("2"), waits)
			return vouch(r, "alice", bad, bad)
		}, "at Vouch\n  - Waits by carol, 1 paths\n  - Bad by alice, 1 paths\n  - Vouch by alice, 0 paths\nblog: Bad by alice in Vouch, new\n" + shopStart +
			"  deployments/shop/compose.yaml: carol in Waits\nshop waits: deployments/shop/compose.yaml; has carol, needs 2 of alice bob\n"},
		{"a side of a merge, in that merge", func(r *testRepo, from Hash) Hash {
			side := r.commit("mallory", "Side", blog("2"), from)
			return r.merge("bob", "Merge\n\nVouch-For: "+side.String(), nil, from, r.commit("carol", "Main", edits{"README.md": "2"}, from), side)
		}, "at Merge\n  - Main by carol, 0 paths\n  - Side by bob, 1 paths\n  - Merge by bob, 0 paths\nblog: Merge by bob in Merge, new\n" + shopStart},
		{"by one who is not root", func(r *testRepo, from Hash) Hash {
			bad := r.commit("", "Bad", blog("2"), from)
			return vouch(r, "carol", bad, bad)
		}, stays + "refused: Bad, unsigned\n"},
		{"for a change of the policy", func(r *testRepo, from Hash) Hash {
			bad := r.commit("", "Bad", edits{"trust.yaml": r.rootText(2, 1, "alice")}, from)
			return vouch(r, "alice", bad, bad)
		}, stays + "refused: Bad, unsigned\n"},
		{"behind something that is refused", func(r *testRepo, from Hash) Hash {
			bad := r.commit("", "Bad", blog("2"), from)
			worse := r.commit("", "Worse", blog("3"), r.commit("bob", "Good", nil, bad))
			return vouch(r, "alice", worse, bad)
		}, stays + "refused: Bad, unsigned\n"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			r, from := rooted(t)
			tip := c.build(r, from.Commit)
			v := r.verify(from, tip)
			if diff := cmp.Diff(c.want, r.show(v)); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			if again := r.verify(from, v.Position.Commit); !cmp.Equal(again.Position, v.Position) {
				t.Errorf("judged to its end:\n%s", r.show(again))
			}
			if v.Refusal != nil && strings.HasPrefix(c.name, "behind") && !strings.Contains(v.Refusal.Detail, "a later commit vouches for it, but verification stops at") {
				t.Errorf("the refusal does not say what stops the word for it: %s", v.Refusal.Detail)
			}
		})
	}
}

// TestTwoTrees checks that a commit with two tree headers is refused, and that its ancestors are
// still accepted.
func TestTwoTrees(t *testing.T) {
	r, from := started(t)
	good := r.commit("bob", "Good", shop("2"), from.Commit)
	raw := string(r.objects[r.commit("bob", "Bad", shop("3"), good)].Data)
	first, _, _ := strings.Cut(raw, "\n")
	bad := r.put(CommitObject, []byte(first+"\n"+raw))
	v := r.verify(from, bad)
	if v.Position.Commit != good || v.Refusal == nil || v.Refusal.Commit != bad || v.Refusal.Reason != ReasonMalformed {
		t.Errorf("at %s: %+v", r.subject(v.Position.Commit), v.Refusal)
	}
}
