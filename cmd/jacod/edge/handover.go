package edge

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/cmd/jacod/host"
	"github.com/jaco-sh/jaco/mesh"
	"github.com/jaco-sh/jaco/mesh/dns"
	"github.com/jaco-sh/jaco/mesh/wireguard"
)

const (
	// inheritEnv is the environment variable that lists the descriptors that the edge leaves open
	// when it execs another version. The value has one "NAME=DESCRIPTOR" entry for the lock, for
	// each ingress port and for each DNS socket. The format must not change, because all versions
	// that support upgrades by commit read it.
	inheritEnv = "JACOD_EDGE_OPEN"
	// lockName is the name in inheritEnv of the lock on the edge's directory. If the lock were
	// released during the exec, jacod could start a second edge, which would take the lock.
	lockName = "lock"
	// The name of a DNS socket in inheritEnv is one of these prefixes and the listener's address.
	dnsUDPPrefix = "dns-udp:"
	dnsTCPPrefix = "dns-tcp:"
	// tunnelTimeout limits awaitTunnels, so that a broken mesh does not block the routes to this node's replicas.
	tunnelTimeout = 5 * time.Second
)

// replaced reports whether ctx was canceled in order to exec another version.
func replaced(ctx context.Context) bool { return errors.Is(context.Cause(ctx), host.ErrReplace) }

// inheritMu serializes updates of inheritEnv.
var inheritMu sync.Mutex

// leaveOpen passes file to the next version under the given name.
func leaveOpen(name string, file *os.File, logger *slog.Logger) {
	inheritMu.Lock()
	defer inheritMu.Unlock()
	descriptor, err := unix.Dup(int(file.Fd())) // the duplicate does not have close-on-exec set
	if err == nil {
		err = os.Setenv(inheritEnv, fmt.Sprintf("%s %s=%d", os.Getenv(inheritEnv), name, descriptor))
	}
	if err != nil {
		logger.Warn("cannot pass an open file to the next version", "name", name, "error", err)
	}
}

// inheritedFiles returns the files that the previous version left open, by name.
func inheritedFiles() map[string]*os.File {
	files := map[string]*os.File{}
	for entry := range strings.FieldsSeq(os.Getenv(inheritEnv)) {
		name, value, _ := strings.Cut(entry, "=")
		if descriptor, err := strconv.Atoi(value); err == nil {
			syscall.CloseOnExec(descriptor)
			files[name] = os.NewFile(uintptr(descriptor), name)
		}
	}
	_ = os.Unsetenv(inheritEnv) // fails only for an invalid name
	return files
}

// dnsHandover returns DNS options that take over the inherited DNS sockets, and that pass the
// sockets on if ctx is canceled in order to exec another version.
func dnsHandover(ctx context.Context, files map[string]*os.File, logger *slog.Logger) dns.Options {
	inherited := map[netip.Addr]dns.Sockets{}
	for name := range files {
		_, text, _ := strings.Cut(name, ":")
		if address, err := netip.ParseAddr(text); err == nil {
			inherited[address] = dns.Sockets{UDP: files[dnsUDPPrefix+text], TCP: files[dnsTCPPrefix+text]}
		}
	}
	return dns.Options{Inherited: inherited, Leave: func(address netip.Addr, sockets dns.Sockets) {
		if errors.Is(context.Cause(ctx), host.ErrReplace) {
			leaveOpen(dnsUDPPrefix+address.String(), sockets.UDP, logger)
			leaveOpen(dnsTCPPrefix+address.String(), sockets.TCP, logger)
		}
	}}
}

// portsOf picks the ingress's listening sockets out of the inherited files, and returns them by
// port.
func portsOf(files map[string]*os.File) map[uint16]*os.File {
	ports := map[uint16]*os.File{}
	for name, file := range files {
		if port, err := strconv.ParseUint(name, 10, 16); err == nil {
			ports[uint16(port)] = file
		}
	}
	return ports
}

// awaitTunnels waits until the mesh has set up WireGuard. The exec of a new version deletes a userspace interface, and
// without the interface every request for a replica on another node fails. New connections queue in the inherited
// sockets until the ingress starts.
func awaitTunnels(ctx context.Context, m *mesh.Mesh) {
	ctx, cancel := context.WithTimeout(ctx, tunnelTimeout)
	defer cancel()
	for {
		changed := m.Changed()
		report := m.Report()
		isSetUp := report.Firewall.Ready && report.Problem == ""
		if isSetUp || report.Mode == string(wireguard.Kernel) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}
