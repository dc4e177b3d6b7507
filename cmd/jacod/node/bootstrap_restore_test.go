//go:build !race

// These tests run kopia, whose key derivation takes ten times as long under the race detector.
// They run with it only in the short form, whose build tag "testing" turns that derivation off.

package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/archive"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/node/backupstore"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestRestore backs up a cluster's state and stops the node. It then restores the cluster on two
// new machines with the same node name, one after the other.
func TestRestore(t *testing.T) {
	n, target, anchor := backedUp(t, "prod", "staging")
	first := n.waitLeader(t)
	if _, err := n.client.Restore(t.Context(), &rpc.RestoreRequest{Target: target}); err == nil || !strings.Contains(err.Error(), "belongs to cluster "+first.Cluster.ID) {
		t.Errorf("on a node of a cluster: %v", err)
	}
	n.stop(t)
	for range 2 {
		next := newTestNode(t)
		// Simulate the leftovers of an attempt that crashed.
		check(t, os.MkdirAll(filepath.Join(next.config.DataDir, datadir.RaftDirectory), 0o700))
		check(t, os.WriteFile(filepath.Join(next.config.DataDir, datadir.UnfinishedFile), nil, 0o600))
		next.start(t)
		found, err := next.client.Restore(t.Context(), &rpc.RestoreRequest{Target: target})
		check(t, err)
		said := strings.Join(found.Lines, "\n")
		for _, want := range []string{"Found a backup of cluster test (" + first.Cluster.ID + "), made by node n1 at", "accepted commit is " + first.Sync.Accepted[:12], "Permanently cut off: the previous n1", "The repository was on node n1"} {
			if !strings.Contains(said, want) {
				t.Errorf("the output does not contain %q:\n%s", want, said)
			}
		}
		if _, err := os.Stat(filepath.Join(next.config.DataDir, "member.json")); err == nil {
			t.Error("the node is in a cluster before the restore was confirmed")
		}
		done, err := next.client.Restore(t.Context(), &rpc.RestoreRequest{Target: target, Confirmed: true, Backup: found.Backup})
		if err != nil {
			t.Fatalf("%v\n%s", err, next.log)
		}
		if !strings.Contains(done.Lines[0], "recovery epoch 1") {
			t.Errorf("unexpected text %q", done.Lines)
		}
		next.isRestored(t, first, anchor)
		next.stop(t)
		next.start(t)
		next.isRestored(t, first, anchor)
		next.stop(t)
	}
}

// isRestored checks that this node runs the restored cluster.
func (n *testNode) isRestored(t *testing.T, before *status.Status, anchor string) {
	t.Helper()
	n.waitLeader(t)
	var now *status.Status
	_, port, _ := strings.Cut(n.config.Listen, ":")
	n.eventually(t, "its own address in the member table", func() bool { // after the log is replayed
		var err error
		now, err = n.client.Status(t.Context())
		return err == nil && len(now.Nodes) == 1 && strings.HasSuffix(now.Nodes[0].Address, ":"+port)
	})
	if now.Cluster.ID != before.Cluster.ID || now.Sync.Anchor != anchor || now.Sync.Accepted != before.Sync.Accepted {
		t.Errorf("status is %+v %+v, want %+v %+v", now.Cluster, now.Sync, before.Cluster, before.Sync)
	}
	if len(now.Deployments) != 2 || len(now.Deployments[0].Services) != 1 || len(now.Deployments[1].Services) != 1 {
		t.Errorf("want shop in both environments, got %+v", now.Deployments)
	}
	recipient, err := n.client.Recipient(t.Context(), "cluster")
	check(t, err)
	if recipient == "" {
		t.Error("the cluster has no recipient")
	}
	n.verify(t, anchor)
	if _, err := os.Stat(filepath.Join(stateDirectory(n.config.DataDir), "restore")); err == nil {
		t.Error("the copy of the state is left")
	}
}

