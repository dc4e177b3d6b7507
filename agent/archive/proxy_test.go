package archive

import (
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// faultKind is what a proxy does to a connection.
type faultKind string

const (
	cut      faultKind = "cut"      // reset the connection
	truncate faultKind = "truncate" // close it cleanly in the middle of a message
	stall    faultKind = "stall"    // keep it open and forward nothing more
	outage   faultKind = "outage"   // truncate it, and close every later connection at once
)

// direction is one half of a connection.
type direction int

const (
	toServer direction = iota
	toClient
)

// fault is injected after offset bytes have passed in one direction, counted over all connections.
// The zero value injects nothing.
type fault struct {
	kind      faultKind
	direction direction
	offset    int64
	// repeats is how many more times the fault is injected, each after repeatGap more bytes.
	repeats int
}

const repeatGap = 16 << 10

func (f fault) String() string {
	return fmt.Sprintf("%s after %d bytes to the %s", f.kind, f.offset, [...]string{"server", "client"}[f.direction])
}

// proxy forwards TCP connections on loopback to a test's server and injects a fault.
type proxy struct {
	listener net.Listener
	server   string
	group    sync.WaitGroup

	mu       sync.Mutex // guards the fields below
	fault    fault
	passed   [2]int64 // bytes, by direction
	injected int
	down     bool
	open     []net.Conn
}

// newProxy starts a proxy in front of the server of a place, and returns the place to use instead.
func newProxy(t testing.TB, place Place, f fault) (*proxy, Place) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	p := &proxy{listener: listener, fault: f}
	if place.S3 != nil {
		s3 := *place.S3
		p.server, s3.Endpoint = strings.TrimPrefix(s3.Endpoint, "http://"), "http://"+listener.Addr().String()
		place.S3 = &s3
	} else {
		sftp := *place.SFTP
		p.server, sftp.Port = net.JoinHostPort(sftp.Host, strconv.Itoa(sftp.Port)), listener.Addr().(*net.TCPAddr).Port
		sftp.KnownHosts = strings.ReplaceAll(sftp.KnownHosts, fmt.Sprintf("]:%d ", place.SFTP.Port), fmt.Sprintf("]:%d ", sftp.Port))
		place.SFTP = &sftp
	}
	p.group.Go(p.accept)
	t.Cleanup(p.close)
	return p, place
}

// close ends all connections. The counters are final when it returns.
func (p *proxy) close() {
	p.listener.Close()
	p.mu.Lock()
	p.down = true
	for _, c := range p.open {
		c.Close()
	}
	p.mu.Unlock()
	p.group.Wait()
}

func (p *proxy) accept() {
	for {
		client, err := p.listener.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp", p.server)
		if err != nil {
			client.Close()
			continue
		}
		p.mu.Lock()
		p.open = append(p.open, client, server)
		if p.down {
			client.Close()
			server.Close()
		}
		p.mu.Unlock()
		p.group.Go(func() { p.forward(server, client, toServer) })
		p.group.Go(func() { p.forward(client, server, toClient) })
	}
}

// forward copies one direction of a connection until it ends or the fault hits it.
func (p *proxy) forward(to, from net.Conn, d direction) {
	defer to.Close()
	defer from.Close()
	buffer := make([]byte, 32<<10)
	for {
		n, readErr := from.Read(buffer)
		n, kind := p.admit(d, n)
		_, writeErr := to.Write(buffer[:n])
		switch kind {
		case cut:
			to.(*net.TCPConn).SetLinger(0)
			from.(*net.TCPConn).SetLinger(0)
		case stall:
			io.Copy(io.Discard, from)
		case truncate, outage:
		}
		if kind != "" || readErr != nil || writeErr != nil {
			return
		}
	}
}

// admit returns how many of n bytes may pass, and the fault to inject after them, if any.
func (p *proxy) admit(d direction, n int) (int, faultKind) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := &p.fault
	if p.down {
		return 0, outage
	}
	if f.kind == "" || d != f.direction || p.injected > f.repeats || p.passed[d]+int64(n) <= f.offset {
		p.passed[d] += int64(n)
		return n, ""
	}
	n = int(f.offset - p.passed[d])
	p.passed[d] = f.offset
	f.offset += repeatGap
	p.injected++
	p.down = f.kind == outage
	return n, f.kind
}
