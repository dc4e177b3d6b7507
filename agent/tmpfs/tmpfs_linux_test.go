package tmpfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/agent"
)

// newDirectory returns a Directory whose parent is not on a tmpfs.
func newDirectory(t *testing.T) *Directory {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("mounting needs root")
	}
	path := filepath.Join(disk(t), "secrets", "c0ffee.node-1")
	t.Cleanup(func() {
		if err := unix.Unmount(path, unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
			t.Error(err)
		}
	})
	return New(path)
}

// disk returns a directory that is not on a tmpfs. If the temporary directory is a tmpfs, as on
// Debian 13 and later, it mounts an overlay, which has a different file system type.
func disk(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if found, err := inMemory(dir); err != nil {
		t.Fatal(err)
	} else if !found {
		return dir
	}
	for _, name := range []string{"lower", "upper", "work", "merged"} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	merged := filepath.Join(dir, "merged")
	options := fmt.Sprintf("lowerdir=%[1]s/lower,upperdir=%[1]s/upper,workdir=%[1]s/work", dir)
	if err := unix.Mount("overlay", merged, "overlay", 0, options); err != nil {
		t.Fatalf("mount an overlay: %v", err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(merged, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return merged
}

func TestFiles(t *testing.T) {
	d := newDirectory(t)
	if held, err := d.Replicas(); err != nil || len(held) != 0 {
		t.Fatalf("at first: %v, %v", held, err)
	}
	if err := d.Remove("a"); err != nil {
		t.Fatal(err)
	}
	paths, err := d.Put("a", []agent.SecretFile{{Data: []byte("one"), UID: 1001, GID: 1002, Mode: 0o440}, {Data: []byte("two"), Mode: 0o444}})
	if err != nil {
		t.Fatal(err)
	}
	if found, err := inMemory(d.Path); err != nil || !found {
		t.Errorf("the files are not on a tmpfs: %v", err)
	}
	for path, mode := range map[string]fs.FileMode{
		filepath.Dir(d.Path): 0o700 | fs.ModeDir, d.Path: 0o700 | fs.ModeDir, filepath.Join(d.Path, "a"): 0o700 | fs.ModeDir, paths[0]: 0o440, paths[1]: 0o444,
	} {
		info, err := os.Stat(path)
		if err != nil || info.Mode() != mode {
			t.Errorf("%s: %v, %v", path, info, err)
		}
	}
	info, err := os.Stat(paths[0])
	if err != nil {
		t.Fatal(err)
	}
	if owner, ok := info.Sys().(*syscall.Stat_t); !ok || owner.Uid != 1001 || owner.Gid != 1002 {
		t.Errorf("owner %+v", info.Sys())
	}
	// Put again, as after a restart of the daemon.
	again := New(d.Path)
	paths, err = again.Put("a", []agent.SecretFile{{Data: []byte("three"), Mode: 0o444}})
	if err != nil || len(paths) != 1 {
		t.Fatal(paths, err)
	}
	if data, err := os.ReadFile(paths[0]); err != nil || string(data) != "three" {
		t.Errorf("%q, %v", data, err)
	}
	if _, err := again.Put("b", nil); err != nil {
		t.Fatal(err)
	}
	if held, err := again.Replicas(); err != nil || !slices.Equal(held, []string{"a", "b"}) {
		t.Errorf("%v, %v", held, err)
	}
	if err := again.Remove("a"); err != nil {
		t.Fatal(err)
	}
	if held, err := again.Replicas(); err != nil || !slices.Equal(held, []string{"b"}) {
		t.Errorf("%v, %v", held, err)
	}
}

// TestAfterAReboot checks that Put works when the directory is empty and no longer on a tmpfs.
func TestAfterAReboot(t *testing.T) {
	d := newDirectory(t)
	if _, err := d.Put("a", []agent.SecretFile{{Data: []byte("one"), Mode: 0o444}}); err != nil {
		t.Fatal(err)
	}
	if err := unix.Unmount(d.Path, unix.MNT_DETACH); err != nil {
		t.Fatal(err)
	}
	if held, err := d.Replicas(); err != nil || len(held) != 0 {
		t.Errorf("on the disk: %v, %v", held, err)
	}
	paths, err := d.Put("a", []agent.SecretFile{{Data: []byte("one"), Mode: 0o444}})
	if err != nil {
		t.Fatal(err)
	}
	if found, err := inMemory(d.Path); err != nil || !found {
		t.Errorf("the files are not on a tmpfs: %v", err)
	}
	if data, err := os.ReadFile(paths[0]); err != nil || string(data) != "one" {
		t.Errorf("%q, %v", data, err)
	}
}

func TestPutRefuses(t *testing.T) {
	d := newDirectory(t)
	for _, replica := range []string{"", ".", "..", "../a", "a/b", "/a"} {
		if _, err := d.Put(replica, nil); err == nil {
			t.Errorf("replica ID %q was accepted", replica)
		}
	}
	blocked := filepath.Join(t.TempDir(), "secrets")
	if err := os.WriteFile(blocked, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{blocked, filepath.Join(blocked, "below")} {
		if _, err := New(path).Put("a", nil); !errors.Is(err, ErrNoTmpfs) {
			t.Errorf("a path that is not a directory: %v", err)
		}
	}
}
