//go:build !race

package node

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jacod/node/backupstore"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestRestoreAfterRotation restores a cluster from the backup before a rotation of its secret.
func TestRestoreAfterRotation(t *testing.T) {
	f, folder := newSignedFleet(t, ""), filepath.Join(t.TempDir(), "backups")
	foreign := encrypt(t, rig.Must[string](t)(f.node.client.Recipient(t.Context(), "shop")), "for another recipient")
	f.commit("root", files{"cluster.yaml": fmt.Sprintf(
		"backup:\n  targets: {broken: {path: /unused, password: %q}, main: {local: true, path: %s}}\n  cluster: {to: main, schedule: \"0 0 29 2 *\"}\n", foreign, folder)})
	f.push()
	// backedUpWith waits for a backup with the current password, and returns that password and its repository.
	backedUpWith := func() (password, repository string) {
		keys := rig.Must[[]rpc.BackupKey](t)(f.node.client.BackupKeys(t.Context()))
		if len(keys) != 2 || keys[0].Target != "main" || !strings.Contains(keys[1].Problem, "backup.targets.broken.password") {
			t.Fatalf("keys = %v, want the password of main and a problem for broken", keys)
		}
		passwords := rig.Must[[]string](t)(new(backupstore.TargetKeys).RepositoryPasswords([]string{keys[0].Password}, cluster.StateBackup))
		repository = cluster.BackupFolder(cluster.StateBackup, passwords[0])
		f.node.eventually(t, "a backup in "+repository, func() bool {
			b, _ := f.member().state.Read().Backup(cluster.StateBackup, "n1")
			return b.Folder == repository && b.Problem == ""
		})
		return keys[0].Password, repository
	}
	old, _ := backedUpWith()
	f.commit("root", files{"trust.yaml": "version: 2\ncluster_keys: {secret: 2}\n" + f.header})
	f.push()
	f.node.eventually(t, "the new secret", func() bool { return f.member().state.Read().Meta().Keys.Secret.Generation == 2 })
	newest, repository := backedUpWith()
	if kept := rig.Must[*status.Status](t)(f.node.client.Status(t.Context())).Backups[0].Kept; len(kept) > 2 {
		t.Errorf("backups = %v, want one for each secret", kept)
	}
	f.node.stop(t)

	f.node = newTestNode(t)
	f.node.start(t)
	restore := func(passwords string, confirmed bool) (string, error) {
		result, err := f.node.client.Restore(t.Context(), &rpc.RestoreRequest{Target: []byte("path: " + folder + "\n" + passwords), Confirmed: confirmed})
		if err != nil {
			return "", err
		}
		return strings.Join(result.Lines, "\n"), nil
	}
	if out, err := restore("password: "+old, false); err != nil || !strings.Contains(out, repository) || !strings.Contains(out, "previous_passwords") {
		t.Errorf("with the old password, want a warning about %s: %s, %v", repository, out, err)
	}
	if out, err := restore("password: "+newest, false); err != nil || strings.Contains(out, "Warning") {
		t.Errorf("with the newest password, want no warning: %s, %v", out, err)
	}
	check(t, os.RemoveAll(filepath.Join(folder, repository)))
	if _, err := restore("password: "+newest, false); err == nil || !strings.Contains(err.Error(), "previous_passwords") {
		t.Errorf("without the newest backup: %v, want advice about previous_passwords", err)
	}
	const spaced = "a password with spaces"
	rig.Must[string](t)(restore(fmt.Sprintf("password: %s\nprevious_passwords: [%s, %s]", newest, old, spaced), true))
	f.node.waitLeader(t)
	f.sync()
	f.node.eventually(t, "another new secret", func() bool { return f.member().state.Read().Meta().Keys.Secret.Generation == 2 })
	kept := rig.Must[[]rpc.BackupKey](t)(f.node.client.BackupKeys(t.Context()))[0].Previous
	for i, password := range []string{newest, old, spaced} {
		if !slices.Contains(kept, password) {
			t.Errorf("the restored cluster lacks password %d of the target file", i)
		}
	}
	if f.member().roster.saved.Load().Recovery.Passwords != nil {
		t.Error("the membership file still holds the passwords")
	}
}
