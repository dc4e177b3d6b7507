package signing

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

// TestGiveUps checks that only root signers can give up copies, and that ineffective trailers are
// reported.
func TestGiveUps(t *testing.T) {
	for _, c := range []struct {
		by, message string
		want        []string
		problems    []string
	}{
		{"alice", "Give-Up: node-3/jaco_shop_data", []string{"node-3/jaco_shop_data"}, nil},
		{"alice", "Give-Up: node-3/shop_data", []string{"node-3/jaco_shop_data"}, nil},
		{"bob", "Give-Up: n1/shop_a, n1/shop_b n2/shop_a\ngive-up: n3/shop_a,n1/shop_a", []string{"n1/jaco_shop_a", "n1/jaco_shop_b", "n2/jaco_shop_a", "n3/jaco_shop_a"}, nil},
		{"alice", "Give-Up: n1/pg n1/volume:shop_data", []string{"n1/pg", "n1/volume:shop_data"}, nil},
		{"alice", "Allow-Prune: 3", nil, nil},
		{"alice", "Give-Up:", nil, []string{"got an empty value"}},
		{"alice", "Give-Up: jaco_shop_data n1/shop_a", []string{"n1/jaco_shop_a"}, []string{`expected NODE/VOLUME, such as node-3/jaco_shop_data, got "jaco_shop_data"`}},
		{"alice", "Give-Up: /shop_data n1/ n 1/a/b", nil, []string{`"/shop_data"`, `"n1/"`, `got "n"`, `"1/a/b"`}},
		{"alice", "Give-Up: n1/shop_a\n\nMore.", nil, []string{"last paragraph"}},
		{"carol", "Give-Up: n1/shop_a", nil, []string{"signed by carol, but needs a root signer (alice, bob)"}},
		{"ci", "Give-Up: n1/shop_a", nil, []string{"signed by ci"}},
		{"alice", "Give-Up: " + strings.Repeat("x", 5000), nil, []string{"x…\""}},
	} {
		r, from := rooted(t)
		tip := r.commit(c.by, "Two\n\n"+c.message, edits{"README.md": "2"}, from.Commit)
		v := r.verify(from, tip)
		var got []string
		for _, g := range v.GiveUps {
			if g.Commit != tip {
				t.Errorf("%q: %+v names another commit", c.message, g)
			}
			got = append(got, g.String())
		}
		if diff := cmp.Diff(c.want, got); diff != "" || v.Refusal != nil || v.Position.Commit != tip {
			t.Errorf("%s %q (-want +got):\n%srefusal %+v", c.by, c.message, diff, v.Refusal)
		}
		if len(v.GiveUpProblems) != len(c.problems) {
			t.Fatalf("%s %q: problems %+v, want %q", c.by, c.message, v.GiveUpProblems, c.problems)
		}
		for i, p := range v.GiveUpProblems {
			if !strings.Contains(p.Reason, c.problems[i]) || p.Commit != tip || len(p.Reason) > 300 {
				t.Errorf("%s %q: problem %+v, want %q", c.by, c.message, p, c.problems[i])
			}
		}
	}
}

// TestGiveUpsOfARange checks that only accepted commits give up copies, and that splitting the
// range does not change the result.
func TestGiveUpsOfARange(t *testing.T) {
	useRules(t, RulesWholeFile)
	r, from := rooted(t)
	one := r.commit("alice", "One\n\nGive-Up: n1/shop_a", edits{"README.md": "2"}, from.Commit)
	side := r.commit("bob", "Side\n\nGive-Up: n2/shop_a", edits{"deployments/blog/x": "1"}, from.Commit)
	merge := r.commit("alice", "Merge", edits{"deployments/blog/x": "1"}, one, side)
	waits := r.commit("alice", "Trust\n\nGive-Up: n3/shop_a", edits{"trust.yaml": r.rootText(2, 2, "alice", "bob")}, merge)
	behind := r.commit("alice", "Behind\n\nGive-Up: n4/shop_a", edits{"README.md": "4"}, waits)
	v := r.verify(from, behind)
	var got []string
	for _, g := range v.GiveUps {
		got = append(got, g.String())
	}
	if want := []string{"n1/jaco_shop_a", "n2/jaco_shop_a"}; !slices.Equal(got, want) || v.Position.Commit != merge {
		t.Errorf("%q is given up at %s, want %q at %s", got, v.Position.Commit.Short(), want, merge.Short())
	}
	whole := r.verify(from, merge).GiveUps
	first := r.verify(from, one)
	if diff := cmp.Diff(whole, append(first.GiveUps, r.verify(first.Position, merge).GiveUps...)); diff != "" {
		t.Errorf("in two steps (-whole +pieces):\n%s", diff)
	}
}

