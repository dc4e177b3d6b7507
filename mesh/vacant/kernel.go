package vacant

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// eventBufferBytes is the requested size of the receive buffer for link events.
const eventBufferBytes = 4 << 20

// kernel holds the tun device and the sockets.
type kernel struct {
	index  int // interface index of the tun device
	events chan netlink.LinkUpdate
	// strict is a netlink socket with strict checking, without which the kernel ignores
	// IFA_TARGET_NETNSID.
	strict  *nl.SocketHandle
	packets int // packet socket for ARP requests
	closers []func()
}

// openKernel creates the tun device, opens the sockets and subscribes to link events.
func openKernel() (*kernel, error) {
	k := &kernel{}
	for _, open := range []func() error{k.createInterface, k.openSockets, k.subscribe} {
		if err := open(); err != nil {
			k.close()
			return nil, err
		}
	}
	return k, nil
}

// close removes the tun device with its routes, and closes the sockets.
func (k *kernel) close() {
	for _, release := range k.closers {
		release()
	}
}

func (k *kernel) createInterface() error {
	tun, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open /dev/net/tun: %w", err)
	}
	k.closers = append(k.closers, func() { _ = unix.Close(tun) })
	request, err := unix.NewIfreq(Interface)
	if err == nil {
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_TUN_EXCL)
		err = unix.IoctlIfreq(tun, unix.TUNSETIFF, request)
	}
	if err != nil {
		return fmt.Errorf("create interface %s: %w", Interface, err)
	}
	link, err := netlink.LinkByName(Interface)
	if err == nil {
		k.index = link.Attrs().Index
		err = errors.Join(writeSysctl("ipv6/conf", Interface, "disable_ipv6", "1"), netlink.LinkSetUp(link))
	}
	if err != nil {
		return fmt.Errorf("bring up interface %s: %w", Interface, err)
	}
	return nil
}

func (k *kernel) openSockets() error {
	socket, err := nl.Subscribe(unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("open netlink: %w", err)
	}
	k.strict = &nl.SocketHandle{Socket: socket}
	k.closers = append(k.closers, socket.Close)
	if err := unix.SetsockoptInt(socket.GetFd(), unix.SOL_NETLINK, unix.NETLINK_GET_STRICT_CHK, 1); err != nil {
		return fmt.Errorf("enable strict netlink checking, which needs Linux 4.20: %w", err)
	}
	// With protocol 0 the socket receives nothing.
	if k.packets, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0); err != nil {
		return fmt.Errorf("open a packet socket: %w", err)
	}
	k.closers = append(k.closers, func() { _ = unix.Close(k.packets) })
	return nil
}

// subscribe starts the delivery of link events. The channel is closed if events are lost.
func (k *kernel) subscribe() error {
	k.events = make(chan netlink.LinkUpdate)
	done := make(chan struct{})
	if err := netlink.LinkSubscribeWithOptions(k.events, done, netlink.LinkSubscribeOptions{ReceiveBufferSize: eventBufferBytes}); err != nil {
		return fmt.Errorf("watch the interfaces: %w", err)
	}
	k.closers = append(k.closers, func() {
		close(done)
		for range k.events { // lets the library's goroutine end
		}
	})
	return nil
}

// checkInterface returns an error if the tun device has lost its routes.
func (k *kernel) checkInterface() error {
	link, err := linkByName(Interface)
	if err == nil && (link == nil || link.Flags&net.FlagUp == 0) {
		return fmt.Errorf("interface %s was removed or set down", Interface)
	}
	return err
}

// route returns the route that sends a prefix to the tun device.
func (k *kernel) route(p netip.Prefix) *netlink.Route {
	return &netlink.Route{LinkIndex: k.index, Scope: netlink.SCOPE_LINK, Dst: &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), 32)}}
}

// linkByName returns the named interface, or nil if it does not exist.
func linkByName(name string) (*netlink.LinkAttrs, error) {
	link, err := netlink.LinkByName(name)
	if _, isMissing := errors.AsType[netlink.LinkNotFoundError](err); isMissing {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read interface %s: %w", name, err)
	}
	return link.Attrs(), nil
}

// dumpAttempts limits how often a dump is repeated when a concurrent change interrupts it.
const dumpAttempts = 10

// dump returns the messages of type reply with which the kernel answers a dump request.
func (k *kernel) dump(kind int, reply uint16, data ...nl.NetlinkRequestData) (messages [][]byte, err error) {
	for range dumpAttempts {
		request := nl.NewNetlinkRequest(kind, unix.NLM_F_DUMP)
		request.Sockets, request.Data = map[int]*nl.SocketHandle{unix.NETLINK_ROUTE: k.strict}, data
		if messages, err = request.Execute(unix.NETLINK_ROUTE, reply); !errors.Is(err, nl.ErrDumpInterrupted) {
			break
		}
	}
	return messages, err
}

// addressesOn returns the addresses in subnet of the containers that are attached to a bridge. The
// result complete is false if some port of the bridge has no such address, as while a container
// starts or stops.
func (k *kernel) addressesOn(bridge int, subnet netip.Prefix) (used []netip.Addr, complete bool, err error) {
	ports, err := k.dump(unix.RTM_GETLINK, unix.RTM_NEWLINK, nl.NewIfInfomsg(unix.AF_UNSPEC), nl.NewRtAttr(unix.IFLA_MASTER, nl.Uint32Attr(uint32(bridge))))
	if err != nil {
		return nil, false, err
	}
	for _, message := range slices.Backward(ports) { // the newest port is the likeliest to have no address
		port, err := netlink.LinkDeserialize(nil, message)
		if err != nil {
			return nil, false, err
		}
		if port.Attrs().NetNsID < 0 { // the other end of the veth pair is not in a container
			return nil, false, nil
		}
		addresses, err := k.addressesIn(port.Attrs().NetNsID, subnet)
		if err != nil || len(addresses) == 0 {
			return nil, false, err
		}
		used = append(used, addresses...)
	}
	return used, true, nil
}

// addressesIn returns the addresses in subnet that exist in another network namespace.
func (k *kernel) addressesIn(namespace int, subnet netip.Prefix) (found []netip.Addr, err error) {
	messages, err := k.dump(unix.RTM_GETADDR, unix.RTM_NEWADDR, nl.NewIfAddrmsg(unix.AF_INET),
		nl.NewRtAttr(unix.IFA_TARGET_NETNSID, nl.Uint32Attr(uint32(namespace))))
	if errors.Is(err, unix.EINVAL) { // the namespace was just deleted
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, message := range messages {
		attributes, err := nl.ParseRouteAttr(message[unix.SizeofIfAddrmsg:])
		if err != nil {
			return nil, err
		}
		for _, a := range attributes {
			if address, _ := netip.AddrFromSlice(a.Value); a.Attr.Type == unix.IFA_LOCAL && subnet.Contains(address) {
				found = append(found, address)
			}
		}
	}
	return found, nil
}

// writeSysctl sets a sysctl of an interface. It ignores a missing sysctl, because the interface may
// just have been removed, and the kernel may lack IPv6.
func writeSysctl(group, link, name, value string) error {
	err := os.WriteFile(filepath.Join("/proc/sys/net", group, link, name), []byte(value), 0o644)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("write sysctl: %w", err)
	}
	return nil
}
