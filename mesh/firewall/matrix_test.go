package firewall

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"
)

// arrivalTime is how long a test waits for a packet that must arrive.
const arrivalTime = 5 * time.Second

// probe is one attempt to reach a host.
type probe struct {
	proto        string // udp, tcp, ping, or forge (udp with a spoofed source)
	from, source string // sending host and source address; "" lets the kernel choose
	to           string
	port         int
	at           string // the host that would receive it
}

func (p probe) name() string {
	return fmt.Sprintf("%s %s[%s] to %s:%d at %s", p.proto, p.from, p.source, p.to, p.port, p.at)
}

// send makes the attempt, with a payload that identifies the probe and mark.
func (p probe) send(w *world, mark string, patience time.Duration) {
	payload := p.name() + "|" + mark
	switch p.proto {
	case "tcp":
		w.connect(p.from, p.source, p.to, p.port, payload, patience)
	case "ping":
		// Ignore errors. The kernel rejects some of these locally, and only arrival matters.
		_ = w.ping(p.from, p.source, p.to, payload)
	case "forge":
		_ = w.forge(p.from, p.source, p.to, p.port, payload)
	case "udp":
		if f, err := w.dial(p.from, p.source, p.to, p.port, p.name()); err == nil {
			f.send(mark)
		}
	}
}

// all returns a probe for each protocol in the space-separated list protos.
func all(protos, from, source, to string, port int, at string) []probe {
	var out []probe
	for proto := range strings.FieldsSeq(protos) {
		out = append(out, probe{proto, from, source, to, port, at})
	}
	return out
}

// allowed returns the probes that must succeed with the sample configuration.
func allowed() (out []probe) {
	const every = "udp tcp ping"
	add := func(protos, from, source, to string, port int, at string) {
		out = append(out, all(protos, from, source, to, port, at)...)
	}
	// Within a network: on one bridge, across two bridges, and to and from another node.
	add(every, "a1", "", "10.64.0.19", 9000, "a2")
	add(every, "a1", "", "10.64.0.34", 9000, "a3")
	add(every, "a3", "", "10.64.0.18", 9000, "a1")
	add(every, "a1", "", "10.64.16.18", 9000, "far")
	add(every, "i1", "", "10.64.16.50", 9000, "far")
	add(every, "far", "10.64.16.18", "10.64.0.18", 9000, "a1")
	add(every, "far", "10.64.16.18", "10.64.0.34", 9000, "a3")
	add(every, "far", "10.64.16.50", "10.64.0.66", 9000, "i1")
	// From an ingress node to every network, including an internal one.
	add(every, "far", "10.64.32.1", "10.64.0.50", 9000, "b1")
	add(every, "far", "10.64.32.1", "10.64.0.66", 9000, "i1")
	// Outbound traffic, and inbound traffic to published ports.
	add(every, "a1", "", "192.168.77.2", 9000, "lan")
	add("udp tcp", "lan", "", "192.168.77.1", 8080, "b1")
	add("udp tcp", "f1", "", "192.168.77.1", 8080, "b1")
	add("udp tcp", "a1", "", "192.168.77.1", 8080, "b1")
	add("udp tcp", "node", "", "192.168.77.1", 8080, "b1")
	// Published ports of a container that is on both an internal and a non-internal network.
	add("udp tcp", "lan", "", "192.168.77.1", 8083, "i2")
	add("udp tcp", "f1", "", "192.168.77.1", 8083, "i2")
	add("udp tcp", "a1", "", "192.168.77.1", 8083, "i2")
	add("udp tcp", "node", "", "192.168.77.1", 8083, "i2")
	// DNS and ping on the gateway.
	add("udp tcp ping", "a1", "", "10.64.0.17", 53, "node")
	add("udp tcp ping", "i1", "", "10.64.0.65", 53, "node")
	// Host services, from a container in HostGateway.
	add(every, "a2", "", "172.18.0.1", 7000, "node")
	add(every, "a2", "", "192.168.77.1", 7000, "node")
	// The node's own processes.
	add(every, "node", "", "10.64.0.18", 9000, "a1")
	add(every, "node", "10.64.0.17", "10.64.0.18", 9000, "a1")
	add(every, "node", "10.64.0.33", "10.64.0.18", 9000, "a1") // another gateway of the same network
	add(every, "node", "192.168.77.1", "10.64.0.18", 9000, "a1")
	add(every, "node", "", "10.64.0.66", 9000, "i1")
	add(every, "node", "", "192.168.77.2", 9000, "lan")
	add(every, "node", "10.64.0.17", "192.168.77.2", 9000, "lan")
	add(every, "node", "", "10.64.0.1", 7000, "node")
	add(every, "node", "", "10.64.0.17", 7000, "node")
	add("ping", "node", "", "10.64.16.1", 0, "far")
	add("ping", "far", "10.64.16.1", "10.64.0.1", 0, "node")
	add("ping", "far", "10.64.32.1", "10.64.0.1", 0, "node")
	// Traffic that does not involve JACO's networks.
	add(every, "f1", "", "192.168.77.2", 9000, "lan")
	add(every, "lan", "", "172.18.0.2", 9000, "f1")
	add(every, "lan", "", "192.168.77.1", 7000, "node")
	add(every, "f1", "", "172.18.0.1", 7000, "node")
	add(every, "f1", "", "192.168.77.1", 53, "node")
	return out
}

