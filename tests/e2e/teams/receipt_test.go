package teams

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// soakTime replaces the half hour for which a build must be healthy in staging.
const soakTime = "1s"

// TestReceipt takes a merge to production with examples/ci/github/deploy.yaml, on one cluster.
func TestReceipt(t *testing.T) {
	stage.Full(t)
	t.Parallel()
	tm := newTeam(t, choices{approvals: 1, merges: directPush, protected: true, botReleases: true}, newGitHub(t, "deploy.yaml"))
	tm.take(slices.Concat(stepsThrough("team"), []step{
		{"receipt-rule", requireReceipt, everyTeam},
		{"merge", mergeBuild, everyTeam},
		{"audit", verifyAudit, everyTeam},
	}))
}

// requireReceipt adds staging and the workflow's bots, and follows docs/deploy/promotion.md.
func requireReceipt(tm *team) {
	letPipelineChooseTags(tm)
	tm.fleet.follow(tm.alice, tm.bob, stage.SectionCommands(tm.T, "docs/deploy/environments.md", "Add staging")[0])
	tm.staging = tm.production
	for _, bot := range []struct{ name, deployment string }{{"ci", "shop@staging"}, {"release", "shop@prod"}} {
		tm.alice.Run("ssh-keygen -q -t ed25519 -N '' -f ~/" + bot.name)
		tm.fleet.follow(tm.alice, tm.bob, fmt.Sprintf("jaco bootstrap signer add %s ~/%[1]s.pub --bot %s", bot.name, bot.deployment))
	}

	const clusterEntry = `\{id: .*\}` // "environment add" has written the entry without the CA
	tm.alice.edit("trust.yaml", clusterEntry, regexp.MustCompile(clusterEntry).FindString(tm.alice.run("jaco status keys")))
	rule := `{paths: ["deployments/shop/**"], environments: [prod], verified_in: {environment: staging, for: ` + soakTime + "}}"
	tm.alice.edit("trust.yaml", `(?m)^rules:\n(  .*\n)+`, "${0}  - "+rule+"\n")
	tm.alice.commitTrust("Require a healthy run in staging")
	tm.fleet.pushTrust(tm.alice)

	installPipeline(tm, map[string]string{
		"CI_KEY":             botKey(tm, "ci"),
		"RELEASE_KEY":        botKey(tm, "release"),
		"STAGING_READ_TOKEN": readToken(tm, "staging"),
		"PROD_READ_TOKEN":    readToken(tm, "production"),
	})
	w := &tm.gitHub().workflow
	w.text = replace(tm.T, w.text, `SOAK: \w+`, "SOAK: "+soakTime)
}
