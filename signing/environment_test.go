package signing

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

const testClusterID = "0123456789abcdef"

// environmentText returns a policy in which alice is the root signer, only bob approves prod, and
// only carol approves staging. Anyone approves other environments.
func (r *testRepo) environmentText(version int, extra ...string) string {
	lines := []string{fmt.Sprintf("version: %d", version), "root: {signers: [alice]}", "environments: [staging, prod]", "signers:"}
	for _, name := range []string{"alice", "bob", "carol"} {
		lines = append(lines, fmt.Sprintf("  %s: {keys: [%q]}", name, r.public(name)))
	}
	lines = append(lines, "rules:",
		`  - {paths: ["deployments/**"]}`,
		`  - {paths: ["deployments/**", cluster.yaml], environments: [prod], signers: [bob]}`,
		`  - {paths: ["deployments/**", cluster.yaml], environments: [staging], signers: [carol]}`)
	return strings.Join(append(lines, extra...), "\n") + "\n"
}

// environmentCluster follows a branch like a cluster. It keeps the computed trees apart from the
// repository, as the cluster's state does.
type environmentCluster struct {
	repo    *testRepo
	stored  Objects
	at      Position
	verdict *Verdict
}

// environmentFleet is a branch with tags, and the clusters that follow it.
type environmentFleet struct {
	*testRepo
	anchor, tip Hash
	tags        []Hash
}

func newEnvironmentFleet(tb testing.TB, extra ...string) *environmentFleet {
	r := newTestRepo(tb)
	anchor := r.commit("", "Anchor", edits{"trust.yaml": r.environmentText(1, extra...)})
	f := &environmentFleet{testRepo: r, anchor: anchor, tip: anchor}
	f.push("alice", "Start\n\nDeploy-Target: main", nil)
	return f
}

func (f *environmentFleet) cluster(pinned ...string) *environmentCluster {
	return &environmentCluster{repo: f.testRepo, stored: Objects{}, at: Position{Commit: f.anchor, Anchor: true, Environments: pinned}}
}

// push commits files. Paths without a known top-level name are below deployments/.
func (f *environmentFleet) push(by, message string, change edits) {
	full := edits{}
	for path, content := range change {
		if top := firstSegment(path); top != trustFile && top != clusterFile && top != clustersDir {
			path = deployDir + "/" + path
		}
		full[path] = content
	}
	f.tip = f.commit(by, message, full, f.tip)
}

func (f *environmentFleet) approve(by, scope string) {
	f.tags = append(f.tags, f.tag(by, fmt.Sprintf("approve/%s/%d", scope, len(f.tags)), f.tip, "yes"))
}

func (c *environmentCluster) follow(tip Hash, tags []Hash) {
	c.repo.tb.Helper()
	opts := c.repo.optionsWith(tags...)
	opts.ClusterID = testClusterID
	v, err := Verify(c.stored.Over(c.repo), c.at, tip, opts)
	if err != nil {
		c.repo.tb.Fatal(err)
	}
	maps.Copy(c.stored, v.Computed)
	c.at, c.verdict = v.Position, v
}

// want verifies the branch, and compares the units with a summary such as "shop@prod=Second waits".
func (f *environmentFleet) want(c *environmentCluster, want string) {
	f.tb.Helper()
	c.follow(f.tip, f.tags)
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(c.at.Units)) {
		u := c.at.Units[name]
		part := QualifiedName(name, u.Environment)
		if !u.Tree.IsZero() {
			part += "=" + f.subject(u.Revision)
		}
		if u.Blocked != nil {
			part += " blocked"
		} else if len(u.Vouched) > 0 {
			part += " waits"
		}
		parts = append(parts, part)
	}
	if r := c.verdict.Refusal; r != nil {
		parts = append(parts, "refused "+string(r.Reason))
	}
	if got := strings.Join(parts, ", "); got != want {
		f.tb.Fatalf("cluster %v at %q:\n got %s\nwant %s", c.at.Environments, f.subject(f.tip), got, want)
	}
}

func (c *environmentCluster) wantBlocked(unit, text string) {
	c.repo.tb.Helper()
	if got := c.at.Units[unit].Blocked.Message(unit); !strings.Contains(got, text) {
		c.repo.tb.Errorf("%s is blocked with %q, want %q", unit, got, text)
	}
}

// startShop deploys shop in both environments.
func (f *environmentFleet) startShop() {
	f.push("bob", "Shop\n\nDeploy-Target: main", edits{"shop/compose.yaml": "1", "shop/env/prod/.env": "p1", "shop/env/staging/.env": "s1"})
	f.approve("carol", "shop@staging")
}

