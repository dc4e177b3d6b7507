package approve_test

import (
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

func TestUpperCaseBooleanInThePolicyNamesItsFix(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1))
	m.As("root").Sh("echo 'combine_approvals: TRUE' >> trust.yaml")
	wantParts(t, m.Run("", "audit review ."), "error: ", "combine_approvals: expected true or false in lower case")
	m.Sh("sed -i s/TRUE/true/ trust.yaml")
	wantParts(t, m.Run("", "audit review ."), "trust takes effect", "!error")
}
