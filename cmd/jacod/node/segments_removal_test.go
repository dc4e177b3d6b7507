//go:build !race

package node

import (
	"fmt"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestHistorySurvivesReplacingTheOnlyNode removes the first node directly after a second has joined.
func TestHistorySurvivesReplacingTheOnlyNode(t *testing.T) {
	old := newTestNode(t)
	old.retention = cluster.Retention{Claims: 1, Bytes: 1 << 20, Commits: 1}
	old.start(t)
	git := rig.StartGit(t)
	alice := rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), "alice", "ed25519"))
	result, err := old.client.Init(t.Context(), &rpc.InitRequest{ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte(alice.Public)}}})
	check(t, err)
	old.waitLeader(t)
	repo := rig.Must[*rig.Repo](t)(git.Clone(t.Context(), result.Repo, ""))
	push := func(file, text string) {
		commit := rig.Must[string](t)(repo.CommitFiles(t.Context(), map[string]string{file: text}, rig.CommitOptions{Message: "Change", Key: alice}))
		check(t, repo.Push(t.Context()))
		old.eventually(t, "the commit", func() bool { return old.daemon.member.Load().verifier.Record().Position.Commit.String() == commit })
	}
	for i := range 12 {
		push("deployments/shop/compose.yaml", fmt.Sprintf("services: {web: {image: 'web:%d'}}\n", i))
	}
	old.fillSegments(t, len(old.daemon.member.Load().state.Read().Segments())+2) // also compacts the raft log

	successor := old.admit(t, "n2")
	push("cluster.yaml", "nodes: {n1: {availability: removed}}\n")
	successor.eventually(t, "the removal", func() bool {
		nodes := successor.daemon.member.Load().state.Read().Nodes()
		return len(nodes) == 1 && nodes[0].Name == "n2"
	})
	old.stop(t)
	successor.verify(t, result.Anchor)
	successor.stop(t)
}
