package datadir

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/jaco-sh/jaco/cluster/diskstore"
)

func TestReserveSize(t *testing.T) {
	for disk, want := range map[string]int64{"16m": 1 << 20, "2g": 64 << 20} {
		dir := t.TempDir()
		check(t, syscall.Mount("tmpfs", dir, "tmpfs", 0, "size="+disk))
		t.Cleanup(func() { check(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
		_, err := Reserve{Directory: dir}.Fill()
		check(t, err)
		var stat syscall.Stat_t
		check(t, syscall.Stat(filepath.Join(dir, ReserveFile), &stat))
		if allocated := stat.Blocks * 512; allocated != want {
			t.Errorf("the reserve on a disk of %s has %d bytes, want %d", disk, allocated, want)
		}
	}
}

func TestEmptyMembershipNamesRemedy(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, membershipFile)
	check(t, os.WriteFile(path, nil, 0o600))
	if _, err := LoadMembership(dir); err == nil || !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), diskstore.DamageAdvice) {
		t.Errorf("the error should name the file and the remedy: %v", err)
	}
}
