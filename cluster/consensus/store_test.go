package consensus

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// smallDisk returns a directory on a file system of the given size.
func smallDisk(t *testing.T, size string) string {
	t.Helper()
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size="+size); err != nil {
		t.Skipf("cannot mount a small tmpfs: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// fill uses up all free space in dir, and returns the file that occupies it.
func fill(t *testing.T, dir string) string {
	t.Helper()
	f, err := os.Create(filepath.Join(dir, "ballast"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for err == nil {
		_, err = f.Write(make([]byte, 4096))
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the disk did not fill up: %v", err)
	}
	return f.Name()
}

// A full disk blocks the log and is reported, but Run continues. Without the guard, raft would
// panic at the next election, when it cannot write its term.
func TestFullDisk(t *testing.T) {
	dir := smallDisk(t, "2m")
	r := newRig(t, 1)
	n := r.nodes[0]
	n.dir = dir
	n.open()
	if err := n.Bootstrap(); err != nil {
		t.Fatal(err)
	}
	n.run()
	r.leader()
	n.mustPropose("one")
	ballast := fill(t, dir)

	_, err := n.propose(strings.Repeat("x", 1<<20))
	if !errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), "free space on the file system of "+n.cfg.Dir) {
		t.Fatalf("propose on a full disk: %v", err)
	}
	// The node steps down and starts an election, which needs a disk write.
	ended, changed := n.leading.term()
	for ended != nil {
		receive(t, changed)
		ended, changed = n.leading.term()
	}
	if fault := n.Stats().Fault; !errors.Is(fault, syscall.ENOSPC) {
		t.Errorf("fault is %v", fault)
	}
	select {
	case err := <-n.ended:
		t.Fatalf("Run ended: %v", err)
	default:
	}

	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	r.leader()
	n.mustPropose("two")
	if got := n.state.messages(); got != "one two" {
		t.Errorf("applied %q", got)
	}
	// The small entry does not clear the fault, so wait for a successful probe.
	eventually(t, "the fault is cleared", func() bool { return n.Stats().Fault == nil })
}

// Run shuts down cleanly while the disk is full.
func TestStopOnFullDisk(t *testing.T) {
	dir := smallDisk(t, "2m")
	r := newRig(t, 1)
	n := r.nodes[0]
	n.dir = dir
	n.open()
	if err := n.Bootstrap(); err != nil {
		t.Fatal(err)
	}
	n.run()
	r.leader()
	n.mustPropose("one")
	ballast := fill(t, dir)
	if _, err := n.propose(strings.Repeat("x", 1<<20)); err == nil {
		t.Fatal("the write succeeded, want a disk error")
	}
	// Raft's goroutine is now blocked in the guard, or is about to be.
	if n.Stats().Fault == nil {
		t.Error("no fault is recorded")
	}
	if err := n.stop(); err != nil {
		t.Errorf("Run: %v", err)
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	n.open()
	n.run()
	r.leader()
	n.state.waitFor(t, "one")
}

func TestBootstrapOnFullDisk(t *testing.T) {
	dir := smallDisk(t, "16k")
	fill(t, dir)
	r := newRig(t, 1)
	n := r.nodes[0]
	n.dir = dir
	n.open()
	defer n.stream.Listener.Close()
	err := n.Bootstrap()
	if !errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), "free space") {
		t.Fatalf("bootstrap: %v", err)
	}
}
