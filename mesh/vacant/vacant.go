// Package vacant routes the bridge addresses that no container has to one interface, where the
// firewall rejects the packets. A client that cached the address of a removed container then gets
// "connection refused" instead of waiting for ARP to time out.
//
//   - The addresses in use are read from the kernel, so the package needs neither jacod nor the
//     Docker Engine.
//   - The engine attaches a container to its bridge before the container's process starts. From
//     then until the container has an address, the bridge has no vacant addresses.
//   - The interface is a tun device that this process holds open. If the process ends, the kernel
//     removes the device and its routes, so an outdated route cannot block a new container.
//   - Clients on the same bridge would bypass the node's routes. The bridge therefore answers ARP
//     for vacant addresses (proxy ARP), and announces each address that becomes vacant. If a new
//     container takes the address, the node forwards the packets of those clients until they
//     resolve the address again.
//   - A packet can reach an address that is neither vacant nor in use yet. The node's ARP request
//     then gets no reply, so the package repeats the request once a container has the address.
//
// The package operates in the network namespace of the thread that calls Run.
package vacant

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/jaco-sh/jaco/cluster/wait"
)

// Interface is the name of the interface to which vacant addresses are routed.
const Interface = "jaco-vacant"

// The retry delay after a failure doubles from minRetryBackoff to maxRetryBackoff.
const (
	minRetryBackoff = 100 * time.Millisecond
	maxRetryBackoff = 5 * time.Minute
)

// Bridge is a bridge whose vacant addresses are routed to Interface.
type Bridge struct {
	Name    string // interface name
	Subnet  netip.Prefix
	Gateway netip.Addr
}

// Router maintains the routes. It is safe for concurrent use.
type Router struct {
	logger  *slog.Logger
	bridges atomic.Pointer[[]Bridge]
	changed chan struct{} // wakes Run when the bridges change
}

// New returns a Router. It does not touch the kernel until Run has a bridge.
func New(logger *slog.Logger) *Router {
	r := &Router{logger: logger, changed: make(chan struct{}, 1)}
	r.bridges.Store(new([]Bridge))
	return r
}

// Set replaces the list of bridges and returns immediately. The bridges need not exist yet. The
// caller must not modify the list afterwards.
func (r *Router) Set(bridges []Bridge) {
	if old := r.bridges.Swap(&bridges); !slices.Equal(*old, bridges) {
		wait.Wake(r.changed)
	}
}

// Run maintains the routes until ctx is done, and then removes them. After an error it removes all
// routes and starts again.
func (r *Router) Run(ctx context.Context) {
	backoff := wait.Backoff{Min: minRetryBackoff, Max: maxRetryBackoff}
	for ctx.Err() == nil {
		if len(*r.bridges.Load()) == 0 {
			select {
			case <-ctx.Done():
			case <-r.changed:
			}
			continue
		}
		if err := r.maintain(ctx, backoff.Reset); err != nil {
			delay := backoff.Next()
			r.logger.Warn("cannot refuse connections to the addresses of removed containers; retrying", "error", err, "after", delay)
			wait.Sleep(ctx, delay)
		}
	}
}

// maintain creates the interface and updates its routes after each link event. It returns when ctx
// is done, no bridge is left, or an update fails. It calls synced after each full pass.
func (r *Router) maintain(ctx context.Context, synced func()) error {
	k, err := openKernel()
	if err != nil {
		return err
	}
	defer k.close()
	t := table{kernel: k, bridges: map[string]*bridgeState{}}
	for {
		bridges := *r.bridges.Load()
		if len(bridges) == 0 {
			return nil
		}
		if err := t.configure(bridges); err != nil {
			return err
		}
		synced()
		for reconfigure := false; !reconfigure; {
			select {
			case <-ctx.Done():
				return nil
			case <-r.changed:
				reconfigure = true
			case event, ok := <-k.events:
				if !ok {
					return errors.New("link events were lost")
				}
				if err := t.handle(event.Attrs()); err != nil {
					return err
				}
			}
		}
	}
}

