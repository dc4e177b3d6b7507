package transfer

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// TestMappedWrites writes to a memory-mapped file, as databases do. The kernel updates the file's
// timestamps on the first write to a page, and again only after the page has been flushed.
func TestMappedWrites(t *testing.T) {
	from := t.TempDir()
	to, err := os.MkdirTemp("/dev/shm", "copy") // Pull flushes this file system, so it must differ from the source's
	must(t, err)
	defer os.RemoveAll(to)
	name := filepath.Join(from, "mapped")
	must(t, os.WriteFile(name, make([]byte, 3*blockSize), 0o600))
	file, err := os.OpenFile(name, os.O_RDWR, 0)
	must(t, err)
	defer file.Close()
	memory, err := unix.Mmap(int(file.Fd()), 0, 3*blockSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	defer func() { must(t, unix.Munmap(memory)) }()
	memory[blockSize] = 1
	for { // wait until the file is old enough for the pass to remember it
		var s syscall.Stat_t
		must(t, syscall.Stat(name, &s))
		old := time.Since(time.Unix(s.Ctim.Unix()))
		if old > 2*time.Duration(timestampMargin) {
			break
		}
		<-time.After(2*time.Duration(timestampMargin) - old)
	}
	var known Memory
	pass(t, from, to, false, &known)
	same(t, from, to)
	memory[blockSize] = 2
	pass(t, from, to, true, &known)
	same(t, from, to)
}

// TestRecentFilesAreNotSkipped checks that a file modified just before a pass is not remembered,
// because a later write might not change its timestamp.
func TestRecentFilesAreNotSkipped(t *testing.T) {
	began := time.Now().UnixNano()
	p := &puller{began: began, files: map[string]*jacov1.CopyEntry{}}
	p.remember(&jacov1.CopyEntry{Path: []byte("old"), Changed: began - 2*timestampMargin})
	p.remember(&jacov1.CopyEntry{Path: []byte("recent"), Changed: began - timestampMargin/2})
	if len(p.files) != 1 || p.files["old"] == nil {
		t.Errorf("remembered: %v", p.files)
	}
}
