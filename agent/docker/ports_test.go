package docker

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
)

// TestCheckPorts checks real sockets. The test process stands in for the container, and 127.0.0.2
// for the container's address.
func TestCheckPorts(t *testing.T) {
	for _, test := range []struct {
		name, network, address string
		open, loopback, other  bool
	}{
		{name: "all addresses", network: "tcp4", address: "0.0.0.0:0", open: true},
		{name: "dual stack", network: "tcp", address: ":0", open: true},
		{name: "own address", network: "tcp4", address: "127.0.0.2:0", open: true},
		{name: "loopback", network: "tcp4", address: "127.0.0.1:0", loopback: true},
		{name: "IPv6 only", network: "tcp6", address: "[::]:0", other: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			socket, err := new(net.ListenConfig).Listen(t.Context(), test.network, test.address)
			if err != nil && test.network == "tcp6" {
				t.Skip("on purpose: this machine has no IPv6")
			}
			if err != nil {
				t.Fatal(err)
			}
			defer socket.Close()
			port := netip.MustParseAddrPort(socket.Addr().String()).Port()
			check := func(pid int) engine.PortCheck {
				got, err := new(Engine).CheckPorts(t.Context(), engine.Container{PID: pid}, netip.MustParseAddr("127.0.0.2"), []uint16{port})
				if err != nil {
					t.Fatal(err)
				}
				return got
			}
			got := check(os.Getpid())
			if slices.Contains(got.Open, port) != test.open || slices.Contains(got.Loopback, port) != test.loopback || slices.Contains(got.Other, port) != test.other {
				t.Errorf("port %d: got %+v", port, got)
			}
			if err := socket.(*net.TCPListener).SetDeadline(time.Now().Add(10 * time.Millisecond)); err != nil {
				t.Fatal(err)
			}
			if _, err := socket.Accept(); err == nil {
				t.Error("the check connected to a listening socket")
			}
			if got := check(0); slices.Contains(got.Open, port) != test.open {
				t.Errorf("port %d without the list of sockets: got %+v", port, got)
			}
		})
	}
}
