package node

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestInitEnvironments runs a daemon without an engine from init to an audit bundle.
func TestInitEnvironments(t *testing.T) {
	n := newTestNode(t)
	n.start(t)
	git := rig.StartGit(t)
	alice := rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), "alice", "ed25519"))
	pinned := []string{"prod", "staging"}
	result, err := n.client.Init(t.Context(), &rpc.InitRequest{ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte(alice.Public)}}, Environments: pinned})
	check(t, err)
	n.waitLeader(t)
	repo := rig.Must[*rig.Repo](t)(git.Clone(t.Context(), result.Repo, ""))
	var commit string
	push := func(files map[string]string) {
		commit = rig.Must[string](t)(repo.CommitFiles(t.Context(), files, rig.CommitOptions{Message: "Deploy", Key: alice}))
		check(t, repo.Push(t.Context()))
	}
	wait := func(what string, done func(*status.Status) bool) {
		n.eventually(t, what, func() bool {
			st, err := n.client.Status(t.Context())
			return err == nil && done(st)
		})
	}
	push(map[string]string{
		"cluster.yaml":                      "not: valid\n",
		"clusters/prod.yaml":                "backup:\n  targets: {main: {local: true, path: " + t.TempDir() + "}}\n",
		"deployments/shop/compose.yaml":     "services: {db: {image: 'db:1', volumes: ['data:/data']}}\nvolumes: {data: {x-jaco-backup: {schedule: '0 3 * * *'}}}\n",
		"deployments/shop/env/prod/.env":    "A=1\n",
		"deployments/shop/env/staging/.env": "A=1\n",
	})
	wait("both environments", func(st *status.Status) bool { return len(st.Deployments) == 2 })
	// The next verification needs the computed trees, which the repository lacks.
	push(map[string]string{"deployments/shop/env/staging/.env": "A=2\n", "deployments/blog/compose.yaml": "services: {web: {image: 'web:1'}}\n"})
	wait("the second commit", func(st *status.Status) bool { return len(st.Deployments) == 3 })

	pushTags := func(names ...string) {
		for _, tag := range names {
			rig.Must[string](t)(repo.Tag(t.Context(), tag, commit, rig.CommitOptions{Message: "Back up", Key: alice}))
		}
		check(t, repo.Push(t.Context(), "refs/tags/*"))
	}
	pushTags("backup/shop@qa/1", "backup/shop/1", "backup/shop--staging/1")
	wait("the refusals", func(st *status.Status) bool {
		refused := slices.DeleteFunc(st.Cluster.Warnings, func(text string) bool { return !strings.Contains(text, "the backup tag") })
		return len(refused) == 2 && strings.Contains(refused[0], "name one in the tag") && strings.Contains(refused[1], "name one in the tag")
	})
	pushTags("backup/shop@staging/1")
	wait("the request", func(st *status.Status) bool {
		return len(st.BackupRequests) == 1 && st.BackupRequests[0].Deployment == "shop--staging"
	})

	var bundle bytes.Buffer
	check(t, n.client.Export(t.Context(), &bundle))
	report, err := proof.VerifyBundle(bytes.NewReader(bundle.Bytes()), proof.BundleOptions{Environments: pinned})
	if err != nil || report.Accepted.String() != commit || !slices.Equal(report.Environments, pinned) {
		t.Errorf("report %+v, error %v", report, err)
	}
	if _, err := proof.VerifyBundle(&bundle, proof.BundleOptions{Environments: []string{"staging"}}); err == nil || !strings.Contains(err.Error(), "expected [staging]") {
		t.Errorf("a bundle with other environments: %v", err)
	}
	n.stop(t)
}
