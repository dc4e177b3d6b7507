package teams

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const guide = "docs/deploy/pipeline.md"

// botFiles is the pattern of unprotected files that lets the bots push to a protected branch.
const botFiles = "deployments/*/env/*/images.env"

// clusterSettings takes the dashboard's domain, and the registry's address, user and encrypted password.
const clusterSettings = `dashboard: {domain: %s, tls: internal}
registries:
  %q: {username: %s, password: %q}
`

// createCluster lets init prepare the empty repository, and adds the settings that the guide requires.
func createCluster(tm *team) {
	gitea := tm.fleet.gitea
	tm.alice.Write(map[string]string{
		"reader":           gitea.NewToken("alice", "read:repository"),
		"forge.asc":        gitea.SigningKey(),
		".git-credentials": strings.TrimSuffix(gitea.PushURL("alice", gitea.Token), "/alice/fleet.git") + "\n",
	})
	command := "jaco bootstrap init --repo " + gitea.FleetURL() + " --token-file ~/reader --signer alice=$HOME/.ssh/id_ed25519.pub"
	if tm.merges != directPush {
		command += " --merges merge-button --forge-key ~/forge.asc"
	}
	tm.alice.run("git config --global credential.helper store && " + command)
	tm.alice.pull()
	tm.Anchor = tm.alice.Run("git rev-parse HEAD~1")

	password := tm.alice.Run("echo " + registryPassword + " | jaco bootstrap secret cluster 2>/dev/null")
	settings := fmt.Sprintf(clusterSettings, dashboardDomain, tm.app.registry.Addr, registryUser, password+"\n")
	tm.Check(tm.alice.repo.Write(map[string]string{"cluster.yaml": settings}))
	tm.alice.Run(`git add -A && git commit -q -m "Add the dashboard and the registry" && git push -q`)
}

// deployApplication runs the shop at its domain, before it has environments or a pipeline.
func deployApplication(tm *team) {
	tm.app.commit(firstVersion)
	tm.alice.Run(fmt.Sprintf("echo %s | docker login --username %s --password-stdin %s", registryPassword, registryUser, tm.app.registry.Addr))
	for _, s := range tm.app.services {
		const build = "cd %s && DOCKER_BUILDKIT=0 docker build -q --file %s --tag %s . && docker push -q %[3]s && docker image rm %[3]s"
		tm.alice.Run(fmt.Sprintf(build, tm.app.repo.Dir, s.dockerfile, s.image+":"+firstVersion))
	}
	if tm.imported {
		importApplication(tm)
	} else {
		tm.Check(tm.alice.repo.Write(map[string]string{stage.Path("shop"): tm.app.composeFile("")}))
	}
	tm.alice.Run("printf %s " + status.ShellQuote(tm.app.routes()) + " >> deployments/shop/jaco.yaml")
	tm.alice.Run(`git rm -qr deployments/hello && git add -A && git commit -q -m "Serve the shop" && git push -q`)
	tm.production = release{message: "hello", version: firstVersion}
}

// importApplication starts the shop under Docker Compose, with a host port and a secret, and follows the import guide.
func importApplication(tm *team) {
	tm.alice.Write(map[string]string{
		"srv/shop/compose.yaml": tm.app.composeFile("      API_KEY: ${API_KEY}\n    ports: [\"8080:8080\"]\n"),
		"srv/shop/.env":         "API_KEY=s3cr3t-of-the-shop\n",
	})
	tm.alice.Run("cd ~/srv/shop && docker compose up -d")
	commands := stage.SectionCommands(tm.T, "docs/start/import.md", "Steps")
	for _, command := range commands[slices.Index(commands, "jaco bootstrap import"):] { // alice has a clone
		if command == "sh cutover.sh" {
			tm.alice.Try("jaco status --wait --timeout 1s") // triggers the poll for which the script would wait half a minute
		}
		tm.alice.run(command)
	}
}

// formTeam adds bob, and puts the team's rules in force.
func formTeam(tm *team) {
	tm.alice.Write(map[string]string{"bob.pub": tm.bob.key.Public})
	tm.fleet.follow(tm.alice, tm.bob, "jaco bootstrap signer add bob ~/bob.pub")
	tm.bob.pull()
	if tm.approvals == 2 {
		tm.alice.edit("trust.yaml", `approvals: 1}`, "approvals: 2}")
		tm.alice.commitTrust("Require a review")
		tm.fleet.pushTrust(tm.alice)
		tm.bob.run("jaco audit review --sign --yes") // the shop runs with one approval
	}
	tm.fleet.approvals = tm.approvals
	tm.fleet.merges = tm.merges
	protectBranch(tm, "alice", "bob")
}

