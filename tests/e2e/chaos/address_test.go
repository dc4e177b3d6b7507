package chaos

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"os"
	"regexp"
	"strings"

	"github.com/jaco-sh/jaco/tests/e2e/chaos/observer"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

var (
	advertiseSetting = regexp.MustCompile(`(?m)^advertise_address:.*\n`)
	printedJoin      = regexp.MustCompile(`(?m)^jaco (bootstrap join --server \S+)$`)
)

// renumberAll boots every node at a new address, which it keeps. The nodes have no advertise_address, like machines
// that use DHCP.
func renumberAll(c *cluster, _ stage.Member, _ *rand.Rand) func(context.Context) error {
	c.powerOff(c.Members()...)
	for _, m := range c.Members() {
		c.renumber(m, m.Node.SpareAddress())
	}
	c.Check(powerOn(c.t.Context(), c.Members()...))
	return func(context.Context) error { return nil }
}

// renumber sets the address with which a node boots, and removes its advertise_address.
func (c *cluster) renumber(m stage.Member, address netip.Addr) {
	oldWebhook := m.WebhookAddress()
	m.Node.Address = address
	c.observer.SetAddress(m.Name(), address)
	settings := advertiseSetting.ReplaceAllString(string(rig.Must[[]byte](c.t)(os.ReadFile(m.ConfigFile))), "")
	c.Check(os.WriteFile(m.ConfigFile, []byte(strings.ReplaceAll(settings, oldWebhook, m.WebhookAddress())), 0o600))
}

// expectJoinHelps checks that every status prints a join command, and runs the command of m on every node.
func expectJoinHelps(c *cluster, m stage.Member) {
	c.expectStatus("every status to print the join command", c.Members(), func(st *observer.Status) bool {
		warnings := strings.Join(st.Cluster.Warnings, "\n")
		return printedJoin.MatchString(warnings) && !strings.Contains(warnings, "Containers keep running")
	})
	printed := printedJoin.FindStringSubmatch(strings.Join(m.Status().Cluster.Warnings, "\n"))
	if printed == nil {
		c.t.Fatalf("the status on %s prints no join command", m.Name())
	}
	for _, node := range c.Members() {
		c.logf("%s: jaco %s\n%s", node.Name(), printed[1], node.Jaco(strings.Fields(printed[1])...))
	}
	c.expectWrites(observer.WebReplicas)
}
