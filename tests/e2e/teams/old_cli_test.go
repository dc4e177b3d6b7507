package teams

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestPipelineWithOldCLI takes a pull request to production with the CLI of the previous release on the runner. The node
// and the people have the current version.
func TestPipelineWithOldCLI(t *testing.T) {
	stage.Full(t)
	t.Parallel()
	tm := newTeam(t, choices{approvals: 2, merges: directPush, botReleases: true}, newGitHub(t, "pipeline.yaml"))
	tm.take(slices.Concat(stepsThrough("guide"), []step{
		{"old-cli", installOldCLI, everyTeam},
		{"preview", openPreview, everyTeam},
		{"merge-and-release", mergePullRequest, everyTeam},
		{"audit", verifyAudit, everyTeam},
	}))
}

// installOldCLI replaces the runner's jaco.
func installOldCLI(tm *team) {
	r := tm.gitHub().runner
	bin := rig.Must[string](tm.T)(rig.BuildRelease(tm.T.Context(), rig.PreviousRelease, tm.t().TempDir()))
	installed := filepath.Join(r.dir, "bin/jaco")
	tm.Check(os.Remove(installed))
	tm.Check(os.WriteFile(installed, rig.Must[[]byte](tm.T)(os.ReadFile(filepath.Join(bin, "jaco"))), 0o755))
	version, _ := r.execute(r.dir, "jaco", "--version")
	wantText(tm.T, version, rig.PreviousRelease)
}
