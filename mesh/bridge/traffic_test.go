package bridge

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/vishvananda/netns"
)

// serve starts an echo server on a new port in a namespace. It returns the server's address and a
// channel of client addresses.
func (h *host) serve(space netns.NsHandle, address netip.Addr) (netip.AddrPort, <-chan netip.Addr) {
	h.t.Helper()
	var l net.Listener
	h.must(in(space, func() (err error) {
		l, err = net.ListenTCP("tcp4", net.TCPAddrFromAddrPort(netip.AddrPortFrom(address, 0)))
		return err
	}))
	h.t.Cleanup(func() { _ = l.Close() })
	callers := make(chan netip.Addr, 16)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			callers <- c.RemoteAddr().(*net.TCPAddr).AddrPort().Addr()
			go func() {
				defer c.Close()
				buffer := make([]byte, 4096)
				for {
					n, err := c.Read(buffer)
					if err != nil {
						return
					}
					if _, err := c.Write(buffer[:n]); err != nil {
						return
					}
				}
			}()
		}
	}()
	return l.Addr().(*net.TCPAddr).AddrPort(), callers
}

// dial connects from a namespace.
func dial(space netns.NsHandle, from netip.Addr, to netip.AddrPort, within time.Duration) (c net.Conn, err error) {
	err = in(space, func() error {
		d := net.Dialer{Timeout: within, LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, 0))}
		c, err = d.Dial("tcp4", to.String())
		return err
	})
	return c, err
}

// reaches checks that a connection succeeds and keeps its source address.
func (h *host) reaches(from netns.NsHandle, source netip.Addr, to netns.NsHandle, target netip.Addr) {
	h.t.Helper()
	at, callers := h.serve(to, target)
	c, err := dial(from, source, at, 3*time.Second)
	if err != nil {
		h.t.Fatalf("%s does not reach %s: %v", source, target, err)
	}
	defer c.Close()
	h.echo(c)
	if caller := <-callers; caller != source {
		h.t.Errorf("%s arrives as %s", source, caller)
	}
}

// cut checks that a connection fails.
func (h *host) cut(from netns.NsHandle, source netip.Addr, to netns.NsHandle, target netip.Addr) {
	h.t.Helper()
	at, _ := h.serve(to, target)
	if c, err := dial(from, source, at, 300*time.Millisecond); err == nil {
		_ = c.Close()
		h.t.Errorf("%s reaches %s", source, target)
	}
}

// sendNewFlows keeps sending datagrams, each from a new port. sent stops it and returns the number
// sent. received waits briefly for the given number of datagrams, and returns how many arrived.
func (h *host) sendNewFlows(from netns.NsHandle, source netip.Addr, to netns.NsHandle, target netip.Addr) (sent func() int, received func(int) int) {
	h.t.Helper()
	var l *net.UDPConn
	h.must(in(to, func() (err error) {
		l, err = net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(target, 0)))
		return err
	}))
	h.t.Cleanup(func() { _ = l.Close() })
	ctx, cancel := context.WithCancel(h.t.Context())
	count, failed := 0, make(chan error, 1)
	go func() {
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		failed <- in(from, func() error {
			for ; ctx.Err() == nil; <-tick.C {
				c, err := net.DialUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(source, 0)), l.LocalAddr().(*net.UDPAddr))
				if err != nil {
					return err
				}
				if _, err := c.Write([]byte("x")); err != nil {
					return errors.Join(err, c.Close())
				}
				count++
				if err := c.Close(); err != nil {
					return err
				}
			}
			return nil
		})
	}()
	came := make(chan struct{}, 1<<16)
	go func() { // exits when the socket is closed
		for {
			if _, err := l.Read(make([]byte, 16)); err != nil {
				return
			}
			came <- struct{}{}
		}
	}()
	sent = func() int {
		cancel()
		h.must(<-failed)
		return count
	}
	return sent, func(want int) (n int) {
		for patience := time.After(3 * time.Second); n < want; n++ {
			select {
			case <-came:
			case <-patience:
				return n
			}
		}
		return n
	}
}

func (h *host) echo(c net.Conn) {
	h.t.Helper()
	h.must(c.SetDeadline(time.Now().Add(5 * time.Second)))
	if _, err := c.Write([]byte("x")); err != nil {
		h.t.Fatal(err)
	}
	var b [1]byte
	if _, err := c.Read(b[:]); err != nil {
		h.t.Fatalf("no echo: %v", err)
	}
}
