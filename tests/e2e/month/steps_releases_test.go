package month

import (
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
)

// updateStopFirst updates the shop, and no order may fail. The shop locks its volume, so the old replica
// must stop before the new replica can start.
func updateStopFirst(m *month) {
	_, before := m.customer.waitForOrders()
	for i := range rounds(1, 3) {
		m.shop.deploy(fmt.Sprint("update-", i+1))
		m.shop.pushBuild()
		m.shop.waitForRollout()
	}
	checkNoOrderFailed(m, before, "the updates")
}

// mergeAfterOthers squashes a reviewed pull request after the bot and bob have changed the blog. Bob's change is in the
// same file, and starts to use a variable that the pull request sets. A second review must show that effect of the merge,
// and the pull request must run without another signature from him.
func mergeAfterOthers(m *month) {
	m.alice.Run("git switch -qc new-greeting")
	m.blog.configure("greeting", "none")
	m.edit(m.blog.file(".env"), `(?m)^REGISTRY=`, "STOP_GRACE=8s\n$0")
	m.alice.Run("git commit -qaS -m 'Greet readers' && git push -q origin new-greeting && git switch -q main")
	m.bob.Run("git fetch -q && jaco audit review --head origin/new-greeting --sign --yes")

	m.blog.pushBuild()
	m.bob.Run(`git pull -q --ff-only && sed -i 's/^    restart: always/&\n    stop_grace_period: ${STOP_GRACE:-9s}/' ` + m.blog.file("compose.yaml") +
		" && git commit -qaS -m 'Stop sooner' && git push -q")
	m.alice.Run("git pull -q --ff-only && jaco audit review blog --sign --yes")
	m.wantText(m.bob.Run("jaco audit review --head origin/new-greeting"), "→ greeting", "stop_grace_period: 9s → 8s")

	m.alice.Run("git merge -q --squash new-greeting")
	m.push("Greet readers")
	m.blog.waitForRollout()
}

// forgetToPush waits for a commit that exists only in alice's clone. The wait must not look like a successful release.
func forgetToPush(m *month) {
	m.alice.Run("git pull -q --ff-only")
	m.blog.configure("late", "none")
	m.alice.Run("git commit -qaS -m 'Greet late readers'")
	wait := "jaco status " + m.blog.name + " --wait"
	m.alice.Run(m.mustPrint(wait, `1 commit on main that is not pushed.* run: (.*)`)[1])
	m.bob.Run("jaco audit review " + m.blog.name + " --sign --yes")
	if out := m.alice.Run(wait); strings.Contains(out, "not pushed") {
		m.t.Errorf("the warning remains after the push:\n%s", out)
	}
	m.blog.waitForRollout()
}

// pushBadReleases breaks the shop again and again. Each build of the bot retries the broken compose file.
// The good release must return after each commit, and after a reboot.
func pushBadReleases(m *month) {
	releases := rounds(5, 10)
	for n := 1; n <= releases; n++ {
		fault := "crash"
		if n%5 == 0 {
			fault = "unhealthy"
		}
		m.shop.configure(fmt.Sprint("bad-", n), fault)
		m.shop.pushApproved("Break the shop")
		waitForAutomaticRollback(m.shop)
		if n%2 == 0 {
			m.shop.pushBuild()
			waitForAutomaticRollback(m.shop)
		}
		if n == releases-1 {
			reboot(m, m.shop.node())
		}
	}
	checkOrders(m)
	m.shop.deploy("repaired")
}

// failAfterUnrelatedFloor checks that a rollback floor in a fix of the blog does not prevent the shop's rollback.
func failAfterUnrelatedFloor(m *month) {
	m.blog.configure("secure", "none")
	m.blog.pushApproved("Fix a vulnerability\n\nRollback-Floor: true")
	m.blog.waitForRollout()

	m.shop.configure("bad-after-floor", "crash")
	m.shop.pushApproved("Break the shop")
	waitForAutomaticRollback(m.shop)
	m.shop.deploy("repaired-after-floor")
}

// waitForAutomaticRollback waits until the last commit has failed, and the expected release is served again.
func waitForAutomaticRollback(s *site) {
	s.m.t.Helper()
	s.m.alice.Run("jaco status " + s.qualifiedName() + " --wait; test $? = 3")
	head := s.m.Head()
	s.waitForStatus("to be rolled back", func(d *status.Deployment) bool {
		return d.Target == head && d.Sync == status.AxisHeld && !d.RolledBackOnRequest
	})
	s.waitUntilServed()
}
