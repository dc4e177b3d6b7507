package month

import (
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// renameHost gives the shop's machine a new host name, and reboots it. The node must keep its name without any step,
// and --wait must not succeed before the shop is served. The test machine can reboot between two heartbeats, so the
// test first waits until the cluster has noticed the reboot.
func renameHost(m *month) {
	const renamed = "Shop_Prod.example.com" // not even a valid node name
	node := m.shop.node()
	node.HostName = renamed
	before := stage.FindService(m.Any().Status(), m.shop.name, "web").Replicas[0].ID
	powerCycle(m, node)
	m.shop.waitForStatus("to be affected by the reboot", func(d *status.Deployment) bool {
		isOld := func(s status.Service) bool {
			return slices.ContainsFunc(s.Replicas, func(r status.Replica) bool { return r.ID == before && r.Phase.Live() })
		}
		return d.Health != status.HealthHealthy || !slices.ContainsFunc(d.Services, isOld)
	})
	m.alice.Run("jaco status --wait")
	m.shop.checkServed()
	if got, err := node.ReadHostName(m.t.Context()); err != nil || got != renamed {
		m.t.Fatalf("the host name is %q (%v), want %q", got, err, renamed)
	}
	if out := m.alice.Run("jaco status nodes"); strings.Contains(strings.ToLower(out), "shop_prod") {
		m.t.Errorf("a node has taken the new host name:\n%s", out)
	}
}
