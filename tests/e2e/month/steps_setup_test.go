package month

import (
	"regexp"

	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// addTeam adds bob and the image bot. From then on, a change needs two people, and a rollback needs one.
func addTeam(m *month) {
	bob, bot := m.NewKey("bob"), m.NewKey("bot")
	m.bob = m.NewShell(m.t, m.Member(0), bob, m.Clone(bob))
	m.ci = m.NewShell(m.t, m.Member(0), bot, m.Clone(bot))
	m.ci.Write(map[string]string{"token": string(m.Credential())})

	m.alice.Write(map[string]string{"bob.pub": bob.Public})
	added := m.alice.Run("jaco bootstrap signer add bob ~/bob.pub")
	m.wantText(m.alice.Run("cat trust.yaml"), "emergency_approvals: 1", "combine_approvals: true")
	// The command does not write bots and rules. They become part of the same commit.
	m.Check(m.Repo.Write(map[string]string{"keys/bot.pub": bot.Public}))
	m.edit("trust.yaml", `(?m)^signers:`, "$0\n  bot: {class: bot, keys: [keys/bot.pub]}")
	m.edit("trust.yaml", `approvals: 1}`, "approvals: 2}\n  - {paths: [\"deployments/*/images.env\"], signers: [bot, alice, bob], approvals: 1}")
	m.signAsPrinted(added)
	m.approveEverything(m.bob) // the running revisions have only alice's approval
	m.bob.Run("git pull -q --ff-only && echo 1 | jaco bootstrap secret deployments/shop/secrets.sops.env NOTE && git restore deployments")

	for _, s := range []*site{m.shop, m.blog} {
		m.edit(s.file("compose.yaml"), `\$\{WEB_TAG\}`, "$0\n    x-jaco-update: {tag: set}")
		s.pushApproved("Let the bot set the tag")
		s.pushBuild()
		s.waitForRollout()
	}
}

// addNode joins a new machine with the printed command. The node gets clients once status reports that its
// network is ready.
func addNode(m *month) {
	node := m.AddDaemon()
	shell := m.NewShell(m.t, node, m.Alice, m.Repo)
	token := shell.Home + "/token"
	out := m.alice.Run("jaco bootstrap token >" + token)
	command := regexp.MustCompile(`jaco bootstrap join .*`).FindString(out)
	if command == "" {
		m.t.Fatalf("jaco bootstrap token printed no join command:\n%s", out)
	}
	shell.Run(command + " <" + token)
	m.MeshReady(waitTimeout)
	m.customer.orderThrough(node.Node)
}

// moveBlog moves the blog to the second node, which must pull its image. From then on, the node checks the blog's health.
func moveBlog(m *month) {
	m.openYAML(m.blog.file("compose.yaml")).set("services.web.x-jaco-healthcheck", "{path: /, interval: 3s}")
	from, to := m.blog.node().Name(), m.Member(1).Name()
	m.edit(m.blog.file("jaco.yaml"), `\b`+from+`\b`, to)
	m.blog.pushApproved("Move the blog")
	m.blog.waitForRollout()
	m.blog.waitForStatus("to have one replica", stage.Whole)
	if node := m.blog.node().Name(); node != to {
		m.t.Errorf("the blog runs on %s, want %s", node, to)
	}
}