func TestEnvironmentPromotion(t *testing.T) {
	f := newEnvironmentFleet(t)
	prod, staging, both := f.cluster("prod"), f.cluster("staging"), f.cluster("prod", "staging")
	f.startShop()
	f.want(both, "shop@prod=Shop, shop--staging@staging=Shop")
	if _, err := ReadTree(f, both.at.Units["shop"].Tree); err == nil {
		t.Error("the repository has the unit's tree, so the tree includes staging")
	}
	f.push("carol", "Shared", edits{"shop/compose.yaml": "2"})
	shared := f.tip
	f.push("carol", "Staging", edits{"shop/env/staging/.env": "s2"})
	for _, scope := range []string{"shop", "all", "shop@staging", "all@staging", "shop--staging", "blog@prod"} {
		f.approve("bob", scope)
	}
	f.approve("carol", "shop@prod")
	f.want(staging, "shop@staging=Staging")
	f.want(prod, "shop@prod=Shop waits")
	if p := prod.verdict.Pending[0]; p.Revision != shared || !slices.Equal(p.Eligible, []string{"bob"}) || !strings.Contains(p.Command, " approve/shop@prod/") {
		t.Errorf("pending: %+v", p)
	}
	f.tags = append(f.tags, f.tag("bob", "approve/shop@prod/early", shared, "a staging commit came after this"))
	f.want(both, "shop@prod=Shared, shop--staging@staging=Staging")
	f.want(prod, "shop@prod=Staging")
	f.push("carol", "Third", edits{"shop/compose.yaml": "3"})
	f.push("bob", "Trailer\n\nApproves: "+f.tip.String()+" all@prod", nil)
	f.want(prod, "shop@prod=Trailer")
}

func TestEnvironmentFolders(t *testing.T) {
	f := newEnvironmentFleet(t)
	prod, both, none := f.cluster("prod"), f.cluster("prod", "staging"), f.cluster()
	f.push("bob", "Plain", edits{"shop/compose.yaml": "1"})
	f.push("carol", "Add staging", edits{"shop/env/staging/.env": "s", "test/compose.yaml": "1", "test/env/staging/.env": "s"})
	f.want(both, "shop=Plain, shop--staging waits, test--staging@staging=Add staging")
	f.want(none, "shop=Plain blocked, test blocked")
	none.wantBlocked("shop", "this cluster has none")
	f.push("bob", "Edit", edits{"shop/compose.yaml": "2"})
	f.want(prod, "shop=Edit")
	f.push("bob", "Add prod", edits{"shop/env/prod/.env": "p"})
	f.want(prod, "shop@prod=Add prod")
	f.push("carol", "Remove staging", edits{"shop/env/staging/.env": gone, "test/env/staging/.env": gone})
	f.want(prod, "shop@prod=Add prod, test waits")
	f.push("carol", "Swap", edits{"shop/env/prod/.env": gone, "shop/env/staging/.env": "s", "test/compose.yaml": gone})
	f.want(prod, "shop@prod=Add prod waits")
	f.approve("bob", "shop@prod")
	f.want(prod, "")
}

func TestEnvironmentNames(t *testing.T) {
	f := newEnvironmentFleet(t)
	c := f.cluster("staging", "prod")
	f.startShop()
	long := strings.Repeat("x", 60)
	f.push("carol", "Names", edits{"shop--prod/compose.yaml": "evil", long + "/env/staging/.env": "s", long + "/env/prod/.env": "p"})
	f.want(c, "deployments/shop--prod blocked, shop@staging=Shop, shop--prod@prod=Shop, "+long+"@staging=Names, "+long+"--prod blocked")
	c.wantBlocked("deployments/shop--prod", "deployments/shop--prod: this cluster reserves names")
	c.wantBlocked(long+"--prod", "deployments/"+long+": the name in environment prod")
}

