package bridge

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
	"github.com/vishvananda/netlink"

	"github.com/jaco-sh/jaco/tests/harness/rig/stopwatch"
)

// TestLiveSet creates networks and checks that Set is idempotent. Traffic between networks and to
// and from another node must pass with its original source address.
func TestLiveSet(t *testing.T) {
	h := live(t)
	a, b := h.network("a", 1), h.network("b", 2)
	first := h.set(h.config(a, b))
	if !first.Changed || len(first.Repaired) > 0 {
		t.Errorf("the first time: %+v", first)
	}
	if again := h.set(h.config(a, b)); again.Changed || len(again.Repaired) > 0 {
		t.Errorf("the second time: %+v", again)
	}
	process := h.another()
	if again, err := process.Set(t.Context(), h.config(a, b)); err != nil || again.Changed || len(again.Repaired) > 0 {
		t.Errorf("the next process: %+v, %v", again, err)
	}
	got := h.find(a.Name)
	hard, soft := differences(version{20, 10}, 1420, &a, got)
	if len(hard)+len(soft) > 0 || got.Labels["sh.jaco.network"] != "a" {
		t.Errorf("the engine has %v %v, labels %v", hard, soft, got.Labels)
	}
	one, other := h.run("one", a.Name), h.run("other", b.Name)
	if !a.Subnet.Contains(one.address) || one.address == a.Gateway {
		t.Errorf("the address %s of %s", one.address, a.Subnet)
	}
	h.reaches(one.space, one.address, other.space, other.address)
	h.reaches(h.remote, remoteAddress, one.space, one.address)
	h.reaches(one.space, one.address, h.remote, remoteAddress)
	h.must(in(one.space, func() error {
		links, err := netlink.LinkList()
		for _, l := range links {
			if l.Type() == "veth" && l.Attrs().MTU != 1420 {
				t.Errorf("mtu %d in the container", l.Attrs().MTU)
			}
		}
		return err
	}))
	// Without JACO's iptables rules, the engine blocks the traffic, unless the network has the
	// gateway mode of Docker 28 and later.
	h.must(h.removeRules(t.Context(), h.id))
	if got.Options[optionGatewayMode] == "" {
		h.cut(h.remote, remoteAddress, one.space, one.address)
		h.cut(one.space, one.address, other.space, other.address)
	} else {
		h.reaches(h.remote, remoteAddress, one.space, one.address)
	}
	back := h.set(h.config(a, b))
	if len(back.Repaired) != 3 || !strings.Contains(back.Repaired[0], h.mesh) {
		t.Errorf("repaired %q, want three rules", back.Repaired)
	}
	h.reaches(h.remote, remoteAddress, one.space, one.address)
}

// TestLiveDamage damages the bridge of a running container in several ways. The container's
// connection must survive each repair.
func TestLiveDamage(t *testing.T) {
	h := live(t)
	a := h.network("a", 1)
	config := h.config(a)
	h.set(config)
	changed := h.watch()
	one := h.run("one", a.Name)
	at, _ := h.serve(one.space, one.address)
	c, err := dial(h.remote, remoteAddress, at, 3*time.Second)
	h.must(err)
	defer c.Close()
	h.echo(c)
	hardware := func() string {
		link, err := netlink.LinkByName(a.Bridge)
		h.must(err)
		return link.Attrs().HardwareAddr.String()
	}
	before := hardware()
	for _, damage := range []struct {
		name string
		do   []string
		want string
	}{
		{"down", []string{"link", "set", a.Bridge, "down"}, "was down"},
		{"address", []string{"addr", "del", a.address().String(), "dev", a.Bridge}, "was without its address"},
		{"link", []string{"link", "del", a.Bridge}, "was missing"},
	} {
		for len(changed) > 0 {
			<-changed
		}
		h.set(config)
		h.ip(damage.do...)
		h.await(changed)
		began := time.Now()
		result := h.set(config)
		if took := time.Since(began); stopwatch.Exceeds(took, 2*time.Second) {
			t.Errorf("%s: the repair took %v", damage.name, took)
		}
		if !strings.Contains(strings.Join(result.Repaired, "\n"), damage.want) {
			t.Errorf("%s: repaired %q", damage.name, result.Repaired)
		}
		h.echo(c)
		if again := h.set(config); again.Changed {
			t.Errorf("%s: the first Set did not repair everything: %+v", damage.name, again)
		}
	}
	if after := hardware(); after != before {
		t.Errorf("hardware address changed from %s to %s, which invalidates ARP caches", before, after)
	}
	// A new process detects detached containers too.
	h.ip("link", "del", a.Bridge)
	next := h.another()
	result, err := next.Set(t.Context(), config)
	if err != nil || result.Ready[a.Name] != "" || len(result.Repaired) != 2 || !strings.Contains(result.Repaired[1], "had lost 1 containers") {
		t.Errorf("the next process: %+v, %v", result, err)
	}
	h.reaches(h.remote, remoteAddress, one.space, one.address)
	// The recreated bridge must be removed with its network, although the engine does not recognize
	// it.
	one.stop()
	h.set(h.config())
	if link, err := netlink.LinkByName(a.Bridge); err == nil {
		t.Errorf("the network was removed, but its bridge remains: %v", link.Attrs())
	}
}

