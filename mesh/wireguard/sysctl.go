package wireguard

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// JACO sets only two sysctls, both of the mesh interface. They are deleted together with the interface.

// forwardingFile returns the path of the sysctl that lets packets from peers be forwarded to
// bridges (conf/IFACE/forwarding in the kernel's ip-sysctl documentation). The engine enables
// forwarding from the bridges by setting ip_forward.
func forwardingFile(name string) string {
	return filepath.Join("/proc/sys/net/ipv4/conf", name, "forwarding")
}

// Forwards reports whether the kernel forwards the packets that arrive on an interface. It returns
// true if the setting cannot be read.
func Forwards(name string) bool {
	on, err := readSetting(forwardingFile(name))
	return on || err != nil
}

// noIPv6File returns the path of the sysctl that disables IPv6. It stops the kernel from adding a
// link-local address and sending router solicitations. The mesh is IPv4 only, and peers would not
// accept packets from such an address.
func noIPv6File(name string) string {
	return filepath.Join("/proc/sys/net/ipv6/conf", name, "disable_ipv6")
}

// readSetting reports whether a sysctl is enabled. A missing sysctl, as on a kernel without IPv6,
// counts as enabled because there is nothing to set.
func readSetting(file string) (bool, error) {
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("read sysctl: %w", err)
	}
	return strings.TrimSpace(string(data)) != "0", nil
}

func enableSetting(file string) error {
	if err := os.WriteFile(file, []byte("1"), 0o644); err != nil {
		return fmt.Errorf("write sysctl (is /proc/sys writable?): %w", err)
	}
	return nil
}
