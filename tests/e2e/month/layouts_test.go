package month

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// layout is the network of two rented servers. The LAN's namespace acts as the provider's router, and as
// the reader's computer. No server has a default route, so no packet can leave the test.
type layout struct {
	name    string
	servers [2]func(n *network, number int)
	// want holds the addresses that the nodes must advertise.
	want [2]string
	// initFlags are the flags that the manual adds to init for this layout.
	initFlags string
	short     bool
}

// TestLayouts follows the quick start, and the tutorial's second node, on the networks that providers
// offer. Both servers have the firewall of docs/reference/ports.md.
func TestLayouts(t *testing.T) {
	if os.Getenv("JACO_MONTH_STEPS") != "" {
		t.Skip("on purpose: JACO_MONTH_STEPS selects steps of TestMonth")
	}
	type servers = [2]func(*network, int)
	for _, l := range []layout{
		{name: "public", servers: servers{onlyPublic, onlyPublic}, want: [2]string{"203.0.113.1", "203.0.113.2"}},
		{name: "anchor", servers: servers{withAnchor, withAnchor}, want: [2]string{"10.0.0.11", "10.0.0.12"}, short: true},
		{name: "second-behind-nat", servers: servers{onlyPublic, behindNAT}, want: [2]string{"203.0.113.1", "198.51.100.2"}},
		{name: "nat-and-private-network", servers: servers{inCloudNetwork, inCloudNetwork}, want: [2]string{"10.0.0.11", "10.0.0.12"}},
		{name: "both-behind-nat", servers: servers{behindNAT, behindNAT}, want: [2]string{"198.51.100.1", "198.51.100.2"},
			initFlags: " --advertise-address 198.51.100.1"},
	} {
		t.Run(l.name, func(t *testing.T) {
			if !l.short {
				stage.Full(t)
			}
			followTutorial(t, l)
		})
	}
}

func followTutorial(t *testing.T, l layout) {
	c := stage.NewCluster(t, stage.ClusterConfig{
		Nodes: 2, NoInit: true, Transport: stage.HTTP, Images: []rig.Image{stage.BusyBoxImage(t)}, Settings: map[string]any{"advertise_address": nil},
	})
	m, net := &month{Cluster: c, root: t, t: t}, newNetwork(c)
	for i, connect := range l.servers {
		connect(net, i+1)
		net.installFirewall(i+1, l.want[1-i])
	}
	m.alice = c.NewShell(t, c.Member(0), c.Alice, c.Repo)
	reader, second := newNewcomer(m), c.Member(1).Node
	tools := filepath.Join(c.NewShell(t, c.Member(1), c.Alice, c.Repo).Home, "bin")
	reader.startSSHD(&second.Space, "second", "PATH="+tools+":/usr/bin:/bin")
	reader.mustRun(fmt.Sprintf("ssh-keyscan %s %s >>.ssh/known_hosts", second.Address, c.Rig.LAN.Address))

	var out string
	for _, line := range stage.SectionCommands(t, "README.md", "Quick start") {
		if strings.HasPrefix(line, "jaco bootstrap init") {
			line += l.initFlags
		}
		out += reader.follow(line)
	}
	printed := regexp.MustCompile(`control port is (\S+):7000`).FindStringSubmatch(out)
	isPublic := !netip.MustParseAddr(l.want[0]).IsPrivate()
	if printed == nil || printed[1] != l.want[0] || isPublic && !strings.Contains(out, "the control port is public at "+l.want[0]) {
		t.Fatalf("init must print the address %s, and whether it is public", l.want[0])
	}

	reader.login = "" // the remaining commands run on the reader's computer
	names := strings.NewReplacer("root@node-2", "root@"+second.Address.String(), "10.0.0.11", printed[1])
	section := func(heading string) []string { return stage.SectionCommands(t, "docs/start/tutorial.md", heading) }
	join := section("Add a second node")
	reader.follow(names.Replace(strings.Join(join[:len(join)-1], "\n"))) // the last command runs on node-1
	c.MeshReady(waitTimeout)
	reader.follow("set -e\n" + strings.Join(slices.Concat(section("Clone the fleet repository"), section("Run two replicas")), "\n"))

	for i, member := range c.Members() {
		c.Check(member.Restart(t.Context()))
		member.Eventually(waitTimeout, "both nodes to keep their addresses", func(st *status.Status) (bool, string) {
			node := stage.Node(st, member.Name())
			return st.Cluster.Ready == 2 && node != nil && node.Address == l.want[i]+":7000", stage.Summary(st)
		})
		if strings.Contains(member.Tail(10000), "this node's address has changed") {
			t.Errorf("%s reports a changed address", member.Name())
		}
	}
	checkReplicasConnect(c)
}

