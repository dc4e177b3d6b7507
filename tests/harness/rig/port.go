package rig

import (
	"math/rand/v2"
	"net"
	"strconv"
	"syscall"
)

// LoopbackPort picks from this range, which is below Linux's ephemeral ports.
const (
	firstPort = 10_000
	lastPort  = 32_000
)

// LoopbackPort returns a port that is free for TCP and UDP on all IPv4 loopback addresses. The port
// is reserved against other callers until the test ends, even while nothing listens on it. A port
// chosen by the kernel, in contrast, can be reused as soon as it is closed.
func LoopbackPort(t TB) uint16 {
	t.Helper()
	var config net.ListenConfig
	for range 1000 {
		port := strconv.Itoa(firstPort + rand.IntN(lastPort-firstPort))
		// An abstract unix socket serves as the lock, because it disappears when the process exits.
		claim, err := config.Listen(t.Context(), "unix", "@jaco-test-port-"+port)
		if err != nil {
			continue
		}
		if !isFree(t, port) {
			_ = claim.Close()
			continue
		}
		t.Cleanup(func() { _ = claim.Close() })
		number, _ := strconv.ParseUint(port, 10, 16)
		return uint16(number)
	}
	t.Fatal("no port is free for both protocols")
	return 0
}

// LoopbackAddress returns 127.0.0.1 with a port from LoopbackPort.
func LoopbackAddress(t TB) string {
	t.Helper()
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(int(LoopbackPort(t))))
}

func isFree(t TB, port string) bool {
	// A child process holds copies of all sockets until it calls exec, which would keep the port in use.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	var config net.ListenConfig
	at := net.JoinHostPort("0.0.0.0", port)
	packets, err := config.ListenPacket(t.Context(), "udp4", at)
	if err != nil {
		return false
	}
	defer func() { _ = packets.Close() }()
	stream, err := config.Listen(t.Context(), "tcp4", at)
	if err != nil {
		return false
	}
	return stream.Close() == nil
}
