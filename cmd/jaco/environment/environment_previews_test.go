package environment_test

import (
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

func TestFreePreviewIsJudgedAsIfOpen(t *testing.T) {
	m := clitest.NewImportedTeam(t)
	m.SignPrinted(m.Run("", "bootstrap environment add shop a --preview --domain a.test"))
	m.Propose("deployments/shop/env/a/jaco.yaml", "s,10.0.0.0/8,0.0.0.0/0,")
	wantParts(t, m.Run("", "audit review --head pr"), "the client addresses that may use route")

	const plan, warning = "status plan --offline", "host port 9000 is in a shared file"
	m.Sh(`sed -i 's/files: {image: nginx,/& ports: ["9000:80"],/' ` + clitest.ShopFile)
	wantParts(t, m.Run("", plan), "!"+warning)
	m.Sh(`git checkout -q . && sed -i 's/^services:/&\n  new: {image: new, ports: ["9000:80"]}/' ` + clitest.ShopFile)
	wantParts(t, m.Run("", plan), warning, "ports: !reset []")
	m.Sh(`sed -i 's/^services:/&\n  new: {ports: !reset []}/' deployments/shop/env/a/override.yaml`)
	wantParts(t, m.Run("", plan), "!"+warning)
}

func TestNewEnvironmentOverridesTheDomainsVariable(t *testing.T) {
	m := clitest.NewImportedTeam(t)
	check(t, m.Write(map[string]string{
		"deployments/blog/compose.yaml": "services:\n  web:\n    image: blog:1\n    command: ['--host=${DOMAIN}']\n    environment: {ASSETS: 'https://${DOMAIN}/${V}'}\n",
		"deployments/blog/.env":         "DOMAIN=blog.test\nV=1\n",
		"deployments/blog/jaco.yaml":    "routes: [{domain: blog.test, service: web, port: 80}]\n",
	}))
	m.PushAll("root")
	m.SignPrinted(m.As("root").Run("", "bootstrap environment add blog staging"))
	m.Edit("deployments/blog/.env", "s/V=1/V=2/").Push()
	web := m.MustBeApproved("blog--staging", true).Service("web").Container
	if web.Command[0] != "--host=blog-staging.test" || web.Environment["ASSETS"] != "https://blog-staging.test/2" {
		t.Errorf("staging has %v and %v", web.Command, web.Environment)
	}
}

func TestPreviewWithSharedForwardAuth(t *testing.T) {
	m := clitest.NewImportedTeam(t)
	m.Edit("trust.yaml", `s/^version: 1/version: 2/; s/env-secrets/&, "auth:login.sso"/`).Push()
	m.Edit("deployments/shop/jaco.yaml", "s/basic: users/forward: {service: login.sso, port: 81}/").Push()
	out := m.Run("", "bootstrap environment add shop a --preview --domain a.test")
	wantParts(t, out, "a service of this deployment, in\n   deployments/shop/env/a/jaco.yaml", "!Replace those settings")
	m.Sh("sed -i s/login.sso/web/ deployments/shop/env/a/jaco.yaml")
	m.SignPrinted(out)
	m.WantWaiting()
	m.MustBeApproved("shop--a", true)
}
