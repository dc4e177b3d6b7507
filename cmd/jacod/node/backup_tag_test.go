package node

import (
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestBackupTags pushes backup tags to a daemon without an engine, and reads their status.
func TestBackupTags(t *testing.T) {
	n := newTestNode(t)
	n.start(t)
	git := rig.StartGit(t)
	alice := rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), "alice", "ed25519"))
	result, err := n.client.Init(t.Context(), &rpc.InitRequest{ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte(alice.Public)}}})
	check(t, err)
	n.waitLeader(t)
	repo := rig.Must[*rig.Repo](t)(git.Clone(t.Context(), result.Repo, ""))
	commit := rig.Must[string](t)(repo.CommitFiles(t.Context(), map[string]string{
		"cluster.yaml":                  "backup:\n  targets: {main: {local: true, path: " + t.TempDir() + "}}\n",
		"deployments/blog/compose.yaml": "services: {web: {image: 'web:1'}}\n",
		"deployments/shop/compose.yaml": "services: {db: {image: 'db:1', volumes: ['data:/data']}}\nvolumes: {data: {x-jaco-backup: {schedule: '0 3 * * *'}}}\n",
	}, rig.CommitOptions{Message: "Deploy", Key: alice}))
	check(t, repo.Push(t.Context()))
	n.eventually(t, "the commit", func() bool {
		st, err := n.client.Status(t.Context())
		return err == nil && len(st.Deployments) == 2
	})
	push := func(tag string, key *rig.Key) {
		rig.Must[string](t)(repo.Tag(t.Context(), tag, commit, rig.CommitOptions{Message: "Back up", Key: key}))
		check(t, repo.Push(t.Context(), "refs/tags/"+tag))
	}
	for _, test := range []struct {
		tag  string
		key  *rig.Key
		want string
	}{
		{"backup/blog/1", alice, "deployment blog has no data that is backed up"},
		{"backup/nothing/1", alice, "deployment nothing has no accepted revision"},
	} {
		push(test.tag, test.key)
		var warning string
		n.eventually(t, "the refusal of "+test.tag, func() bool {
			st, err := n.client.Status(t.Context())
			return err == nil && slices.ContainsFunc(st.Cluster.Warnings, func(text string) bool {
				warning = text
				return strings.HasPrefix(text, "the backup tag "+test.tag+" was refused: ")
			})
		})
		if !strings.Contains(warning, test.want) {
			t.Errorf("got %q, want %q", warning, test.want)
		}
	}
	push("backup/shop/1", alice)
	var requests []status.BackupRequest
	n.eventually(t, "the request", func() bool {
		if st, err := n.client.Status(t.Context()); err == nil {
			requests = st.BackupRequests
		}
		return len(requests) > 0
	})
	if q := requests[0]; len(requests) != 1 || q.Tag != "backup/shop/1" || q.Signer != "alice" || q.Volume != "data" || !strings.Contains(q.Reason, "no node has the volume") {
		t.Errorf("requests: %+v", requests)
	}
	n.stop(t)
}