// TestRestoreRefuses checks that a failed restore names the remedy and leaves no files on the node.
func TestRestoreRefuses(t *testing.T) {
	n, target, _ := backedUp(t)
	n.stop(t)
	text := string(target)
	folder := strings.TrimPrefix(strings.Split(text, "\n")[0], "path: ")
	password := strings.TrimSpace(strings.Split(text, "password: ")[1])
	for name, c := range map[string]struct {
		node   string
		change func(request *rpc.RestoreRequest)
		spoil  func(directory string)
		want   string
	}{
		"another node":     {node: "n9", want: "found no backup of node n9, only of n1: set name in jacod.yaml"},
		"a wrong password": {change: func(r *rpc.RestoreRequest) { r.Target = []byte("path: " + folder + "\npassword: wrong") }, want: "has printed to previous_passwords in the target file"},
		"no target":        {change: func(r *rpc.RestoreRequest) { r.Target = nil }, want: "must have exactly one of path, s3 and sftp"},
		"another place":    {change: func(r *rpc.RestoreRequest) { r.Target = []byte("path: " + t.TempDir() + "\npassword: x") }, want: "use the target named by backup.cluster in cluster.yaml"},
		"another cluster":  {change: func(r *rpc.RestoreRequest) { r.Cluster = "c0ffee" }, want: "found no backup of the cluster state: "},
		"too early":        {change: func(r *rpc.RestoreRequest) { r.Before = time.Unix(0, 0) }, want: "found no backup of node n1 at or before that time"},
		"damaged":          {spoil: func(d string) { flip(t, filepath.Join(d, "trust/trust.json")) }, want: "--before 20"},
	} {
		t.Run(name, func(t *testing.T) {
			fresh := newTestNode(t)
			if c.node != "" {
				fresh.config.Name = c.node
			}
			request := &rpc.RestoreRequest{Target: target, Confirmed: true}
			if c.change != nil {
				c.change(request)
			}
			if c.spoil != nil {
				found, err := backupstore.StateRepositories(&desired.BackupTarget{Path: folder, Password: password})
				check(t, err)
				request.Target = tamperedBackup(t, found.Own[0], c.spoil)
			}
			fresh.start(t)
			if _, err := fresh.client.Restore(t.Context(), request); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v, want %q", err, c.want)
			}
			if _, err := os.Stat(filepath.Join(fresh.config.DataDir, "identity")); err == nil {
				t.Error("the failed operation left a member's files behind")
			}
			fresh.stop(t)
		})
	}
}

// TestRestoreChecksState checks that readState refuses damaged copies, and copies from a newer
// jacod.
func TestRestoreChecksState(t *testing.T) {
	m, stop := openStores(t, filepath.Join(unpackData(t), "data"))
	defer stop()
	check(t, leaveOldFormat(t.Context(), m.raftLog))
	for name, c := range map[string]struct {
		spoil func(directory string)
		want  string // "" for no error
	}{
		"whole":         {spoil: func(string) {}},
		"damaged":       {spoil: func(d string) { flip(t, filepath.Join(d, stateFile)) }, want: "is damaged"},
		"damaged trust": {spoil: func(d string) { flip(t, filepath.Join(d, "trust/trust.json")) }, want: "is damaged"},
		"half of it":    {spoil: func(d string) { check(t, os.Remove(filepath.Join(d, stateFile))) }, want: "is damaged"},
		"a newer log": {spoil: func(d string) {
			about, err := datadir.LoadNote[savedState](d, aboutFile)
			check(t, err)
			about.Format, about.Jacod = cluster.FormatNewest+1, "v9"
			check(t, datadir.SaveNote(d, aboutFile, about))
		}, want: "install jacod v9 or newer"},
		"a newer backup": {spoil: func(d string) { check(t, os.WriteFile(filepath.Join(d, aboutFile), []byte(`{"version":99}`), 0o600)) }, want: "written by a newer jacod"},
	} {
		t.Run(name, func(t *testing.T) {
			directory := t.TempDir()
			rig.Must[int](t)(m.writeState(t.Context(), directory))
			c.spoil(directory)
			if _, err := readState(directory, compatTime); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v, want %q", err, c.want)
			}
		})
	}
}

// tamperedBackup saves a modified copy of the backup in a new repository, and returns its target.
func tamperedBackup(t *testing.T, from archive.Place, change func(string)) []byte {
	t.Helper()
	client := archive.New("/proc/self/exe", t.TempDir(), archive.Config{})
	all, err := client.Snapshots(t.Context(), from, archive.Source{Deployment: cluster.StateBackup})
	check(t, err)
	copied, to := t.TempDir(), archive.Place{Path: filepath.Join(t.TempDir(), "repository"), Password: "other"}
	check(t, client.RestoreFiles(t.Context(), from, all[0].ID, copied))
	change(copied)
	_, err = client.Save(t.Context(), to, all[0].Source, archive.Input{Directory: copied})
	check(t, err)
	return []byte("path: " + to.Path + "\npassword: other\n")
}

// flip changes a byte in the middle of a file.
func flip(t *testing.T, path string) {
	t.Helper()
	data, err := os.ReadFile(path)
	check(t, err)
	data[len(data)/2] ^= 1
	check(t, os.WriteFile(path, data, 0o600))
}

// backedUp starts a cluster and waits for a verified backup of its state. It returns the target in
// the form that an operator would keep. A deployment runs in each of the environments.
func backedUp(t *testing.T, environments ...string) (n *testNode, target []byte, anchor string) {
	t.Helper()
	return backedUpAfter(t, func(*testNode) {}, environments...)
}

