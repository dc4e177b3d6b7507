package firewall

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

// world simulates a node with the sample's bridges, in the test's namespace. Its containers, the
// other nodes and a LAN each have their own namespace. A veth pair stands in for the mesh.
type world struct {
	t     testing.TB
	hosts map[string]*host
	pings atomic.Uint32

	mu   sync.Mutex // guards the fields below
	seen map[string]string
	news chan struct{} // closed and replaced on each arrival
	// clients holds a function per flow that sends a payload back to the flow's client.
	clients map[string]func(payload string)
}

// host is a network namespace with listeners in it.
type host struct {
	name string
	path string // path of the namespace
}

// setup creates the node's interfaces. It disables the kernel's own protections, such as reverse
// path filtering, so that the tests exercise only the firewall.
const setup = `
ip link add jbA type bridge
ip addr add 10.64.0.17/28 dev jbA
ip link add jbA2 type bridge
ip addr add 10.64.0.33/28 dev jbA2
ip link add jbB type bridge
ip addr add 10.64.0.49/28 dev jbB
ip link add jbI type bridge
ip addr add 10.64.0.65/28 dev jbI
ip link add jbX type bridge
ip addr add 10.64.0.81/28 dev jbX
ip link add br9 type bridge
ip addr add 172.18.0.1/24 dev br9
ip link set jbA up
ip link set jbA2 up
ip link set jbB up
ip link set jbI up
ip link set jbX up
ip link set br9 up
sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.all.accept_local=1 net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.default.rp_filter=0
sysctl -qw net.ipv4.conf.all.bc_forwarding=1 net.ipv4.conf.default.bc_forwarding=1
sysctl -qw net.ipv4.conf.jbA.bc_forwarding=1 net.ipv4.conf.jbA.route_localnet=1
`

// published is a foreign table that publishes container ports on the node, as the engine would.
const published = `table ip engine {
	chain publish {
		ip daddr { 192.168.77.1, 10.64.0.1 } meta l4proto { tcp, udp } th dport 8080 dnat to 10.64.0.50:9000
		ip daddr 192.168.77.1 meta l4proto { tcp, udp } th dport 8081 dnat to 10.64.0.66:9000
		ip daddr 192.168.77.1 meta l4proto { tcp, udp } th dport 8082 dnat to 10.64.0.82:9000
		ip daddr 192.168.77.1 meta l4proto { tcp, udp } th dport 8083 dnat to 10.64.0.67:9000
		ip daddr 127.0.0.9 meta l4proto { tcp, udp } th dport 8080 dnat to 10.64.0.50:9000
	}
	chain outer {
		type nat hook prerouting priority dstnat; policy accept;
		jump publish
	}
	chain local {
		type nat hook output priority -100; policy accept;
		jump publish
	}
}
`

