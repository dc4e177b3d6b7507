package docker

import (
	"errors"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/agent/engine"
)

func TestWriteCheckOnRealFileSystems(t *testing.T) {
	var c writeChecker
	dir := t.TempDir()
	if fault := c.fault(t.Context(), dir, createUnnamedFile); fault != "" {
		t.Errorf("a working disk %s", fault)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the check left %v behind: %v", left, err)
	}
	if err := unix.Mount("tmpfs", dir, "tmpfs", unix.MS_RDONLY, ""); err != nil {
		t.Skipf("cannot mount a read-only file system: %v", err)
	}
	defer unix.Unmount(dir, 0)
	if fault := c.fault(t.Context(), dir, createUnnamedFile); fault != "is read-only" {
		t.Errorf("the fault of a read-only disk is %q", fault)
	}
}

func TestWriteCheckOnHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c writeChecker
		var writes atomic.Int32
		thawed := make(chan struct{})
		create := func(string) error { writes.Add(1); <-thawed; return nil }
		for range 3 {
			if fault := c.fault(t.Context(), "/disk", create); fault != "does not respond" || writes.Load() != 1 {
				t.Errorf("the fault is %q after %d writes", fault, writes.Load())
			}
		}
		close(thawed)
		if fault := c.fault(t.Context(), "/disk", create); fault != "" {
			t.Errorf("the disk still %s", fault)
		}
	})
}

func TestQuotaCountsAsFull(t *testing.T) {
	for _, errno := range []error{unix.ENOSPC, unix.EDQUOT} {
		var c writeChecker
		if fault := c.fault(t.Context(), "/disk", func(string) error { return errno }); fault != engine.DiskFull {
			t.Errorf("the fault after %q is %q", errno, fault)
		}
		if err := translate(errors.New("mkdir /var/lib/docker/volumes/data: " + errno.Error())); !errors.Is(err, engine.ErrNoSpace) {
			t.Errorf("%q is not ErrNoSpace", err)
		}
	}
}
