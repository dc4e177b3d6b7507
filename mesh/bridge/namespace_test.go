package bridge

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// cell is a network namespace that is set up like a container's.
type cell struct {
	*netlink.Handle
	t     *testing.T
	space netns.NsHandle
	guest guest
}

// newCell creates a cell with one interface per network, named eth0, eth1 and so on. Each has the
// address after its gateway. The default route uses eth0.
func newCell(t *testing.T, networks ...*Network) *cell {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	c := &cell{t: t}
	made := make(chan error)
	go c.unshare(made)
	c.must(<-made)
	t.Cleanup(func() { _ = c.space.Close() })
	var err error
	c.Handle, err = netlink.NewHandleAt(c.space)
	c.must(err)
	t.Cleanup(c.Close)
	c.guest = guest{id: "1", name: "shop.api.1", sandbox: fmt.Sprintf("/proc/self/fd/%d", c.space)}
	for i, n := range networks {
		attrs := netlink.NewLinkAttrs()
		attrs.Name, attrs.HardwareAddr = fmt.Sprintf("eth%d", i), net.HardwareAddr{2, 0x42, 10, 64, 1, byte(i)}
		c.must(c.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: fmt.Sprintf("peer%d", i)}))
		for _, name := range []string{attrs.Name, fmt.Sprintf("peer%d", i)} {
			c.must(c.LinkSetUp(c.link(name)))
		}
		address := n.Gateway.Next()
		c.must(c.AddrAdd(c.link(attrs.Name), &netlink.Addr{IPNet: netOf(netip.PrefixFrom(address, n.Subnet.Bits()))}))
		c.guest.attachments = append(c.guest.attachments, attachment{network: n.Name, hardware: attrs.HardwareAddr.String(), address: address})
	}
	c.must(c.RouteAdd(&netlink.Route{LinkIndex: c.link("eth0").Attrs().Index, Dst: netOf(everywhere), Gw: networks[0].Gateway.AsSlice()}))
	return c
}

// unshare creates the namespace on a thread that exits afterwards. It avoids the main thread,
// because /proc/self reflects that thread's namespace.
func (c *cell) unshare(made chan<- error) {
	runtime.LockOSThread()
	if unix.Gettid() == os.Getpid() {
		go c.unshare(made)
		runtime.UnlockOSThread()
		return
	}
	err := unix.Unshare(unix.CLONE_NEWNET)
	if err == nil {
		c.space, err = netns.Get()
	}
	made <- err
}

func (c *cell) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cell) link(name string) netlink.Link {
	c.t.Helper()
	l, err := c.LinkByName(name)
	c.must(err)
	return l
}

// syncRoutes calls guest.syncRoutes, and checks that it succeeds and reports lost as lost.
func (c *cell) syncRoutes(lost string, networks ...*Network) {
	c.t.Helper()
	got, err := c.guest.syncRoutes(byName(networks))
	c.must(err)
	if text := got.text(); text != lost {
		c.t.Errorf("lost %q, want %q", text, lost)
	}
}

func byName(networks []*Network) map[string]*Network {
	out := map[string]*Network{}
	for _, n := range networks {
		out[n.Name] = n
	}
	return out
}

// goes checks that packets to an address leave by the named interface with the given source. from
// is the address that the sender is bound to, or the zero value.
func (c *cell) goes(to string, from netip.Addr, by string, source netip.Addr) {
	c.t.Helper()
	routes, err := c.RouteGetWithOptions(net.ParseIP(to), &netlink.RouteGetOptions{SrcAddr: from.AsSlice()})
	c.must(err)
	got, told := netip.AddrFromSlice(routes[0].Src)
	if !told {
		got = from // the kernel omits the source if the query had one
	}
	if want := c.link(by).Attrs().Index; routes[0].LinkIndex != want || got.Unmap() != source {
		c.t.Errorf("to %s from %s: got interface %d and source %s, want %d and %s", to, from, routes[0].LinkIndex, got, want, source)
	}
}

// TestSyncRoutes checks the kernel's routing decisions initially, after manual changes, after the
// members change, and after all networks are removed.
func TestSyncRoutes(t *testing.T) {
	back, front := testNetwork("back", 1, "10.64.16.0/28"), testNetwork("front", 2, "10.64.17.0/28", "10.64.33.0/28")
	c := newCell(t, back, front)
	here, there := back.Gateway.Next(), front.Gateway.Next()
	c.goes("10.64.17.2", netip.Addr{}, "eth0", here)
	c.syncRoutes("", back, front)
	all := func() {
		t.Helper()
		c.goes("10.64.16.2", netip.Addr{}, "eth0", here)
		c.goes("10.64.17.2", netip.Addr{}, "eth1", there)
		c.goes("10.64.33.2", netip.Addr{}, "eth1", there)
		c.goes("192.0.2.9", netip.Addr{}, "eth0", here)
		// Replies to any address, including one in the container's own subnet.
		c.goes("10.96.0.1", there, "eth1", there)
		c.goes("10.96.0.1", here, "eth0", here)
		c.goes(front.Gateway.Next().Next().String(), there, "eth1", there)
	}
	all()
	c.syncRoutes("", back, front)
	before, err := c.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	c.must(err)

	c.must(c.RouteDel(&netlink.Route{LinkIndex: c.link("eth1").Attrs().Index, Dst: netOf(front.Members[1])}))
	rules, err := c.RuleList(netlink.FAMILY_V4)
	c.must(err)
	for i := range rules {
		if rules[i].Priority == priorityAnswer && prefixOf(rules[i].Src).Addr() == here {
			c.must(c.RuleDel(&rules[i]))
		}
	}
	c.syncRoutes("10.64.17.0/28, replies from "+here.String(), back, front)
	all()
	after, err := c.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	c.must(err)
	if len(before) != len(after) {
		t.Errorf("%d routes became %d", len(before), len(after))
	}
	// Replacing one of our routes counts as removing it.
	c.must(c.RouteReplace(&netlink.Route{LinkIndex: c.link("eth0").Attrs().Index, Dst: netOf(front.Members[1]), Gw: back.Gateway.AsSlice()}))
	c.syncRoutes("10.64.17.0/28", back, front)
	all()

	front = testNetwork("front", 2, "10.64.33.0/28", "10.64.48.0/28")
	c.syncRoutes("", back, front)
	c.goes("10.64.48.2", netip.Addr{}, "eth1", there)
	c.goes("10.64.17.2", netip.Addr{}, "eth0", here)

	c.syncRoutes("")
	c.goes("10.64.48.2", netip.Addr{}, "eth0", here)
	in, err := readNamespace(c.Handle, c.guest.attachments)
	c.must(err)
	if len(in.have.routes)+len(in.have.rules) > 0 || in.defaultLink != c.link("eth0").Attrs().Index {
		t.Errorf("remaining routes:\n%sdefault route on interface %d", in.have.lines(), in.defaultLink)
	}
}

