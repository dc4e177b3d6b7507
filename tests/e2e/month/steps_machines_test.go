package month

import "strings"

// renameHost gives the shop's machine a new host name, and reboots it. The node must keep its name without any step,
// and --wait must not succeed before the shop is served.
func renameHost(m *month) {
	const renamed = "Shop_Prod.example.com" // not even a valid node name
	node := m.shop.node()
	node.HostName = renamed
	powerCycle(m, node)
	m.alice.Run("jaco status --wait")
	m.shop.checkServed()
	if got, err := node.ReadHostName(m.t.Context()); err != nil || got != renamed {
		m.t.Fatalf("the host name is %q (%v), want %q", got, err, renamed)
	}
	if out := m.alice.Run("jaco status nodes"); strings.Contains(strings.ToLower(out), "shop_prod") {
		m.t.Errorf("a node has taken the new host name:\n%s", out)
	}
}
