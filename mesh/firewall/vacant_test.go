package firewall

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/mesh/vacant"
)

// routeVacant runs a vacant.Router on the node, until the returned function is called.
func (w *world) routeVacant(c Config) (stop func()) {
	router := vacant.New(slog.New(slog.NewTextHandler(os.Stderr, nil)))
	var bridges []vacant.Bridge
	for _, b := range c.Bridges {
		bridges = append(bridges, vacant.Bridge{Name: b.Name, Subnet: b.Subnet, Gateway: b.Gateway})
	}
	router.Set(bridges)
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := w.hosts["node"].within(func() error { router.Run(ctx); return nil }); err != nil {
			w.t.Error(err)
		}
	})
	stop = func() { cancel(); running.Wait() }
	w.t.Cleanup(stop)
	return stop
}

// awaitRoute waits until the node routes an address to an interface.
func (w *world) awaitRoute(address, link string) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	for !strings.Contains(run(w.t, "ip route get "+address), " dev "+link+" ") {
		if !wait.Sleep(ctx, 10*time.Millisecond) {
			w.t.Fatalf("%s is not routed to %s:\n%s", address, link, run(w.t, "ip route"))
		}
	}
}

// attach connects a new container without an address to the bridge jbA, as the engine does first.
func (w *world) attach(name string) *host {
	w.t.Helper()
	h := w.join(name, "jbA-"+name)
	h.run(w.t, "ip link set eth0 down")
	run(w.t, "ip link set jbA-"+name+" master jbA")
	return h
}

// bringUp gives an attached container its address, and starts its servers.
func (w *world) bringUp(h *host, address string) {
	w.t.Helper()
	h.run(w.t, "ip addr add "+address+"/28 dev eth0", "ip link set eth0 up", "ip route add default via 10.64.0.17")
	w.listen(h)
}

// wantRefused checks that each probe is refused.
func (w *world) wantRefused(probes []probe) {
	w.t.Helper()
	for _, p := range probes {
		if err := w.dialed(p.proto, p.from, p.source, p.to, p.port, arrivalTime); !errors.Is(err, unix.ECONNREFUSED) {
			w.t.Errorf("%s: %v, want it refused", p.name(), err)
		}
	}
}

// wantSilence checks that each probe gets no answer.
func (w *world) wantSilence(probes []probe) {
	w.t.Helper()
	for _, p := range probes {
		var timeout net.Error
		if err := w.dialed(p.proto, p.from, p.source, p.to, p.port, refusalTime); !errors.As(err, &timeout) || !timeout.Timeout() {
			w.t.Errorf("%s: %v, want no answer at all", p.name(), err)
		}
	}
}

// wantReached checks that each probe succeeds at the first attempt.
func (w *world) wantReached(probes []probe) {
	w.t.Helper()
	for _, p := range probes {
		if err := w.dialed(p.proto, p.from, p.source, p.to, p.port, arrivalTime); err != nil {
			w.t.Errorf("%s: %v", p.name(), err)
		}
	}
}

// clientsOf returns a probe to an address on the bridge jbA from each kind of allowed client.
func clientsOf(address string) []probe {
	return []probe{
		{"tcp4", "a1", "", address, 9000, ""}, {"udp4", "a1", "", address, 9000, ""}, // the same bridge
		{"tcp4", "a3", "", address, 9000, ""}, {"udp4", "a3", "", address, 9000, ""}, // another bridge
		{"tcp4", "far", "10.64.16.18", address, 9000, ""}, // another node
		{"tcp4", "far", "10.64.32.1", address, 9000, ""},  // another node's ingress
		{"tcp4", "node", "", address, 9000, ""},           // this node's ingress
	}
}

// TestVacantAddresses removes a container while clients have its hardware address cached, and gives
// its IP address to new containers.
func TestVacantAddresses(t *testing.T) {
	for _, filtered := range []string{"0", "1"} {
		t.Run("br_netfilter="+filtered, func(t *testing.T) {
			const address = "10.64.0.19"
			w := newWorld(t)
			run(t, "sysctl -qw net.bridge.bridge-nf-call-iptables="+filtered)
			run(t, "ip link set jbA address 02:00:00:00:00:01") // fixed, as by the engine
			// The engine's policy drops packets to an interface that it does not know.
			nft(t, "table ip filter {\nchain forward {\ntype filter hook forward priority 0\noifname jaco-vacant drop\n}\n}\n")
			mustSet(t, newFirewall(t), sample())
			stop := w.routeVacant(sample())
			w.awaitRoute("10.64.0.29", vacant.Interface)
			w.wantReached(clientsOf(address))
			w.wantRefused(clientsOf("10.64.0.29"))

			remove := func(name string) {
				run(t, "ip link del jbA-"+name)
				w.awaitRoute(address, vacant.Interface)
				w.wantRefused(clientsOf(address))
			}
			start := func(name string) {
				h := w.attach(name)
				w.awaitRoute(address, "jbA") // before the container has an address
				w.bringUp(h, address)
			}
			remove("a2")
			w.wantSilence([]probe{{"tcp4", "b1", "", address, 9000, ""}, {"tcp4", "lan", "", address, 9000, ""}})
			start("a4")
			w.awaitRoute("10.64.0.29", vacant.Interface)
			// A client may still send the packets to the gateway.
			w.hosts["a1"].run(t, "ip neigh replace "+address+" dev eth0 lladdr 02:00:00:00:00:01 nud reachable")
			w.wantReached(clientsOf(address))

			remove("a4")
			stop()
			start("a5")
			w.wantReached(clientsOf(address))
		})
	}
}

// TestAddressRequestedBeforeStart connects to an address while its container starts, so that the node's ARP
// request gets no reply. Clients must reach the started container even if the kernel does not repeat that request.
// The kernel sends no request in the last second before the resolution times out.
func TestAddressRequestedBeforeStart(t *testing.T) {
	const address = "10.64.0.29"
	w := newWorld(t)
	run(t, "sysctl -qw net.ipv4.neigh.jbA.retrans_time_ms=3600000")
	mustSet(t, newFirewall(t), sample())
	w.routeVacant(sample())
	w.awaitRoute(address, vacant.Interface)

	h := w.attach("a4")
	w.awaitRoute(address, "jbA")
	w.wantSilence([]probe{{"tcp4", "node", "", address, 9000, ""}})
	w.bringUp(h, address)
	w.wantReached(clientsOf(address))
}

// TestReleasedSubnet removes a network's subnet on another node. Its former clients are refused,
// also while that node is unreachable, and other addresses stay silent.
func TestReleasedSubnet(t *testing.T) {
	w := newWorld(t)
	f := newFirewall(t)
	c := sample()
	c.Released = prefixes("10.64.16.16/28")
	clients := []probe{{"tcp4", "a1", "", "10.64.16.18", 9000, ""}, {"udp4", "a1", "", "10.64.16.18", 9000, ""}}
	mustSet(t, f, c)
	w.wantReached(clients) // the subnet was assigned to the network again
	for i := range c.Bridges[:2] {
		c.Bridges[i].Members = prefixes("10.64.0.16/28", "10.64.0.32/28")
	}
	for _, c.Down = range [][]netip.Prefix{nil, prefixes("10.64.16.0/20")} {
		mustSet(t, f, c)
		w.wantRefused(clients)
		w.wantSilence([]probe{{"tcp4", "a1", "", "10.64.16.34", 9000, ""}})
	}
}