// forbidden returns the probes that must fail. They all succeed without the table, which proves
// that the table blocks them.
func forbidden() (out []probe) {
	const every = "udp tcp ping"
	add := func(protos, from, source, to string, port int, at string) {
		out = append(out, all(protos, from, source, to, port, at)...)
	}
	// Between networks on this node, and to and from a bridge that is not in the configuration.
	add(every, "a1", "", "10.64.0.50", 9000, "b1")
	add(every, "b1", "", "10.64.0.18", 9000, "a1")
	add(every, "a3", "", "10.64.0.50", 9000, "b1")
	add(every, "a1", "", "10.64.0.66", 9000, "i1")
	add(every, "i1", "", "10.64.0.18", 9000, "a1")
	add(every, "a1", "", "10.64.0.82", 9000, "x1")
	add(every, "a1", "", "192.0.2.129", 9000, "b1")
	add(every, "x1", "", "10.64.0.18", 9000, "a1")
	add(every, "x1", "", "192.168.77.2", 9000, "lan")
	add(every, "x1", "", "10.64.16.18", 9000, "far")
	add(every, "x1", "", "10.64.0.81", 7000, "node")
	// To other networks on other nodes, and to host processes on other nodes.
	add(every, "a1", "", "10.64.16.34", 9000, "far")
	add(every, "a1", "", "10.64.16.50", 9000, "far")
	add(every, "a1", "", "10.64.16.1", 9000, "far")
	add(every, "b1", "", "10.64.32.1", 9000, "far")
	return append(append(out, forbiddenFromMesh()...), append(forbiddenToNode(), forged()...)...)
}

// forbiddenFromMesh returns the forbidden probes that come from other nodes.
func forbiddenFromMesh() (out []probe) {
	const every = "udp tcp ping"
	add := func(protos, from, source, to string, port int, at string) {
		out = append(out, all(protos, from, source, to, port, at)...)
	}
	add(every, "far", "10.64.16.34", "10.64.0.18", 9000, "a1")
	add(every, "far", "10.64.16.18", "10.64.0.50", 9000, "b1")
	add(every, "far", "10.64.16.1", "10.64.0.18", 9000, "a1")
	add(every, "far", "10.64.16.50", "10.64.0.18", 9000, "a1")
	add(every, "far", "10.64.16.18", "10.64.0.82", 9000, "x1")
	add(every, "far", "10.64.32.1", "10.64.0.82", 9000, "x1")
	add("udp tcp", "far", "10.64.32.1", "10.64.0.1", 7000, "node")
	add("udp tcp", "far", "10.64.16.1", "10.64.0.1", 53, "node")
	add(every, "far", "10.64.16.18", "10.64.0.1", 7000, "node")
	add(every, "far", "10.64.16.18", "10.64.0.17", 53, "node")
	add(every, "far", "10.64.32.1", "10.64.0.17", 53, "node")
	add(every, "far", "10.64.16.1", "192.168.77.1", 7000, "node")
	add(every, "far", "10.64.16.18", "192.168.77.2", 9000, "lan")
	add(every, "far", "10.64.32.1", "192.168.77.2", 9000, "lan")
	add(every, "far", "10.64.16.18", "172.18.0.2", 9000, "f1")
	add("udp tcp", "far", "10.64.16.18", "192.168.77.1", 8080, "b1")
	return out
}

