package checkout

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/desired"
)

var _ agent.MountedFiles = (*Directory)(nil)

// TestPut checks that the files match the repository, and are removed with their replica.
func TestPut(t *testing.T) {
	d := New(filepath.Join(t.TempDir(), "files"))
	uid := uint32(os.Getuid())
	mounts := []desired.Mount{
		{Files: []desired.File{{Data: "events {}\n", Mode: 0o644, UID: uid}}},
		{Files: []desired.File{{Path: "a.conf", Data: "a", Mode: 0o440, UID: uid}, {Path: "more/deep/run.sh", Data: "#!/bin/sh\n", Mode: 0o755, UID: uid}}},
	}
	for range 2 { // the second start finds the files of the first
		paths, err := d.Put("r1", mounts)
		if err != nil {
			t.Fatal(err)
		}
		for path, want := range map[string]string{
			paths[0]: "-rw-r--r-- events {}\n", paths[1]: "drwxr-xr-x", paths[1] + "/a.conf": "-r--r----- a",
			paths[1] + "/more/deep": "drwxr-xr-x", paths[1] + "/more/deep/run.sh": "-rwxr-xr-x #!/bin/sh\n",
		} {
			info, err := os.Stat(path)
			if err != nil {
				t.Fatal(err)
			}
			got := info.Mode().String()
			if !info.IsDir() {
				data, err := os.ReadFile(path)
				if err != nil {
					t.Fatal(err)
				}
				got += " " + string(data)
			}
			if got != want || info.Sys().(*syscall.Stat_t).Uid != uid {
				t.Errorf("%s is %q, want %q", path, got, want)
			}
		}
	}
	if info, err := os.Stat(filepath.Join(d.Path, "r1")); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the directory is accessible to users other than root: %v, %v", info, err)
	}
	if names, err := d.Replicas(); err != nil || len(names) != 1 || names[0] != "r1" {
		t.Errorf("replicas %v, %v", names, err)
	}
	if err := d.Remove("r1"); err != nil {
		t.Fatal(err)
	}
	if names, err := d.Replicas(); err != nil || len(names) != 0 {
		t.Errorf("replicas %v, %v", names, err)
	}
}

// TestPutStaysInside checks that no file path can escape the replica's directory, and that a failed
// Put leaves nothing behind.
func TestPutStaysInside(t *testing.T) {
	d := New(filepath.Join(t.TempDir(), "files"))
	for _, name := range []string{"../x", "a/../../../x", "../../x"} {
		if paths, err := d.Put("r1", []desired.Mount{{Files: []desired.File{{Path: name, Mode: 0o644}}}}); err == nil && !strings.HasPrefix(filepath.Join(paths[0], name), filepath.Join(d.Path, "r1")+"/") {
			t.Errorf("%s was written", name)
		}
	}
	for _, replica := range []string{"", ".", "..", "a/b", "../r1"} {
		if _, err := d.Put(replica, nil); err == nil {
			t.Errorf("%q was accepted as a replica ID", replica)
		}
	}
	clash := []desired.File{{Path: "a", Mode: 0o644}, {Path: "a/b", Mode: 0o644}}
	if _, err := d.Put("r2", []desired.Mount{{Files: clash}}); err == nil {
		t.Error("a file is a folder too")
	}
	if names, err := d.Replicas(); err != nil || len(names) > 1 {
		t.Errorf("replicas %v, %v", names, err)
	}
}

// BenchmarkPut writes 2,000 files with a total size of 16 MiB.
func BenchmarkPut(b *testing.B) {
	d := New(filepath.Join(b.TempDir(), "files"))
	var files []desired.File
	for i := range 2_000 {
		files = append(files, desired.File{Path: fmt.Sprintf("%d/%d", i/100, i), Data: strings.Repeat("x", 8<<10), Mode: 0o644})
	}
	for b.Loop() {
		if _, err := d.Put("r1", []desired.Mount{{Files: files}}); err != nil {
			b.Fatal(err)
		}
	}
}
