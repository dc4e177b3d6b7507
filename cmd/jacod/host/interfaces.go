package host

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sort"
	"strings"

	"github.com/vishvananda/netlink"

	"github.com/jaco-sh/jaco/cmd/jacod/config"
)

// ErrNoPrivateAddress is returned when advertise_address is not set and the host has no private
// address to advertise.
var ErrNoPrivateAddress = errors.New("no private address found; set advertise_address in the configuration " +
	"(a public address is never chosen automatically, because it would expose the control port and the mesh to the internet)")

// Address is an IP address of a network interface.
type Address struct {
	Interface string
	Address   netip.Addr
}

// Addresses lists the addresses of the interfaces that are up.
func Addresses() ([]Address, error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("list interfaces: %w", err)
	}
	up := make(map[int]string, len(interfaces))
	for _, i := range interfaces {
		if i.Flags&net.FlagUp != 0 {
			up[i.Index] = i.Name
		}
	}
	// net.Interface.Addrs would list all addresses again for each container's interface.
	var addresses []netlink.Addr
	for range dumpAttempts {
		if addresses, err = netlink.AddrList(nil, netlink.FAMILY_ALL); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	var found []Address
	for i := range addresses {
		name := up[addresses[i].LinkIndex]
		if address, ok := netip.AddrFromSlice(addresses[i].IP); ok && name != "" {
			found = append(found, Address{name, address.Unmap()})
		}
	}
	return found, nil
}

// containerInterfaces are the name prefixes of interfaces that container engines, VPNs and JACO
// create. Their addresses are private, but are not chosen for advertising, because other nodes
// usually cannot reach them.
var containerInterfaces = []string{"docker", "br-", "veth", "jaco", bridgePrefix, "virbr", "cni", "podman", "wg", "tailscale"}

// Advertised returns the address at which other nodes should reach this node. It is
// advertise_address if that is set, and otherwise the result of chooseAddress.
func Advertised(config config.Config, addresses []Address) (netip.Addr, error) {
	if config.AdvertiseAddress == "" {
		return chooseAddress(addresses, config.WireGuard.Interface)
	}
	address, err := netip.ParseAddr(config.AdvertiseAddress)
	if err != nil {
		return address, fmt.Errorf("advertise_address: %w", err)
	}
	return address, nil
}

// chooseAddress picks a private address (RFC 1918, RFC 4193) to advertise. It prefers IPv4, and
// then sorts by interface name. It skips container interfaces, and any interface that the caller
// names in the trailing arguments.
func chooseAddress(addresses []Address, not ...string) (netip.Addr, error) {
	candidates := make([]Address, 0, len(addresses))
	for _, a := range addresses {
		if !a.Address.IsPrivate() || isContainerInterface(a.Interface) || slices.Contains(not, a.Interface) {
			continue
		}
		candidates = append(candidates, a)
	}
	if len(candidates) == 0 {
		return netip.Addr{}, ErrNoPrivateAddress
	}
	sort.SliceStable(candidates, func(i, j int) bool {
		a, b := candidates[i], candidates[j]
		if a.Address.Is4() != b.Address.Is4() {
			return a.Address.Is4()
		}
		if a.Interface != b.Interface {
			return a.Interface < b.Interface
		}
		return a.Address.Less(b.Address)
	})
	return candidates[0].Address, nil
}

func isContainerInterface(name string) bool {
	return slices.ContainsFunc(containerInterfaces, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}
