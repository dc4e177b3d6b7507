package wireguard

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

// Target is a peer to probe.
type Target struct {
	Name    string
	Address netip.Addr // mesh address
}

// Finding is the result of a round of probes for one peer.
type Finding struct {
	Name    string
	Address netip.Addr
	// Lost reports that no probe got a reply, not even a small one. RTT and MTU are then zero.
	Lost bool
	// RTT is the round-trip time of a small packet.
	RTT time.Duration
	// MTU is the size of the largest unfragmented packet that got a reply, in bytes including the
	// IP header.
	MTU int
}

// Problem describes why the peer does not receive packets of the given size. It returns "" if such
// packets arrive.
func (f *Finding) Problem(mtu int) string {
	switch {
	case f.Lost:
		return "no reply over the mesh"
	case f.MTU < mtu:
		return fmt.Sprintf("packets of %d bytes are lost, but packets of %d bytes arrive; set wireguard.mtu to %d on all nodes", mtu, f.MTU, f.MTU)
	}
	return ""
}

// Prober pings peers over the mesh interface. It requires CAP_NET_RAW for its raw socket, and
// CAP_NET_ADMIN to enlarge the socket's receive buffer.
type Prober struct {
	// Interface is the interface that probes are sent from. If it is empty, the routing table
	// decides.
	Interface string
}

// Timing of a round of probes.
const (
	// probeTimeout is how long to wait for replies. An unanswered probe is resent after
	// probeRetryInterval, so that one lost packet does not mark a peer as unreachable.
	probeTimeout       = time.Second
	probeRetryInterval = 300 * time.Millisecond
	// The sender pauses for burstInterval after every probeBurst probes, because the queue of a TUN
	// device holds only 500 packets.
	probeBurst    = 64
	burstInterval = 2 * time.Millisecond
)

const (
	smallProbe         = 64          // bytes, including the IP header
	echoHeaders        = 20 + 8      // IPv4 header without options, and ICMP header
	cookieSize         = 8 + 4 + 1   // identifies a probe: cookie, index and attempt
	icmpFilter         = 1           // ICMP_FILTER in linux/icmp.h
	onlyReplies        = ^int32(1)   // ICMP_FILTER mask that blocks every type except 0, echo reply
	echoBuffer         = 4 << 20     // size of the receive buffer in bytes
	largestEcho        = 1<<16 - 1   // maximum size of an IPv4 packet
	attempts           = 3           // per probe
	pastDeadlineOffset = time.Second // subtracted from now to get an expired deadline
)

// fallbackSizes returns the packet sizes to try for a peer that loses packets of mtu bytes. They
// cover a 1500-byte link with an additional PPPoE, GRE, VXLAN, IPsec or WireGuard layer, the IPv6
// minimum, and a few smaller steps.
//
// The sizes are in ascending order. UDP offload may merge a packet with smaller ones that follow
// it, and the merged packet can pass where the large packet alone would not.
func fallbackSizes(mtu int) []int {
	var sizes []int
	for _, size := range []int{minMTU, 1000, 1200, 1280, 1340, 1370, 1380, 1396, 1412} {
		if size < mtu {
			sizes = append(sizes, size)
		}
	}
	return sizes
}

// echo is one probe.
type echo struct {
	target *Target
	size   int
	sent   [attempts]time.Time
	rtt    time.Duration // round-trip time of the first reply
	passed bool
}

// Round probes all targets concurrently, with small packets and with unfragmented packets of mtu
// bytes. It returns one Finding per target, in order. It takes at most one probeTimeout, or two if
// a peer loses the large packets and smaller sizes are tried.
func (p *Prober) Round(ctx context.Context, targets []Target, mtu int) (findings []Finding, err error) {
	if len(targets) == 0 {
		return nil, nil
	}
	socket, err := p.listen(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, socket.Close()) }()
	echoes := make([]*echo, 0, 2*len(targets))
	for i := range targets {
		echoes = append(echoes, &echo{target: &targets[i], size: min(smallProbe, mtu)}, &echo{target: &targets[i], size: mtu})
	}
	if err := exchange(ctx, socket, echoes); err != nil {
		return nil, err
	}
	findings = make([]Finding, len(targets))
	var more []*echo
	var of []int // for each extra probe, the index of its target's finding
	for i := range targets {
		small, full := echoes[2*i], echoes[2*i+1]
		f := &findings[i]
		*f = Finding{Name: targets[i].Name, Address: targets[i].Address, Lost: !small.passed && !full.passed}
		switch {
		case full.passed:
			f.RTT, f.MTU = full.rtt, mtu
			if small.passed {
				f.RTT = small.rtt
			}
		case small.passed:
			f.RTT, f.MTU = small.rtt, small.size
			for _, size := range fallbackSizes(mtu) {
				more, of = append(more, &echo{target: &targets[i], size: size}), append(of, i)
			}
		}
	}
	if err := exchange(ctx, socket, more); err != nil {
		return nil, err
	}
	for j, e := range more {
		if f := &findings[of[j]]; e.passed {
			f.MTU = max(f.MTU, e.size)
		}
	}
	return findings, nil
}

