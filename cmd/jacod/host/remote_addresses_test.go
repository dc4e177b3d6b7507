package host

import (
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestRemoteConflicts checks that the pool check finds the hosts that no route names.
func TestRemoteConflicts(t *testing.T) {
	run := ownNamespace(t)
	root := t.TempDir()
	for file, text := range map[string]string{
		"etc/resolv.conf":                 "# nameserver 10.64.0.9\nnameserver 127.0.0.53\nnameserver 10.64.0.2\n",
		"run/systemd/resolve/resolv.conf": "nameserver 10.64.0.2\nnameserver 10.64.0.3\nnameserver 10.0.0.2\n",
	} {
		path := filepath.Join(root, file)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink("/proc", filepath.Join(root, "proc")); err != nil {
		t.Fatal(err)
	}
	run("ip link set lo up")
	run("ip addr add 10.64.7.7/32 dev lo")
	server, err := net.Listen("tcp", ":0") // dual stack, so the accepted connection is listed in tcp6
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	client, err := net.DialTCP("tcp4", &net.TCPAddr{IP: net.IPv4(10, 64, 7, 7)}, &net.TCPAddr{IP: net.IPv4(192, 168, 7, 2), Port: server.Addr().(*net.TCPAddr).Port})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	accepted, err := server.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	want := func(text string) {
		t.Helper()
		got, err := poolConflicts(os.DirFS(root), netip.MustParsePrefix("10.64.0.0/16"))
		if err != nil || strings.Join(got, ", ") != text {
			t.Errorf("%q, %v; want %q", got, err, text)
		}
	}
	want("a connection with 10.64.7.7, the resolver 10.64.0.2, the resolver 10.64.0.3")

	// On a node, connections within the reserved range belong to the mesh.
	run("ip route add unreachable 10.64.0.0/16 proto 74")
	want("the resolver 10.64.0.2, the resolver 10.64.0.3")
}
