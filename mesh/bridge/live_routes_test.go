package bridge

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
)

// runOn starts a container on several networks, as the agent does. It creates the container on the
// first network, and connects the others before starting it.
func (h *host) runOn(name string, labels map[string]string, networks ...string) *box {
	h.t.Helper()
	full := "jaco_" + h.id + "_" + name
	made, err := h.api.ContainerCreate(h.t.Context(), client.ContainerCreateOptions{
		Name: full, Config: &container.Config{Image: testImage, Labels: labels},
		HostConfig: &container.HostConfig{NetworkMode: container.NetworkMode(networks[0])},
	})
	h.must(err)
	h.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		_, _ = h.api.ContainerRemove(ctx, made.ID, client.ContainerRemoveOptions{Force: true})
	})
	for _, n := range networks[1:] {
		_, err := h.api.NetworkConnect(h.t.Context(), n, client.NetworkConnectOptions{Container: made.ID})
		h.must(err)
	}
	_, err = h.api.ContainerStart(h.t.Context(), made.ID, client.ContainerStartOptions{})
	h.must(err)
	return h.seen(made.ID, full)
}

// seen returns a running container with its namespace opened.
func (h *host) seen(id, name string) *box {
	h.t.Helper()
	b := &box{host: h, id: id, name: name}
	seen, err := h.api.ContainerInspect(h.t.Context(), id, client.ContainerInspectOptions{})
	h.must(err)
	b.space, err = netns.GetFromPid(seen.Container.State.Pid)
	h.must(err)
	h.t.Cleanup(func() { _ = b.space.Close() })
	return b
}

// on returns the container's address on a network.
func (b *box) on(network string) netip.Addr {
	b.t.Helper()
	seen, err := b.api.ContainerInspect(b.t.Context(), b.id, client.ContainerInspectOptions{})
	b.must(err)
	return seen.Container.NetworkSettings.Networks[network].IPAddress
}

// routing returns JACO's routes and rules in the container.
func (b *box) routing() routing {
	b.t.Helper()
	handle, err := netlink.NewHandleAt(b.space)
	b.must(err)
	defer handle.Close()
	in, err := readNamespace(handle, nil)
	b.must(err)
	return in.have
}

// until waits until the container's routing satisfies is, and returns how long that took.
func (b *box) until(what string, is func(w routing) bool) time.Duration {
	b.t.Helper()
	began := time.Now()
	poll := time.NewTicker(time.Millisecond)
	defer poll.Stop()
	for range poll.C {
		w := b.routing()
		if is(w) {
			break
		}
		if time.Since(began) > time.Minute {
			b.t.Fatalf("%s: not %s:\n%s", b.name, what, w.lines())
		}
	}
	return time.Since(began)
}

// has waits until the container has a route to the prefix, or has none if want is false.
func (b *box) has(to netip.Prefix, want bool) time.Duration {
	b.t.Helper()
	return b.until(fmt.Sprintf("a route to %s: %t", to, want), func(w routing) bool { return (lookup(w.routes, to.Addr()) != nil) == want })
}

// outward waits until the container's outbound traffic uses the named network.
func (b *box) outward(network string) {
	b.t.Helper()
	address := b.on(network)
	b.until("outward by "+network, func(w routing) bool {
		answer := slices.IndexFunc(w.rules, func(r lookupRule) bool { return r.source == address })
		return answer >= 0 && slices.ContainsFunc(w.rules, func(r lookupRule) bool {
			return r.priority == priorityOutward && r.table == w.rules[answer].table
		}) && slices.ContainsFunc(w.routes, func(r route) bool { return r.table == w.rules[answer].table })
	})
}

// member assigns a subnet to the other node and adds a route to it. It returns the subnet and an
// address in it.
func (h *host) member(n int) (netip.Prefix, netip.Addr) {
	h.t.Helper()
	prefix := h.network("remote", n).Subnet
	address := prefix.Addr().Next().Next()
	there, err := netlink.NewHandleAt(h.remote)
	h.must(err)
	defer there.Close()
	lo, err := there.LinkByName("lo")
	h.must(err)
	h.must(there.AddrAdd(lo, &netlink.Addr{IPNet: netOf(netip.PrefixFrom(address, 32))}))
	mesh, err := netlink.LinkByName(h.mesh)
	h.must(err)
	h.must(netlink.RouteAdd(&netlink.Route{LinkIndex: mesh.Attrs().Index, Dst: netOf(prefix), Gw: net.ParseIP("10.127.255.2")}))
	return prefix, address
}