func TestEnvironmentExtension(t *testing.T) {
	useRules(t, RulesSections)
	f := newEnvironmentFleet(t)
	c := f.cluster()
	f.push("bob", "Plain", edits{"shop/compose.yaml": "1", "blog/compose.yaml": "1", "blog--staging/compose.yaml": "1", "cluster.yaml": "{}"})
	f.push("bob", "Gain", edits{"shop/env/prod/.env": "p", "blog/env/staging/.env": "s", "clusters/prod.yaml": "nodes: {}"})
	f.push("alice", "Other", edits{"trust.yaml": f.environmentText(2, "clusters: {other: {id: fedcba9876543210, environments: [prod]}}")})
	f.want(c, "blog=Plain blocked, blog--staging=Plain, cluster waits, shop=Plain blocked")

	entry := "clusters: {main: {id: " + testClusterID + ", environments: [%s]}}"
	two := strings.Replace(f.environmentText(3, fmt.Sprintf(entry, "prod, staging")), "signers: [alice]", "signers: [alice, bob], threshold: 2", 1)
	f.push("alice", "Pin", edits{"trust.yaml": two})
	f.want(c, "blog=Plain blocked, blog--staging=Plain, cluster waits, shop=Plain blocked, refused trust-pending")
	if c.at.Environments != nil {
		t.Fatalf("an unapproved policy pinned %v", c.at.Environments)
	}
	f.approve("bob", "trust")
	f.want(c, "blog=Plain, blog--staging=Plain blocked, cluster waits, shop@prod=Pin")
	f.approve("bob", "cluster@prod")
	f.push("alice", "Reorder", edits{"trust.yaml": f.environmentText(4, fmt.Sprintf(entry, "staging"))})
	f.approve("bob", "trust")
	f.want(c, "blog=Plain, blog--staging=Plain blocked, cluster@prod=Pin, shop@prod=Pin")
	moved, _, err := Reanchor(f, c.at, f.anchor)
	if err != nil || !slices.Equal(moved.Environments, []string{"prod", "staging"}) {
		t.Errorf("environments after a reanchor: %v, %v", moved.Environments, err)
	}
}

func TestEnvironmentUndeclared(t *testing.T) {
	f := newEnvironmentFleet(t)
	c := f.cluster("prod", "staging")
	f.startShop()
	without := strings.NewReplacer("[staging, prod]", "[staging]", "environments: [prod]", "environments: [staging]").Replace(f.environmentText(2))
	f.push("alice", "Undeclare", edits{"trust.yaml": without})
	f.push("carol", "Shared", edits{"shop/compose.yaml": "2"})
	f.want(c, "shop@prod=Shop blocked, shop--staging@staging=Shared")
	c.wantBlocked("shop", "no longer declares this cluster's environment prod")
	f.push("alice", "Declare", edits{"trust.yaml": f.environmentText(3)})
	f.want(c, "shop@prod=Shop waits, shop--staging@staging=Shared")
}

// TestEnvironmentFromOrdinaryFolder checks that files do not start to override the shared files
// without an approval, although the tree stays the same.
func TestEnvironmentFromOrdinaryFolder(t *testing.T) {
	f := newEnvironmentFleet(t)
	c := f.cluster()
	f.push("carol", "Plain", edits{"shop/compose.yaml": "1", "shop/env/live/compose.yaml": "2"})
	text := f.environmentText(2, "clusters: {main: {id: "+testClusterID+", environments: [live]}}")
	f.push("alice", "Declare", edits{"trust.yaml": strings.Replace(text, "[staging, prod]", "[staging, prod, live]", 1)})
	f.want(c, "shop=Plain waits")
	f.approve("bob", "shop@live")
	f.want(c, "shop@live=Declare")
}

func TestEnvironmentTarget(t *testing.T) {
	useRules(t, RulesSections)
	f := newEnvironmentFleet(t, "require_target: true")
	prod, staging := f.cluster("prod"), f.cluster("staging")
	f.startShop()
	f.push("bob", "For another branch", edits{"shop/compose.yaml": "2"})
	f.approve("bob", "shop")
	f.want(prod, "shop@prod=Shop, refused no-target")
	f.approve("carol", "shop@staging")
	f.want(staging, "shop@staging=For another branch")
	f.want(prod, "shop@prod=Shop waits")
	f.approve("bob", "shop@prod")
	f.want(prod, "shop@prod=For another branch")
}

func TestEnvironmentReapproval(t *testing.T) {
	f := newEnvironmentFleet(t)
	c := f.cluster("prod", "staging")
	f.startShop()
	f.push("alice", "Stricter", edits{"trust.yaml": f.environmentText(2, `  - {paths: ["deployments/**"], environments: [staging], signers: [alice]}`)})
	outdated := func() []Reapproval {
		f.want(c, "shop@prod=Shop, shop--staging@staging=Shop")
		trust, err := LoadTrust(f, f.tip)
		if err != nil {
			t.Fatal(err)
		}
		list, err := trust.Reapprovals(c.stored.Over(f), c.at, f.optionsWith())
		if err != nil {
			t.Fatal(err)
		}
		return list
	}
	for _, scope := range []string{"shop", "shop@prod", "all@staging"} {
		f.approve("alice", scope)
	}
	if list := outdated(); len(list) != 1 || list[0].Unit != "shop--staging" || !strings.Contains(list[0].Command, " approve/shop@staging/") {
		t.Fatalf("outdated: %+v", list)
	}
	f.push("alice", "Again\n\nApproves: "+f.tip.String()+" shop@staging", nil)
	if list := outdated(); len(list) != 0 {
		t.Errorf("outdated after the reapproval: %+v", list)
	}
}

