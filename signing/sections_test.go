package signing

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/desired"
)

const (
	labelsA   = "nodes: {n1: {labels: {zone: a}}}\n"
	labelsB   = "nodes: {n1: {labels: {zone: b}}}\n"
	upgrade1  = "upgrade: {version: v1, url: https://example.com/1}\n"
	upgrade2  = "upgrade: {version: v2, url: https://example.com/2}\n"
	backup1   = "backup: {targets: {main: {path: /backup}}}\n"
	delegated = `  - {paths: ["cluster.yaml"], signers: [alice, bob, ci]}`
)

// sectionFleet is a repository in which alice is root and cluster.yaml is delegated to bob and ci.
type sectionFleet struct {
	*testRepo
	t     *testing.T
	at    Position
	tip   Hash
	tags  []Hash
	rules Rules
}

func newSectionFleet(t *testing.T, trust ...string) *sectionFleet {
	r, at := started(t, trust...)
	return &sectionFleet{testRepo: r, t: t, at: at, tip: at.Commit, rules: r.version}
}

func (f *sectionFleet) options(tags []Hash) Options {
	return Options{Now: testNow, Tags: tags, Rules: f.rules, Sections: desired.ClusterSections}
}

func (f *sectionFleet) change(by string, files edits) Hash {
	f.tip = f.commit(by, "Change", files, f.tip)
	return f.tip
}

func (f *sectionFleet) edit(by, text string) Hash { return f.change(by, edits{clusterFile: text}) }

func (f *sectionFleet) approve(by, unit string, commit Hash) {
	f.tags = append(f.tags, f.tag(by, fmt.Sprintf("approve/%s/%d", unit, len(f.tags)), commit, "Approve"))
}

// accept verifies the tip, and checks that the tags that counted are enough to repeat the result.
func (f *sectionFleet) accept() *Verdict {
	f.t.Helper()
	v, err := Verify(f, f.at, f.tip, f.options(f.tags))
	if err != nil || v.Refusal != nil {
		f.t.Fatalf("error %v, verdict %+v", err, v)
	}
	again, err := Verify(f, f.at, f.tip, f.options(v.Tags))
	if err != nil {
		f.t.Fatal(err)
	}
	if diff := cmp.Diff(v.Position, again.Position); diff != "" {
		f.t.Fatalf("position (-all tags +counted tags):\n%s", diff)
	}
	f.at = v.Position
	return v
}

// waiting accepts the tip and returns the paths that wait for approval.
func (f *sectionFleet) waiting() string {
	f.t.Helper()
	var paths []string
	for _, p := range f.accept().Pending {
		paths = append(paths, p.Paths...)
	}
	return strings.Join(paths, " ")
}

func (f *sectionFleet) reapprovals() []Reapproval {
	f.t.Helper()
	trust, err := LoadTrust(f, f.at.Commit)
	if err != nil {
		f.t.Fatal(err)
	}
	list, err := trust.Reapprovals(f, f.at, f.options(nil))
	if err != nil {
		f.t.Fatal(err)
	}
	return list
}