// checkReplicasConnect requests the page of each node's replica from the replica on the other node.
func checkReplicasConnect(c *stage.Cluster) {
	for i, from := range c.Members() {
		rig.Eventually(c.T, waitTimeout, "a response over the mesh", func(ctx context.Context) (bool, string) {
			script := fmt.Sprintf(`here="docker -H %s" there="docker -H %s"; target=$($there ps -q)
				address=$($there inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' $target)
				$here exec $($here ps -q) wget -qO- http://$address:8080`, from.Node.Engine.Host(), c.Member(1-i).Node.Engine.Host())
			out, err := from.Node.Run(ctx, "timeout", "20", "sh", "-ec", script)
			return err == nil && strings.HasPrefix(out, "Hello from"), fmt.Sprint(out, err)
		}, c)
	}
}

// network replaces the addresses of a cluster's nodes. In its scripts, @ stands for the node's number.
type network struct{ *stage.Cluster }

func newNetwork(c *stage.Cluster) *network {
	n := &network{c}
	n.onRouter(0, `sysctl -qw net.ipv4.ip_forward=1
		ip addr add 203.0.113.254/24 dev br0
		nft 'add table ip router
			add chain ip router in { type nat hook prerouting priority dstnat; }
			add chain ip router out { type nat hook postrouting priority srcnat; }
			add chain ip router between { type filter hook forward priority filter; }
			add rule ip router between ip daddr 192.168.0.0/16 ct state new ct status & dnat == 0 drop'`)
	return n
}

func (n *network) run(space *rig.Space, number int, script string) {
	n.T.Helper()
	rig.Must[string](n.T)(space.Run(n.T.Context(), "sh", "-ec", strings.ReplaceAll(script, "@", fmt.Sprint(number))))
}

func (n *network) onRouter(number int, script string) { n.run(&n.Rig.LAN.Space, number, script) }

func (n *network) onNode(number int, script string) {
	n.run(&n.Rig.Nodes[number-1].Space, number, script)
}

// configure gives a node's eth0 an address, at which the reader logs in, and routes to the simulated internet.
func (n *network) configure(number int, address, gateway string) {
	n.onNode(number, fmt.Sprintf(`ip addr flush dev eth0 scope global; ip addr add %s/24 dev eth0
		for to in 203.0.113.0/24 198.51.100.0/24 %s; do ip route add $to via %s metric 9; done`, address, n.Rig.LAN.Address, gateway))
	n.Rig.Nodes[number-1].Address = netip.MustParseAddr(strings.ReplaceAll(address, "@", fmt.Sprint(number)))
}

// translate maps the public address 198.51.100.@ to a node's private address, in both directions.
func (n *network) translate(number int, private string) {
	n.onRouter(number, fmt.Sprintf(`nft add rule ip router in ip daddr 198.51.100.@ dnat to %[1]s
		nft add rule ip router out ip saddr %[1]s snat to 198.51.100.@`, private))
}

func onlyPublic(n *network, number int) { n.configure(number, "203.0.113.@", "203.0.113.254") }

// withAnchor is DigitalOcean's layout: eth0 also has a private address that no other server can reach,
// and eth1 is the private network.
func withAnchor(n *network, number int) {
	onlyPublic(n, number)
	if number == 1 {
		n.onNode(number, "ip link add eth1 type veth peer name eth1 netns "+string(n.Rig.Nodes[1].NetNS))
	}
	n.onNode(number, "ip addr add 10.1@.0.5/16 dev eth0; ip addr add 10.0.0.1@/24 dev eth1; ip link set eth1 up")
}

// behindNAT puts a server into a private network of its own.
func behindNAT(n *network, number int) {
	n.onRouter(number, "ip link set p@ nomaster; ip addr add 192.168.@.254/24 dev p@")
	n.configure(number, "192.168.@.2", "192.168.@.254")
	n.translate(number, "192.168.@.2")
}

// inCloudNetwork is EC2's layout: the servers share a private network, and NAT maps their public addresses.
func inCloudNetwork(n *network, number int) {
	n.onRouter(number, "ip addr replace 10.0.0.254/24 dev br0")
	n.configure(number, "10.0.0.1@", "10.0.0.254")
	n.translate(number, "10.0.0.1@")
}

// installFirewall runs the manual's nft command. Without a private network, it replaces the example
// network with the other node's address, as the manual says.
func (n *network) installFirewall(number int, peer string) {
	lines := stage.SectionCommands(n.T, "docs/reference/ports.md", "Host firewalls")
	script := strings.Join(lines[slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, "nft ") }):], "\n")
	if !netip.MustParseAddr(peer).IsPrivate() {
		script = strings.ReplaceAll(script, "10.0.0.0/24", peer)
	}
	n.onNode(number, script)
}