func TestEnvironmentClusterFile(t *testing.T) {
	useRules(t, RulesSections)
	f := newEnvironmentFleet(t)
	prod, staging := f.cluster("prod"), f.cluster("staging")
	f.push("bob", "Shared", edits{"cluster.yaml": "sync: {a: 1}"})
	f.push("carol", "Own", edits{"clusters/staging.yaml": "sync: {a: 2}"})
	f.want(prod, "cluster=Shared")
	f.want(staging, "cluster@staging=Own")
	base := f.tip
	side := f.commit("carol", "Side", edits{"clusters/prod.yaml": "sync: {a: 3}"}, base)
	f.push("bob", "Edit", edits{"cluster.yaml": "sync: {a: 4}"})
	f.tip = f.merge("bob", "Merge", nil, base, f.tip, side)
	f.approve("bob", "cluster")
	f.want(staging, "cluster@staging=Own")
	f.want(prod, "cluster=Edit waits")
	f.approve("bob", "cluster@prod")
	f.want(prod, "cluster@prod=Merge")
	f.push("carol", "Unused", edits{"cluster.yaml": "sync: {a: 5}"})
	f.push("bob", "Delete", edits{"clusters/prod.yaml": gone})
	f.want(prod, "cluster@prod=Merge waits")
}

func TestEnvironmentReview(t *testing.T) {
	f := newEnvironmentFleet(t)
	f.startShop()
	before := f.tree(f.files[f.tip])
	f.push("carol", "Both", edits{"shop/env/staging/.env": "s2", "blog/compose.yaml": "1"})
	trust, err := LoadTrust(f, f.tip)
	if err != nil {
		t.Fatal(err)
	}
	at, computed, err := trust.PositionOfTree(f, before, []string{"prod", "staging"})
	if err != nil {
		t.Fatal(err)
	}
	review, err := trust.ReviewAt(computed.Over(f), before, f.tree(f.files[f.tip]), at, f.optionsWith())
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, u := range review.Units {
		if _, err := ReadTree(review.Computed.Over(f), u.Tree); err != nil {
			t.Error(err)
		}
		got = append(got, fmt.Sprint(u.Unit, " ", u.Scope, u.Paths, u.Needs[0].Eligible))
	}
	want := []string{"blog blog@prod[deployments/blog/compose.yaml] [bob]", "shop--staging shop@staging[deployments/shop/env/staging/.env] [carol]"}
	if !slices.Equal(got, want) || len(review.Refused) > 0 {
		t.Errorf("got %q and %+v, want %q", got, review.Refused, want)
	}
}

// TestEnvironmentFlip checks that removing the last other environment does not put a signature to a
// use that its signer did not see: neither starting a deployment, nor keeping it without its files.
func TestEnvironmentFlip(t *testing.T) {
	useRules(t, RulesSections)
	f := newEnvironmentFleet(t)
	c := f.cluster("prod")
	f.startShop()
	f.push("bob", "Remove prod", edits{"shop/env/prod/.env": gone})
	f.push("carol", "Remove staging", edits{"shop/env/staging/.env": gone})
	f.want(c, "shop@prod=Shop waits")
	base := f.tip
	f.push("bob", "Only for staging", edits{"test/compose.yaml": "1", "test/env/staging/.env": "s"})
	f.push("carol", "For every cluster", edits{"test/env/staging/.env": gone})
	f.tip = f.merge("carol", "Merge", nil, base, base, f.tip)
	f.want(c, "shop@prod=Shop waits, test waits")
	f.push("bob", "Blog", edits{"blog/compose.yaml": "1", "blog/env/prod/.env": "p", "blog/env/staging/.env": "s"})
	f.push("bob", "No environments", edits{"blog/env/prod/.env": gone, "blog/env/staging/.env": gone})
	f.want(c, "blog=No environments, shop@prod=Shop waits, test waits")
}