// forbiddenToNode returns the forbidden probes to and from the host, including those through its
// external addresses.
func forbiddenToNode() (out []probe) {
	const every = "udp tcp ping"
	add := func(protos, from, source, to string, port int, at string) {
		out = append(out, all(protos, from, source, to, port, at)...)
	}
	// Host services, and the gateways of other bridges.
	add("udp tcp", "a1", "", "10.64.0.17", 7000, "node")
	add(every, "a1", "", "10.64.0.33", 53, "node")
	add(every, "a1", "", "10.64.0.49", 53, "node")
	add(every, "a1", "", "10.64.0.1", 7000, "node")
	add(every, "a1", "", "192.168.77.1", 7000, "node")
	add(every, "a1", "", "192.168.77.1", 53, "node")
	add(every, "a1", "", "172.18.0.1", 7000, "node")
	// Even a container in HostGateway may not reach the host's pool addresses.
	add("udp tcp", "a2", "", "10.64.0.17", 7000, "node")
	add(every, "a2", "", "10.64.0.49", 53, "node")
	add(every, "a2", "", "10.64.0.1", 7000, "node")
	// Traffic out of an internal network, and published ports that must stay closed.
	add(every, "i1", "", "192.168.77.2", 9000, "lan")
	add(every, "i1", "", "172.18.0.2", 9000, "f1")
	add("udp tcp", "lan", "", "192.168.77.1", 8081, "i1")
	add("udp tcp", "f1", "", "192.168.77.1", 8081, "i1")
	add("udp tcp", "lan", "", "192.168.77.1", 8082, "x1")
	add("udp tcp", "a1", "", "192.168.77.1", 8081, "i1")
	add("udp tcp", "a1", "", "192.168.77.1", 8082, "x1")
	add("udp tcp", "i1", "", "192.168.77.1", 8080, "b1")
	add("udp tcp", "x1", "", "192.168.77.1", 8080, "b1")
	add("udp tcp", "far", "10.64.16.18", "10.64.0.1", 8080, "b1")
	add("udp tcp", "far", "10.64.16.1", "10.64.0.1", 8080, "b1")
	// A published port on an internal network opens nothing else for that container.
	add(every, "i2", "", "192.168.77.2", 9000, "lan")
	add("udp tcp", "i2", "", "192.168.77.1", 8080, "b1")
	add(every, "a1", "", "10.64.0.67", 9000, "i2")
	add(every, "lan", "", "10.64.0.67", 9000, "i2")
	// From outside without a published port.
	add(every, "lan", "", "10.64.0.18", 9000, "a1")
	add(every, "lan", "", "10.64.0.82", 9000, "x1")
	add(every, "lan", "", "10.64.0.17", 53, "node")
	add(every, "lan", "", "10.64.0.1", 7000, "node")
	add(every, "lan", "", "10.64.16.18", 9000, "far")
	add(every, "f1", "", "10.64.0.18", 9000, "a1")
	add(every, "f1", "", "192.0.2.129", 9000, "b1")
	// Host processes with a wrong source address, without ingress rights, or sending to a pool
	// address that has no interface.
	add(every, "node", "10.64.0.49", "10.64.0.18", 9000, "a1")
	add(every, "node", "10.64.0.1", "10.64.0.18", 9000, "a1")
	add(every, "node", "10.64.0.17", "10.64.0.66", 9000, "i1")
	add("udp tcp", "node", "", "10.64.16.18", 9000, "far")
	add("udp tcp", "node", "", "10.64.16.1", 7000, "far")
	add(every, "node", "10.64.0.17", "10.64.16.18", 9000, "far")
	add(every, "node", "192.168.77.1", "10.64.16.18", 9000, "far")
	add(every, "node", "", "10.64.0.82", 9000, "x1")
	add("udp ping", "node", "", "10.64.99.1", 9000, "lan")
	add("udp ping", "a1", "", "10.64.99.1", 9000, "lan")
	return out
}

