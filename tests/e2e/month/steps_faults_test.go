package month

import (
	"net/http"
	"slices"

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

// hangWithoutData checks that JACO replaces a hung replica of the blog.
func hangWithoutData(m *month) {
	hung := m.blog.checkServed()
	m.blog.mustRequest(http.MethodPost, "/hang")
	m.blog.waitForRestart(hung)
}

// hangWithData checks that status prints a command that restarts a hung replica of the shop.
func hangWithData(m *month) {
	hung := m.shop.checkServed()
	m.shop.mustRequest(http.MethodPost, "/hang")
	m.shop.waitForStatus("to be Degraded", func(d *status.Deployment) bool { return d.Health == status.HealthDegraded })
	m.bob.Run("yes | " + m.waitUntilPrinted("jaco status shop@prod", `jaco audit review \S+ --restart --sign`)[0])
	m.shop.waitForRestart(hung)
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
