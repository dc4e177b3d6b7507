package teams

import (
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// rollBack lets bob return production to its previous release, without a second approval.
func rollBack(tm *team) {
	tm.T.Helper()
	tm.bob.run("jaco audit review shop@prod --rollback --hold --sign --yes")
	tm.production = tm.previous
	checkHeld(tm)
}

// checkHeld checks that production stays rolled back after the node has accepted the branch.
func checkHeld(tm *team) {
	tm.T.Helper()
	out := tm.bob.run("jaco status shop@prod --wait")
	if stage.Deployment(tm.Member(0).Status(), "shop").Sync != status.AxisHeld {
		tm.t().Fatalf("production is not held:\n%s", out)
	}
	tm.checkServed()
}

// rollBackAndRevert withdraws the last release, and ends the rollback with a revert.
func rollBackAndRevert(tm *team) {
	rollBack(tm)
	tm.alice.revertLast(productionImages)
	tm.fleet.ship(tm.alice, tm.bob)
}

// mergeDuringRollback merges a fix while production is rolled back. Only people's signatures may release the fix.
func mergeDuringRollback(tm *team) {
	releaseNextBuild(tm)
	rollBack(tm)

	fix := tm.app.merge()
	log, passed := tm.pipeline.run(fix)
	tm.expectInStaging(fix)
	checkHeld(tm)
	if !tm.botReleases {
		if !passed {
			tm.t().Fatalf("the pipeline has failed, although it ends at staging:\n%s", log)
		}
		releaseStaging(tm)
		return
	}
	if passed {
		tm.t().Fatalf("the pipeline has passed, although production does not run its build:\n%s", log)
	}
	const remedy = "jaco audit review shop@prod --retry --sign"
	wantText(tm.T, log, remedy)
	tm.alice.run(remedy + " --yes")
	tm.expectInProduction()
}
