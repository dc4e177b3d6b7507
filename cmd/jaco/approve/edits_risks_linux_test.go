package approve_test

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

const (
	riskRefusal      = "nothing was pushed, because the cluster would refuse the change"
	productionRoutes = shopFolder + "env/prod/jaco.yaml"
	openShopRoute    = "routes:\n  - {domain: shop.test, service: web, port: 80}\n"
	officeShopRoute  = "routes:\n  - {domain: shop.test, service: web, port: 80, allow: [203.0.113.0/24]}\n"
	addOpenDomain    = "echo '  - {domain: www.shop.test, service: web, port: 80}' >> " + productionRoutes
)

// newRoutesTeam returns a team whose node has accepted the given jaco.yaml of production and of staging.
func newRoutesTeam(t *testing.T, production, staging string) *clitest.Team {
	m := newEditingTeam(t, clitest.TeamRules(1), "prod", "staging")
	check(t, m.Write(map[string]string{productionRoutes: production, shopFolder + "env/staging/jaco.yaml": staging}))
	m.PushAll("alice")
	return m
}

// reportRefused makes the node report a deployment as invalid, with its revision at an earlier position as the
// accepted revision.
func reportRefused(m *clitest.Team, name string, accepted signing.Position) {
	target, err := accepted.Commit.MarshalText()
	check(m.T, err)
	m.Node.Mu.Lock()
	defer m.Node.Mu.Unlock()
	m.Node.Accepted = map[string]signing.Unit{name: accepted.Units[name]}
	m.Node.Adjust = func(d *status.Deployment) {
		if d.Name == name {
			d.Sync = status.AxisInvalid
			d.Target = string(target)
		}
	}
}

func TestEditsThatAddARiskAreNotPushed(t *testing.T) {
	m := newRoutesTeam(t, officeShopRoute, "routes: []\n")
	before := originHistory(m)
	const (
		publishPort = "echo '    ports: [\"8080:80\"]' >> " + clitest.ShopFile
		addAddress  = "echo '      ORDERS_URL: https://orders.acme.com/live' >> " + clitest.ShopFile
		openStaging = "echo 'routes: [{domain: b.test, service: web, port: 80}]' > " + shopFolder + "env/staging/jaco.yaml"
	)
	for edit, want := range map[string]string{
		addOpenDomain: "route www.shop.test/ is open",
		publishPort:   "is published on all addresses",
		addAddress:    "shop@staging inherits ORDERS_URL",
		openStaging:   "which route shop.test/ of shop@prod protects",
	} {
		m.Sh(edit)
		wantParts(t, m.Run("", signEdits+" --yes"), riskRefusal, want, "jaco status plan --patch", "!starts")
		m.Sh("git checkout -q .")
	}
	if originHistory(m) != before {
		t.Error("the branch has moved")
	}

	m.Sh(addOpenDomain)
	m.ApplyPatch("status plan --offline --patch")
	wantParts(t, m.Type(signEdits), "Pushed", "!error")
}

func TestRisksAreComparedWithTheAcceptedRevision(t *testing.T) {
	m := newRoutesTeam(t, officeShopRoute, "routes: []\n")
	withoutRisk := m.Node.At
	m.Sh(addOpenDomain)
	m.PushAll("alice")
	m.Sh(editA)
	wantParts(t, m.Type(signEdits), "Pushed", "!error")

	m.Sh("sed -i s/b0/b1/ " + clitest.ShopFile)
	for _, accepted := range []signing.Position{withoutRisk, {}} {
		reportRefused(m, "shop", accepted)
		wantParts(t, m.Type(signEdits), riskRefusal, "route www.shop.test/ is open", "!Pushed")
	}
}

func TestRenamedDeploymentKeepsItsRisks(t *testing.T) {
	m := newRoutesTeam(t, officeShopRoute, "routes: []\n")
	m.Sh(addOpenDomain)
	m.PushAll("alice")
	m.Sh("git mv deployments/shop deployments/store")
	wantParts(t, m.Run("", "audit review ."), "add --sign", "!error")
}

func TestProductionsNewProtectionNamesTheOpenEnvironments(t *testing.T) {
	const danger = "in shop@staging, route b.test/ is open, but reaches web:80/, which route shop.test/ of shop@prod"
	m := newRoutesTeam(t, openShopRoute, "preview: true\nroutes: [{domain: b.test, service: web, port: 80}]\n")
	withFreePreview := m.Node.At
	check(t, m.Write(map[string]string{productionRoutes: officeShopRoute}))
	clitest.WantOnce(t, m.Run("", "audit review ."), "! shop@prod: "+danger, "is open")
	wantParts(t, m.Type(signEdits), "Pushed", "!error")

	m.Sh("echo JACO_PREVIEW=7-1 >> " + shopFolder + "env/staging/images.env")
	wantParts(t, m.Type(signEdits), riskRefusal, "route b.test/ is open")

	m.PushAll("alice")
	reportRefused(m, "shop--staging", withFreePreview)
	m.Sh(editA + " && sed -i s/203.0.113/192.0.2/ " + productionRoutes)
	wantParts(t, m.Run("", "audit review ."), "add --sign", "!error", "!"+danger)

	m.Sh("git checkout -q .")
	patch, _ := m.ApplyPatch("status shop@staging --patch")
	wantParts(t, patch, "env/staging/jaco.yaml", "203.0.113.0/24")
	wantParts(t, m.Run("", "audit review ."), "add --sign", "!error")
}