// protectBranch protects the branch, if the team has chosen that. The people may push only if the team pushes directly.
func protectBranch(tm *team, people ...string) {
	switch {
	case tm.protected && tm.merges == directPush:
		tm.fleet.protect(botFiles, people...)
	case tm.protected:
		tm.fleet.protect(botFiles)
	}
}

// addColleague adds carol, who then reverts the bot's last commit. The bot's grant is older than her key.
func addColleague(tm *team) {
	carol := tm.fleet.clone(tm.t(), tm.NewKey("carol"), tm.fleet.gitea.AddWriter("carol"))
	protectBranch(tm, "alice", "bob", "carol")
	tm.alice.Write(map[string]string{"carol.pub": carol.key.Public})
	tm.alice.pull()
	tm.fleet.follow(tm.alice, tm.bob, "jaco bootstrap signer add carol ~/carol.pub")

	carol.revertLast(stagingImages)
	tm.fleet.ship(carol, tm.bob)
	tm.builds = tm.builds[:len(tm.builds)-1]
	tm.staging.version = tm.builds[len(tm.builds)-1].version
}

func verifyAudit(tm *team) {
	tm.alice.pull()
	tm.alice.Run("jaco audit verify --anchor " + tm.Anchor)
}

// commitTrust commits the edits of trust.yaml as its next version.
func (p *person) commitTrust(message string) {
	p.cluster.T.Helper()
	p.Run(`v=$(sed -n 's/^version: //p' trust.yaml) && sed -i "s/^version: .*/version: $((v+1))/" trust.yaml`)
	p.Run("git commit -q -m " + status.ShellQuote(message) + " trust.yaml")
}

// letPipelineChooseTags takes the guide's first step.
func letPipelineChooseTags(tm *team) {
	for _, s := range tm.app.services {
		chosen := fmt.Sprintf("image: \"%s:$${%s:-%s}\"\n    x-jaco-update: {tag: set}", s.image, s.variable, firstVersion)
		tm.alice.edit(stage.Path("shop"), regexp.QuoteMeta("image: "+s.image+":"+firstVersion), chosen)
	}
	tm.alice.Run(`git commit -qa -m "Let the pipeline choose the tags"`)
	tm.fleet.ship(tm.alice, tm.bob)
	tm.alice.Run("jaco status --wait")
}

// followGuide sets up the fleet, and installs the pipeline.
func followGuide(tm *team) {
	letPipelineChooseTags(tm)
	commands := stage.SectionCommands(tm.T, guide, "Set up the fleet")
	if tm.botReleases {
		commands = append(commands, stage.SectionCommands(tm.T, guide, "Release every merge")...)
	}
	for _, command := range commands {
		tm.fleet.follow(tm.alice, tm.bob, command)
		tm.alice.Run("jaco status --wait")
	}
	tm.staging = tm.production
	installPipeline(tm, map[string]string{
		"PREVIEW_KEY": botKey(tm, "preview-bot"),
		"RELEASE_KEY": botKey(tm, "release-bot"),
		"READ_TOKEN":  readToken(tm, "ci"),
	})
}

// installPipeline creates the bots' account at the forge, and a runner with its token and the other secrets.
func installPipeline(tm *team, secrets map[string]string) {
	secrets["FLEET_TOKEN"] = tm.fleet.gitea.AddWriter("ci")
	tm.pipeline.install(newRunner(tm.Cluster, tm.app, tm.fleet.gitea, secrets, dashboardCA(tm)))
}

// botKey returns a private key from alice's home. It lacks its last line break, as after a paste into a forge's form.
func botKey(tm *team, name string) string {
	key := rig.Must[[]byte](tm.T)(os.ReadFile(filepath.Join(tm.alice.Home, name)))
	return strings.TrimSpace(string(key))
}

func readToken(tm *team, name string) string {
	return tm.Member(0).Token("--read", "--name", name, "--no-logs", "--ttl", "8760h")
}

// dashboardCA returns the root of the dashboard's certificate.
func dashboardCA(tm *team) (root string) {
	tm.Eventually(waitTimeout, "a certificate for "+dashboardDomain, func(st *status.Status) (bool, string) {
		for _, certificate := range st.Certificates {
			if certificate.Domain == dashboardDomain && certificate.State == status.CertificateValid {
				root = certificate.Root
			}
		}
		return root != "", fmt.Sprintf("%+v", st.Certificates)
	})
	return root
}
