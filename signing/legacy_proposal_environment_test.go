package signing

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

const (
	blogProdImages    = "deployments/blog/env/prod/images.env"
	blogStagingImages = "deployments/blog/env/staging/images.env"
)

// newProposingIn is like newProposing, for a cluster with the pinned environments. Blog has the
// environments prod and staging, and wiki has only staging. The forge may change image tags only in
// staging.
func newProposingIn(t *testing.T, pinned ...string) *proposing {
	t.Helper()
	r := newTestRepo(t)
	anchor := r.commit("", "Anchor", edits{"trust.yaml": r.proposingText(1,
		`  - {paths: ["deployments/**"]}`,
		`  - {paths: ["deployments/**"], environments: [staging], image_tags_by: [hub]}`,
		"environments: [prod, staging]")})
	base := r.commit("alice", "Start", edits{
		blogFile: composeWith("blog:$TAG") + "  db:\n    image: db:1\n", blogProdImages: "TAG=1\n", blogStagingImages: "TAG=0\n",
		"deployments/wiki/compose.yaml": "wiki 1", "deployments/wiki/env/staging/.env": "A=1",
		clusterFile: "shared", ClusterFilePath("prod"): "prod",
	}, anchor)
	v := r.verify(Position{Commit: anchor, Anchor: true, Environments: pinned}, base)
	if v.Refusal != nil || len(v.Pending) != 0 {
		t.Fatalf("start:\n%s", r.show(v))
	}
	maps.Copy(r.objects, v.Computed)
	return &proposing{r, v.Position, base}
}

func TestProposalsPerEnvironment(t *testing.T) {
	useRules(t, RulesWholeFile)
	p := newProposingIn(t, "prod", "staging")
	change := edits{blogFile: "blog 2"}
	head := p.commit("", "Head", change, p.base)
	squash := p.commit("hub", "Squash", change, p.base)
	staging, prod := p.tag("bob", "approve/blog@staging/1", head, "yes"), p.tag("bob", "approve/blog@prod/1", head, "yes")

	p.check(squash, "blog blog--staging", p.tag("bob", "approve/blog/1", head, "yes"))
	if v := p.check(squash, "blog", staging); !strings.Contains(v.Pending[0].Command, "approve/blog@prod/") {
		t.Errorf("command: %s", v.Pending[0].Command)
	}
	p.check(squash, "", staging, prod)

	// After its approval in staging, the file is still proposed in production, and only there.
	p.check(p.commit("alice", "Edit", edits{blogFile: "blog 2, edited"}, squash), "blog", staging)

	// A change of staging before the squash invalidates only staging's tag.
	meanwhile := p.commit("alice", "Staging", edits{blogStagingImages: "TAG=3\n"}, p.base)
	p.check(p.commit("hub", "Squash", change, meanwhile), "blog--staging", staging, prod)

	proposed := p.commit("hub", "Edit", edits{"deployments/blog/env/staging/.env": "evil"}, p.base)
	p.check(p.commit("alice", "Production", edits{blogProdImages: "TAG=3\n"}, proposed), "blog--staging")
	p.check(p.commit("alice", "Copy", edits{"deployments/blog/env/prod/.env": "evil"}, proposed), "blog blog--staging")
}

func TestImageTagsPerEnvironment(t *testing.T) {
	useRules(t, RulesWholeFile)
	p := newProposingIn(t, "prod", "staging")
	for _, c := range []struct {
		change            edits
		pending, approved string
	}{
		{edits{blogStagingImages: "TAG=2\n"}, "", "blog--staging"},
		{edits{blogProdImages: "TAG=2\n"}, "blog", ""},
		{edits{blogFile: strings.Replace(p.files[p.base][blogFile], "db:1", "db:2", 1)}, "blog", "blog--staging"},
	} {
		if v := p.check(p.commit("hub", "Update", c.change, p.base), c.pending); !slices.Equal(v.Approved, strings.Fields(c.approved)) {
			t.Errorf("%v: approved %v", c.change, v.Approved)
		}
	}
}

// TestProposalOutsideOfTheCluster checks files that the forge changes while the cluster does not
// use them.
func TestProposalOutsideOfTheCluster(t *testing.T) {
	useRules(t, RulesWholeFile)
	p := newProposingIn(t, "prod")
	unused := p.commit("hub", "Edit", edits{"deployments/wiki/compose.yaml": "evil", clusterFile: "evil"}, p.base)
	p.check(unused, "")
	p.check(p.commit("alice", "Wiki in production", edits{"deployments/wiki/compose.yaml": "evil, edited", "deployments/wiki/env/prod/.env": "A=2"}, unused), "wiki")
	p.check(p.commit("alice", "Use the shared settings", edits{ClusterFilePath("prod"): gone}, unused), "cluster")
	own := p.commit("hub", "Edit", edits{ClusterFilePath("prod"): "evil"}, p.base)
	p.check(p.commit("alice", "Edit", edits{ClusterFilePath("prod"): "evil, edited"}, own), "cluster")
}
