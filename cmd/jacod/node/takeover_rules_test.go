package node

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// rule returns a rule of trust.yaml for a pattern below deployments/.
func rule(pattern, settings string) string {
	return fmt.Sprintf("  - {paths: [\"deployments/%s\"], %s}\n", pattern, settings)
}

const (
	signedByAlice = "signers: [alice]"
	// blogMayUseShop grants the privileges for restoreOfShop and takeOverOfShop.
	blogMayUseShop = "allow:\n  - {deployment: blog, privileges: [\"volume:jaco_shop_data\", \"volume:jaco_shop_old\"]}\n"
)

// setPolicy commits a version of trust.yaml.
func (f *signedFleet) setPolicy(version int, policy string) {
	f.commit("root", files{"trust.yaml": fmt.Sprintf("version: %d\n", version) + f.header + policy})
}

// TestDataStaysUnderEqualRules moves a volume of shop to blog. An earlier comment keeps the line from being consent.
func TestDataStaysUnderEqualRules(t *testing.T) {
	t.Parallel()
	takesOver := volumeCompose("web:2", "copy", takeOverOfShop)
	both := aliceOwnsShop + rule("blog/**", signedByAlice)
	for name, test := range map[string]struct {
		policy  string
		shop    files  // default: compose.yaml
		blog    files  // default: compose.yaml with the takeover
		refused string // the file that the refusal names
	}{
		"one rule for all":               {policy: everyoneOwnsAll},
		"equal rules":                    {policy: both},
		"a stricter folder":              {policy: everyoneOwnsAll + rule("blog/**", signedByAlice)},
		"a privilege":                    {policy: aliceOwnsShop + blogMayUseShop},
		"a weaker folder":                {policy: aliceOwnsShop, refused: "blog/compose.yaml"},
		"a file that is weak in both":    {policy: both + rule("*/*.md", "signers: [alice, bob]"), blog: files{"compose.yaml": takesOver, "README.md": "blog"}},
		"a file that is weak in one":     {policy: both + rule("blog/*.sh", "signers: [alice, bob]"), blog: files{"compose.yaml": takesOver, "run.sh": "true"}, refused: "blog/run.sh"},
		"a weak file that can be added":  {policy: both + rule("blog/.env", "signers: [alice, bob]"), refused: "blog/.env"},
		"a compose file of another name": {policy: everyoneOwnsAll + rule("shop/docker-compose.yml", signedByAlice), shop: files{"docker-compose.yml": volumeCompose("web:1", "data", withBackup)}, refused: "blog/docker-compose.yml"},
		"a weak file that is merged": {
			policy: both + rule("*/extra.yaml", "signers: [alice, bob]"),
			blog:   files{"compose.yaml": takesOver, "extra.yaml": "services: {}\n", "jaco.yaml": "files: [compose.yaml, extra.yaml]\n"}, refused: "blog/extra.yaml",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSignedFleet(t, test.policy)
			commit := func(folder string, content files, standard string) {
				if content == nil {
					content = files{"compose.yaml": standard}
				}
				all := files{}
				for name, text := range content {
					all["deployments/"+folder+"/"+name] = text
				}
				f.commit("alice", all)
			}
			f.addBackupTarget()
			commit("shop", test.shop, volumeCompose("web:1", "data", withBackup))
			f.commit("alice", files{blogFile: webCompose("web:1") + "# shop/old\n"})
			f.push()
			commit("blog", test.blog, takesOver)
			if test.refused != "" {
				f.pushAsPlanned("blog", `the rule for "deployments/`+test.refused+`" is weaker`)
				return
			}
			f.pushAsPlanned("blog", "")
			f.wantImage("blog", "web:2")
		})
	}
}

func TestTakeOverNeedsAsManyApprovals(t *testing.T) {
	f := newShopAndBlog(t, everyoneOwnsAll)
	f.setPolicy(2, everyoneOwnsAll+rule("shop/**", "approvals: 2"))
	f.push()
	f.changeBlog("alice", "web:2", takeOverOfShop)
	f.push()
	f.wantRefusal("blog", weakerRule)
}

