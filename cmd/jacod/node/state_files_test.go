package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestStateBackupIsUntrusted reads copies of the cluster's state that jacod never writes.
func TestStateBackupIsUntrusted(t *testing.T) {
	m, stop := openStores(t, filepath.Join(unpackData(t), "data"))
	defer stop()
	check(t, leaveOldFormat(t.Context(), m.raftLog))
	for _, part := range []string{datadir.TrustDirectory, datadir.IdentityDirectory, datadir.AuditDirectory, stateFile, aboutFile} {
		directory, outside := t.TempDir(), filepath.Join(t.TempDir(), "outside")
		rig.Must[int](t)(m.writeState(t.Context(), directory))
		check(t, os.Rename(filepath.Join(directory, part), outside))
		check(t, os.Symlink(outside, filepath.Join(directory, part)))
		if _, err := readState(directory, compatTime); !errors.Is(err, errBadState) {
			t.Errorf("%s is a symbolic link: error %v, want errBadState", part, err)
		}
	}

	directory := t.TempDir()
	rig.Must[int](t)(m.writeState(t.Context(), directory))
	file := filepath.Join(directory, datadir.IdentityDirectory, "program")
	check(t, os.WriteFile(file, nil, 0o600))
	check(t, os.Chmod(file, fs.ModeSetuid|0o777))
	_, err := readState(directory, compatTime)
	check(t, err)
	info, err := os.Stat(file)
	check(t, err)
	if info.Mode() != 0o600 {
		t.Errorf("a restored file has mode %v", info.Mode())
	}
}
