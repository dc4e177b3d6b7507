package month

import (
	"net/http"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// keepHostName checks that the shop keeps its host name through a crash and a reboot.
func keepHostName(m *month) {
	before := m.shop.checkServed()
	if now := crash(m.shop); now.host != before.host {
		m.t.Errorf("a crash changed the host name from %s to %s", before.host, now.host)
	}
	reboot(m, m.shop.node())
	if now := m.shop.checkServed(); now.host != before.host {
		m.t.Errorf("a reboot changed the host name from %s to %s", before.host, now.host)
	}
}

// crashWithoutLeader kills jacod on the other nodes. The shop's node must restart the crashed shop.
func crashWithoutLeader(m *month) {
	m.waitForThreeVoters()
	survivor := m.shop.node()
	m.Kill(slices.DeleteFunc(m.Running(), func(n stage.Member) bool { return n.Name() == survivor.Name() })...)
	m.Eventually(waitTimeout, "the loss of the leader", func(st *status.Status) (bool, string) { return st.Cluster.Leader == "", stage.Summary(st) })
	crash(m.shop)
	checkOrders(m)
	m.Start()
	m.Settle(waitTimeout)
}

// hangWithoutData checks that JACO replaces a replica of the blog that does not respond. After moveBlog, JACO would
// keep a replica that responds with errors, as stopDatabase shows.
func hangWithoutData(m *month) {
	hung := m.blog.checkServed()
	m.blog.mustRequest(http.MethodPost, "/drop")
	m.blog.waitForRestart(hung)
}

// hangWithData checks that status prints a command that restarts a hung replica of the shop.
func hangWithData(m *month) {
	hung := m.shop.checkServed()
	m.shop.mustRequest(http.MethodPost, "/hang")
	m.shop.waitForStatus("to be Degraded", func(d *status.Deployment) bool { return d.Health == status.HealthDegraded })
	m.bob.Run(m.waitUntilPrinted("jaco status shop@prod", `jaco audit review \S+ --restart --sign`)[0] + " --yes")
	m.shop.waitForRestart(hung)
}

// stopDatabase gives the shop a healthcheck that needs its database, and stops that database for three minutes. The
// shop must keep its process and its front page through all of that.
func stopDatabase(m *month) {
	before := m.shop.checkServed()
	checkSameProcess := func(when string) {
		m.t.Helper()
		if now := m.shop.checkServed(); now.process != before.process {
			m.t.Fatalf("the shop was restarted %s", when)
		}
	}
	original := m.Head()
	compose := m.openYAML(m.shop.file("compose.yaml"))
	compose.set("services.web.x-jaco-healthcheck", "{path: /orders, interval: 2s}")
	compose.set("services.web.x-jaco-replace-unhealthy", "2s")
	compose.cut("services.web.depends_on") // JACO never replaces a replica while a declared dependency is down
	m.mustPrint("jaco status plan", `web\s+updated-policy`)
	m.pushAllApproved("Check the database too")
	m.shop.waitForRollout()
	checkSameProcess("for its new check")

	compose.set("services.db.scale", "0")
	m.pushAllApproved("Stop the database")
	m.waitUntilPrinted("jaco status shop@prod", `probably\s+a\s+service\s+that\s+it\s+uses`)
	m.alice.Run(m.waitUntilPrinted("jaco status shop@prod", `jaco status logs \S+ --since 10m`)[0])
	for range rounds(10, 180) {
		stage.Pass(m.t, time.Second)
		checkSameProcess("while the database was down")
	}

	compose.cut("services.db.scale")
	m.pushAllApproved("Start the database")
	m.customer.waitForOrders()
	m.shop.waitUntilHealthy()
	m.alice.Run("git restore --source " + original + " -- " + m.shop.file("compose.yaml"))
	m.pushAllApproved("Remove the check again")
	m.shop.waitForRollout()
	m.staging.waitUntilHealthy()
	checkSameProcess("after the database had returned")
}

func (m *month) waitForThreeVoters() {
	m.t.Helper()
	m.Eventually(waitTimeout, "three voters", func(st *status.Status) (bool, string) { return st.Cluster.Voters == 3, stage.Summary(st) })
}

// crash ends a site's process, and returns the page of its successor.
func crash(s *site) page {
	s.m.t.Helper()
	before := s.checkServed()
	s.mustRequest(http.MethodPost, "/crash")
	return s.waitForRestart(before)
}

// reboot cuts a node's power, boots the node, and waits until all sites work again.
func reboot(m *month, node stage.Member) {
	m.t.Helper()
	powerCycle(m, node)
	for _, s := range m.sites() {
		s.waitUntilServed()
	}
	checkOrders(m)
}

// powerCycle turns a node's machine off and on, and waits only for its network.
func powerCycle(m *month, node stage.Member) {
	m.t.Helper()
	m.Check(node.Node.PowerOff(m.t.Context()))
	m.Check(node.Node.PowerOn(m.t.Context()))
	m.Start(node)
	m.MeshReady(waitTimeout)
}
