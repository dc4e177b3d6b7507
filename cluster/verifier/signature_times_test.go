package verifier

import (
	"fmt"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// botPolicy lets alice or the bot approve shop. The deployment blog needs both.
const botPolicy = `version: 2
root: {threshold: 1, signers: [alice]}
signers:
  alice: {keys: [keys/alice.pub]}
  bot: {class: bot, keys: [keys/bot.pub]}
rules:
  - {paths: ["deployments/shop/**"], signers: [alice, bot], approvals: 1}
  - {paths: ["deployments/blog/**"], signers: [alice, bot], approvals: 2}
`

func TestBotCannotForbidRollbacks(t *testing.T) {
	const compose = "services: {web: {image: 'shop:${TAG}', x-jaco-update: {tag: set}}}\n"
	for name, test := range map[string]struct {
		grant, rule string
		holds       bool
	}{
		"a bot with a grant": {grant: ", images: [shop]"},
		"a held rollback":    {rule: "  - {paths: [deployments/shop/images.env], signers: [alice, bot]}\n", holds: true},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			policy := "version: 2\nroot: {signers: [alice]}\nsigners:\n  alice: {keys: [keys/alice.pub]}\n" +
				"  bot: {class: bot, keys: [keys/bot.pub]" + test.grant + "}\nrules:\n  - {paths: [\"deployments/**\"]}\n" + test.rule
			b.push(b.commit(b.alice, map[string]string{"keys/bot.pub": b.mallory.Public, "trust.yaml": policy}))
			good := b.commit(b.alice, map[string]string{"deployments/shop/compose.yaml": compose, "deployments/shop/images.env": "TAG=1\n"})
			b.push(good)
			recorded := cluster.DeploymentStatus{Name: "shop", Converged: good}
			b.setStatus(recorded)
			if test.holds {
				recorded.RolledBack = b.commit(b.mallory, map[string]string{"deployments/shop/images.env": "TAG=2\n"})
				recorded.OnRequest, recorded.RollbackHold = true, true
				b.push(recorded.RolledBack)
				b.setStatus(recorded)
			}
			options := rig.CommitOptions{Message: "Build\n\nRollback-Floor: true", Key: b.mallory}
			floor := rig.Must[string](t)(b.repo.CommitFiles(t.Context(), map[string]string{"deployments/shop/images.env": "TAG=3\n"}, options))
			b.push(rig.Must[signing.Hash](t)(signing.ParseHash(floor)))
			if target := b.View().Deployments["shop"].Find(good); target == nil || target.BelowFloor != "" {
				t.Errorf("the bot's floor applies to the earlier revision %+v", target)
			}
		})
	}
}

func TestSignaturesThatEndAHold(t *testing.T) {
	b := newBench(t)
	bot := b.mallory
	b.push(b.commit(b.alice, map[string]string{"keys/bot.pub": bot.Public, "trust.yaml": botPolicy}))
	commits := b.release("shop:1", "shop:2")
	recorded := cluster.DeploymentStatus{Name: "shop", Converged: commits[0], RolledBack: commits[1], OnRequest: true, RollbackHold: true}
	b.setStatus(recorded)
	want := func(after string, held bool) {
		t.Helper()
		if a := b.View().Deployments["shop"]; a.RunsEarlierRevision(recorded) != held || a.AwaitsPerson(recorded) != held {
			t.Fatalf("after %s, the rollback is in force: %t, want %t", after, a.RunsEarlierRevision(recorded), held)
		}
	}
	b.push(b.deploy(bot, "shop", "shop:3"))
	want("the bot's image", true)
	b.push(b.commit(b.alice, map[string]string{"deployments/shop/NOTES.md": "notes"}))
	want("alice's notes", true)
	b.push(b.deploy(bot, "shop", "shop:4"))
	want("the bot's next image", true)
	b.commit(b.alice, map[string]string{"deployments/shop/NOTES.md": "more notes"})
	b.push(b.deploy(bot, "shop", "shop:4.1"))
	want("alice's notes and the bot's image in one push", true)
	b.push(b.commit(b.alice, map[string]string{"deployments/shop/jaco.yaml": "routes: [{domain: shop.example.com, service: web, port: 80}]\n"}))
	want("alice's route", false)
	b.push(b.commit(b.alice, map[string]string{"deployments/shop/jaco.yaml": "routes: []\n"}))
	want("the revert of that route", true)
	b.push(b.deploy(bot, "shop", "shop:4.2"))
	want("the bot's image after the revert", true)
	b.push(b.floor("shop", "shop:5"))
	want("alice's image", false)

	for i, signers := range [][2]*rig.Key{{bot, b.alice}, {b.alice, bot}} {
		commit := b.deploy(signers[0], "blog", fmt.Sprint("blog:", i))
		b.push(commit)
		b.tag(signers[1], fmt.Sprint("approve/blog/", i), commit)
		b.push(commit)
		if a := b.View().Deployments["blog"]; a == nil || a.Revision != commit || a.Signed.Person.IsZero() {
			t.Errorf("alice's signature number %d does not count in %+v", 2-i, a)
		}
	}
}