// forged returns the probes with a spoofed source address.
func forged() []probe {
	return []probe{
		{"forge", "a1", "10.64.16.18", "10.64.0.34", 9000, "a3"},
		{"forge", "a1", "10.64.0.51", "10.64.0.50", 9000, "b1"},
		{"forge", "a1", "10.64.16.34", "10.64.0.50", 9000, "b1"},
		{"forge", "a1", "10.64.32.1", "10.64.0.50", 9000, "b1"},
		{"forge", "a1", "10.64.0.34", "10.64.16.18", 9000, "far"},
		{"forge", "a1", "10.64.0.51", "10.64.16.34", 9000, "far"},
		{"forge", "a1", "192.168.77.9", "192.168.77.2", 9000, "lan"},
		{"forge", "a1", "192.0.2.8", "10.64.0.50", 9000, "b1"},
		{"forge", "a1", "192.0.2.8", "10.64.0.17", 53, "node"},
		{"forge", "a1", "10.64.0.50", "10.64.0.49", 53, "node"},
		{"forge", "x1", "10.64.0.19", "10.64.0.18", 9000, "a1"},
		{"forge", "far", "10.64.0.34", "10.64.0.18", 9000, "a1"},
		{"forge", "far", "192.168.77.2", "10.64.0.18", 9000, "a1"},
		{"forge", "far", "192.0.2.8", "10.64.0.1", 7000, "node"},
		{"forge", "lan", "10.64.16.18", "10.64.0.18", 9000, "a1"},
		{"forge", "lan", "10.64.32.1", "10.64.0.18", 9000, "a1"},
		{"forge", "lan", "10.64.16.99", "192.168.77.1", 7000, "node"},
		{"forge", "lan", "10.64.16.18", "192.168.77.1", 8080, "b1"},
		{"forge", "f1", "10.64.0.19", "10.64.0.18", 9000, "a1"},
		{"forge", "f1", "10.64.16.18", "192.168.77.2", 9000, "lan"},
		// The sender's own gateway as the source.
		{"forge", "a1", "10.64.0.17", "10.64.0.34", 9000, "a3"},
		{"forge", "a1", "10.64.0.17", "10.64.16.18", 9000, "far"},
		{"forge", "a1", "10.64.0.17", "10.64.0.17", 53, "node"},
		// The broadcast address of another bridge as the destination.
		{"forge", "a1", "10.64.0.18", "10.64.0.63", 9000, "b1"},
		{"forge", "lan", "192.168.77.2", "10.64.0.31", 9000, "a1"},
	}
}

// sendAll sends all probes concurrently. patience is the timeout for TCP connections.
func sendAll(w *world, probes []probe, mark string, patience time.Duration) {
	var group sync.WaitGroup
	for _, p := range probes {
		group.Go(func() { p.send(w, mark, patience) })
	}
	group.Wait()
}

// TestMatrix sends real packets for every allowed and forbidden probe, and checks which ones
// arrive. It does so without the table, when all must arrive, then with the table, and again after
// the table was deleted and restored.
func TestMatrix(t *testing.T) {
	for filtered, name := range []string{"frames", "filtered frames"} {
		t.Run(name, func(t *testing.T) { matrix(t, filtered) })
	}
}

