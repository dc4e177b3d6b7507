package host

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"

	"github.com/jaco-sh/jaco/cmd/jacod/config"
)

// ErrNoAddress is returned when advertise_address is not set and no interface has a suitable address.
var ErrNoAddress = errors.New("no network interface has an address that other nodes could reach")

// Address is an IP address of a network interface.
type Address struct {
	Interface string
	Address   netip.Addr
	// Network is the subnet of the address. It may be zero.
	Network netip.Prefix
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
			bits, _ := addresses[i].Mask.Size()
			found = append(found, Address{name, address.Unmap(), netip.PrefixFrom(address.Unmap(), bits).Masked()})
		}
	}
	return found, nil
}

// containerInterfaces are the name prefixes of interfaces that container engines, VPNs and JACO
// create. Their addresses are private, but are not chosen for advertising, because other nodes
// usually cannot reach them.
var containerInterfaces = []string{"docker", "br-", "veth", "jaco", bridgePrefix, "virbr", "cni", "podman", "wg", "tailscale"}

// PublishableAddresses returns the addresses on which users publish ports. It omits the bridges of containers'
// networks, which come and go. The result is nil if the kernel lets programs bind addresses that the machine lacks.
func PublishableAddresses(all []Address, proc fs.FS) (addresses []netip.Addr) {
	for _, family := range []string{"ipv4", "ipv6"} {
		if value, _ := fs.ReadFile(proc, "sys/net/"+family+"/ip_nonlocal_bind"); string(value) == "1\n" {
			return nil
		}
	}
	for _, a := range all {
		isBridge := strings.HasPrefix(a.Interface, bridgePrefix) || strings.HasPrefix(a.Interface, "br-")
		if a.Address.IsGlobalUnicast() && !isBridge {
			addresses = append(addresses, a.Address)
		}
	}
	return addresses
}

// sharedSpace is the range of carrier-grade NAT (RFC 6598), which some clouds and VPNs use.
var sharedSpace = netip.MustParsePrefix("100.64.0.0/10")

// IsPublic reports whether an address can be reached from the internet, unless a firewall blocks it.
func IsPublic(address netip.Addr) bool {
	return address.IsGlobalUnicast() && !address.IsPrivate() && !sharedSpace.Contains(address)
}

// Advertised returns advertise_address if that is set, and otherwise the best private address. A
// member that has lost its address may move there. It never moves to a public address automatically,
// because its private network may only be late.
func Advertised(config config.Config, addresses []Address) (netip.Addr, error) {
	if config.AdvertiseAddress != "" {
		address, err := netip.ParseAddr(config.AdvertiseAddress)
		if err != nil {
			return address, fmt.Errorf("advertise_address: %w", err)
		}
		return address, nil
	}
	for _, a := range Usable(config, addresses) {
		if a.Address.IsPrivate() {
			return a.Address, nil
		}
	}
	return netip.Addr{}, ErrNoAddress
}

// Usable returns the addresses that other nodes might reach, best first. It omits the interfaces of
// containers and of the mesh.
func Usable(config config.Config, addresses []Address) []Address {
	usable := slices.DeleteFunc(slices.Clone(addresses), func(a Address) bool {
		return !a.Address.IsGlobalUnicast() || isContainerInterface(a.Interface) || a.Interface == config.WireGuard.Interface
	})
	slices.SortFunc(usable, func(a, b Address) int {
		return cmp.Or(cmp.Compare(rank(a, addresses), rank(b, addresses)), cmp.Compare(a.Interface, b.Interface), a.Address.Compare(b.Address))
	})
	return usable
}

// Candidates returns the usable addresses of the best rank. If the control port listens on only one
// usable address, it returns that address.
func Candidates(config config.Config, addresses []Address) []Address {
	usable := Usable(config, addresses)
	listen, _ := netip.ParseAddrPort(config.Listen) // zero for all addresses
	if at := slices.IndexFunc(usable, func(a Address) bool { return a.Address == listen.Addr() }); at >= 0 {
		return usable[at : at+1]
	}
	var best []Address
	for _, a := range usable {
		if rank(a, addresses) == rank(usable[0], addresses) {
			best = append(best, a)
		}
	}
	return best
}

// The ranks of addresses, best first.
const (
	rankPrivate4 = iota
	rankPrivate6
	rankOther4
	rankOther6
	// rankSecondary is a private IPv4 address on an interface that also has a public IPv4 address.
	// Providers add such addresses for their own routing, as DigitalOcean does with its anchor IPs.
	rankSecondary
)

func rank(a Address, all []Address) int {
	publicSibling := func(b Address) bool { return b.Interface == a.Interface && b.Address.Is4() && IsPublic(b.Address) }
	switch private, v4 := a.Address.IsPrivate(), a.Address.Is4(); {
	case private && v4 && slices.ContainsFunc(all, publicSibling):
		return rankSecondary
	case private && v4:
		return rankPrivate4
	case private:
		return rankPrivate6
	case v4:
		return rankOther4
	}
	return rankOther6
}

func isContainerInterface(name string) bool {
	return slices.ContainsFunc(containerInterfaces, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}
