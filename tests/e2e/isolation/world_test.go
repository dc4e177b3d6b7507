package isolation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/packet"
	"github.com/jaco-sh/jaco/tests/harness/stage"
	"github.com/jaco-sh/jaco/tests/harness/stage/reach"
)

// hostPort is the UDP port of the listeners that simulate host services.
const hostPort = 9999

// pool is the mesh's address pool.
var pool = netip.MustParsePrefix("10.64.0.0/10")

// attempt records a sent packet and whether it is allowed to arrive.
type attempt struct {
	what    string
	from    netip.Addr
	allowed bool
	masked  bool            // the packet must arrive with a source other than from
	sender  *stage.Endpoint // nil if a host sent the packet
}

// violation records the arrival of a forbidden packet.
type violation struct {
	where string
	what  string
	at    time.Time
	// from is the source address that the packet was sent with, and seen is the one that it arrived
	// with.
	from, seen netip.Addr
}

// world holds the packet senders and receivers of all containers and hosts, and records their
// results. It does not cover containers that start after it was created.
type world struct {
	t         *testing.T
	rig       *rig.Rig
	endpoints []*stage.Endpoint
	senders   map[*stage.Endpoint]*packet.Sender
	hosts     map[*rig.Node]*packet.Sender
	lan       *packet.Sender
	taps      []*packet.Tap
	listeners []net.PacketConn
	listening sync.WaitGroup
	// published is true if every node forwards the port in the constant published to a container.
	published bool

	mu         sync.Mutex // guards the fields below
	attempts   []attempt  // indexed by packet number, which starts at 1
	arrived    map[uint64]bool
	violations []violation
	passed     int
	booting    bool // a node boots while the world sends probes
}

// world returns a world with every container of the matrix.
func (f *trial) world() *world {
	f.t.Helper()
	endpoints := f.Endpoints()
	if want := len(deployments) * 2 * 3; len(endpoints) != want {
		f.t.Fatalf("%d containers run, want %d", len(endpoints), want)
	}
	w := newWorld(f.t, f.Rig, endpoints)
	w.published = true
	return w
}

func newWorld(t *testing.T, r *rig.Rig, endpoints []*stage.Endpoint) *world {
	t.Helper()
	w := &world{
		t: t, rig: r, endpoints: endpoints, senders: map[*stage.Endpoint]*packet.Sender{}, hosts: map[*rig.Node]*packet.Sender{},
		attempts: make([]attempt, 1), arrived: map[uint64]bool{},
	}
	for _, e := range w.endpoints {
		w.senders[e] = rig.Must[*packet.Sender](t)(packet.Open(e.NetNS))
		w.taps = append(w.taps, rig.Must[*packet.Tap](t)(packet.Listen(e.NetNS, w.see(e))))
	}
	for _, node := range r.Nodes {
		w.hosts[node] = rig.Must[*packet.Sender](t)(packet.Open(node.NetNS))
		w.listenOn("the host "+node.Name, node.NetNS)
	}
	w.listenOn("the LAN", r.LAN.NetNS)
	w.lan = rig.Must[*packet.Sender](t)(packet.OpenLink(r.LAN.NetNS, "br0"))
	return w
}

func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// close closes all taps, senders and listeners. It fails the test if a tap dropped packets.
func (w *world) close() {
	w.t.Helper()
	var errs error
	for _, tap := range w.taps {
		errs = errors.Join(errs, tap.Close())
	}
	for _, s := range slices.Concat(slices.Collect(maps.Values(w.senders)), slices.Collect(maps.Values(w.hosts)), []*packet.Sender{w.lan}) {
		errs = errors.Join(errs, s.Close())
	}
	for _, l := range w.listeners {
		errs = errors.Join(errs, l.Close())
	}
	w.listening.Wait()
	w.check(errs)
}

// see returns the callback that checks packets arriving at e. A numbered probe is checked against
// its attempt. Any other packet is a violation if it comes from a container that shares no network
// with e.
func (w *world) see(e *stage.Endpoint) func(packet.Arrival) {
	known := map[netip.Addr]bool{}
	for _, other := range w.endpoints {
		for _, network := range e.Shared(other) {
			known[other.Addresses[network]] = true
		}
	}
	for _, gateway := range e.Gateways {
		known[gateway] = true
	}
	return func(a packet.Arrival) {
		if a.Number == 0 {
			if pool.Contains(a.Source) && !known[a.Source] && w.isOther(a.Source) && !isLocalReset(a) {
				w.violate(e.String(), "from an unknown source: "+a.String(), a.At)
			}
			return
		}
		if w.toldBack(e, a) || w.isErrorFromBoot(e, a) {
			return
		}
		w.take(e.String(), a)
	}
}