// strict enables reverse path filtering on the bridges. Like the firewall, that drops packets whose
// source is not on the bridge.
func (h *host) strict(networks ...Network) {
	h.t.Helper()
	for _, n := range networks {
		h.must(os.WriteFile("/proc/sys/net/ipv4/conf/"+n.Bridge+"/rp_filter", []byte("1"), 0o600))
	}
}

// asks checks that b can connect to target, and that the kernel chooses source as the source
// address.
func (h *host) asks(b *box, source, target netip.Addr, to *box) {
	h.t.Helper()
	space := h.remote
	if to != nil {
		space = to.space
	}
	at, callers := h.serve(space, target)
	c, err := dial(b.space, netip.IPv4Unspecified(), at, 3*time.Second)
	if err != nil {
		h.t.Fatalf("%s does not reach %s: %v\n%s", b.name, target, err, func() string { w := b.routing(); return w.lines() }())
	}
	defer c.Close()
	h.echo(c)
	if caller := <-callers; caller != source {
		h.t.Errorf("%s connects to %s from %s, want %s", b.name, target, caller, source)
	}
}

// TestLiveRoutes covers a container on two networks. Both have a member on another node, and one
// also has a second bridge on this node.
func TestLiveRoutes(t *testing.T) {
	h := live(t)
	a, b, b2 := h.network("a", 1), h.network("b", 2), h.network("b_2", 3)
	memberA, remoteA := h.member(8)
	memberB, remoteB := h.member(9)
	laterB, remoteLater := h.member(10)
	a.Members = []netip.Prefix{a.Subnet, memberA}
	b.Members = []netip.Prefix{b.Subnet, b2.Subnet, memberB}
	b2.Members = b.Members
	h.set(h.config(a, b, b2))
	h.strict(a, b, b2)
	changed := h.watch()
	labels := map[string]string{LabelCluster: h.id}
	single, stranger := h.runOn("single", labels, a.Name), h.runOn("stranger", nil, a.Name, b.Name)
	sibling := h.runOn("sibling", labels, b2.Name)
	both := h.runOn("both", labels, b.Name, a.Name)
	t.Logf("routes installed %s after the start", both.has(memberB, true))

	onA, onB := both.on(a.Name), both.on(b.Name)
	everywhere := func() {
		t.Helper()
		h.asks(both, onA, remoteA, nil)
		h.asks(both, onB, remoteB, nil)
		h.asks(both, onB, sibling.on(b2.Name), sibling)
		h.reaches(h.remote, remoteA, both.space, onA)
		h.reaches(h.remote, remoteB, both.space, onB)
		h.reaches(sibling.space, sibling.on(b2.Name), both.space, onB)
		// An ingress node connects from its mesh address.
		h.reaches(h.remote, remoteAddress, both.space, onA)
		h.reaches(h.remote, remoteAddress, both.space, onB)
	}
	everywhere()
	for _, box := range []*box{single, stranger, sibling} {
		if w := box.routing(); len(w.routes)+len(w.rules) > 0 {
			t.Errorf("%s needs no routes, but has\n%s", box.name, w.lines())
		}
	}

	// Members are added and removed.
	b.Members = []netip.Prefix{b.Subnet, b2.Subnet, laterB}
	if result := h.set(h.config(a, b, b2)); result.Changed || len(result.Repaired) > 0 {
		t.Errorf("after members changed: %+v", result)
	}
	h.asks(both, onB, remoteLater, nil)
	both.has(memberB, false)
	b.Members = append(b.Members, memberB)
	h.set(h.config(a, b, b2))
	everywhere()

	// A route is deleted externally.
	for len(changed) > 0 {
		<-changed
	}
	handle, err := netlink.NewHandleAt(both.space)
	h.must(err)
	defer handle.Close()
	w := both.routing()
	h.must(handle.RouteDel(lookup(w.routes, memberB.Addr()).netlink()))
	if result := h.set(h.config(a, b, b2)); len(result.Repaired) != 1 || !strings.Contains(result.Repaired[0], both.name+" was missing routes for "+memberB.String()) {
		t.Errorf("repaired %q", result.Repaired)
	}
	everywhere()
	if result := h.set(h.config(a, b, b2)); result.Changed || len(result.Repaired) > 0 {
		t.Errorf("Set after the repair: %+v", result)
	}
}

