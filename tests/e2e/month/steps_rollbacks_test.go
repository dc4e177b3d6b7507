package month

import (
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// rollBackSetting withdraws a release that is healthy but wrong. The rollback skips a revision that differs
// only in notes. It lasts through builds and notes, and ends with an approved change of a setting.
func rollBackSetting(m *month) {
	m.alice.Run("git pull -q --ff-only")
	good, goodCommit := m.shop.expected, m.Head()
	m.shop.deploy("wrong-prices")
	m.shop.pushNotes()
	m.shop.waitForRollout()

	running := rollBack(m.shop, "", good)
	if plan := m.alice.Run("git restore --source " + goodCommit + " deployments && jaco status plan && git restore deployments"); strings.Contains(plan, "return unless") {
		m.t.Errorf("the plan of the exact revert warns that changes return:\n%s", plan)
	}
	for range rounds(2, 5) {
		m.shop.pushBuild()
		checkRollbackLasts(m.shop, running)
	}
	m.shop.pushNotes()
	checkRollbackLasts(m.shop, running)
	m.shop.deploy("right-prices")
}

// rollBackImage withdraws only an image, so the next build ends the rollback. It uses the blog, because a
// service with a volume does not return to an older image.
func rollBackImage(m *month) {
	good := m.blog.expected
	m.blog.pushBuild()
	m.blog.waitForRollout()

	running := rollBack(m.blog, "", good)
	m.blog.pushNotes()
	checkRollbackLasts(m.blog, running)
	m.blog.pushBuild()
	m.blog.waitForRollout()
}

// revertImageWithData withdraws a build of the shop. Its service has a volume, so the rollback prints a revert instead.
func revertImageWithData(m *month) {
	good := m.shop.expected
	m.shop.pushBuild()
	m.shop.waitForRollout()

	refusal, _ := m.alice.Try("jaco audit review shop@prod --rollback --hold --sign --yes")
	m.alice.Run(printedCommand(m, refusal, "To revert the release") + " --yes")
	m.bob.Run("jaco audit review shop@prod --sign --yes")
	m.shop.committed = good
	m.shop.waitForRollout()
}

// holdRollback withdraws an image with a hold. The bot's builds then wait, until a person follows the advice of status.
func holdRollback(m *month) {
	good := m.blog.expected
	m.blog.pushBuild()
	m.blog.waitForRollout()

	running := rollBack(m.blog, "--hold", good)
	for range rounds(2, 5) {
		m.blog.pushBuild()
		checkRollbackLasts(m.blog, running)
	}
	m.blog.pushNotes()
	checkRollbackLasts(m.blog, running)
	out, code := m.alice.Try("jaco status blog --wait --revision " + m.Head())
	if code != 3 || !strings.Contains(out, "no person has signed its images or settings") {
		m.t.Fatalf("the wait for the held commit exits with %d:\n%s", code, out)
	}
	review := m.bob.Run(printedCommand(m, out, "If it fixes the fault") + " --yes")
	if !strings.Contains(review, "→ "+m.blog.committed.build) {
		m.t.Errorf("the review does not show the new image:\n%s", review)
	}
	m.t.Logf("%s\n%s", out, review)
	m.blog.waitForRollout()
	m.blog.pushBuild()
	m.blog.waitForRollout()
}

// rollBackThreeReleases withdraws a wrong setting that was noticed two builds later.
func rollBackThreeReleases(m *month) {
	m.blog.deploy("right-title")
	good, commit := m.blog.expected, m.Head()
	m.blog.deploy("wrong-title")
	for range 2 {
		m.blog.pushBuild()
		m.blog.waitForRollout()
	}

	running := rollBack(m.blog, "--to "+commit, good)
	m.blog.pushBuild()
	checkRollbackLasts(m.blog, running)
	m.blog.deploy("new-title")
}

// mergeOldChangeDuringRollback merges a pull request that was approved before a rollback. Its signers did not know about the fault.
func mergeOldChangeDuringRollback(m *month) {
	good := m.blog.expected
	m.blog.deploy("wrong-footer")
	m.alice.Run("git checkout -q -b old-change")
	m.openYAML(m.blog.file("compose.yaml")).set("services.web.environment.THEME", "dark")
	m.alice.Run("git commit -qaS -m 'Use the dark theme' && git push -q origin old-change && git checkout -q main")
	m.bob.Run("git fetch -q && jaco audit review --head origin/old-change --sign --yes")
	stage.Pass(m.t, time.Second) // the resolution of a signature's date

	running := rollBack(m.blog, "", good)
	m.alice.Run("git merge -q --ff-only old-change && git push -q")
	checkRollbackLasts(m.blog, running)
	m.mustPrint("jaco status blog", "signed before the rollback")
	m.blog.deploy("right-footer")
}

// rollBack requests a rollback with only bob's signature, and checks that it leads to the given release.
func rollBack(s *site, flags string, to release) page {
	s.m.t.Helper()
	s.m.bob.Run("jaco audit review " + s.qualifiedName() + " --rollback --sign --yes " + flags)
	s.m.bob.Run("jaco status " + s.qualifiedName() + " --wait")
	s.expected = to
	return s.checkServed()
}

// checkRollbackLasts checks that the cluster accepts the last commit, and keeps the running process.
func checkRollbackLasts(s *site, running page) {
	s.m.t.Helper()
	s.m.Deliver(s.m.Any())
	head := s.m.Head()
	s.waitForStatus("to accept the commit and stay rolled back", func(d *status.Deployment) bool {
		return d.Target == head && d.Sync == status.AxisHeld && d.RolledBackOnRequest && d.Health == status.HealthHealthy
	})
	if now := s.checkServed(); now != running {
		s.m.t.Fatalf("the commit restarted %s: %v became %v", s.name, running, now)
	}
}