// listen opens a raw ICMP socket that is bound to the interface. The socket sets the don't-fragment
// bit and ignores the kernel's cached path MTU (IP_PMTUDISC_PROBE in ip(7)).
func (p *Prober) listen(ctx context.Context) (net.PacketConn, error) {
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		var errs error
		err := c.Control(func(fd uintptr) {
			s := int(fd)
			if p.Interface != "" {
				errs = unix.BindToDevice(s, p.Interface)
			}
			errs = errors.Join(errs,
				unix.SetsockoptInt(s, unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_PROBE),
				unix.SetsockoptInt(s, unix.SOL_RAW, icmpFilter, int(onlyReplies)),
				unix.SetsockoptInt(s, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, echoBuffer),
			)
		})
		return errors.Join(err, errs)
	}}
	socket, err := config.ListenPacket(ctx, "ip4:icmp", "0.0.0.0")
	if err != nil {
		return nil, fmt.Errorf("open socket for probes on %s: %w", p.Interface, err)
	}
	return socket, nil
}

// exchange sends the echoes and resends those without a reply. It returns when all have a reply or
// probeTimeout has passed.
func exchange(ctx context.Context, socket net.PacketConn, echoes []*echo) error {
	if len(echoes) == 0 {
		return nil
	}
	x := &exchangeState{echoes: echoes, missing: len(echoes), all: make(chan struct{})}
	if _, err := rand.Read(x.cookie[:]); err != nil {
		return fmt.Errorf("generate a probe cookie: %w", err)
	}
	if err := socket.SetReadDeadline(time.Time{}); err != nil {
		return fmt.Errorf("wait for probes: %w", err)
	}
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer socket.SetReadDeadline(time.Now().Add(-pastDeadlineOffset)) //nolint:errcheck // fails only on a closed socket, which also stops the reader
	tasks.Go(func() { x.receive(socket) })
	end := time.NewTimer(probeTimeout)
	defer end.Stop()
	again := time.NewTicker(probeRetryInterval)
	defer again.Stop()
	for attempt := range attempts {
		if err := x.send(ctx, socket, attempt); err != nil {
			return err
		}
		next := again.C
		if attempt == attempts-1 {
			next = nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-x.all:
			return nil
		case <-end.C:
			return nil
		case <-next:
		}
	}
	return nil
}

// exchangeState is the state of a running exchange.
type exchangeState struct {
	cookie [8]byte
	all    chan struct{} // closed when every echo has a reply

	mu      sync.Mutex // guards the fields below and the fields of each echo
	echoes  []*echo
	missing int
}

// send sends the echoes that have no reply yet. A packet that the interface rejects counts as lost.
func (x *exchangeState) send(ctx context.Context, socket net.PacketConn, attempt int) error {
	pause := time.NewTicker(burstInterval)
	defer pause.Stop()
	count := 0
	for i, e := range x.echoes {
		x.mu.Lock()
		passed := e.passed
		e.sent[attempt] = time.Now()
		x.mu.Unlock()
		if passed {
			continue
		}
		packet, err := x.packet(i, attempt, e.size)
		if err != nil {
			return err
		}
		_, err = socket.WriteTo(packet, &net.IPAddr{IP: e.target.Address.AsSlice()})
		if errors.Is(err, net.ErrClosed) || errors.Is(err, unix.EPERM) {
			return fmt.Errorf("send probe: %w", err)
		}
		if count++; count%probeBurst == 0 {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-pause.C:
			}
		}
	}
	return nil
}

func (x *exchangeState) packet(index, attempt, size int) ([]byte, error) {
	data := make([]byte, max(size-echoHeaders, cookieSize))
	copy(data, x.cookie[:])
	binary.BigEndian.PutUint32(data[8:], uint32(index))
	data[12] = byte(attempt)
	message := icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{
		ID: int(binary.BigEndian.Uint16(x.cookie[:2])), Seq: index & 0xffff, Data: data,
	}}
	packet, err := message.Marshal(nil)
	if err != nil {
		return nil, fmt.Errorf("encode probe: %w", err)
	}
	return packet, nil
}

// receive reads replies until the socket's deadline expires.
func (x *exchangeState) receive(socket net.PacketConn) {
	buffer := make([]byte, largestEcho)
	for {
		n, from, err := socket.ReadFrom(buffer)
		if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			continue // an ICMP error caused by an earlier packet
		}
		now := time.Now()
		message, err := icmp.ParseMessage(unix.IPPROTO_ICMP, buffer[:n])
		if err != nil || message.Type != ipv4.ICMPTypeEchoReply {
			continue
		}
		body, ok := message.Body.(*icmp.Echo)
		if address, isIP := from.(*net.IPAddr); ok && isIP {
			x.recordReply(body.Data, n+echoHeaders-8, address.IP, now)
		}
	}
}

// recordReply records an echo reply. A raw socket also receives the replies to other programs, so a
// reply counts only if its cookie, source and size match a probe.
func (x *exchangeState) recordReply(data []byte, size int, from net.IP, now time.Time) {
	if len(data) < cookieSize || [8]byte(data) != x.cookie {
		return
	}
	index, attempt := int(binary.BigEndian.Uint32(data[8:])), int(data[12])
	x.mu.Lock()
	defer x.mu.Unlock()
	if index >= len(x.echoes) || attempt >= attempts {
		return
	}
	e := x.echoes[index]
	address, _ := netip.AddrFromSlice(from)
	if e.passed || size != e.size || address.Unmap() != e.target.Address || e.sent[attempt].IsZero() {
		return
	}
	e.passed, e.rtt = true, now.Sub(e.sent[attempt])
	if x.missing--; x.missing == 0 {
		close(x.all)
	}
}
