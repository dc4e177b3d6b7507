package signing

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

// TestMergesOfTheBranch covers merges in which the first parent lacks the accepted commit,
// as "git pull" creates. The mainline must follow the accepted commit, and the other side must be
// verified as usual.
func TestMergesOfTheBranch(t *testing.T) {
	cases := []struct {
		name  string
		build func(r *testRepo, anchor, accepted Hash) (tip Hash)
		want  string
	}{
		{"git pull, and push", func(r *testRepo, anchor, accepted Hash) Hash {
			mine := r.commit("bob", "Mine", shop("2"), anchor)
			return r.merge("bob", "Merge", nil, anchor, mine, accepted)
		}, "at Merge\n  - Mine by bob, 1 paths\n  - Merge by bob, 1 paths\n"},
		{"with an unsigned commit", func(r *testRepo, anchor, accepted Hash) Hash {
			mine := r.commit("", "Mine", shop("2"), anchor)
			return r.merge("bob", "Merge", nil, anchor, mine, accepted)
		}, "at Start\nrefused: Mine, unsigned\n"},
		{"twice", func(r *testRepo, anchor, accepted Hash) Hash {
			mine := r.commit("bob", "Mine", edits{"README.md": "1"}, anchor)
			side := r.commit("alice", "Side", edits{"README.md": "2"}, accepted)
			first := r.merge("bob", "Merge", nil, anchor, mine, side)
			return r.merge("bob", "Again", nil, anchor, first, r.commit("alice", "More", edits{"deployments/blog/.env": "1"}, side))
		}, "at Again\n"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			r, from := started(t)
			accepted, _ := ReadCommit(r, from.Commit)
			v := r.verify(from, c.build(r, accepted.Parents[0], from.Commit))
			if got := r.show(v); !containsLines(got, c.want) {
				t.Errorf("got\n%s\nwant in it\n%s", got, c.want)
			}
		})
	}
}

// containsLines reports whether all lines of want are among those of got.
func containsLines(got, want string) bool {
	have := strings.Split(got, "\n")
	return !slices.ContainsFunc(strings.Split(want, "\n"), func(line string) bool { return !slices.Contains(have, line) })
}

// TestAnyOrderOfPolls builds a history with merges in both directions, and verifies a random subset
// of its tips. Whichever tips were seen, all approved content must be signed as the policy
// requires.
func TestAnyOrderOfPolls(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		r, anchor := anchored(t)
		all, tips := []Hash{anchor}, []Hash{anchor}
		people, signers := []string{"alice", "bob", "carol", "ci"}, map[Hash]string{}
		for i := range rapid.IntRange(3, 14).Draw(rt, "commits") {
			by, subject := rapid.SampledFrom(people).Draw(rt, "by"), string(rune('A'+i))
			if rapid.IntRange(0, 12).Draw(rt, "unsigned") == 0 {
				by = ""
			}
			head, other := tips[len(tips)-1], rapid.SampledFrom(all).Draw(rt, "other")
			change := edits{}
			if rapid.Bool().Draw(rt, "changes") {
				path := rapid.SampledFrom([]string{"deployments/shop/compose.yaml", "deployments/blog/compose.yaml", "deployments/shop/images.env"}).Draw(rt, "path")
				change[path] = rapid.SampledFrom([]string{"1", "2", "3"}).Draw(rt, "content")
			}
			var next Hash
			switch rapid.IntRange(0, 3).Draw(rt, "kind") {
			case 0: // commit on a side branch
				next = r.commit(by, subject, change, other)
				all, signers[next] = append(all, next), by
				continue
			case 1:
				next = r.commit(by, subject, change, head)
			case 2: // merge the side branch into the branch
				next = r.commit(by, subject, change, head, other)
			case 3: // merge the branch into the side branch, and push the result
				next = r.commit(by, subject, change, other, head)
			}
			all, tips, signers[next] = append(all, next), append(tips, next), by
		}
		at := Position{Commit: anchor, Anchor: true}
		for i, tip := range tips[1:] {
			if i < len(tips)-2 && !rapid.Bool().Draw(rt, "polled") {
				continue
			}
			v := r.verify(at, tip)
			if before := ancestors(r, v.Position.Commit); !before[at.Commit] {
				rt.Fatalf("went from %s to %s, which is not behind it", r.subject(at.Commit), r.subject(v.Position.Commit))
			}
			checkApproved(rt, r, v.Position, signers)
			at = v.Position
			if again := r.verify(at, at.Commit); !cmp.Equal(again.Position, at) {
				rt.Fatalf("the end again:\n%s", r.show(again))
			}
		}
	})
}

// checkApproved checks that every approved file got its content in a commit signed by an eligible
// signer. It searches the whole history, and assumes the rules of trustText.
func checkApproved(t *rapid.T, r *testRepo, at Position, signers map[Hash]string) {
	may := map[string][]string{
		"deployments/shop/compose.yaml": {"bob"}, "deployments/blog/compose.yaml": {"alice", "bob", "carol"},
		"deployments/shop/images.env": {"ci"},
	}
	behind := ancestors(r, at.Commit)
	for name, unit := range at.Units {
		if unit.Tree.IsZero() {
			continue
		}
		if !behind[unit.Revision] {
			t.Fatalf("%s runs %s, which is not behind %s", name, r.subject(unit.Revision), r.subject(at.Commit))
		}
		for path, who := range may {
			content, there := r.files[unit.Revision][path]
			if !there || !strings.HasPrefix(path, "deployments/"+name+"/") {
				continue
			}
			found := false
			for id := range behind {
				c, err := ReadCommit(r, id)
				if err != nil || r.files[id][path] != content {
					continue
				}
				brought := slices.ContainsFunc(c.Parents, func(parent Hash) bool { return r.files[parent][path] != content })
				found = found || brought && slices.Contains(who, signers[id])
			}
			if !found {
				t.Fatalf("%s runs at %s with %s of %q, which nobody of %v signed", name, r.subject(unit.Revision), path, content, who)
			}
		}
	}
}