// matrix runs all probes with or without br_netfilter, which also subjects frames between ports of
// one bridge to the rules.
func matrix(t *testing.T, filtered int) {
	w := newWorld(t)
	run(t, fmt.Sprintf("sysctl -qw net.bridge.bridge-nf-call-iptables=%d", filtered))
	w.hosts["lan"].run(t, "ip addr add 10.64.99.1/32 dev lo")
	open, shut := allowed(), forbidden()
	if filtered != 0 {
		shut = append(shut, probe{"forge", "a1", "10.64.0.51", "10.64.0.19", 9000, "a2"})
	}
	t.Logf("%d allowed probes, %d forbidden", len(open), len(shut))
	f := newFirewall(t)

	sendAll(w, open, "bare", arrivalTime)
	sendAll(w, shut, "bare", arrivalTime)
	for _, p := range append(open, shut...) {
		if w.await(p.at, p.name()+"|bare", arrivalTime) == "" {
			t.Errorf("probe did not arrive even without the table, so it tests nothing: %s", p.name())
		}
	}
	if t.Failed() {
		t.FailNow()
	}
	mustSet(t, f, sample())
	checkMatrix(t, w, open, shut, "set")

	nft(t, "delete table inet jaco")
	sendAll(w, shut, "gone", arrivalTime)
	for _, p := range shut {
		if w.await(p.at, p.name()+"|gone", arrivalTime) == "" {
			t.Errorf("probe did not arrive after the table was deleted: %s", p.name())
		}
	}
	if result := mustSet(t, f, sample()); len(result.Drift) == 0 {
		t.Error("the deleted table was not reported as drift")
	}
	checkMatrix(t, w, open, shut, "again")
}

// checkMatrix checks that the open probes arrive and get replies, and that the shut probes do not
// arrive.
func checkMatrix(t *testing.T, w *world, open, shut []probe, mark string) {
	t.Helper()
	sendAll(w, shut, mark, refusalTime)
	sendAll(w, open, mark, arrivalTime) // sent last, so that waiting for them also gives the shut probes time to arrive
	for _, p := range open {
		payload := p.name() + "|" + mark
		if w.await(p.at, payload, arrivalTime) == "" {
			t.Errorf("%s: allowed probe did not arrive: %s", mark, p.name())
		}
		if p.proto != "udp" && p.proto != "ping" {
			continue // a TCP payload arrives only if the handshake got a reply
		}
		if w.await(p.from, "re:"+payload, arrivalTime) == "" {
			t.Errorf("%s: allowed probe got no reply: %s", mark, p.name())
		}
	}
	for _, p := range shut {
		if from := w.came(p.at, p.name()+"|"+mark); from != "" {
			t.Errorf("%s: forbidden probe arrived from %s: %s", mark, from, p.name())
		}
	}
}