// TestLiveRoutesAfterRestart checks that routes are present after the container restarts, after it
// reconnects to a network, and after the managing process restarts.
func TestLiveRoutesAfterRestart(t *testing.T) {
	h := live(t)
	a, b := h.network("a", 1), h.network("b", 2)
	memberB, remoteB := h.member(9)
	a.Members, b.Members = []netip.Prefix{a.Subnet}, []netip.Prefix{b.Subnet, memberB}
	h.set(h.config(a, b))
	h.strict(a, b)
	labels := map[string]string{LabelCluster: h.id}
	// Without Watch, Set finds the container.
	both := h.runOn("both", labels, a.Name, b.Name)
	h.set(h.config(a, b))
	h.asks(both, both.on(b.Name), remoteB, nil)

	h.watch()
	quick := 1
	_, err := h.api.ContainerRestart(t.Context(), both.id, client.ContainerRestartOptions{Timeout: &quick})
	h.must(err)
	both = h.seen(both.id, both.name)
	t.Logf("routes installed %s after the restart", both.has(memberB, true))
	h.asks(both, both.on(b.Name), remoteB, nil)
	if result := h.set(h.config(a, b)); len(result.Repaired) > 0 {
		t.Errorf("a restart was reported as a repair: %q", result.Repaired)
	}

	_, err = h.api.NetworkDisconnect(t.Context(), b.Name, client.NetworkDisconnectOptions{Container: both.id})
	h.must(err)
	both.has(memberB, false)
	_, err = h.api.NetworkConnect(t.Context(), b.Name, client.NetworkConnectOptions{Container: both.id})
	h.must(err)
	both.has(memberB, true)
	h.asks(both, both.on(b.Name), remoteB, nil)

	// A new process finds the routes in place and reports no repair.
	process := h.another()
	if result, err := process.Set(t.Context(), h.config(a, b)); err != nil || result.Changed || len(result.Repaired) > 0 {
		t.Errorf("the next process: %+v, %v", result, err)
	}
	// The container restarts while that process is not watching.
	_, err = h.api.ContainerRestart(t.Context(), both.id, client.ContainerRestartOptions{Timeout: &quick})
	h.must(err)
	both = h.seen(both.id, both.name)
	if result, err := process.Set(t.Context(), h.config(a, b)); err != nil || len(result.Repaired) > 0 {
		t.Errorf("the next process, later: %+v, %v", result, err)
	}
	both.has(memberB, true)
}

// TestLiveInternal covers a container on two networks whose default route from the engine uses the
// internal one.
func TestLiveInternal(t *testing.T) {
	h := live(t)
	a, b := h.network("a", 1), h.network("b", 2)
	a.Internal = true
	memberA, remoteA := h.member(8)
	a.Members, b.Members = []netip.Prefix{a.Subnet, memberA}, []netip.Prefix{b.Subnet}
	h.set(h.config(a, b))
	h.strict(a, b)
	h.watch()
	labels := map[string]string{LabelCluster: h.id}
	inner := h.runOn("inner", labels, a.Name)
	both := h.runOn("both", labels, a.Name, b.Name)
	both.has(memberA, true)
	// The other node's address stands in for an external address.
	h.asks(both, both.on(b.Name), remoteAddress, nil)
	h.asks(both, both.on(a.Name), remoteA, nil)
	h.asks(both, both.on(a.Name), inner.on(a.Name), inner)
	// The engine can still disconnect and reconnect the container.
	for _, network := range []string{a.Name, b.Name} {
		_, err := h.api.NetworkDisconnect(t.Context(), network, client.NetworkDisconnectOptions{Container: both.id})
		h.must(err)
		_, err = h.api.NetworkConnect(t.Context(), network, client.NetworkConnectOptions{Container: both.id})
		h.must(err)
		both.has(memberA, true)
		both.outward(b.Name)
		h.asks(both, both.on(b.Name), remoteAddress, nil)
	}
}
