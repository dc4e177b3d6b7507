package wireguard

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"sync"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/mesh/linkwatch"
)

// watched identifies the interface and routes whose netlink events are relevant. It is immutable.
type watched struct {
	name   string
	index  int
	routes map[netip.Prefix]bool
}

func newWatched(n *network) *watched {
	w := &watched{name: n.name, index: n.index, routes: make(map[netip.Prefix]bool, len(n.routes))}
	for prefix := range n.routes {
		w.routes[prefix] = true
	}
	return w
}

// watchBuffer is the size of the event buffer in bytes. It is enough for a thousand routes that are
// deleted at once.
const watchBuffer = 4 << 20

// Watch calls the callback when the interface, its addresses or its routes differ from the result
// of the last Set. It runs until ctx is done. It compares the state after each netlink event, so
// changes made by Set do not trigger a call. The callback must not block, and may be called several
// times for the same drift.
//
// Watch does not see changes to WireGuard's key, port or peers. Only Set finds such changes.
func (d *Device) Watch(ctx context.Context, changed func()) error {
	socket, err := nl.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV4_ROUTE)
	if err != nil {
		return fmt.Errorf("watch the mesh interface: %w", err)
	}
	defer socket.Close()
	if err := socket.SetReceiveBufferSize(watchBuffer, true); err != nil {
		d.logger.Warn("cannot enlarge the netlink event buffer; CAP_NET_ADMIN is required", "error", err)
	}
	events := make(chan struct{}, 1)
	failed := make(chan error, 1)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer context.AfterFunc(ctx, socket.Close)()
	tasks.Go(func() { failed <- d.receive(socket, events) })
	for {
		select {
		case <-ctx.Done():
			socket.Close()
			return nil
		case err := <-failed:
			if ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("watch the mesh interface: %w", err)
		case <-events:
			d.checkDrift(changed)
		}
	}
}

// receive signals the channel whenever a relevant netlink message arrives, until the socket is
// closed. Signals that have not been received yet are merged.
func (d *Device) receive(socket *nl.NetlinkSocket, events chan<- struct{}) error {
	return linkwatch.Receive(socket, func(messages []syscall.NetlinkMessage, lost bool) {
		w := d.watched.Load()
		matters := lost
		for i := range messages {
			matters = matters || w.concerns(&messages[i])
		}
		if matters {
			wait.Wake(events)
		}
	})
}

// concerns reports whether m is about the watched interface or routes. It returns false if w is
// nil, as it is before the first Set.
func (w *watched) concerns(m *syscall.NetlinkMessage) bool {
	if w == nil {
		return false
	}
	switch m.Header.Type {
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		if len(m.Data) < unix.SizeofIfInfomsg {
			return false
		}
		info := nl.DeserializeIfInfomsg(m.Data)
		return int(info.Index) == w.index || linkwatch.Attribute(m.Data[unix.SizeofIfInfomsg:], unix.IFLA_IFNAME) == w.name+"\x00"
	case unix.RTM_NEWADDR, unix.RTM_DELADDR:
		return len(m.Data) >= unix.SizeofIfAddrmsg && int(nl.DeserializeIfAddrmsg(m.Data).Index) == w.index
	case unix.RTM_NEWROUTE, unix.RTM_DELROUTE:
		return w.concernsRoute(m.Data)
	}
	return false
}

// concernsRoute reports whether a route message is relevant. That includes a foreign route that
// replaces one of ours.
func (w *watched) concernsRoute(data []byte) bool {
	if len(data) < unix.SizeofRtMsg {
		return false
	}
	message := nl.DeserializeRtMsg(data)
	if message.Protocol == RouteProtocol {
		return true
	}
	attributes := data[unix.SizeofRtMsg:]
	if out := linkwatch.Attribute(attributes, unix.RTA_OIF); len(out) == 4 && int(binary.NativeEndian.Uint32([]byte(out))) == w.index {
		return true
	}
	address, ok := netip.AddrFromSlice([]byte(linkwatch.Attribute(attributes, unix.RTA_DST)))
	return ok && w.routes[netip.PrefixFrom(address, int(message.Dst_len))]
}

// checkDrift calls the callback if the interface has drifted or cannot be read. It waits for a
// running Set to finish.
func (d *Device) checkDrift(changed func()) {
	d.mu.Lock()
	lines, err := d.compare()
	d.mu.Unlock()
	if err != nil {
		d.logger.Warn("cannot check the mesh interface for drift; reapplying its configuration", "error", err)
	}
	if err != nil || len(lines) > 0 {
		changed()
	}
}

// compare returns the differences between the interface and the result of the last Set, ignoring
// WireGuard's key, port and peers. The caller must hold d.mu.
func (d *Device) compare() ([]string, error) {
	if d.last == nil {
		return nil, nil
	}
	got, err := readNetwork(d.handle, d.name)
	if err != nil {
		return nil, err
	}
	return d.last.network.differences(&got), nil
}