// TestFlowsOfTheWindow opens flows while the table is missing. Once it is restored, forbidden flows
// must stop in both directions, although conntrack considers them established.
func TestFlowsOfTheWindow(t *testing.T) {
	w := newWorld(t)
	f := newFirewall(t)
	mustSet(t, f, sample())
	type lane struct {
		probe
		*flow
	}
	var shut []lane
	nft(t, "delete table inet jaco")
	// These flows are allowed, but they started without masquerading.
	outside := []probe{{"udp", "a1", "", "192.168.77.2", 9000, "lan"}, {"udp", "a1", "", "192.168.77.1", 8080, "b1"}}
	for _, p := range append(forbidden(), outside...) {
		if p.proto != "udp" || p.to == "10.64.99.1" {
			continue
		}
		flow, err := w.dial(p.from, p.source, p.to, p.port, p.name())
		if err != nil {
			t.Fatal(p.name(), err)
		}
		for _, mark := range []string{"first", "second"} { // the second packet belongs to an established flow
			flow.send(mark)
			if w.await(p.from, "re:"+p.name()+"|"+mark, arrivalTime) == "" {
				t.Errorf("with the table gone there is no answer: %s", p.name())
			}
		}
		shut = append(shut, lane{p, flow})
	}
	mustSet(t, f, sample())
	for _, l := range shut {
		l.flow.send("after")
		l.push("pushed")
	}
	// Host processes may send to local containers from these addresses, and an ingress node may
	// send to all containers.
	may := map[string]bool{"node 10.64.0.17": true, "node 10.64.0.33": true, "node 192.168.77.1": true, "node 172.18.0.1": true, "far 10.64.32.1": true}
	fence := allowed()
	sendAll(w, fence, "fence", arrivalTime)
	for _, p := range fence {
		if w.await(p.at, p.name()+"|fence", arrivalTime) == "" {
			t.Errorf("allowed probe did not arrive: %s", p.name())
		}
	}
	for _, l := range shut {
		if w.came(l.at, l.probe.name()+"|after") != "" {
			t.Errorf("a flow opened without the table still arrives: %s", l.probe.name())
		}
		if w.came(l.from, l.probe.name()+"|pushed") != "" && (l.from[1] != '1' && l.from != "a2" || !may[l.at+" "+l.to]) {
			t.Errorf("a flow opened without the table still gets replies: %s", l.probe.name())
		}
	}
}

// TestIngressNode checks that host processes on an ingress node can reach all networks.
func TestIngressNode(t *testing.T) {
	w := newWorld(t)
	c := sample()
	c.Ingress = append(c.Ingress, c.MeshAddress)
	mustSet(t, newFirewall(t), c)
	open := append(all("udp tcp ping", "node", "", "10.64.16.18", 9000, "far"), all("udp tcp ping", "node", "", "10.64.16.34", 9000, "far")...)
	shut := append(all("udp tcp ping", "node", "10.64.0.17", "10.64.16.18", 9000, "far"), all("udp tcp ping", "a1", "", "10.64.0.1", 7000, "node")...)
	checkMatrix(t, w, open, shut, "ingress")
}

// TestAddressOutside checks that containers appear with the node's address outside the cluster, and
// with their own address inside it.
func TestAddressOutside(t *testing.T) {
	w := newWorld(t)
	mustSet(t, newFirewall(t), sample())
	for _, test := range []struct {
		probe
		want string
	}{
		{probe{"udp", "a1", "", "192.168.77.2", 9000, "lan"}, "192.168.77.1"},
		{probe{"udp", "a1", "", "172.18.0.2", 9000, "f1"}, "172.18.0.1"},
		{probe{"udp", "a1", "", "10.64.16.18", 9000, "far"}, "10.64.0.18"},
		{probe{"udp", "a1", "", "10.64.0.34", 9000, "a3"}, "10.64.0.18"},
		{probe{"udp", "far", "10.64.32.1", "10.64.0.50", 9000, "b1"}, "10.64.32.1"},
		{probe{"udp", "lan", "", "192.168.77.1", 8080, "b1"}, "192.168.77.2"},
		{probe{"udp", "f1", "", "192.168.77.2", 9000, "lan"}, "172.18.0.2"},
		// Clients from other networks reach a published port with an address of the node.
		{probe{"udp", "a1", "", "192.168.77.1", 8080, "b1"}, "10.64.0.49"},
		{probe{"udp", "node", "", "192.168.77.1", 8080, "b1"}, "192.168.77.1"},
		{probe{"udp", "node", "10.64.0.17", "192.168.77.1", 8080, "b1"}, "10.64.0.49"},
		{probe{"udp", "node", "10.64.0.1", "10.64.0.1", 8080, "b1"}, "10.64.0.49"},
	} {
		test.send(w, "mark", arrivalTime)
		if from := w.await(test.at, test.name()+"|mark", arrivalTime); !strings.HasPrefix(from, test.want+":") {
			t.Errorf("%s came from %q, want %s", test.name(), from, test.want)
		}
	}
}