func newWorld(t testing.TB) *world {
	newNamespace(t)
	w := &world{t: t, hosts: map[string]*host{}, seen: map[string]string{}, news: make(chan struct{}), clients: map[string]func(string){}}
	run(t, setup)
	w.hosts["node"] = &host{name: "node", path: fmt.Sprintf("/proc/%d/task/%d/ns/net", os.Getpid(), unix.Gettid())}
	for _, c := range []struct{ name, bridge, address, gateway string }{
		{"a1", "jbA", "10.64.0.18/28", "10.64.0.17"},
		{"a2", "jbA", "10.64.0.19/28", "10.64.0.17"},
		{"a3", "jbA2", "10.64.0.34/28", "10.64.0.33"},
		{"b1", "jbB", "10.64.0.50/28", "10.64.0.49"},
		{"i1", "jbI", "10.64.0.66/28", "10.64.0.65"},
		{"i2", "jbI", "10.64.0.67/28", "10.64.0.65"},
		{"x1", "jbX", "10.64.0.82/28", "10.64.0.81"},
		{"f1", "br9", "172.18.0.2/24", "172.18.0.1"},
	} {
		h := w.join(c.name, c.bridge+"-"+c.name)
		run(t, "ip link set "+c.bridge+"-"+c.name+" master "+c.bridge)
		h.run(t, "ip addr add "+c.address+" dev eth0", "ip route add default via "+c.gateway)
	}
	// One namespace stands in for all other nodes, with their mesh and container addresses.
	far := w.join("far", "jaco0")
	run(t, `ip addr add 10.64.0.1/32 dev jaco0
ip route add 10.64.16.0/20 dev jaco0 src 10.64.0.1
ip route add 10.64.32.0/20 dev jaco0 src 10.64.0.1
ip route add 10.64.48.0/20 dev jaco0 src 10.64.0.1`)
	for _, a := range []string{"10.64.16.1", "10.64.32.1", "10.64.48.1", "10.64.16.18", "10.64.16.34", "10.64.16.50"} {
		far.run(t, "ip addr add "+a+"/32 dev eth0")
	}
	far.run(t, "ip route add 10.64.0.0/20 via 10.64.0.1 dev eth0 onlink", "ip route add 192.168.77.0/24 via 10.64.0.1 dev eth0 onlink", "ip route add 172.18.0.0/24 via 10.64.0.1 dev eth0 onlink")
	lan := w.join("lan", "eth0")
	run(t, `ip addr add 192.168.77.1/24 dev eth0
ip route add default via 192.168.77.2`)
	lan.run(t, "ip addr add 192.168.77.2/24 dev eth0", "ip addr add 10.64.16.99/32 dev lo",
		"ip route add 10.64.0.0/10 via 192.168.77.1", "ip route add 172.18.0.0/24 via 192.168.77.1")
	// An external address that is routed to a container.
	w.hosts["b1"].run(t, "ip addr add 192.0.2.129/32 dev lo")
	run(t, "ip route add 192.0.2.128/25 via 10.64.0.50")
	nft(t, published)
	for _, h := range w.hosts {
		w.listen(h)
	}
	return w
}

// join creates a namespace and connects it with a veth pair. Its end is called eth0, and the test's
// end is called peer.
func (w *world) join(name, peer string) *host {
	w.t.Helper()
	cmd := exec.Command("cat") // keeps the namespace alive until its stdin is closed
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	input, err := cmd.StdinPipe()
	if err != nil {
		w.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() {
		input.Close()
		cmd.Wait()
	})
	h := &host{name: name, path: fmt.Sprintf("/proc/%d/ns/net", cmd.Process.Pid)}
	w.hosts[name] = h
	run(w.t, fmt.Sprintf("ip link add %s type veth peer name eth0 netns %d\nip link set %s up", peer, cmd.Process.Pid, peer))
	h.run(w.t, "ip link set lo up", "ip link set eth0 up")
	return h
}

// run runs commands in the host's namespace.
func (h *host) run(t testing.TB, commands ...string) {
	t.Helper()
	runAll(t, commands, "nsenter", "--net="+h.path)
}

// within calls f on a thread in the host's namespace. Sockets that f opens stay in that namespace.
func (h *host) within(f func() error) error {
	result := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread exits with the goroutine
		fd, err := unix.Open(h.path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err == nil {
			err = errors.Join(unix.Setns(fd, unix.CLONE_NEWNET), unix.Close(fd))
		}
		if err == nil {
			err = f()
		}
		result <- err
	}()
	return <-result
}

// The ports that every host listens on: an application port, DNS, and a host service that
// containers must not reach.
var udpPorts, tcpPorts = []int{9000, 53, 7000}, []int{9000, 53, 7000}

