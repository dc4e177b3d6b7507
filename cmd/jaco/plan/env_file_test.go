package plan_test

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

// TestOutsideEnvFile moves a stack that keeps its passwords out of git.
func TestOutsideEnvFile(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1)+"allow:\n  - {deployment: shop, privileges: [env-secrets]}\n")
	m.Serve()
	planWith := func(envFile string) string {
		m.Sh("echo 'services: {web: {image: \"shop:1\", env_file: " + envFile + "}}' > deployments/shop/compose.yaml")
		return strings.Join(strings.Fields(m.Run("", "status plan --offline")), " ")
	}
	_, command, _ := strings.Cut(planWith("/srv/shop/.env.secrets"), "`jaco ")
	command, _, _ = strings.Cut(command, " NAME`")

	m.Sh("cd deployments/shop && echo DB_PASSWORD=Zq7hK2mw9xPa41 > .env.secrets")
	wantParts(t, planWith(".env.secrets"), ".env.secrets", "may hold secrets in plaintext (DB_PASSWORD)", "!error: ")
	m.Sh("cd deployments/shop && mv .env.secrets .env")
	clitest.WantOnce(t, planWith(".env"), "may hold secrets in plaintext")

	m.Sh("rm deployments/shop/.env")
	wantParts(t, m.As("alice").Run("Zq7hK2mw9xPa41", command+" DB_PASSWORD"), "app.sops.env", "!error: ")
	wantParts(t, planWith("app.sops.env"), "!may hold secrets", "!error: ")
}
