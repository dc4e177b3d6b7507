package month

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"strings"

	"github.com/jaco-sh/jaco/scheduler/preview"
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
services:
  - {name: web, placement: hosts, hosts: [%s]}
routes:
  - {domain: shop--staging.test, service: web, port: 8080, tls: off}
`

// addStaging follows the page "Environments" for the shop, and promotes a build. The blog keeps its folder
// without env/. From then on, a change of staging needs only one person.
func addStaging(m *month) {
	declareEnvironments(m)
	moveProductionFiles(m)

	first := release{build: m.shop.committed.build, message: "staging"}
	m.staging = &site{deployment: deployment{m: m, name: "shop--staging", environment: "staging"}, committed: first, expected: first}
	copyProductionToStaging(m)

	m.alice.Run("git rm -rq " + m.staging.ownFile(""))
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

// copyProductionToStaging starts staging from a copy of the import's files, which mount production's data. Alice then does
// only what JACO prints. Staging must get an empty database, while production keeps running.
func copyProductionToStaging(m *month) {
	running := m.Started(m.shop.name)
	_, failures := m.customer.waitForOrders()
	m.alice.Run("cd deployments/shop/env && cp -r prod staging && rm staging/secrets.sops.env")
	m.edit(m.staging.ownFile("jaco.yaml"), `shop\.test`, "shop--staging.test")
	m.mustPrint("echo staging | jaco bootstrap secret "+m.staging.ownFile("secrets.sops.env")+" DB_PASSWORD", `Readers: shop@staging, alice, bob$`)
	patch := m.mustPrint("jaco status plan; test $? = 4", `(?s)shop@prod/db keeps its data in .*(jaco status plan --patch)`)[1]
	advice := m.alice.Run(patch + " | git apply")
	if policy := m.alice.Run("git diff -U0 trust.yaml | grep '^+'"); strings.Contains(policy, "bind:") || strings.Contains(policy, "volume:") {
		m.t.Fatalf("the patch grants production's data:\n%s", policy)
	}
	for _, command := range regexp.MustCompile(`git add .*`).FindAllString(advice, -1) {
		m.alice.Run(command)
	}
	m.Deliver(m.Any())
	m.bob.Run("yes | " + m.waitUntilPrinted("jaco status", `jaco audit review shop@staging --sign`)[0])
	m.staging.committed = m.shop.committed
	m.staging.waitForRollout()

	if orders := m.staging.mustRequest(http.MethodGet, "/orders"); orders != "" {
		m.t.Errorf("staging has the orders %.100q, want none", orders)
	}
	checkNoOrderFailed(m, failures, "the start of staging")
	if now := m.Started(m.shop.name); !maps.Equal(now, running) {
		m.t.Errorf("staging restarted production: %v became %v", running, now)
	}
	checkOrders(m)
}

// declareEnvironments assigns both environments to the cluster, and lets the bot approve tags in both.
func declareEnvironments(m *month) {
	clusters := fmt.Sprintf("clusters:\n  main: {id: %q, environments: [prod, staging]}\n", m.Any().Status().Cluster.ID)
	m.edit("trust.yaml", `(?m)^rules:`, "environments: [staging, prod]\n"+clusters+"$0")
	m.edit("trust.yaml", `approvals: 2}`, "approvals: 1}\n  - {paths: [\"deployments/**\"], environments: [prod], approvals: 2}")
	m.edit("trust.yaml", `"deployments/\*/images.env"`, `$0, "deployments/*/env/*/images.env"`)
	m.pushTrust("Declare the environments")
	m.mustPrint("jaco status", `shop@prod`)
}

// moveProductionFiles leaves only the compose file shared. Production's host path, volume and secrets are in the
// files of the import, so staging gets none of them. No container may restart.
func moveProductionFiles(m *month) {
	running := m.Started(m.shop.name)
	m.alice.Run("cd deployments/shop && mkdir -p env/prod && git mv .env images.env jaco.yaml compose.jaco.yaml secrets.sops.env env/prod/")
	m.shop.environment = "prod"
	if plan := readJSON[preview.Plan](m, "jaco status plan"); len(plan.Replicas) > 0 {
		m.t.Errorf("the plan replaces replicas:\n%s", m.alice.Run("jaco status plan"))
	}
	m.shop.pushApproved("Move the files of production")
	m.shop.waitForRollout()
	if now := m.Started(m.shop.name); !maps.Equal(now, running) {
		m.t.Errorf("moving the files restarted the shop: %v became %v", running, now)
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
