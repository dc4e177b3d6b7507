package verifier

import (
	"fmt"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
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

func TestSignaturesThatEndAHold(t *testing.T) {
	b := newRetiringBench(t)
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
