package signing

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

// TestJudge re-evaluates approved units under changed policies.
func TestJudge(t *testing.T) {
	r, from := rooted(t)
	text := r.rootText(2, 2, "alice", "bob")
	revoked := func(name, fields string) string {
		return text + fmt.Sprintf("revoked: [{key: %q%s}]\n", r.fingerprint(name), fields)
	}
	head, _, _ := strings.Cut(text, "rules:")
	toShop, _, _ := strings.Cut(text, `  - {paths: ["deployments/*/images`)
	cases := []struct {
		name, text, unit  string
		outdated, suspect bool
		reason            string
	}{
		{"the same", text, "shop", false, false, ""},
		{"a revoked key", revoked("alice", ""), "shop", true, false,
			"deployments/shop/compose.yaml: has 1 of 2 approvals under the current trust.yaml (originally approved by alice, bob)"},
		{"another's revoked key", revoked("alice", ""), "blog", false, false, ""},
		{"a compromised key", revoked("bob", ", compromised: true, reason: stolen"), "blog", true, true,
			"approved by bob with key " + r.fingerprint("bob") + ", which is marked as compromised (stolen); deployments/blog/compose.yaml: has 0 of 1 approvals"},
		{"compromised before", revoked("bob", ", compromised: true, since: 2026-01-01"), "blog", true, true, "approved by bob with"},
		{"compromised at that time", revoked("bob", ", compromised: true, since: 2026-11-23T12:00:00Z"), "blog", true, true, "approved by bob with"},
		{"compromised later", revoked("bob", ", compromised: true, since: 2026-11-24"), "blog", true, false, "deployments/blog/compose.yaml: has 0 of 1"},
		{"compromised and listed no more", strings.Replace(revoked("bob", ", compromised: true"), fmt.Sprintf("%q, ", r.public("bob")), "", 1),
			"blog", true, true, "approved by bob with"},
		{"the other key of one who signed", revoked("bob-laptop", ", compromised: true"), "blog", false, false, ""},
		{"a removed key", strings.Replace(text, fmt.Sprintf("%q, ", r.public("bob")), "", 1), "blog", true, false, "deployments/blog/compose.yaml: has 0 of 1"},
		{"a higher number", strings.Replace(text, "deployments/*/**\"]", "deployments/*/**\"], approvals: 2", 1), "blog", true, false,
			"deployments/blog/compose.yaml: has 1 of 2 approvals under the current trust.yaml (originally approved by bob)"},
		{"a lower number", strings.Replace(text, "approvals: 2", "approvals: 1", 1), "shop", false, false, ""},
		{"another rule", toShop + "  - {paths: [\"deployments/blog/**\"], signers: [carol]}\n",
			"blog", true, false, "deployments/blog/compose.yaml: has 0 of 1"},
		{"no rule", head, "blog", true, false, "deployments/blog/compose.yaml: no rule in trust.yaml matches this path any more"},
		{"expired since", strings.Replace(text, "bob: {", "bob: {valid_until: 2026-11-01, ", 1), "blog", false, false, ""},
	}
	for _, c := range cases {
		trust, err := ParseTrust([]byte(c.text), trustFiles(r))
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		got := trust.Judge(c.unit, from.Units[c.unit])
		if got.Outdated != c.outdated || got.Suspect != c.suspect || !strings.HasPrefix(got.Reason, c.reason) || (c.reason == "") != (got.Reason == "") {
			t.Errorf("%s: %+v", c.name, got)
		}
	}
}

// TestJudgeOld covers a unit that was stored without Grounds, and a unit that was never approved.
func TestJudgeOld(t *testing.T) {
	r, from := rooted(t)
	unit := from.Units["blog"]
	unit.Grounds, unit.At = nil, time.Time{}
	for text, outdated := range map[string]bool{
		r.rootText(2, 2, "alice", "bob"): false,
		r.rootText(2, 2, "alice", "bob") + fmt.Sprintf("revoked: [{key: %q, compromised: true, since: 2027-01-01}]\n", r.fingerprint("bob")): true,
	} {
		trust, err := ParseTrust([]byte(text), trustFiles(r))
		if err != nil {
			t.Fatal(err)
		}
		if got := trust.Judge("blog", unit); got.Outdated != outdated || got.Suspect != outdated {
			t.Errorf("%+v", got)
		}
		if got := trust.Judge("new", Unit{Vouched: unit.Vouched}); got != (Standing{}) {
			t.Errorf("never approved: %+v", got)
		}
	}
}