func TestGuardedSections(t *testing.T) {
	useRules(t, RulesSections)
	const start, upgrade, backup = labelsA + upgrade1 + backup1, "cluster.yaml#upgrade", "cluster.yaml#backup"
	evil := "backup: {targets: {main: {path: /backup}, evil: {path: /evil}}}\n"
	evilAndRoot := "backup: {targets: {main: {path: /backup2}, evil: {path: /evil}}}\n"
	type commit struct{ by, text string }
	cases := map[string]struct {
		commits []commit
		waiting string
	}{
		"labels":           {[]commit{{"ci", labelsB + upgrade1 + backup1}}, ""},
		"upgrade":          {[]commit{{"ci", labelsA + upgrade2 + backup1}}, upgrade},
		"backup":           {[]commit{{"bob", labelsA + upgrade1 + evil}}, backup},
		"removed section":  {[]commit{{"bob", labelsA + upgrade1}}, backup},
		"removed file":     {[]commit{{"bob", gone}}, backup + " " + upgrade},
		"unknown section":  {[]commit{{"bob", start + "future/a/b: 1\n"}}, "cluster.yaml#future%2Fa%2Fb"},
		"by root":          {[]commit{{"alice", labelsA + upgrade2 + evil}}, ""},
		"reverted":         {[]commit{{"bob", labelsA + upgrade2}, {"bob", labelsB + upgrade1 + backup1}}, ""},
		"reordered":        {[]commit{{"bob", backup1 + "upgrade: # new\n  url: https://example.com/1\n  version: v1\n" + labelsB}}, ""},
		"merge key":        {[]commit{{"bob", "<<: {" + strings.TrimSpace(upgrade2) + "}\n" + labelsA + backup1}}, upgrade},
		"equal merge key":  {[]commit{{"bob", "<<: {" + strings.TrimSpace(upgrade1) + "}\n" + labelsA + backup1}}, ""},
		"root edits later": {[]commit{{"bob", labelsA + upgrade2 + backup1}, {"alice", labelsB + upgrade2 + backup1}}, upgrade},
		"root edits the same section": {
			[]commit{{"bob", labelsA + upgrade1 + evil}, {"alice", labelsA + upgrade1 + evilAndRoot}}, backup},
		"alias": {[]commit{
			{"bob", "nodes: {n1: {labels: {zone: &v v1}}}\nupgrade: {version: *v, url: https://example.com/1}\n" + backup1},
			{"bob", "nodes: {n1: {labels: {zone: &v v2}}}\nupgrade: {version: *v, url: https://example.com/1}\n" + backup1},
		}, upgrade},
		"removal after a syntax error": {[]commit{{"bob", "{"}, {"bob", labelsA + upgrade1}}, backup},
		"syntax error fixed":           {[]commit{{"bob", "{"}, {"bob", labelsB + upgrade1 + backup1}}, ""},
		"root fixes own syntax error":  {[]commit{{"alice", "{"}, {"alice", labelsA + upgrade2 + backup1}}, ""},
		"root fixes another's syntax error": {
			[]commit{{"bob", labelsA + upgrade2 + backup1 + "{"}, {"alice", labelsA + upgrade2 + backup1}}, upgrade},
	}
	for name, c := range cases {
		for _, stepwise := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " stepwise=", stepwise), func(t *testing.T) {
				f := newSectionFleet(t, delegated)
				f.edit("alice", start)
				for _, commit := range c.commits {
					if stepwise {
						f.accept()
					}
					f.edit(commit.by, commit.text)
				}
				if got := f.waiting(); got != c.waiting {
					t.Fatalf("waiting: %q, want %q", got, c.waiting)
				}
				if c.waiting != "" {
					f.approve("bob", ClusterUnit, f.tip)
					f.approve("alice", allUnits, f.tip)
					if got := f.waiting(); got != c.waiting {
						t.Fatalf("waiting after tags that must not count: %q", got)
					}
					f.approve("alice", ClusterUnit, f.tip)
				}
				if got, unit := f.waiting(), f.at.Units[ClusterUnit]; got != "" || unit.Blocked != nil || len(f.reapprovals()) > 0 {
					t.Errorf("waiting: %q, unit %+v, reapprovals %+v", got, unit, f.reapprovals())
				}
			})
		}
	}
}

func TestSectionPolicies(t *testing.T) {
	const onlyBob = `  - {paths: ["cluster.yaml"], signers: [bob]}`
	for name, c := range map[string]struct {
		trust             []string
		rules             Rules
		by, text, waiting string
	}{
		"old rules":               {[]string{delegated}, RulesWholeFile, "ci", upgrade1, ""},
		"old rules with opt-in":   {[]string{delegated, "cluster_sections: {}"}, RulesWholeFile, "ci", upgrade1, "cluster.yaml#upgrade"},
		"wildcard rule":           {[]string{`  - {paths: ["**"], signers: [bob, ci]}`}, RulesSections, "ci", upgrade1, "cluster.yaml#upgrade"},
		"root outside the rule":   {[]string{onlyBob}, RulesSections, "alice", upgrade1, ""},
		"root needs the rule too": {[]string{onlyBob}, RulesSections, "alice", labelsA + upgrade1, "cluster.yaml"},
		"delegated section":       {[]string{"cluster_sections: {upgrade: {signers: [ci]}}"}, RulesSections, "ci", upgrade1, ""},
		"another section":         {[]string{"cluster_sections: {upgrade: {signers: [ci]}}"}, RulesSections, "ci", backup1, "cluster.yaml#backup"},
		"section but not file":    {[]string{"cluster_sections: {upgrade: {signers: [ci]}}"}, RulesSections, "ci", labelsA + upgrade1, "cluster.yaml"},
		"two approvals": {
			[]string{"cluster_sections: {upgrade: {signers: [bob, ci], approvals: 2}}"}, RulesSections, "ci", upgrade1, "cluster.yaml#upgrade"},
	} {
		f := newSectionFleet(t, c.trust...)
		f.rules = c.rules
		f.edit(c.by, c.text)
		if got := f.waiting(); got != c.waiting {
			t.Errorf("%s: waiting: %q, want %q", name, got, c.waiting)
		}
	}
}