// A backup of the cluster state has no checkpoints, so its join tokens do not work after a restore.
func TestRestoreInvalidatesJoinTokens(t *testing.T) {
	var old rpc.Token
	n, target, _ := backedUpAfter(t, func(n *testNode) {
		n.eventually(t, "the newest log format", func() bool { return n.daemon.member.Load().state.Read().Format() == cluster.FormatNewest })
		old = n.issueJoinToken(t, time.Hour)
	})
	n.stop(t)
	restored := newTestNode(t)
	restored.start(t)
	_, err := restored.client.Restore(t.Context(), &rpc.RestoreRequest{Target: target, Confirmed: true})
	check(t, err)
	restored.waitLeader(t)
	refused, err := restored.tryJoin(t, "n2", old)
	if err == nil || !strings.Contains(err.Error(), "create a new token") {
		t.Errorf("joining with a token from the backup: %v", err)
	}
	joined := rig.Must[*testNode](t)(restored.tryJoin(t, "n2", restored.issueJoinToken(t, time.Hour)))
	for _, n := range []*testNode{refused, joined, restored} {
		n.stop(t)
	}
}

// An earlier backup may have a token that was revoked later.
func TestRestoreOfEarlierBackupRevokesTokens(t *testing.T) {
	n, target, _ := backedUpAfter(t, func(n *testNode) {
		rig.Must[*rpc.IssuedToken](t)(n.client.IssueToken(t.Context(), cluster.TokenRead, time.Hour))
	})
	n.stop(t)
	for want, before := range map[cluster.TokenState]time.Time{
		cluster.TokenActive:  {},
		cluster.TokenRevoked: time.Now(),
	} {
		restored := newTestNode(t)
		restored.start(t)
		_, err := restored.client.Restore(t.Context(), &rpc.RestoreRequest{Target: target, Before: before, Confirmed: true})
		check(t, err)
		tokens := restored.daemon.member.Load().state.Read().Tokens()
		if len(tokens) != 1 || tokens[0].State(time.Now()) != want {
			t.Errorf("before %s: got %+v, want one token in state %s", before, tokens, want)
		}
		restored.stop(t)
	}
}

// backedUpAfter is like backedUp, but calls prepare before the backup is made.
func backedUpAfter(t *testing.T, prepare func(*testNode), environments ...string) (n *testNode, target []byte, anchor string) {
	t.Helper()
	n = newTestNode(t)
	n.retention = cluster.Retention{Claims: 1, Bytes: 1 << 20}
	n.start(t)
	git := rig.StartGit(t)
	alice := rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), "alice", "ed25519"))
	result, err := n.client.Init(t.Context(), &rpc.InitRequest{ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte(alice.Public)}}, Environments: environments})
	check(t, err)
	n.waitLeader(t)
	prepare(n)
	repo := rig.Must[*rig.Repo](t)(git.Clone(t.Context(), result.Repo, ""))
	n.retireAnchor(t, repo, alice, result.Anchor)
	folder := filepath.Join(t.TempDir(), "backups")
	files := map[string]string{
		"cluster.yaml": "backup:\n  targets: {main: {local: true, path: " + folder + "}}\n  cluster: {schedule: \"0 * * * *\"}\n",
	}
	for _, name := range environments {
		files["deployments/shop/env/"+name+"/compose.yaml"] = "services: {web: {image: 'web:1'}}\n"
	}
	rig.Must[string](t)(repo.CommitFiles(t.Context(), files, rig.CommitOptions{Message: "Back up", Key: alice}))
	check(t, repo.Push(t.Context()))
	n.eventually(t, "a backup that was proved", func() bool {
		st, err := n.client.Status(t.Context())
		if err != nil || len(st.Backups) != 1 {
			return false
		}
		b := st.Backups[0]
		if b.State == status.BackupFailed || b.State == status.BackupUnproved {
			t.Fatalf("%+v\n%s", b, n.log)
		}
		return b.ProvedAt != nil && b.Deployment+"/"+b.Volume == "cluster/n1"
	})
	if left, err := os.ReadDir(stateDirectory(n.config.DataDir)); err != nil && !os.IsNotExist(err) || len(left) > 0 {
		t.Errorf("a copy of the state is left: %v, %v", left, err)
	}
	keys, err := n.client.BackupKeys(t.Context())
	check(t, err)
	return n, []byte("path: " + folder + "\npassword: " + keys[0].Password + "\n"), result.Anchor
}

// retireAnchor pushes commits until only an evidence segment has the anchor commit, so that a bundle
// cannot be verified without that segment.
func (n *testNode) retireAnchor(t *testing.T, repo *rig.Repo, key *rig.Key, anchor string) {
	t.Helper()
	m := n.daemon.member.Load()
	for _, text := range []string{"one", "two", "three"} {
		head := rig.Must[string](t)(repo.CommitFiles(t.Context(), map[string]string{"README.md": text}, rig.CommitOptions{Message: text, Key: key}))
		check(t, repo.Push(t.Context()))
		n.eventually(t, "commit "+text, func() bool { return m.verifier.View().Commit.String() == head })
	}
	id := rig.Must[signing.Hash](t)(signing.ParseHash(anchor))
	n.eventually(t, "the deletion of the anchor commit", func() bool { return !rig.Must[bool](t)(m.objects.Has(id)) })
}
