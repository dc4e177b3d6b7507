//go:build !race

package backupstore

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/recovery"
)

// addRecoveryKey adds a new key to the settings.
func (f *archiveFixture) addRecoveryKey() age.Identity {
	key, err := age.GenerateX25519Identity()
	f.must(err)
	f.settings.RecoveryKeys = append(f.settings.RecoveryKeys, key.Recipient().String())
	return key
}

func (f *archiveFixture) writeRecoveryFiles(keysChanged bool) []cluster.BackupWarning {
	f.t.Helper()
	warnings, err := recoveryWriter{f.Store, f.target, keysChanged}.writeAll(f.t.Context())
	f.must(err)
	return warnings
}

// wantRecovered checks the passwords that a key obtains from the target in a directory.
func (f *archiveFixture) wantRecovered(directory string, key age.Identity, want ...string) {
	f.t.Helper()
	files, err := ReadRecoveryFiles(f.t.Context(), []byte("path: "+directory))
	f.must(err)
	var got []string
	name := recovery.FileName(f.Cluster)
	if file, err := recovery.Decrypt(name, files[name], []age.Identity{key}); err == nil {
		got = append([]string{file.Password}, file.PreviousPasswords...)
	}
	if !slices.Equal(got, want) {
		f.t.Errorf("the key obtains the passwords %q, want %q", got, want)
	}
}

func TestRecoveryFileFollowsKeysAndPasswords(t *testing.T) {
	f := newArchiveFixture(t)
	path := f.target.Path
	f.writeRecoveryFiles(true)
	f.wantEmpty(f.nas)

	alice := f.addRecoveryKey()
	bob := f.addRecoveryKey()
	f.saveFile(f.Store, cluster.DataName{Deployment: cluster.StateBackup, Volume: "n1"}, "state")
	f.wantRecovered(path, bob, "first")

	f.passwords = []string{"second", "", "first"}
	f.settings.RecoveryKeys = f.settings.RecoveryKeys[:1]
	f.cutOff = true // new keys are stored even during an election
	f.writeRecoveryFiles(true)
	f.wantRecovered(path, alice, "second", "first")
	f.wantRecovered(path, bob)

	f.passwords = []string{"first"} // as on a voter that has missed the change
	f.writeRecoveryFiles(false)
	f.wantRecovered(path, alice, "second", "first")

	f.Cluster = "c2"
	f.writeRecoveryFiles(true)
	f.wantRecovered(path, alice, "first")
	f.settings.RecoveryKeys = []string{}
	f.writeRecoveryFiles(true)
	f.wantRecovered(path, alice)
	f.Cluster = "c1"
	f.wantRecovered(path, alice, "second", "first")

	f.unmount()
	if _, err := (recoveryWriter{f.Store, f.target, true}).writeAll(t.Context()); !errors.Is(err, backup.ErrTargetUnavailable) {
		t.Errorf("with an unmounted target, the error is %v", err)
	}
	f.wantEmpty(f.nas)
}

func TestRecoveryFileInTargetsOfVolumes(t *testing.T) {
	f := newArchiveFixture(t)
	f.saveFile(f.Store, archivedVolume, "rows")
	volumes := *f.target
	unused := desired.BackupTarget{Name: "unused", Path: t.TempDir()}
	f.target = &desired.BackupTarget{Name: "state", Path: t.TempDir(), Local: true}
	f.settings.Targets = []desired.BackupTarget{volumes, *f.target, unused}
	f.settings.Cluster = &desired.VolumeBackup{Target: "state"}
	alice := f.addRecoveryKey()
	f.writeRecoveryFiles(true)
	f.wantRecovered(volumes.Path, alice, "first")
	f.wantEmpty(unused.Path)

	f.must(os.WriteFile(filepath.Join(volumes.Path, recovery.FileName(f.Cluster)+".f"), []byte("damaged"), 0o600))
	f.wantRecovered(volumes.Path, alice)
	f.writeRecoveryFiles(false)
	f.wantRecovered(volumes.Path, alice, "first")

	f.unmount()
	f.records[0].Node = "n2"
	if warnings := f.writeRecoveryFiles(false); len(warnings) > 0 {
		t.Errorf("for a directory of another node, the warnings are %v", warnings)
	}
	f.records[0].Node = f.Node
	saved := f.saveFile(f.Store, cluster.DataName{Deployment: cluster.StateBackup, Volume: "n1"}, "state")
	if len(saved.Warnings) != 1 || !strings.Contains(saved.Warnings[0].Message, "target nas") {
		t.Errorf("for an unmounted target, the warnings are %v", saved.Warnings)
	}
	f.wantEmpty(f.nas)
}