func TestSectionDelegationErrors(t *testing.T) {
	r := newTestRepo(t)
	for text, want := range map[string]string{
		"{nodes: {signers: [bob]}}":                 `unknown field "nodes" in cluster_sections`,
		"{upgrade: {approvals: 1}}":                 `cluster_sections: upgrade: field "signers" is missing`,
		"{backup: {signers: [hub]}}":                "hub is a forge",
		"{backup: {signers: [bob], approvals: 2}}":  "cluster_sections: backup: approvals: 2 exceeds the number of eligible signers (1)",
		"{backup: {signers: [nobody-of-the-list]}}": "is not defined under signers",
	} {
		_, err := ParseTrust([]byte(r.rootText(1, 1, "alice")+"cluster_sections: "+text+"\n"), nil)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", text, err, want)
		}
	}
}

func TestSectionNeedsRootThreshold(t *testing.T) {
	r, at := rooted(t, delegated)
	f := &sectionFleet{testRepo: r, t: t, at: at, tip: at.Commit, rules: r.version}
	f.edit("alice", labelsA+upgrade1)
	f.edit("ci", labelsB+upgrade1)
	p := f.accept().Pending
	if len(p) != 1 || p[0].Need != 2 || !slices.Equal(p[0].Eligible, []string{"bob"}) || !strings.Contains(p[0].Command, "approve/cluster/") {
		t.Fatalf("pending: %+v", p)
	}
	f.approve("bob", ClusterUnit, p[0].Revision)
	if got := f.waiting(); got != "" {
		t.Errorf("waiting after the second root signature: %q", got)
	}
}

func TestSectionsInMerges(t *testing.T) {
	for name, c := range map[string]struct {
		setting, author, merger, waiting string
	}{
		"root merges":          {"", "bob", "alice", "cluster.yaml#upgrade"},
		"root wrote it":        {"", "alice", "bob", ""},
		"merges approve":       {"merges_approve: true", "bob", "alice", ""},
		"merged by a delegate": {"merges_approve: true", "ci", "bob", "cluster.yaml#upgrade"},
		"first parent":         {"history: first-parent", "alice", "bob", "cluster.yaml#upgrade"},
	} {
		f := newSectionFleet(t, delegated, c.setting)
		base := f.edit("alice", labelsA+upgrade1)
		side := f.commit(c.author, "Side", edits{clusterFile: labelsA + upgrade2}, base)
		f.tip = f.merge(c.merger, "Merge", nil, base, f.change("bob", edits{"README.md": "2"}), side)
		if got := f.waiting(); got != c.waiting {
			t.Errorf("%s: waiting: %q, want %q", name, got, c.waiting)
		}
	}
}

// TestSectionsAcceptedEarlier covers sections that were accepted under RulesWholeFile.
func TestSectionsAcceptedEarlier(t *testing.T) {
	f := newSectionFleet(t, delegated)
	f.rules = RulesWholeFile
	f.edit("bob", labelsA+upgrade1)
	f.edit("alice", labelsB+upgrade1)
	f.accept()
	f.rules = RulesSections
	for _, next := range []struct{ by, text string }{{"", ""}, {"bob", labelsA + upgrade1}, {"alice", labelsA + upgrade2}} {
		if next.by != "" {
			f.edit(next.by, next.text)
		}
		f.approve("bob", ClusterUnit, f.tip)
		waiting, r := f.waiting(), f.reapprovals()
		if waiting != "" || len(r) != 1 || !slices.Equal(r[0].Paths, []string{"cluster.yaml#upgrade"}) || !slices.Equal(r[0].Eligible, []string{"alice"}) {
			t.Fatalf("after %+v: waiting %q, reapprovals %+v", next, waiting, r)
		}
	}
	f.approve("alice", ClusterUnit, f.tip)
	if v := f.accept(); !slices.Equal(v.Reapproved, []string{ClusterUnit}) || len(v.Approved) > 0 || len(f.reapprovals()) > 0 {
		t.Errorf("after root's tag: %+v, reapprovals %+v", v, f.reapprovals())
	}

	f = newSectionFleet(t) // no delegation, so root signed the file
	f.rules = RulesWholeFile
	f.edit("alice", labelsA+upgrade1)
	f.accept()
	f.rules = RulesSections
	if r := f.reapprovals(); len(r) > 0 {
		t.Errorf("without a delegation: %+v", r)
	}
	f.change("alice", edits{trustFile: f.trustText(2, delegated)})
	f.edit("bob", labelsB+upgrade1)
	if waiting, r := f.waiting(), f.reapprovals(); waiting != "" || len(r) > 0 {
		t.Errorf("after a later delegation: waiting %q, reapprovals %+v", waiting, r)
	}
}