// table holds the routes that are installed, by bridge name.
type table struct {
	kernel  *kernel
	bridges map[string]*bridgeState
}

// bridgeState is a bridge and the result of its last update.
type bridgeState struct {
	Bridge
	index  int            // interface index; 0 if the bridge does not exist
	used   []netip.Addr   // the container addresses when they were last known
	routes []netip.Prefix // the installed routes
}

// configure removes the routes of bridges that are not listed, and updates the new bridges.
func (t *table) configure(bridges []Bridge) error {
	listed := make(map[Bridge]bool, len(bridges))
	for _, b := range bridges {
		listed[b] = true
	}
	for name, b := range t.bridges {
		if listed[b.Bridge] {
			continue
		}
		if err := t.setRoutes(b, nil); err != nil {
			return err
		}
		delete(t.bridges, name)
	}
	for _, b := range bridges {
		if t.bridges[b.Name] != nil {
			continue
		}
		t.bridges[b.Name] = &bridgeState{Bridge: b}
		if err := t.update(t.bridges[b.Name]); err != nil {
			return err
		}
	}
	return nil
}

// handle updates the bridge that a link event refers to, as the link itself or as its master.
func (t *table) handle(link *netlink.LinkAttrs) error {
	if link.Index == t.kernel.index {
		return t.kernel.checkInterface()
	}
	for _, b := range t.bridges {
		if b.Name == link.Name || b.index != 0 && b.index == link.MasterIndex {
			return t.update(b)
		}
	}
	return nil
}

// update reads the addresses on a bridge, and routes the rest of the bridge's subnet.
func (t *table) update(b *bridgeState) error {
	link, err := linkByName(b.Name)
	if err != nil {
		return err
	}
	if link == nil {
		b.index = 0
		return t.setRoutes(b, nil)
	}
	if link.Index != b.index {
		if err := enableProxyARP(b.Name); err != nil {
			return err
		}
		b.index = link.Index
	}
	used, complete, err := t.kernel.addressesOn(b.index, b.Subnet)
	if err != nil {
		return fmt.Errorf("read the addresses on bridge %s: %w", b.Name, err)
	}
	if !complete {
		return t.setRoutes(b, nil)
	}
	if err := t.setRoutes(b, complement(b.Subnet, append(slices.Clone(used), b.Gateway))); err != nil {
		return err
	}
	for _, address := range b.used {
		if slices.Contains(used, address) {
			continue
		}
		if err := t.kernel.announce(link, address); err != nil {
			return err
		}
	}
	b.used = used
	return t.kernel.repeatARPRequests(link, b.Gateway, used)
}

// setRoutes replaces the routes of a bridge.
func (t *table) setRoutes(b *bridgeState, routes []netip.Prefix) error {
	for _, p := range b.routes {
		if slices.Contains(routes, p) {
			continue
		}
		if err := netlink.RouteDel(t.kernel.route(p)); err != nil {
			return fmt.Errorf("remove the route to %s: %w", p, err)
		}
	}
	for _, p := range routes {
		if slices.Contains(b.routes, p) {
			continue
		}
		if err := netlink.RouteAdd(t.kernel.route(p)); err != nil {
			return fmt.Errorf("add a route to %s: %w", p, err)
		}
	}
	b.routes = routes
	return nil
}

// complement returns the shortest list of prefixes that covers subnet except for the used
// addresses.
func complement(subnet netip.Prefix, used []netip.Addr) []netip.Prefix {
	if !slices.ContainsFunc(used, subnet.Contains) {
		return []netip.Prefix{subnet}
	}
	if subnet.IsSingleIP() {
		return nil
	}
	bits, upper := subnet.Bits(), subnet.Addr().As4()
	upper[bits/8] |= 0x80 >> (bits % 8)
	return append(complement(netip.PrefixFrom(subnet.Addr(), bits+1), used), complement(netip.PrefixFrom(netip.AddrFrom4(upper), bits+1), used)...)
}
