package sim

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

const (
	// memoryDisk is Linux's shared memory tmpfs. worldsNeed is the free space that is enough for
	// all concurrent simulations.
	memoryDisk = "/dev/shm"
	worldsNeed = 256 << 20
)

// TestMain puts the nodes' files in memory, unless TMPDIR is set. Nodes sync every log entry, which
// on a disk would take longer than the rest of the simulation.
func TestMain(m *testing.M) {
	var disk unix.Statfs_t
	if err := unix.Statfs(memoryDisk, &disk); err == nil && os.Getenv("TMPDIR") == "" &&
		disk.Type == unix.TMPFS_MAGIC && disk.Bavail*uint64(disk.Bsize) >= worldsNeed { //nolint:gosec // the block size is positive
		os.Setenv("TMPDIR", memoryDisk)
	}
	os.Exit(m.Run())
}
