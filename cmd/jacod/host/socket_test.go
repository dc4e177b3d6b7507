package host

import (
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

func TestSocket(t *testing.T) {
	mine, err := user.Current()
	check(t, err)
	group, err := user.LookupGroupId(mine.Gid)
	check(t, err)
	gid, err := strconv.Atoi(group.Gid)
	check(t, err)
	for _, name := range []string{group.Name, "no-such-group-here"} {
		path := filepath.Join(t.TempDir(), "run", "jaco.sock")
		listener, err := ListenSocket(t.Context(), path, name)
		check(t, err)
		info, err := os.Stat(path)
		check(t, err)
		if info.Mode().Perm() != 0o660 || info.Mode().Type() != fs.ModeSocket {
			t.Errorf("group %s: mode %v", name, info.Mode())
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); !ok || stat.Gid != uint32(gid) {
			t.Errorf("group %s: the socket is of group %d, want %d", name, stat.Gid, gid)
		}
		listener.Close()
	}
	path := filepath.Join(t.TempDir(), "edge.sock")
	listener, err := ListenSocket(t.Context(), path, "")
	check(t, err)
	defer listener.Close()
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("root-only socket: mode %v, %v", info.Mode(), err)
	}
}

func TestStaleSocket(t *testing.T) {
	path := filepath.Join(t.TempDir(), "jaco.sock")
	first, err := ListenSocket(t.Context(), path, "")
	check(t, err)
	if _, err := ListenSocket(t.Context(), path, ""); err == nil || !strings.Contains(err.Error(), "another jacod is listening") {
		t.Errorf("over a socket in use: %v", err)
	}
	unix, ok := first.(*net.UnixListener)
	if !ok {
		t.Fatalf("the listener is a %T", first)
	}
	unix.SetUnlinkOnClose(false) // leave the file behind, as kill -9 would
	unix.Close()
	second, err := ListenSocket(t.Context(), path, "")
	check(t, err)
	second.Close()
	check(t, os.WriteFile(path, []byte("precious"), 0o600))
	if _, err := ListenSocket(t.Context(), path, ""); err == nil || !strings.Contains(err.Error(), "is not a socket") {
		t.Errorf("over a file: %v", err)
	}
	if data, err := os.ReadFile(path); err != nil || string(data) != "precious" {
		t.Errorf("the file holds %q, %v", data, err)
	}
}