// TestLiveNetworkRemoved checks that an externally removed network is recreated and reported.
func TestLiveNetworkRemoved(t *testing.T) {
	h := live(t)
	a := h.network("a", 1)
	h.set(h.config(a))
	changed := h.watch()
	for len(changed) > 0 {
		<-changed
	}
	_, err := h.api.NetworkRemove(t.Context(), a.Name, client.NetworkRemoveOptions{})
	h.must(err)
	h.await(changed)
	if result := h.set(h.config(a)); len(result.Repaired) != 1 || !strings.Contains(result.Repaired[0], "was missing") {
		t.Errorf("repaired %q", result.Repaired)
	}
	if got := h.find(a.Name); got == nil {
		t.Error("the network was not recreated")
	}
}

// TestLiveFlush checks that mesh traffic passes and Set succeeds after all iptables rules are
// flushed, including the engine's.
func TestLiveFlush(t *testing.T) {
	h := live(t)
	a := h.network("a", 1)
	h.set(h.config(a))
	one := h.run("one", a.Name)
	saved := h.tablesRun("-S")
	for _, args := range [][]string{{"-P", "FORWARD", "ACCEPT"}, {"-F"}, {"-X"}} {
		h.tablesRun(args...)
	}
	defer h.restore(saved)
	if result := h.set(h.config(a)); len(result.Repaired) > 0 {
		t.Errorf("repaired %q although nothing blocks traffic", result.Repaired)
	}
	h.reaches(h.remote, remoteAddress, one.space, one.address)
	// With the policy DROP and no engine chains, the rules go directly into FORWARD.
	h.tablesRun("-P", "FORWARD", "DROP")
	h.cut(h.remote, remoteAddress, one.space, one.address)
	h.set(h.config(a))
	h.reaches(h.remote, remoteAddress, one.space, one.address)
	h.tablesRun("-N", "DOCKER-USER")
	h.tablesRun("-I", "FORWARD", "1", "-j", "DOCKER-USER")
	h.set(h.config(a))
	h.reaches(h.remote, remoteAddress, one.space, one.address)
	if left := h.tablesRun("-S", "FORWARD"); strings.Contains(left, h.id) {
		t.Errorf("left in FORWARD:\n%s", left)
	}
	// JACO's rules have no effect after a rule that ends the chain.
	h.tablesRun("-I", "DOCKER-USER", "1", "-j", "RETURN")
	h.cut(h.remote, remoteAddress, one.space, one.address)
	h.set(h.config(a))
	h.reaches(h.remote, remoteAddress, one.space, one.address)
}

// TestLiveMove reorders the jumps in FORWARD, as the engine does when it restarts with running
// containers and when it creates a network. No packet may be lost while the rules adapt, not even
// the first packet of a connection.
func TestLiveMove(t *testing.T) {
	h := live(t)
	a := h.network("a", 1)
	h.set(h.config(a))
	one := h.run("one", a.Name)
	isolation := "DOCKER-ISOLATION-STAGE-1"
	if strings.Contains(h.tablesRun("-S", "FORWARD"), "-j DOCKER-FORWARD") { // from Docker 28
		isolation = "DOCKER-FORWARD"
	}
	sent, received := h.sendNewFlows(h.remote, remoteAddress, one.space, one.address)
	for range 5 {
		for _, chain := range []string{isolation, "DOCKER-USER"} {
			h.tablesRun("-D", "FORWARD", "-j", chain)
			h.tablesRun("-I", "FORWARD", "-j", chain)
			h.set(h.config(a))
		}
	}
	want := sent()
	if got := received(want); want == 0 || got != want {
		t.Errorf("%d of %d datagrams arrived", got, want)
	}
}

// restore restores the chains and rules in listing.
func (h *host) restore(listing string) {
	h.t.Helper()
	for _, args := range [][]string{{"-F"}, {"-X"}} {
		h.tablesRun(args...)
	}
	for line := range strings.Lines(listing) {
		if args := splitWords(line); len(args) > 0 && (args[0] != "-A" || !strings.Contains(line, h.id)) {
			h.tablesRun(args...)
		}
	}
}

