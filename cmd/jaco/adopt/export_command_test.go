package adopt_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

func TestExportRefusesLimitedToken(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(1))
	dir := filepath.Join(t.TempDir(), "stacks")
	wantParts(t, m.Run("", "bootstrap export "+dir+" "+m.LimitedReader("shop")), "nothing was exported", "only some deployments")
	if _, err := os.Stat(dir); err == nil {
		t.Error("a folder was written")
	}
}
