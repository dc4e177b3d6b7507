package wireguard

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// discardPort is the TCP port that AnswersTCP connects to. Hardly any program listens on it.
	discardPort = 9
	// connectTimeout allows for one retransmission of the SYN, which the kernel sends after a second.
	connectTimeout = 1500 * time.Millisecond
)

// AnswersTCP reports for each target whether it replies to a TCP connection attempt. A reset counts as a reply, but an
// ICMP error from a firewall does not. Unlike a ping, this test passes wherever applications can connect.
//
// All sockets are opened by the calling goroutine, so they belong to the network namespace of its thread.
func AnswersTCP(ctx context.Context, targets []Target) ([]bool, error) {
	sockets := make([]int, 0, len(targets))
	defer func() {
		for _, socket := range sockets {
			_ = unix.Close(socket) // nothing was written
		}
	}()
	for _, t := range targets {
		socket, err := startConnecting(t.Address)
		if err != nil {
			return nil, err
		}
		sockets = append(sockets, socket)
	}
	if err := awaitConnections(ctx, sockets); err != nil {
		return nil, err
	}
	answers := make([]bool, len(sockets))
	for i, socket := range sockets {
		info, err := unix.GetsockoptTCPInfo(socket, unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil {
			return nil, fmt.Errorf("read the result of the probe of %s: %w", targets[i].Address, err)
		}
		answers[i] = info.Segs_in > 0
	}
	return answers, nil
}

// startConnecting returns a non-blocking socket that is connecting to discardPort.
func startConnecting(address netip.Addr) (int, error) {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, fmt.Errorf("open a socket to probe %s: %w", address, err)
	}
	_ = unix.Connect(socket, &unix.SockaddrInet4{Port: discardPort, Addr: address.As4()}) // after a failure, no reply is counted
	return socket, nil
}

// awaitConnections waits until all connection attempts have ended, or for connectTimeout.
func awaitConnections(ctx context.Context, sockets []int) error {
	var waiting []unix.PollFd
	for _, socket := range sockets {
		waiting = append(waiting, unix.PollFd{Fd: int32(socket), Events: unix.POLLOUT})
	}
	for deadline := time.Now().Add(connectTimeout); len(waiting) > 0 && ctx.Err() == nil; {
		left := time.Until(deadline).Milliseconds()
		if left <= 0 {
			break
		}
		if _, err := unix.Poll(waiting, int(left)); err != nil && !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("wait for probes: %w", err)
		}
		waiting = slices.DeleteFunc(waiting, func(p unix.PollFd) bool { return p.Revents != 0 })
	}
	return ctx.Err()
}
