package host

import (
	"encoding/binary"
	"encoding/hex"
	"io/fs"
	"net/netip"
	"slices"
	"strings"
)

// resolvers returns the name servers of the host, including the upstream servers of
// systemd-resolved. The file system is the host's root. Unreadable files are skipped.
func resolvers(root fs.FS) []netip.Addr {
	var out []netip.Addr
	for _, fields := range readFields(root, "etc/resolv.conf", "run/systemd/resolve/resolv.conf") {
		if len(fields) < 2 || fields[0] != "nameserver" {
			continue
		}
		if address, err := netip.ParseAddr(fields[1]); err == nil {
			out = append(out, address.Unmap())
		}
	}
	return out
}

// tcpPeers returns the remote addresses of the host's established TCP connections. Unlike the variable
// SSH_CLIENT, this finds the operator's SSH client from a daemon and under sudo. The format is
// described in the kernel's proc_net_tcp.rst.
func tcpPeers(root fs.FS) []netip.Addr {
	const remoteColumn, stateColumn, established = 2, 3, "01"
	var out []netip.Addr
	for _, fields := range readFields(root, "proc/thread-self/net/tcp", "proc/thread-self/net/tcp6") {
		if len(fields) <= stateColumn || fields[stateColumn] != established {
			continue
		}
		text, _, _ := strings.Cut(fields[remoteColumn], ":")
		raw, err := hex.DecodeString(text)
		if err != nil || len(raw)%4 != 0 {
			continue
		}
		for word := range slices.Chunk(raw, 4) { // the kernel prints each word as a number in host byte order
			binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
		}
		if address, ok := netip.AddrFromSlice(raw); ok {
			out = append(out, address.Unmap())
		}
	}
	return out
}

// readFields returns the words of each line of the files that can be read.
func readFields(root fs.FS, files ...string) [][]string {
	var out [][]string
	for _, file := range files {
		data, err := fs.ReadFile(root, file)
		if err != nil {
			continue
		}
		for line := range strings.Lines(string(data)) {
			out = append(out, strings.Fields(line))
		}
	}
	return out
}
