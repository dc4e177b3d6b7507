package edge

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"testing"

	"github.com/jaco-sh/jaco/cmd/jacod/host"
	"github.com/jaco-sh/jaco/mesh/dns"
)

func TestNextVersionInheritsDNSSockets(t *testing.T) {
	file, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	gateway, logger := netip.MustParseAddr("10.64.0.17"), slog.New(slog.DiscardHandler)
	for cause, want := range map[error]bool{host.ErrReplace: true, context.Canceled: false} {
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(cause)
		dnsHandover(ctx, nil, logger).Leave(gateway, dns.Sockets{UDP: file, TCP: file})
		files := inheritedFiles()
		sockets := dnsHandover(t.Context(), files, logger).Inherited[gateway]
		if (sockets.UDP != nil) != want || (sockets.TCP != nil) != want {
			t.Errorf("%v: inherited %v, want DNS sockets: %t", cause, files, want)
		}
		for _, inherited := range files {
			inherited.Close()
		}
	}
}

// The next version inherits the ports and the lock, and no other process can take them in between.
func TestNextVersionInheritsFiles(t *testing.T) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	address := listener.Addr().String()
	port, err := listener.File()
	if err != nil {
		t.Fatal(err)
	}
	listener.Close()
	dataDir, logger := t.TempDir(), slog.New(slog.DiscardHandler)
	_, held, err := lock(dataDir, nil)
	if err != nil {
		t.Fatal(err)
	}
	leaveOpen("443", port, logger)
	leaveOpen(lockName, held, logger)
	port.Close()
	held.Close()

	if _, _, err := lock(dataDir, nil); !errors.Is(err, errAlreadyRunning) {
		t.Errorf("another edge could take the lock during the handover: %v", err)
	}
	client, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatalf("dial during the handover: %v", err)
	}
	defer client.Close()
	files := inheritedFiles()
	ports := portsOf(files)
	if len(files) != 2 || len(ports) != 1 || ports[443] == nil {
		t.Fatalf("found %v", files)
	}
	defer ports[443].Close()
	_, held, err = lock(dataDir, files[lockName])
	if err != nil {
		t.Fatal(err)
	}
	next, err := net.FileListener(ports[443])
	if err != nil {
		t.Fatal(err)
	}
	defer next.Close()
	conn, err := next.Accept()
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
	held.Close()
	if _, held, err = lock(dataDir, nil); err != nil {
		t.Errorf("lock after the edge exited: %v", err)
	} else {
		held.Close()
	}
	if again := inheritedFiles(); len(again) != 0 {
		t.Errorf("found again: %v", again)
	}
}
