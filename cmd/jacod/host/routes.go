package host

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/mesh/vacant"
	"github.com/jaco-sh/jaco/mesh/wireguard"
)

// bridgePrefix is the name prefix of the mesh's bridges.
const bridgePrefix = "jb"

// defaultBits is the longest prefix length that counts as a default route. Some VPNs replace the
// default route with two /1 routes.
const defaultBits = 1

// RouteConflicts describes the host's routes that overlap pool, in the form "10.64.0.0/16 via
// eth0". Such a route and the mesh would compete for the same addresses. In a cloud, other networks are
// behind the default route, so the result also lists the host's resolvers and TCP peers in the pool.
// The mesh's own routes and connections are ignored.
func RouteConflicts(pool netip.Prefix) ([]string, error) { return poolConflicts(os.DirFS("/"), pool) }

// poolConflicts implements RouteConflicts for the host whose root file system is root.
func poolConflicts(root fs.FS, pool netip.Prefix) ([]string, error) {
	routes, err := hostRoutes()
	if err != nil {
		return nil, err
	}
	links, err := netlink.LinkList()
	if err != nil {
		return nil, fmt.Errorf("list interfaces: %w", err)
	}
	names := make(map[int]string, len(links))
	for _, l := range links {
		names[l.Attrs().Index] = l.Attrs().Name
	}
	var conflicts []string
	for i := range routes {
		if text := conflict(&routes[i], pool.Masked(), names); text != "" {
			conflicts = append(conflicts, text)
		}
	}
	for _, address := range resolvers(root) {
		if pool.Contains(address) {
			conflicts = append(conflicts, "the resolver "+address.String())
		}
	}
	meshRoutes := slices.DeleteFunc(routes, func(r netlink.Route) bool { return r.Protocol != wireguard.RouteProtocol || r.Dst == nil })
	for _, address := range tcpPeers(root) {
		leadsToPeer := func(r netlink.Route) bool { return r.Dst.Contains(address.AsSlice()) }
		if pool.Contains(address) && !slices.ContainsFunc(meshRoutes, leadsToPeer) {
			conflicts = append(conflicts, "a connection with "+address.String())
		}
	}
	slices.Sort(conflicts)
	return slices.Compact(conflicts), nil
}

// dumpAttempts limits how often a netlink dump is repeated when a concurrent change interrupts it.
const dumpAttempts = 5

// hostRoutes lists the IPv4 routes of all tables.
func hostRoutes() ([]netlink.Route, error) {
	var routes []netlink.Route
	var err error
	for range dumpAttempts {
		routes, err = netlink.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
		if !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	return routes, nil
}

// conflict describes r if it conflicts with pool, and returns "" otherwise.
func conflict(r *netlink.Route, pool netip.Prefix, names map[int]string) string {
	if r.Dst == nil || r.Table == unix.RT_TABLE_LOCAL || r.Protocol == wireguard.RouteProtocol {
		return ""
	}
	address, _ := netip.AddrFromSlice(r.Dst.IP)
	bits, _ := r.Dst.Mask.Size()
	prefix := netip.PrefixFrom(address.Unmap(), bits)
	if bits <= defaultBits || !prefix.Overlaps(pool) {
		return ""
	}
	how := describeNextHops(r, names)
	switch r.Type {
	case unix.RTN_BLACKHOLE, unix.RTN_UNREACHABLE, unix.RTN_PROHIBIT:
		// A reject route that covers the whole pool is harmless, because the mesh's routes are more
		// specific.
		if bits <= pool.Bits() {
			return ""
		}
		how = "(reject route)"
	case unix.RTN_UNICAST:
		if strings.HasPrefix(names[r.LinkIndex], bridgePrefix) || names[r.LinkIndex] == vacant.Interface {
			return ""
		}
	}
	text := prefix.String() + " " + how
	if r.Table != unix.RT_TABLE_MAIN {
		text += fmt.Sprintf(" in table %d", r.Table)
	}
	return text
}

// describeNextHops returns "via" and the route's outgoing interfaces.
func describeNextHops(r *netlink.Route, names map[int]string) string {
	indexes := []int{r.LinkIndex}
	if len(r.MultiPath) > 0 {
		indexes = nil
		for _, hop := range r.MultiPath {
			indexes = append(indexes, hop.LinkIndex)
		}
	}
	var texts []string
	for _, index := range indexes {
		texts = append(texts, cmp.Or(names[index], fmt.Sprintf("interface %d", index)))
	}
	return "via " + strings.Join(texts, " and ")
}