// TestGrounds checks that a unit records its first 100 paths, grouped by approvers.
func TestGrounds(t *testing.T) {
	useRules(t, RulesWholeFile)
	r, from := rooted(t)
	change := edits{"deployments/new/images.env": "1"}
	for i := range 2 * maxGroundPaths {
		change[fmt.Sprintf("deployments/new/%03d", i)] = "1"
	}
	two := r.commit("alice", "Two", change, from.Commit)
	v := r.verifyTags(from, two, r.tag("ci", "approve/new/1", two, "yes"))
	u := v.Position.Units["new"]
	total := 0
	for _, g := range u.Grounds {
		total += len(g.Paths)
	}
	if total != maxGroundPaths || len(u.Grounds) != 1 || u.Grounds[0].Paths[0] != "deployments/new/000" || len(u.Signers) != 2 || !u.At.Equal(testNow) {
		t.Errorf("%d paths, %+v", total, u)
	}
	three := r.commit("ci", "Three", edits{"deployments/blog/images.env": "1"}, two)
	three = r.commit("alice", "Four", edits{"deployments/blog/x": "1"}, three)
	if g := r.verify(v.Position, three).Position.Units["blog"].Grounds; len(g) != 3 || g[0].Signers[0] != "alice" || len(g[0].Approvals) != 0 ||
		g[1].Signers[0] != "ci" || g[2].Signers[0] != "bob" || len(g[2].Approvals) != 1 || g[2].Approvals[0].Key != r.fingerprint("bob") {
		t.Errorf("grounds %+v", g)
	}
}

// TestGroundsKeepComposeFile checks that the compose file's approvers are recorded however many
// paths changed. The extra entry must not affect the paths that Judge considers.
func TestGroundsKeepComposeFile(t *testing.T) {
	const special, plain = "deployments/new/compose.yaml", "deployments/new/composf.yaml"
	rapid.Check(t, func(t *rapid.T) {
		var kept, model unitState
		want := ""
		for range rapid.IntRange(1, 4).Draw(t, "revisions") {
			first := rapid.IntRange(0, maxGroundPaths).Draw(t, "first")
			paths := []string{}
			for i := range rapid.IntRange(1, 2*maxGroundPaths).Draw(t, "paths") {
				paths = append(paths, fmt.Sprintf("deployments/new/%c%03d", "ax"[i%2], first+i))
			}
			if rapid.Bool().Draw(t, "compose") {
				paths = append(paths, special)
			}
			slices.Sort(paths)
			next := func(before unitState, rename func(string) string) unitState {
				var u unitState
				var differing []difference
				for i, path := range paths {
					signer := string("pqr"[(first+i)%3])
					u.signers = append(u.signers, Approval{Signer: signer})
					u.addGround(rename(path), []string{signer})
					differing = append(differing, difference{path: rename(path)})
					if path == special {
						want = signer
					}
				}
				u.signers = distinct(u.signers)
				u.keepGrounds(before, differing)
				return u
			}
			kept = next(kept, strings.Clone)
			model = next(model, func(path string) string { return strings.Replace(path, special, plain, 1) })
		}
		got := ""
		for _, g := range kept.grounds {
			if slices.Contains(g.Paths, special) {
				got += g.Signers[0]
			}
		}
		if got != want {
			t.Fatalf("%q approved the compose file, want %q", got, want)
		}
		judged := strings.ReplaceAll(fmt.Sprint(firstPaths(kept.grounds)), special, plain)
		if diff := cmp.Diff(fmt.Sprint(model.grounds), judged); diff != "" {
			t.Fatalf("what is judged again (-another name +compose.yaml):\n%s", diff)
		}
	})
}

// TestJudgeKeptGrounds checks that a file's approvers are remembered after later changes to other
// files of the deployment.
func TestJudgeKeptGrounds(t *testing.T) {
	useRules(t, RulesWholeFile)
	const evil = "deployments/blog/compose.yaml"
	for name, c := range map[string]struct {
		later   edits
		suspect bool
	}{
		"another file":       {edits{"deployments/blog/.env": "2"}, true},
		"the same file":      {edits{evil: "2"}, false},
		"the file is gone":   {edits{evil: gone, "deployments/blog/docker-compose.yaml": "2"}, false},
		"another deployment": {shop("2"), true},
	} {
		r, from := rooted(t)
		at := r.verify(from, r.commit("carol", "Evil", edits{evil: "evil"}, from.Commit)).Position
		tip := r.commit("alice", "Later", c.later, at.Commit)
		at = r.verifyTags(at, tip, r.tag("bob", "approve/all/1", tip, "yes")).Position
		tip = r.commit("alice", "Again", edits{"deployments/blog/more": "3"}, tip) // the suspect revision is now two revisions old
		v := r.verify(at, tip)
		text := r.rootText(2, 2, "alice", "bob") + fmt.Sprintf("revoked: [{key: %q, since: 2026-01-01T00:00:00Z, compromised: true}]\n", r.fingerprint("carol"))
		trust, err := ParseTrust([]byte(text), nil)
		if err != nil {
			t.Fatal(err)
		}
		s := trust.Judge("blog", v.Position.Units["blog"])
		if s.Suspect != c.suspect || s.Outdated || c.suspect && !strings.Contains(s.Reason, "approved by carol") {
			t.Errorf("%s: %+v", name, s)
		}
	}
}
