package bridge

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/moby/moby/client"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
)

// linkState is the state of a network's bridge in the kernel.
type linkState struct {
	port
	exists    bool
	up        bool
	addressed bool // the bridge has the gateway address
}

// problem describes what is wrong with the bridge, or returns "" if it is healthy.
func (s *linkState) problem() string {
	switch {
	case !s.exists:
		return "missing"
	case !s.addressed:
		return "without its address"
	case !s.up:
		return "down"
	}
	return ""
}

// readLink reads the state of a network's bridge. It fails if the interface exists but is not a
// bridge.
func readLink(n *Network) (linkState, error) {
	link, err := linkByName(n.Bridge)
	if link == nil || err != nil {
		return linkState{}, err
	}
	if link.Type() != "bridge" {
		return linkState{}, fmt.Errorf("interface %s is a %s, not a bridge: remove or rename it", n.Bridge, link.Type())
	}
	attrs := link.Attrs()
	state := linkState{
		port:   port{index: attrs.Index, hardware: attrs.HardwareAddr},
		exists: true, up: attrs.Flags&net.FlagUp != 0,
	}
	addresses, err := netlink.AddrList(link, netlink.FAMILY_V4)
	if err != nil {
		return linkState{}, fmt.Errorf("list addresses of %s: %w", n.Bridge, err)
	}
	for _, a := range addresses {
		state.addressed = state.addressed || prefixOf(a.IPNet) == n.address()
	}
	return state, nil
}

// linkByName returns the named interface, or nil if it does not exist.
func linkByName(name string) (netlink.Link, error) {
	link, err := netlink.LinkByName(name)
	if _, isMissing := errors.AsType[netlink.LinkNotFoundError](err); isMissing {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read interface %s: %w", name, err)
	}
	return link, nil
}

func prefixOf(n *net.IPNet) netip.Prefix {
	if n == nil {
		return netip.Prefix{}
	}
	address, _ := netip.AddrFromSlice(n.IP)
	ones, _ := n.Mask.Size()
	return netip.PrefixFrom(address.Unmap(), ones)
}

