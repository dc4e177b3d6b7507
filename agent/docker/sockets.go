package docker

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// The layout of the kernel's socket diagnostics; see sock_diag(7). They are used instead of
// /proc/net/tcp, which omits IPV6_V6ONLY and scans all connections of the machine.
const (
	diagRequestSize = 56 // struct inet_diag_req_v2
	diagMessageSize = 72 // struct inet_diag_msg
	diagIPv6Only    = 11 // the attribute INET_DIAG_SKV6ONLY
	diagListening   = 10 // the state TCP_LISTEN
	diagBufferSize  = 32 << 10
)

// listeningSockets lists the listening TCP sockets in the network namespace of a process. A process
// that has exited has no sockets.
func listeningSockets(ctx context.Context, pid int) ([]listener, error) {
	sockets, err := inNetworkOf(ctx, pid, func() ([]listener, error) {
		fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
		if err != nil {
			return nil, os.NewSyscallError("socket", err)
		}
		defer func() { _ = unix.Close(fd) }()
		buffer := make([]byte, diagBufferSize)
		v4, err := dumpListeners(fd, unix.AF_INET, buffer)
		if err != nil {
			return nil, err
		}
		v6, err := dumpListeners(fd, unix.AF_INET6, buffer)
		return append(v4, v6...), err
	})
	if errors.Is(err, errProcessGone) {
		return nil, nil
	}
	return sockets, err
}

var errProcessGone = errors.New("the container's process has exited")

// inNetworkOf calls f in the network namespace of a process. It waits for f even if ctx ends.
func inNetworkOf[T any](ctx context.Context, pid int, f func() (T, error)) (T, error) {
	var none T
	if pid == 0 {
		return none, errors.New("the container's process is unknown")
	}
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	if errors.Is(err, os.ErrNotExist) {
		return none, errProcessGone
	}
	if err != nil {
		return none, err
	}
	defer namespace.Close()
	return onNewThread(context.WithoutCancel(ctx), func() (T, error) {
		if err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err != nil {
			return none, os.NewSyscallError("setns", err)
		}
		return f()
	})
}

// dumpListeners requests the listening TCP sockets of one address family from a netlink socket.
func dumpListeners(fd int, family byte, buffer []byte) ([]listener, error) {
	request := make([]byte, unix.SizeofNlMsghdr+diagRequestSize)
	binary.NativeEndian.PutUint32(request, unix.SizeofNlMsghdr+diagRequestSize)
	binary.NativeEndian.PutUint16(request[4:], unix.SOCK_DIAG_BY_FAMILY)
	binary.NativeEndian.PutUint16(request[6:], unix.NLM_F_REQUEST|unix.NLM_F_DUMP)
	body := request[unix.SizeofNlMsghdr:]
	body[0], body[1] = family, unix.IPPROTO_TCP
	binary.NativeEndian.PutUint32(body[4:], 1<<diagListening)
	if _, err := unix.Write(fd, request); err != nil {
		return nil, os.NewSyscallError("write", err)
	}
	var all []listener
	for {
		n, err := unix.Read(fd, buffer)
		if err != nil {
			return nil, os.NewSyscallError("read", err)
		}
		messages, err := syscall.ParseNetlinkMessage(buffer[:n])
		if err != nil {
			return nil, fmt.Errorf("parse the kernel's list of sockets: %w", err)
		}
		for _, m := range messages {
			switch {
			case m.Header.Type == unix.NLMSG_DONE, m.Header.Type == unix.NLMSG_ERROR:
				if len(m.Data) >= 4 && binary.NativeEndian.Uint32(m.Data) != 0 { // a negative errno
					return nil, os.NewSyscallError("sock_diag", syscall.Errno(-binary.NativeEndian.Uint32(m.Data)))
				}
				return all, nil
			case len(m.Data) >= diagMessageSize:
				all = append(all, parseListener(m.Data))
			}
		}
	}
}

// parseListener decodes a struct inet_diag_msg and its attributes.
func parseListener(data []byte) listener {
	address := netip.AddrFrom4([4]byte(data[8:]))
	if data[0] == unix.AF_INET6 {
		address = netip.AddrFrom16([16]byte(data[8:])).Unmap()
	}
	l := listener{address: netip.AddrPortFrom(address, binary.BigEndian.Uint16(data[4:]))}
	for rest := data[diagMessageSize:]; len(rest) > unix.SizeofRtAttr; {
		if binary.NativeEndian.Uint16(rest[2:]) == diagIPv6Only {
			l.ipv6Only = rest[unix.SizeofRtAttr] != 0
		}
		size := max(int(binary.NativeEndian.Uint16(rest)), unix.SizeofRtAttr)
		rest = rest[min((size+unix.RTA_ALIGNTO-1)&^(unix.RTA_ALIGNTO-1), len(rest)):]
	}
	return l
}
