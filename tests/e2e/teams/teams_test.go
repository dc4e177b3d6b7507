package teams

import (
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func TestMain(m *testing.M) { rig.Main(m, "teams") }

// waitTimeout limits each wait and each run of a pipeline, with a wide margin for a busy machine.
const waitTimeout = 5 * time.Minute

// step is a task of a team. It starts and ends with every deployment healthy, and nothing waiting or held.
type step struct {
	name string
	run  func(*team)
	// takenBy selects the teams that take the step.
	takenBy func(choices) bool
}

func everyTeam(choices) bool { return true }

func needsReviews(c choices) bool { return c.approvals == 2 }

// proposesReleases selects the teams whose people cannot push a release, once the bots' exception excludes production.
func proposesReleases(c choices) bool { return c.protected && c.merges != directPush && !c.botReleases }

var steps = []step{
	{"cluster", createCluster, everyTeam},
	{"application", deployApplication, everyTeam},
	{"team", formTeam, everyTeam},
	{"guide", followGuide, everyTeam},
	{"preview", openPreview, everyTeam},
	{"merge", mergePullRequest, everyTeam},
	{"release", releaseStaging, func(c choices) bool { return !c.botReleases }},
	{"urgent-change", shipUrgentChange, everyTeam},
	{"next-release", releaseNextBuild, func(c choices) bool { return !proposesReleases(c) }},
	{"release-by-pull-request", releaseByPullRequest, proposesReleases},
	{"rollback", rollBackAndRevert, everyTeam},
	{"merge-during-rollback", mergeDuringRollback, func(c choices) bool { return c.botReleases || c.merges == directPush }},
	{"colleague", addColleague, everyTeam},
	{"rerun", rerunWorkflows, func(c choices) bool { return c.approvals == 1 && c.merges == squash }},
	{"renamed-workflow", renameWorkflow, func(c choices) bool { return c.approvals == 2 && c.merges == directPush }},
	{"dependabot", openAsDependabot, func(c choices) bool { return c.approvals == 1 && c.merges == mergeCommit }},
	{"expiry", expirePreview, func(c choices) bool { return c.approvals == 2 && c.merges == mergeCommit }},
	{"signatures", countSignatures, needsReviews},
	{"ten-previews", countSignaturesWithTenPreviews, needsReviews},
	{"bad-image", undoBadImage, func(c choices) bool { return c.approvals == 2 && c.merges != directPush }},
	{"audit", verifyAudit, everyTeam},
}

func TestTeams(t *testing.T) {
	for _, c := range teams {
		t.Run(c.name(), func(t *testing.T) {
			if c != hardest {
				stage.Full(t)
			}
			t.Parallel()
			newTeam(t, c, newGitHub(t, "pipeline.yaml")).take(steps)
		})
	}
}

func TestEveryStepIsTaken(t *testing.T) {
	for _, s := range steps {
		if !slices.ContainsFunc(teams, s.takenBy) {
			t.Errorf("no team takes the step %s", s.name)
		}
	}
}

// stepsThrough returns the steps up to and including the named step.
func stepsThrough(name string) []step {
	return steps[:1+slices.IndexFunc(steps, func(s step) bool { return s.name == name })]
}