// TestLiveReplace checks that a network that differs from its configuration is recreated once it is
// unused.
func TestLiveReplace(t *testing.T) {
	h := live(t)
	a := h.network("a", 1)
	wrong := h.network("a", 5)
	h.make(a.Name, client.NetworkCreateOptions{
		Driver: "bridge", Labels: a.Labels, IPAM: &network.IPAM{Config: []network.IPAMConfig{{Subnet: wrong.Subnet}}},
	})
	one := h.run("one", a.Name)
	stranger := h.make("stranger_"+h.id, client.NetworkCreateOptions{Driver: "bridge"})
	h.refused(h.config(a), a.Name, "subnet "+wrong.Subnet.String(), "in use by "+one.name)
	if got := h.find(a.Name); got == nil || subnetsText(got) != wrong.Subnet.String() {
		t.Error("the network was replaced while in use")
	}
	changed := h.watch()
	for len(changed) > 0 {
		<-changed
	}
	one.stop()
	h.await(changed)
	h.set(h.config(a))
	// A different MTU is harmless, so the network stays ready and is recreated when it is next
	// unused.
	two := h.run("two", a.Name)
	other := h.config(a)
	other.MTU = 1280
	h.set(other)
	if got := h.find(a.Name).Options[optionMTU]; got != "1420" {
		t.Errorf("mtu changed to %s while the network was in use", got)
	}
	two.stop()
	h.set(other)
	if got := h.find(a.Name).Options[optionMTU]; got != "1280" {
		t.Errorf("mtu is still %s although the network is unused", got)
	}
	if got := h.find("stranger_" + h.id); got == nil || got.ID != stranger {
		t.Errorf("a foreign network was changed: %+v", got)
	}
}

// TestLiveForeign checks that conflicting foreign networks and interfaces are reported and left
// alone.
func TestLiveForeign(t *testing.T) {
	h := live(t)
	a, b, d, e := h.network("a", 1), h.network("b", 2), h.network("d", 3), h.network("e", 4)
	foreign := map[string]string{
		a.Name: h.make(a.Name, client.NetworkCreateOptions{Driver: "bridge", Labels: map[string]string{LabelCluster: "another"}}),
		"lan_" + h.id: h.make("lan_"+h.id, client.NetworkCreateOptions{Driver: "bridge", IPAM: &network.IPAM{
			Config: []network.IPAMConfig{{Subnet: netip.PrefixFrom(b.Subnet.Addr(), 29)}}}}),
	}
	h.ip("link", "add", d.Bridge, "type", "veth", "peer", "name", "jp"+h.id)
	h.ip("link", "add", e.Bridge, "type", "bridge") // as if left behind by a crashed engine
	defer h.ip("link", "del", d.Bridge)
	config := h.config(a, b, d, e)
	h.refused(config, a.Name, "does not belong to this cluster")
	h.refused(config, b.Name, "overlap", "lan_"+h.id)
	h.refused(config, d.Name, d.Bridge, "is a veth")
	result, err := h.Set(t.Context(), config)
	if h.must(err); result.Ready[e.Name] != "" {
		t.Errorf("an orphaned bridge blocked the network: %s", result.Ready[e.Name])
	}
	for name, id := range foreign {
		if got := h.find(name); got == nil || got.ID != id {
			t.Errorf("%s was touched: %+v", name, got)
		}
	}
	h.must(h.CleanUp(t.Context(), h.id))
	for name, id := range foreign {
		if got := h.find(name); got == nil || got.ID != id {
			t.Errorf("%s was cleaned up: %+v", name, got)
		}
	}
}

// TestLiveRetire checks that an unwanted network is removed once it is unused, and that CleanUp
// leaves nothing behind.
func TestLiveRetire(t *testing.T) {
	h := live(t)
	rules := h.tablesRun("-S")
	a, b := h.network("a", 1), h.network("b", 2)
	h.set(h.config(a, b))
	one := h.run("one", b.Name)
	changed := h.watch()
	h.set(h.config())
	if h.find(a.Name) != nil || h.find(b.Name) == nil {
		t.Error("want the unused network removed and the used network kept")
	}
	if err := h.CleanUp(t.Context(), h.id); err == nil || !strings.Contains(err.Error(), b.Name) || !strings.Contains(err.Error(), one.name) {
		t.Errorf("CleanUp with a running container: %v", err)
	}
	h.set(h.config())
	for len(changed) > 0 {
		<-changed
	}
	one.stop()
	h.await(changed)
	h.set(h.config(a))
	if h.find(b.Name) != nil {
		t.Error("the unused network was not removed")
	}
	h.must(h.CleanUp(t.Context(), h.id))
	if h.find(a.Name) != nil {
		t.Error("a network is left")
	}
	for _, n := range []Network{a, b} {
		if link, err := netlink.LinkByName(n.Bridge); err == nil {
			t.Errorf("a bridge is left: %v", link.Attrs())
		}
	}
	if after := h.tablesRun("-S"); after != rules {
		t.Errorf("rules before:\n%s\nand after:\n%s", rules, after)
	}
	h.must(h.CleanUp(t.Context(), h.id)) // nothing is left to remove
}