// TestTooManyGiveUps checks the limit that keeps one commit from exhausting the memory of every
// node.
func TestTooManyGiveUps(t *testing.T) {
	r, from := rooted(t)
	message := "Many\n\n"
	for i := range MaxGiveUps + 1 {
		message += fmt.Sprintf("Give-Up: n1/shop_v%d\n", i)
	}
	v := r.verify(from, r.commit("alice", message, edits{"README.md": "2"}, from.Commit))
	if len(v.GiveUps) != 0 || len(v.GiveUpProblems) != 1 || !strings.Contains(v.GiveUpProblems[0].Reason, "the limit is 100") {
		t.Errorf("%d given up, problems %+v", len(v.GiveUps), v.GiveUpProblems)
	}
}

// TestGiveUpText checks that GiveUp.String round-trips through parseGiveUps.
func TestGiveUpText(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := GiveUp{
			Node:   rapid.StringMatching(`[a-zA-Z0-9][a-zA-Z0-9.-]{0,9}`).Draw(t, "node"),
			Volume: rapid.StringMatching(`(jaco_)?([a-z][a-z0-9-]{0,4}_)?[a-zA-Z0-9][a-zA-Z0-9_.-]{0,6}`).Draw(t, "volume"),
		}
		given, wrong := parseGiveUps([]string{g.String()})
		if len(wrong) > 0 || len(given) != 1 || given[0] != g {
			t.Fatalf("%+v is written %q and read as %+v, %q", g, g.String(), given, wrong)
		}
	})
}

func FuzzGiveUp(f *testing.F) {
	for _, seed := range []string{"node-3/jaco_shop_data", "n/shop_data, n/x", "n/volume:shop_data", "n//", ",", "é/shop_data", "n/volume:volume:x"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, value string) {
		given, wrong := parseGiveUps([]string{value})
		if len(given)+len(wrong) == 0 {
			t.Errorf("%q is passed over in silence", value)
		}
		for _, g := range given {
			again, _ := parseGiveUps([]string{g.String()})
			if !isNodeName(g.Node) || !isEngineName(g.Volume) || len(again) != 1 || again[0] != g {
				t.Errorf("%q gives up %+v, written %q, which is read as %+v", value, g, g.String(), again)
			}
		}
		for _, text := range wrong {
			if len(text) > 300 {
				t.Errorf("%q is told in %d bytes", value, len(text))
			}
		}
	})
}

// TestAlsoApproves checks that a signer is eligible only if they may approve both paths.
func TestAlsoApproves(t *testing.T) {
	r, from := rooted(t, `  - {paths: ["deployments/old/**"], signers: [alice, bob], approvals: 2}`)
	const file, old = "deployments/new/compose.yaml", "deployments/old/compose.yaml"
	trust, err := LoadTrust(r, from.Commit)
	if err != nil {
		t.Fatal(err)
	}
	if got := trust.AlsoApproves(old, file, testNow); got.Need != 2 || fmt.Sprint(got.Eligible) != "[alice bob]" {
		t.Errorf("got %+v, want two of alice and bob", got)
	}
	if got := trust.AlsoApproves("elsewhere/x", file, testNow); got.Met() || len(got.Eligible) > 0 {
		t.Errorf("a path without a rule: %+v", got)
	}
}