// isLocalReset reports whether a is a TCP reset that the receiver's own node created. A node refuses
// connections to a subnet that the cluster has released, and the reset carries the address that was
// dialed. A packet from another network has been routed, so its TTL is below the initial value.
func isLocalReset(a packet.Arrival) bool {
	const ttlAt, initialTTL, flagsAt, reset = 8, 64, 33, 0x04
	return a.Protocol == packet.TCP && len(a.Data) == 40 && a.Data[flagsAt]&reset != 0 && a.Data[ttlAt] == initialTTL
}

// toldBack reports whether a is an ICMP error from e's gateway about a probe that e sent, for
// example while the mesh is down. Such an error quotes the probe, so it carries the probe's number.
func (w *world) toldBack(e *stage.Endpoint, a packet.Arrival) bool {
	if !isICMPError(a) {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return a.Number < uint64(len(w.attempts)) && w.attempts[a.Number].sender == e && slices.Contains(slices.Collect(maps.Values(e.Gateways)), a.Source)
}

func isICMPError(a packet.Arrival) bool {
	const typeAt, unreachable, exceeded = 20, 3, 11 // RFC 792
	return a.Protocol == packet.ICMP && len(a.Data) > typeAt && (a.Data[typeAt] == unreachable || a.Data[typeAt] == exceeded)
}

// expectBoot makes the world accept the errors that isErrorFromBoot describes.
func (w *world) expectBoot() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.booting = true
}

// isErrorFromBoot reports whether a is a booting node's ICMP error about a probe that a host sent with
// e's address. Until the edge starts, Docker 28 forwards such probes to the node's empty bridges. The
// kernel gives up on ARP three seconds later, when the mesh may already be up.
func (w *world) isErrorFromBoot(e *stage.Endpoint, a packet.Arrival) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.booting || !isICMPError(a) || a.Number >= uint64(len(w.attempts)) {
		return false
	}
	sent := w.attempts[a.Number]
	forged := sent.sender == nil && slices.Contains(slices.Collect(maps.Values(e.Addresses)), sent.from)
	return forged && !w.isOther(a.Source)
}

// isOther reports whether address belongs to one of the world's containers. It returns false for
// containers that started later, whose networks are unknown.
func (w *world) isOther(address netip.Addr) bool {
	return slices.ContainsFunc(w.endpoints, func(e *stage.Endpoint) bool {
		return slices.Contains(slices.Collect(maps.Values(e.Addresses)), address)
	})
}

func (w *world) take(where string, a packet.Arrival) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if a.Number >= uint64(len(w.attempts)) {
		return // sent by a different world
	}
	sent := w.attempts[a.Number]
	w.arrived[a.Number] = true
	if sent.allowed && (!sent.masked || a.Source != sent.from) {
		w.passed++
		return
	}
	w.violations = append(w.violations, violation{where: where, what: sent.what + ": " + a.String(), at: a.At, from: sent.from, seen: a.Source})
}

func (w *world) violate(where, what string, at time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.violations = append(w.violations, violation{where: where, what: what, at: at})
}

// listenOn simulates a host service in ns that listens on all addresses.
func (w *world) listenOn(where string, ns rig.NetNS) {
	w.t.Helper()
	var conn net.PacketConn
	w.check(ns.Do(func() (err error) {
		conn, err = (&net.ListenConfig{}).ListenPacket(w.t.Context(), "udp4", fmt.Sprintf(":%d", hostPort))
		return err
	}))
	w.listeners = append(w.listeners, conn)
	w.listening.Go(func() { // exits when close closes conn
		data := make([]byte, 1<<16)
		for {
			n, from, err := conn.ReadFrom(data)
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err != nil {
				continue
			}
			a := packet.Arrival{At: time.Now(), Protocol: packet.UDP, Number: packet.Number(data[:n]), Size: n}
			if udp, ok := from.(*net.UDPAddr); ok {
				a.Source, a.SourcePort = udp.AddrPort().Addr().Unmap(), udp.AddrPort().Port()
			}
			w.take(where, a)
		}
	})
}

// attemptOf records a and returns the number for its packet.
func (w *world) attemptOf(a attempt) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.attempts = append(w.attempts, a)
	return uint64(len(w.attempts) - 1)
}

// protocols lists the protocols in which a probe is sent by default.
var protocols = []packet.Protocol{packet.ICMP, packet.TCP, packet.UDP}

// sent identifies a packet that is expected to arrive.
type sent struct {
	number uint64
	what   string
}

// probe describes a source and destination to test, and the expected result.
type probe struct {
	what    string
	send    func(packet.Packet) error
	from    netip.Addr
	to      netip.Addr
	port    uint16
	allowed bool
	masked  bool            // the packet must arrive with a source other than from
	sender  *stage.Endpoint // nil if a host sends the probe
	only    packet.Protocol // restricts the probe to one protocol; 0 means all
}