// listen starts the listeners of a host.
func (w *world) listen(h *host) {
	w.t.Helper()
	err := h.within(func() error {
		for _, port := range udpPorts {
			conn, err := net.ListenPacket("udp4", fmt.Sprintf("0.0.0.0:%d", port))
			if err != nil {
				return err
			}
			w.t.Cleanup(func() { conn.Close() })
			packets := ipv4.NewPacketConn(conn)
			if err := packets.SetControlMessage(ipv4.FlagDst, true); err != nil {
				return err
			}
			go w.receiveUDP(h, packets)
		}
		for _, port := range tcpPorts {
			listener, err := net.Listen("tcp4", fmt.Sprintf("0.0.0.0:%d", port))
			if err != nil {
				return err
			}
			w.t.Cleanup(func() { listener.Close() })
			go w.receiveTCP(h, listener)
		}
		pings, err := icmp.ListenPacket("ip4:icmp", "0.0.0.0")
		if err != nil {
			return err
		}
		w.t.Cleanup(func() { pings.Close() })
		go w.receiveICMP(h, pings)
		return nil
	})
	if err != nil {
		w.t.Fatalf("%s: %v", h.name, err)
	}
}

// arrive records that a payload arrived at a host, and its source.
func (w *world) arrive(at, payload, from string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen[at+" "+payload] = from
	close(w.news)
	w.news = make(chan struct{})
}

// came returns the source of a payload that arrived at a host, or "" if it has not arrived.
func (w *world) came(at, payload string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seen[at+" "+payload]
}

// forget deletes the record of a payload's arrival.
func (w *world) forget(at, payload string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.seen, at+" "+payload)
}

// await waits for a payload and returns its source, or "" after a timeout.
func (w *world) await(at, payload string, limit time.Duration) string {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for {
		w.mu.Lock()
		from, news := w.seen[at+" "+payload], w.news
		w.mu.Unlock()
		if from != "" {
			return from
		}
		select {
		case <-news:
		case <-timer.C:
			return ""
		}
	}
}

// receiveUDP echoes each datagram with the prefix "re:", from the address to which it was sent.
func (w *world) receiveUDP(h *host, conn *ipv4.PacketConn) {
	buffer := make([]byte, 64<<10)
	for {
		n, control, from, err := conn.ReadFrom(buffer)
		if err != nil {
			return
		}
		payload := string(buffer[:n])
		w.arrive(h.name, payload, from.String())
		answer := func(payload string) {
			// Ignore errors. The client side checks whether the reply arrives.
			_, _ = conn.WriteTo([]byte(payload), &ipv4.ControlMessage{Src: control.Dst}, from)
		}
		flow, _, _ := strings.Cut(payload, "|")
		w.mu.Lock()
		w.clients[flow] = answer
		w.mu.Unlock()
		answer("re:" + payload)
	}
}

func (w *world) receiveTCP(h *host, listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			buffer := make([]byte, 1<<10)
			n, err := conn.Read(buffer)
			if err == nil {
				w.arrive(h.name, string(buffer[:n]), conn.RemoteAddr().String())
			}
		}()
	}
}

func (w *world) receiveICMP(h *host, conn *icmp.PacketConn) {
	buffer := make([]byte, 64<<10)
	for {
		n, from, err := conn.ReadFrom(buffer)
		if err != nil {
			return
		}
		message, err := icmp.ParseMessage(unix.IPPROTO_ICMP, buffer[:n])
		if err != nil {
			continue
		}
		switch body := message.Body.(type) {
		case *icmp.Echo:
			payload := string(body.Data)
			if message.Type == ipv4.ICMPTypeEchoReply {
				payload = "re:" + payload
			}
			w.arrive(h.name, payload, from.String())
		case *icmp.DstUnreach:
			w.arrive(h.name, fmt.Sprintf("unreachable %d", message.Code), from.String())
		}
	}
}

// flow is a client's UDP socket that is reused for several payloads.
type flow struct {
	w    *world
	name string
	conn net.Conn
}