// TestSyncRoutesOutward checks that outbound traffic avoids an internal network, and that the
// engine's default route stays in place.
func TestSyncRoutesOutward(t *testing.T) {
	back, front := testInternal("back", 1), testNetwork("front", 2)
	c := newCell(t, back, front)
	c.syncRoutes("", back, front)
	c.goes("192.0.2.9", netip.Addr{}, "eth1", front.Gateway.Next())
	c.goes("10.64.1.3", netip.Addr{}, "eth0", back.Gateway.Next())
	c.goes("192.0.2.9", back.Gateway.Next(), "eth0", back.Gateway.Next())
	rules, err := c.RuleList(netlink.FAMILY_V4)
	c.must(err)
	for i := range rules {
		if rules[i].Priority == priorityOutward {
			c.must(c.RuleDel(&rules[i]))
		}
	}
	c.syncRoutes("outbound traffic", back, front)
	c.goes("192.0.2.9", netip.Addr{}, "eth1", front.Gateway.Next())
	in, err := readNamespace(c.Handle, c.guest.attachments)
	c.must(err)
	if in.defaultLink != c.link("eth0").Attrs().Index {
		t.Error("the engine's default route was touched")
	}
	// The network is no longer internal.
	c.syncRoutes("", testNetwork("back", 1), front)
	c.goes("192.0.2.9", netip.Addr{}, "eth0", back.Gateway.Next())
}

// TestSyncRoutesWrongNamespace checks that a namespace that does not belong to the container is
// never modified.
func TestSyncRoutesWrongNamespace(t *testing.T) {
	back, front := testNetwork("back", 1, "10.64.16.0/28"), testNetwork("front", 2, "10.64.17.0/28")
	networks := byName([]*Network{back, front})
	c := newCell(t, back, front)
	plain := filepath.Join(t.TempDir(), "sandbox")
	c.must(os.WriteFile(plain, nil, 0o600))
	other := newCell(t, testNetwork("back", 8), testNetwork("front", 9))
	changed := c.guest
	changed.attachments = []attachment{c.guest.attachments[0], c.guest.attachments[1]}
	for i := range changed.attachments {
		changed.attachments[i].hardware = "02:42:00:00:00:00"
	}
	for name, g := range map[string]guest{
		"the namespace of the node":      {sandbox: "/proc/self/ns/net", attachments: c.guest.attachments},
		"a process of the node":          {pid: os.Getpid(), attachments: c.guest.attachments},
		"a file that is no namespace":    {sandbox: plain, attachments: c.guest.attachments},
		"a file that is gone":            {sandbox: plain + "x", attachments: c.guest.attachments},
		"a process that is gone":         {pid: 1 << 30, attachments: c.guest.attachments},
		"another container's":            {sandbox: other.guest.sandbox, attachments: c.guest.attachments},
		"one with other hardware":        changed,
		"one with nothing to know it by": {sandbox: c.guest.sandbox},
	} {
		if _, err := g.syncRoutes(networks); !errors.Is(err, errGone) {
			t.Errorf("%s: %v", name, err)
		}
	}
	own, err := netns.Get()
	c.must(err)
	defer own.Close()
	if err := checkNotHostNamespace(own); !errors.Is(err, errGone) {
		t.Errorf("the host's namespace was not rejected: %v", err)
	}
	for _, c := range []*cell{c, other} {
		in, err := readNamespace(c.Handle, c.guest.attachments)
		c.must(err)
		if len(in.have.routes)+len(in.have.rules) > 0 {
			t.Errorf("the namespace was modified:\n%s", in.have.lines())
		}
	}
}

// TestSyncRoutesIncomplete checks that an interface that is down yields errIncomplete, but does not
// delay the routes of other interfaces.
func TestSyncRoutesIncomplete(t *testing.T) {
	back, front := testNetwork("back", 1, "10.64.16.0/28"), testNetwork("front", 2, "10.64.17.0/28")
	networks := byName([]*Network{back, front})
	c := newCell(t, back, front)
	c.must(c.LinkSetDown(c.link("eth0")))
	if _, err := c.guest.syncRoutes(networks); !errors.Is(err, errIncomplete) {
		t.Errorf("with an interface down: %v", err)
	}
	c.goes("10.64.17.2", netip.Addr{}, "eth1", front.Gateway.Next())
	c.must(c.LinkSetUp(c.link("eth0")))
	c.syncRoutes("", back, front)
	c.goes("10.64.16.2", netip.Addr{}, "eth0", back.Gateway.Next())
}
