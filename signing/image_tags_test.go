package signing

import (
	"reflect"
	"strings"
	"testing"
)

const (
	blogTagsRule = `  - {paths: ["deployments/blog/**"], approvals: 2, image_tags_by: [hub]}`
	blogImages   = "deployments/blog/images.env"
)

func composeWith(image string) string { return "services:\n  web:\n    image: " + image + "\n" }

func TestImageTagsBy(t *testing.T) {
	files := edits{
		blogFile: composeWith("blog:1"), shopFile: composeWith("shop:1"),
		"deployments/blog/stack.yaml": composeWith("blog:1"), "deployments/blog/data/compose.yaml": composeWith("blog:1"),
	}
	p := newProposing(t, files, blogTagsRule)
	update := edits{blogFile: composeWith("blog:2")}
	forge := func(change edits, parent Hash) Hash { return p.commit("hub", "Update", change, parent) }

	if v := p.check(forge(update, p.base), ""); len(v.Approved) != 1 || !v.Position.Units["blog"].Signers[0].ImageTags {
		t.Errorf("got:\n%s", p.show(v))
	}
	p.check(p.merge("hub", "Merge", nil, p.base, p.base, forge(update, p.base)), "")
	p.check(forge(edits{shopFile: composeWith("shop:2")}, p.base), "shop")
	for _, change := range []edits{
		{blogFile: composeWith("evil:2")},
		{blogFile: composeWith("blog:2"), "deployments/blog/notes": "more"},
		{blogFile: gone},
		{blogFile: symlink},
		{"deployments/blog/compose.override.yaml": composeWith("blog:2")},
		{"deployments/blog/stack.yaml": composeWith("blog:2")},
		{"deployments/blog/data/compose.yaml": composeWith("blog:2")},
	} {
		p.check(forge(change, p.base), "blog")
	}

	// The comparison is with the approved content, and not with the parent commit.
	pending := p.commit("alice", "One of two", edits{blogFile: composeWith("blog:1") + "    user: root\n"}, p.base)
	p.check(forge(edits{blogFile: composeWith("blog:2") + "    user: root\n"}, pending), "blog")

	// A person does not get the forge's permission, even on top of its commit.
	p.check(p.commit("alice", "Update", update, p.base), "blog")
	side := p.commit("alice", "Edit", edits{blogFile: composeWith("blog:3")}, forge(update, p.base))
	p.check(p.merge("hub", "Merge", nil, p.base, p.base, side), "blog")

	off := newProposing(t, files)
	waiting := off.commit("hub", "Update", update, off.base)
	off.check(waiting, "blog")
	off.check(off.commit("alice", "Allow", edits{"trust.yaml": off.proposingText(2, blogTagsRule)}, waiting), "")
}

func TestImageTagsByWithVariables(t *testing.T) {
	compose := composeWith("blog:${TAG:-1}") + "    x-jaco-update: {tag: manual} \n# The tag is in images.env.\n"
	for name, c := range map[string]struct {
		files   edits
		pending string
	}{
		"only a tag":          {edits{blogFile: compose, "deployments/blog/README.md": "images.env sets $TAG"}, ""},
		"also in a command":   {edits{blogFile: compose + "    command: run ${TAG}\n"}, "blog"},
		"also in .env":        {edits{blogFile: compose, "deployments/blog/.env": "MODE=$TAG"}, "blog"},
		"also in an alias":    {edits{blogFile: composeWith("&i blog:$TAG") + "    command: *i\n"}, "blog"},
		"as an env_file":      {edits{blogFile: compose + "    env_file: ./images.env\n"}, "blog"},
		"in the image's name": {edits{blogFile: composeWith("${TAG}/blog:1")}, "blog"},
		"unused":              {edits{blogFile: composeWith("blog:1")}, "blog"},
	} {
		t.Run(name, func(t *testing.T) {
			c.files[blogImages] = "TAG=1\n"
			p := newProposing(t, c.files, blogTagsRule)
			p.check(p.commit("hub", "Update", edits{blogImages: "TAG=2" + digestSuffix + "\n"}, p.base), c.pending)
		})
	}
}

// TestImageTagsKeepApprovers checks that a forge's change of a tag neither erases the people who
// approved the file, nor hides the forge from a later change of the policy.
func TestImageTagsKeepApprovers(t *testing.T) {
	useRules(t, RulesWholeFile)
	p := newProposing(t, edits{blogFile: composeWith("blog:1")}, blogTagsRule)
	tip := p.base
	for _, image := range []string{"blog:2", "blog:3", "blog:4"} {
		tip = p.commit("hub", "Update", edits{blogFile: composeWith(image)}, tip)
	}
	at := p.check(tip, "").Position
	unit := at.Units["blog"]
	if n := countPaths(unit.Grounds); n != 3 {
		t.Errorf("%d paths in the grounds, want the two files and the last update: %+v", n, unit.Grounds)
	}
	policy := func(extra ...string) *Trust {
		trust, err := ParseTrust([]byte(p.proposingText(2, extra...)), nil)
		if err != nil {
			t.Fatal(err)
		}
		return trust
	}
	revoked := func(name string) string { return `revoked: [{key: "` + p.fingerprint(name) + `", compromised: true}]` }
	if s := policy(blogTagsRule).Judge("blog", unit); s != (Standing{}) {
		t.Errorf("under the same rules: %+v", s)
	}
	if s := policy().Judge("blog", unit); !s.Outdated {
		t.Errorf("without image_tags_by: %+v", s)
	}
	for _, name := range []string{"bob", "hub"} {
		change := p.commit("alice", "Revoke", edits{"trust.yaml": p.proposingText(2, blogTagsRule, revoked(name))}, tip)
		trust := policy(blogTagsRule, revoked(name))
		if s := trust.Judge("blog", unit); !s.Suspect {
			t.Errorf("with the key of %s compromised: %+v", name, s)
		}
		tags := []Hash{p.tag("alice", "approve/blog/1", change, "yes"), p.tag("carol", "approve/blog/2", change, "yes")}
		options := p.optionsWith(tags...)
		options.Rules = RulesSections
		v, err := Verify(p, at, change, options)
		if err != nil || trust.Judge("blog", v.Position.Units["blog"]) != (Standing{}) {
			t.Errorf("%s: error %v, after two new approvals: %+v", name, err, v)
		}
	}
}

func TestProposalSettings(t *testing.T) {
	r := newTestRepo(t)
	trust, err := ParseTrust([]byte(r.proposingText(1, blogTagsRule)), nil)
	if want := []ImageTagRule{{Paths: []string{"deployments/blog/**"}, Forges: []string{"hub"}}}; err != nil || !reflect.DeepEqual(trust.ImageTagRules(), want) {
		t.Fatalf("error %v, policy %+v", err, trust)
	}
	for text, want := range map[string]string{
		r.rootText(1, 1, "alice") + blogTagsRule:                                             "`commits: propose`",
		r.proposingText(1, strings.Replace(blogTagsRule, "hub", "ci", 1)):                    "`class: forge`",
		r.proposingText(1, strings.Replace(blogTagsRule, "hub", "", 1)):                      "the list is empty",
		strings.Replace(r.proposingText(1), "class: bot", "class: bot, commits: propose", 1): "only a signer with `class: forge`",
		strings.Replace(r.proposingText(1), "commits: propose", "commits: approve", 1):       "propose",
	} {
		if _, err := ParseTrust([]byte(text), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}