func netOf(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

// removeOrphanBridge deletes a bridge that none of this engine's networks uses. It fails if
// interfaces are attached to the bridge, because it then belongs to another engine.
func removeOrphanBridge(name string) error {
	link, err := linkByName(name)
	if link == nil || err != nil {
		return err
	}
	if link.Type() != "bridge" {
		return fmt.Errorf("interface %s is a %s, not a Docker bridge: remove or rename it", name, link.Type())
	}
	links, err := netlink.LinkList()
	if err != nil {
		return fmt.Errorf("list interfaces: %w", err)
	}
	if slices.ContainsFunc(links, func(l netlink.Link) bool { return l.Attrs().MasterIndex == link.Attrs().Index }) {
		return fmt.Errorf("bridge %s is in use but does not belong to this Docker Engine: remove it", name)
	}
	if err := netlink.LinkDel(link); err != nil {
		return fmt.Errorf("remove orphaned bridge %s: %w", name, err)
	}
	return nil
}

// repairBridge repairs the bridge of an existing network without restarting the network's
// containers. It returns "" on success, and otherwise the reason for the failure.
func (p *pass) repairBridge(ctx context.Context, n *Network, id string) (reason string) {
	link, err := readLink(n)
	if err != nil {
		return err.Error()
	}
	before, known := p.last.ports[n.Bridge]
	if what := link.problem(); what != "" {
		if err := restore(n, &link, before.hardware); err != nil {
			return fmt.Sprintf("bridge %s is %s and cannot be repaired: %v", n.Bridge, what, err)
		}
		p.repaired(fmt.Sprintf("bridge %s of network %s was %s", n.Bridge, n.Name, what))
	}
	// A bridge that was recreated, by this function or by the engine, is not connected to the
	// running containers.
	if !known || before.index != link.index {
		back, err := p.attach(ctx, id, link.index)
		if err != nil {
			return fmt.Sprintf("cannot reattach containers to bridge %s: %v", n.Bridge, err)
		}
		if back > 0 {
			p.repaired(fmt.Sprintf("bridge %s of network %s had lost %d containers", n.Bridge, n.Name, back))
		}
	}
	p.ready(n, id, link.port)
	return ""
}

func (p *pass) repaired(line string) {
	p.result.Changed = true
	p.result.Repaired = append(p.result.Repaired, line)
	p.logger.Warn("repaired", "what", line)
}

// restore creates the bridge if it is missing, assigns its address and brings it up. It reuses the
// previous hardware address if that is known, so that the containers' ARP caches stay valid.
func restore(n *Network, state *linkState, hardware net.HardwareAddr) error {
	if !state.exists {
		attrs := netlink.NewLinkAttrs()
		attrs.Name, attrs.HardwareAddr = n.Bridge, hardware
		if err := netlink.LinkAdd(&netlink.Bridge{LinkAttrs: attrs}); err != nil {
			return fmt.Errorf("create the bridge: %w", err)
		}
	}
	link, err := netlink.LinkByName(n.Bridge)
	if err != nil {
		return fmt.Errorf("read the bridge: %w", err)
	}
	if err := netlink.AddrReplace(link, &netlink.Addr{IPNet: netOf(n.address()), Broadcast: broadcast(n.Subnet)}); err != nil {
		return fmt.Errorf("add address %s: %w", n.address(), err)
	}
	if err := netlink.LinkSetUp(link); err != nil {
		return fmt.Errorf("bring the bridge up: %w", err)
	}
	state.port = port{index: link.Attrs().Index, hardware: link.Attrs().HardwareAddr}
	return nil
}

// broadcast returns the last address of p, which the engine uses as a bridge's broadcast address.
func broadcast(p netip.Prefix) net.IP {
	b := p.Masked().Addr().As4()
	for i := range b {
		b[i] |= ^net.CIDRMask(p.Bits(), 32)[i]
	}
	return b[:]
}

// attach connects a network's running containers to the given bridge. It skips containers that are
// already connected to any bridge. It returns the number of containers that it connected.
func (p *pass) attach(ctx context.Context, id string, bridge int) (back int, err error) {
	seen, err := p.api.NetworkInspect(ctx, id, client.NetworkInspectOptions{})
	if err != nil {
		return 0, fmt.Errorf("inspect the network: %w", err)
	}
	var errs []error
	for container, endpoint := range seen.Network.Containers {
		hardware := net.HardwareAddr(endpoint.MacAddress)
		peer, err := p.peerOf(ctx, container, hardware)
		if err == nil && peer != nil && peer.Attrs().MasterIndex == 0 {
			err = netlink.LinkSetMasterByIndex(peer, bridge)
			back++
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", endpoint.Name, err))
		}
	}
	return back, errors.Join(errs...)
}

// peerOf returns the host's end of the container's veth pair that has the given hardware address.
// It returns nil if the container has exited.
func (p *pass) peerOf(ctx context.Context, container string, hardware net.HardwareAddr) (netlink.Link, error) {
	seen, err := p.api.ContainerInspect(ctx, container, client.ContainerInspectOptions{})
	if err != nil {
		return nil, fmt.Errorf("inspect the container: %w", err)
	}
	state := seen.Container.State
	if state == nil || state.Pid == 0 || len(hardware) == 0 {
		return nil, nil
	}
	space, err := netns.GetFromPid(state.Pid)
	if err != nil {
		return nil, fmt.Errorf("open the network namespace: %w", err)
	}
	defer func() { _ = space.Close() }()
	inside, err := netlink.NewHandleAt(space)
	if err != nil {
		return nil, fmt.Errorf("open netlink in the network namespace: %w", err)
	}
	defer inside.Close()
	links, err := inside.LinkList()
	if err != nil {
		return nil, fmt.Errorf("list the container's interfaces: %w", err)
	}
	for _, l := range links {
		if l.Type() == "veth" && slices.Equal(l.Attrs().HardwareAddr, hardware) {
			peer, err := netlink.LinkByIndex(l.Attrs().ParentIndex)
			if err != nil {
				return nil, fmt.Errorf("find the veth peer of %s: %w", l.Attrs().Name, err)
			}
			return peer, nil
		}
	}
	return nil, fmt.Errorf("no interface has the MAC address %s", hardware)
}