// dial opens a flow from a host. If source is not empty, it binds to that address.
func (w *world) dial(from, source, to string, port int, name string) (*flow, error) {
	f := &flow{w: w, name: name}
	err := w.hosts[from].within(func() (err error) {
		dialer := net.Dialer{}
		if source != "" {
			dialer.LocalAddr = &net.UDPAddr{IP: net.ParseIP(source)}
		}
		f.conn, err = dialer.Dial("udp4", net.JoinHostPort(to, strconv.Itoa(port)))
		return err
	})
	if err != nil {
		return nil, err
	}
	w.t.Cleanup(func() { f.conn.Close() })
	go func() {
		buffer := make([]byte, 64<<10)
		for {
			n, err := f.conn.Read(buffer)
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err == nil { // other errors come from ICMP and are ignored
				w.arrive(from, string(buffer[:n]), to)
			}
		}
	}()
	return f, nil
}

// send sends a payload on the flow. It ignores errors, because they may belong to an earlier
// datagram.
func (f *flow) send(mark string) { f.conn.Write([]byte(f.name + "|" + mark)) }

// push sends a payload from the flow's server to its client.
func (f *flow) push(mark string) {
	f.w.mu.Lock()
	client := f.w.clients[f.name]
	f.w.mu.Unlock()
	if client != nil {
		client(f.name + "|" + mark)
	}
}

// connect opens a TCP connection and sends the payload. It reports whether that succeeded.
func (w *world) connect(from, source, to string, port int, payload string, patience time.Duration) bool {
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()
	var conn net.Conn
	err := w.hosts[from].within(func() (err error) {
		dialer := net.Dialer{}
		if source != "" {
			dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(source)}
		}
		conn, err = dialer.DialContext(ctx, "tcp4", net.JoinHostPort(to, strconv.Itoa(port)))
		return err
	})
	if err != nil {
		return false
	}
	defer conn.Close()
	_, err = conn.Write([]byte(payload))
	return err == nil
}

// refusalTime is the timeout for a connection that must fail. A permitted connection takes
// microseconds here.
const refusalTime = 300 * time.Millisecond

// ping sends an echo request with the payload.
func (w *world) ping(from, source, to, payload string) error {
	id := int(w.pings.Add(1)) // conntrack distinguishes pings by this ID
	return w.hosts[from].within(func() error {
		body := &icmp.Echo{ID: id, Seq: 1, Data: []byte(payload)}
		data, err := (&icmp.Message{Type: ipv4.ICMPTypeEcho, Body: body}).Marshal(nil)
		if err != nil {
			return err
		}
		return raw(source, to, unix.IPPROTO_ICMP, data)
	})
}

// forge sends a datagram with an arbitrary source address.
func (w *world) forge(from, source, to string, port int, payload string) error {
	udp := binary.BigEndian.AppendUint16(nil, 4000)
	udp = binary.BigEndian.AppendUint16(udp, uint16(port))
	udp = binary.BigEndian.AppendUint16(udp, uint16(8+len(payload)))
	udp = binary.BigEndian.AppendUint16(udp, 0) // no checksum
	return w.hosts[from].within(func() error { return raw(source, to, unix.IPPROTO_UDP, append(udp, payload...)) })
}

// raw sends a packet with a custom IP header from this thread's namespace. If source is empty, the
// kernel chooses it.
func raw(source, to string, protocol byte, data []byte) error {
	s, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW, unix.IPPROTO_RAW)
	if err != nil {
		return err
	}
	defer unix.Close(s)
	destination := netip.MustParseAddr(to).As4()
	header := []byte{0x45, 0, 0, 0, 0, 0, 0, 0, 64, protocol, 0, 0}
	if source == "" {
		source = "0.0.0.0" // the kernel fills in a zero source, see raw(7)
	}
	from := netip.MustParseAddr(source).As4()
	header = append(append(header, from[:]...), destination[:]...)
	return unix.Sendto(s, append(header, data...), 0, &unix.SockaddrInet4{Addr: destination})
}