// TestTakeOverRemedies applies the remedies of a refusal that change trust.yaml.
func TestTakeOverRemedies(t *testing.T) {
	for advice, policy := range map[string]string{
		"give deployments/blog/ the rules of deployments/shop/":    aliceOwnsShop + rule("blog/**", signedByAlice),
		`{deployment: blog, privileges: ["volume:jaco_shop_old"]}`: aliceOwnsShop + blogMayUseShop,
	} {
		f := newShopAndBlog(t, aliceOwnsShop)
		f.changeBlog("alice", "Not An Image", takeOverOfShop)
		f.push()
		f.changeBlog("alice", "web:2", takeOverOfShop)
		f.pushAsPlanned("blog", advice)
		f.setPolicy(2, policy)
		f.pushAsPlanned("blog", "")
		f.wantImage("blog", "web:2")

		// The deployment keeps the data under its old rules, but gets no other data.
		f.setPolicy(3, aliceOwnsShop)
		f.changeBlog("bob", "web:3", takeOverOfShop)
		f.pushAsPlanned("blog", "")
		f.changeBlog("bob", "web:4", restoreOfShop)
		f.push()
		f.wantRefusal("blog", weakerRule)
	}
}

// TestStricterRuleDoesNotAllowOldLine lets bob leave a takeover in blog before he loses his rights to that folder.
func TestStricterRuleDoesNotAllowOldLine(t *testing.T) {
	const refusal = "bob has changed this deployment since it last ran"
	strict := aliceOwnsShop + rule("blog/**", signedByAlice)
	for name, image := range map[string]string{"refused": "web:2", "behind another error": "Not An Image"} {
		t.Run(name, func(t *testing.T) {
			f := newShopAndBlog(t, aliceOwnsShop)
			f.changeBlog("bob", image, restoreOfShop)
			f.push()
			f.setPolicy(2, strict)
			f.push()
			f.wantImage("blog", "web:1")
			f.changeBlog("alice", "web:3", restoreOfShop)
			f.pushAsPlanned("blog", refusal)

			f.commit("alice", files{blogFile: volumeCompose("web:1", "data", "")})
			f.pushAsPlanned("blog", "")
			f.changeBlog("alice", "web:3", restoreOfShop)
			f.pushAsPlanned("blog", "")
		})
	}
	t.Run("in one push", func(t *testing.T) {
		f := newShopAndBlog(t, aliceOwnsShop)
		f.changeBlog("bob", "web:2", restoreOfShop)
		f.setPolicy(2, strict)
		f.changeBlog("alice", "web:3", restoreOfShop)
		f.push()
		f.waitForHead()
		f.wantRefusal("blog", refusal)
	})
	t.Run("after a rename", func(t *testing.T) {
		f := newShopAndBlog(t, aliceOwnsShop)
		f.changeBlog("bob", "web:2", restoreOfShop)
		f.push()
		f.setPolicy(2, strict+rule("journal/**", signedByAlice))
		f.push()
		f.git("mv", "deployments/blog", "deployments/journal")
		f.commit("alice", nil)
		f.push()
		if a := f.member().verifier.View().Deployments["journal"]; a != nil && a.Desired != nil {
			t.Error("journal runs with bob's line")
		}
	})
}

func TestWeakIncludedFileDoesNotRestore(t *testing.T) {
	const extra = "deployments/blog/extra.yaml"
	f := newShopAndBlog(t, everyoneOwnsAll)
	f.setPolicy(2, aliceOwnsShop+rule("blog/**", signedByAlice)+rule("*/extra.yaml", "signers: [alice, bob]"))
	f.commit("alice", files{blogFile: "include: [extra.yaml]\n", extra: volumeCompose("web:1", "data", "")})
	f.pushAsPlanned("blog", "")
	f.commit("bob", files{extra: volumeCompose("evil:1", "data", restoreOfShop)})
	f.push()
	f.wantRefusal("blog", askAlice)
}

func TestTakeOverLimitsItsSources(t *testing.T) {
	f := newShopAndBlog(t, everyoneOwnsAll)
	var mounts, volumes []string
	for i := range 33 {
		mounts, volumes = append(mounts, fmt.Sprintf("'v%d:/%[1]d'", i)), append(volumes, fmt.Sprintf("v%d: {x-jaco-from: old%[1]d/data}", i))
	}
	f.commit("bob", files{blogFile: "services: 1\n"}) // after this, no line is consent
	f.push()
	f.commit("bob", files{blogFile: webCompose("web:2", "volumes: ["+strings.Join(mounts, ", ")+"]") + "volumes: {" + strings.Join(volumes, ", ") + "}\n"})
	f.pushAsPlanned("blog", "at most 32 deployments")
}

