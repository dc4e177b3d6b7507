package month

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// stagingOverride reduces the shop to its web service, with its own volume and network. Without the proxy's
// labels, an exported staging cannot serve production's domain. The fixed settings keep staging's replica
// running while the steps change the shared compose file.
const stagingOverride = `services:
  db: !reset null
  web:
    depends_on: !reset null
    environment: !override {MESSAGE: staging, FAULT: none}
    labels: !reset null
    networks: !override [default]
networks:
  proxy: !reset null
`

// stagingSettings is staging's jaco.yaml. Its format argument is a node that no step destroys.
const stagingSettings = `files: [compose.yaml, override.yaml]
environment: [.env]
services:
  - {name: web, placement: hosts, hosts: [%s]}
routes:
  - {domain: shop--staging.test, service: web, port: 8080, tls: off}
`

// maxStagingCommands is the most command lines, including git, that a working staging may take.
const maxStagingCommands = 5

// addStaging follows the page "Environments" for the shop, and promotes a build. The blog keeps its folder
// without env/. From then on, a change of staging needs only one person.
func addStaging(m *month) {
	startStaging(m)
	m.edit("trust.yaml", `approvals: 2}`, "approvals: 1}\n  - {paths: [\"deployments/**\"], environments: [prod], approvals: 2}")
	m.pushTrust("Let one person change staging")
	m.signAsPrinted(m.alice.Run("jaco bootstrap signer add bot keys/bot.pub --bot shop@staging"))

	first := release{build: m.shop.committed.build, message: "staging"}
	m.alice.Run("jaco status --wait && git rm -rq " + m.staging.ownFile(""))
	m.Check(m.Repo.Write(map[string]string{
		m.staging.ownFile("override.yaml"): stagingOverride,
		m.staging.ownFile("jaco.yaml"):     fmt.Sprintf(stagingSettings, m.Member(0).Name()),
		m.staging.ownFile(".env"):          "REGISTRY=" + m.Registry.Addr + "\nWEB_TAG=" + first.build + "\n",
	}))
	m.staging.committed = first
	m.staging.pushApproved("Run staging without a database")
	m.staging.waitForRollout()

	promoteBuild(m)
}

// startStaging adds staging to the imported shop with only the printed commands. Staging must get an empty database, while
// production keeps running.
func startStaging(m *month) {
	running := m.Started(m.shop.name)
	_, failures := m.customer.waitForOrders()
	m.staging = &site{deployment: deployment{m: m, name: "shop--staging", environment: "staging"}, committed: m.shop.committed}
	command := stage.SectionCommands(m.t, "docs/deploy/environments.md", "Add staging")[0]
	if count := followEnvironmentSteps(m, strings.Replace(command, "staging.example.com", "shop--staging.test", 1)); count > maxStagingCommands {
		m.t.Errorf("staging took %d command lines, want at most %d", count, maxStagingCommands)
	}
	m.shop.environment = "prod"
	m.staging.waitForRollout()
	m.shop.waitForRollout()

	if policy := m.alice.Run("grep staging trust.yaml"); strings.Contains(policy, "bind:") || strings.Contains(policy, "volume:") {
		m.t.Errorf("staging is granted production's data:\n%s", policy)
	}
	if orders := m.staging.mustRequest(http.MethodGet, "/orders"); orders != "" {
		m.t.Errorf("staging has the orders %.100q, want none", orders)
	}
	checkNoOrderFailed(m, failures, "the start of staging")
	if now := m.Started(m.shop.name); !maps.Equal(now, running) {
		m.t.Errorf("staging restarted production: %v became %v", running, now)
	}
	checkOrders(m)
}

// followEnvironmentSteps runs "jaco bootstrap environment add --sign", and sets the missing secrets as printed. It returns
// the number of alice's command lines. Bob gives the second approval.
func followEnvironmentSteps(m *month, command string) int {
	out, count := m.alice.Sign(command)
	m.t.Logf("$ %s\n%s", command, out)
	if next := regexp.MustCompile(`Next, bob runs: (.*)`).FindStringSubmatch(out); next != nil {
		m.bob.Run(next[1] + " --yes")
	}
	return count
}

// planNewService checks that the plan asks for a preview's limit on a new service, and that its advice ends the warning.
func planNewService(m *month, preview *site) {
	m.openYAML(m.shop.file("compose.yaml")).set("services.worker", "image: postgres:test")
	limit := m.mustPrint("jaco status plan", "worker has no memory limit in shop@pr1\\s+Give the service `(.*?)`")[1]
	m.openYAML(preview.ownFile("override.yaml")).set("services.worker", limit)
	if plan := m.alice.Run("jaco status plan"); strings.Contains(plan, "no memory limit") {
		m.t.Errorf("the plan still warns:\n%s", plan)
	}
	m.alice.Run("git restore deployments")
}

// previewPullRequest adds a preview environment, takes two pull requests through it, and removes it.
func previewPullRequest(m *month) {
	running := m.Started(m.shop.name)
	preview := &site{deployment: deployment{m: m, name: "shop--pr1", environment: "pr1"}}
	followEnvironmentSteps(m, "jaco bootstrap environment add shop pr1 --preview --domain 'shop--{env}.test' --sign")
	m.signAsPrinted(m.alice.Run("jaco bootstrap signer add bot keys/bot.pub --bot shop@pr1"))
	m.alice.Run("jaco status shop@pr1 --wait")
	m.mustPrint("jaco status", `1 preview environment is free`)
	planNewService(m, preview)
	for _, number := range []int{7, 8} {
		preview.committed = release{build: m.buildImage(), message: m.shop.committed.message}
		m.runBot(fmt.Sprintf("--preview %d --set shop/WEB_TAG=%s --order %d", number, preview.committed.build, m.builds))
		preview.waitForRollout()
		m.mustPrint("jaco status", fmt.Sprintf(`shop@pr1: pull request %d at http://shop--pr1.test`, number))
		if receipts := preview.mustRequest(http.MethodGet, "/receipts"); receipts != "" {
			m.t.Errorf("the preview has the receipts %.100q, want none", receipts)
		}
		m.runBot(fmt.Sprintf("--preview %d --close shop --order %d", number, m.builds))
	}
	m.alice.Run("jaco status shop@pr1 --wait")
	m.Eventually(waitTimeout, "the deletion of the previews' volumes", func(st *status.Status) (bool, string) {
		return !slices.ContainsFunc(st.Volumes, func(v status.Volume) bool { return v.Deployment == preview.name }), fmt.Sprintf("%+v", st.Volumes)
	})
	m.alice.Run("git rm -rq " + preview.ownFile(""))
	m.pushAllApproved("Remove the preview environment")
	m.alice.Run("jaco status --wait")
	if now := m.Started(m.shop.name); !maps.Equal(now, running) {
		m.t.Errorf("the previews restarted production: %v became %v", running, now)
	}
}

// promoteBuild runs the pipeline of the page "Update images": it sets a new tag in staging, waits, and promotes that commit.
func promoteBuild(m *month) {
	m.t.Helper()
	build := m.buildImage()
	m.runBot(fmt.Sprintf("--set shop@staging/WEB_TAG=%s --order %d --print-revision >~/revision", build, m.builds))
	m.ci.Run("jaco status shop@staging --wait --revision $(cat ~/revision)")
	m.staging.committed.build = build
	m.staging.expected = m.staging.committed
	m.staging.checkServed()
	m.shop.checkServed()

	m.runBot("--promote shop/staging:prod --revision $(cat ~/revision)")
	m.shop.committed.build = build
	m.shop.waitForRollout()
}