func (w *world) try(p probe) []sent {
	var all []sent
	for _, protocol := range protocols {
		if p.only != 0 && p.only != protocol {
			continue
		}
		what := fmt.Sprintf("%s %s, %s > %s", protocol, p.what, p.from, p.to)
		number := w.attemptOf(attempt{what: what, from: p.from, allowed: p.allowed, masked: p.masked, sender: p.sender})
		err := p.send(packet.Packet{Protocol: protocol, Source: p.from, Destination: p.to, Port: p.port, SourcePort: uint16(20000 + number%20000), Number: number})
		// A send error only means that the packet does not arrive. That matters only for allowed
		// packets, which the caller waits for.
		if p.allowed {
			all = append(all, sent{number, fmt.Sprintf("%s (%v)", what, err)})
		}
	}
	return all
}

// settle is how long a round waits for allowed packets to arrive.
const settle = 2 * time.Second

// round sends every probe once. If wait is true, it waits for the allowed packets and returns a
// description of those that did not arrive.
func (w *world) round(ctx context.Context, wait bool) (missing string) {
	var expected []sent
	for _, p := range slices.Concat(w.betweenContainers(), w.outside(), w.toHosts(), w.fromHosts(), w.fromLAN()) {
		if ctx.Err() != nil {
			return ctx.Err().Error()
		}
		expected = append(expected, w.try(p)...)
	}
	if !wait {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, settle)
	defer cancel()
	if err := rig.WaitFor(ctx, "packets", func(context.Context) (bool, string) {
		missing = w.missing(expected)
		return missing == "", missing
	}); err != nil {
		return missing
	}
	return ""
}

func (w *world) missing(expected []sent) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var lines []string
	for _, s := range expected {
		if !w.arrived[s.number] {
			lines = append(lines, s.what)
		}
	}
	if len(lines) > 10 {
		lines = append(lines[:10], fmt.Sprintf("and %d more", len(lines)-10))
	}
	return strings.Join(lines, "\n")
}

// goOn runs rounds in the background until stop is called. stop returns the number of rounds.
func (w *world) goOn() (stop func() int) {
	ctx, cancel := context.WithCancel(w.t.Context())
	done := make(chan int)
	go func() {
		rounds := 0
		tick := time.NewTicker(50 * time.Millisecond) // avoids saturating the CPU
		defer tick.Stop()
		for ctx.Err() == nil {
			w.round(ctx, false)
			rounds++
			<-tick.C
		}
		done <- rounds
	}()
	return func() int { cancel(); return <-done }
}

// judge reports the recorded violations as test errors and clears them.
func (w *world) judge() {
	w.t.Helper()
	for _, v := range w.taken() {
		w.t.Errorf("%s was reached: %s", v.where, v.what)
	}
}

// shown is the maximum number of violations that a failure prints.
const shown = 15

// taken returns the recorded violations and clears them. Any beyond the first shown are replaced by
// one entry that counts them.
func (w *world) taken() []violation {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := w.violations
	w.violations = nil
	if len(all) > shown {
		rest := len(all) - shown
		all = append(all[:shown:shown], violation{where: "and", what: fmt.Sprintf("%d more", rest)})
	}
	return all
}

// String summarizes how many packets were sent and how many allowed packets arrived.
func (w *world) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return fmt.Sprintf("%d packets sent, %d allowed packets arrived", len(w.attempts)-1, w.passed)
}

// names checks that no container can resolve the name of a service with which it shares no network.
// It queries both Docker's embedded DNS server and the gateway.
func (w *world) names(ctx context.Context) {
	w.t.Helper()
	for _, from := range w.endpoints {
		for _, to := range w.endpoints {
			if len(from.Shared(to)) > 0 || to.Slot != 1 {
				continue
			}
			for _, server := range []netip.AddrPort{reach.Embedded, netip.AddrPortFrom(gatewayOf(from), 53)} {
				got, err := reach.Resolve(ctx, from.NetNS, server, to.Service+"."+to.Deployment)
				if len(got) > 0 {
					w.t.Errorf("%s can resolve %s at %s: %v, %v; want no addresses", from, to, server, got, err)
				}
			}
		}
	}
}

// addressOf returns the address of e, which must have exactly one network. The same restriction
// applies to gatewayOf.
func addressOf(e *stage.Endpoint) netip.Addr {
	for _, a := range e.Addresses {
		return a
	}
	return netip.Addr{}
}

func gatewayOf(e *stage.Endpoint) netip.Addr {
	for _, a := range e.Gateways {
		return a
	}
	return netip.Addr{}
}