// TestRenameToWeakerFolderInTwoSteps applies the remedy that a refused rename prints for the old folder's signers.
func TestRenameToWeakerFolderInTwoSteps(t *testing.T) {
	const wikiFile = "deployments/wiki/compose.yaml"
	f := newShopAndBlog(t, aliceOwnsShop)
	f.commit("alice", files{"deployments/blog/notes": "the commit that removes this file is no plain rename"})
	f.push()
	f.git("mv", "deployments/shop", "deployments/wiki")
	f.git("rm", "-q", "deployments/blog/notes")
	f.commit("alice", files{wikiFile: volumeCompose("web:1", "data", "x-jaco-from: shop/data")})
	f.push()
	f.wantRefusal("wiki", askAlice)
	f.commit("alice", files{wikiFile: volumeCompose("web:1", "data", "")})
	f.pushAsPlanned("wiki", "")
	if left := f.member().verifier.View().LeftVolumes; len(left) != 1 || left[0].Deployment != "wiki" {
		t.Errorf("wiki would start empty: the volumes left behind are %+v", left)
	}
	f.commit("alice", files{wikiFile: volumeCompose("web:1", "data", "x-jaco-from: shop/data")})
	f.pushAsPlanned("wiki", "")
}

func TestRenameDoesNotRestoreAgain(t *testing.T) {
	f := newShopAndBlog(t, everyoneOwnsAll)
	f.changeBlog("alice", "web:2", restoreOfShop)
	f.push()
	f.git("mv", "deployments/blog", "deployments/journal")
	f.commit("alice", nil)
	f.push()
	if left := f.member().verifier.View().LeftVolumes; len(left) != 1 || left[0].Deployment != "journal" {
		t.Errorf("journal would be restored again: the volumes left behind are %+v", left)
	}
}

func TestTwoRenamesInOneCommit(t *testing.T) {
	f := newShopAndBlog(t, everyoneOwnsAll)
	for name := range strings.SplitSeq("abcdefgh", "") { // so that two removals are no mass deletion
		f.commit("alice", files{"deployments/" + name + "/compose.yaml": webCompose("web:1")})
	}
	f.push()
	renamed := files{}
	for _, name := range []string{"blog", "shop"} {
		f.git("mv", "deployments/"+name, "deployments/"+name+"2")
		renamed["deployments/"+name+"2/compose.yaml"] = volumeCompose("web:1", "data", "x-jaco-from: "+name+"/data")
	}
	f.commit("alice", renamed)
	f.pushAsPlanned("shop2", "")
	f.wantImage("shop2", "web:1")
	f.wantImage("blog2", "web:1")
}

func TestRestoreKeepsItsTimeLimit(t *testing.T) {
	f := newShopAndBlog(t, aliceOwnsShop+blogMayUseShop)
	limit := func(deployment string) time.Time {
		return f.member().verifier.View().Deployments[deployment].RestoreLimits[f.accepted(deployment).EngineVolume("copy")]
	}
	f.changeBlog("alice", "web:2", restoreOfShop)
	if warnings := strings.Join(f.plan().Warnings, "\n"); !strings.Contains(warnings, "gets a copy of the data of shop/data") {
		t.Errorf("the plan warns: %s", warnings)
	}
	f.push()
	first := limit("blog")
	f.git("rm", "-q", blogFile)
	f.commit("bob", files{"deployments/journal/compose.yaml": volumeCompose("web:3", "copy", restoreOfShop+", x-jaco-from: blog/copy")})
	f.pushAsPlanned("journal", "")
	if later := limit("journal"); first.IsZero() || !later.Equal(first) {
		t.Errorf("the limit changed from %s to %s", first, later)
	}
}

// waitForHead syncs until HEAD is accepted. A push with an invalid revision can take several claims.
func (f *signedFleet) waitForHead() {
	head := f.git("rev-parse", "HEAD")
	f.node.eventually(f.t, "commit "+head, func() bool { return f.sync().Sync.Accepted == head })
}
