package node

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestInitForMergeButton creates a cluster for the merge button workflow. The forge's merge of
// alice's signed commit is accepted, and its squash commit waits for approval.
func TestInitForMergeButton(t *testing.T) {
	n := newTestNode(t)
	n.start(t)
	git := rig.StartGit(t)
	alice := rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), "alice", "ed25519"))
	hub := rig.Must[*rig.Key](t)(git.NewOpenPGPKey(t.Context(), "hub", "ed25519", noTime))
	result, err := n.client.Init(t.Context(), &rpc.InitRequest{
		ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte(alice.Public)}}, Merges: rpc.MergeButton, ForgeKey: []byte(hub.Public),
	})
	check(t, err)
	if lines := strings.Join(result.Lines, "\n"); !strings.Contains(lines, "  forge: "+hub.Fingerprint) || !strings.Contains(lines, "jaco bootstrap repo --url URL") {
		t.Errorf("unexpected init output:\n%s", lines)
	}
	n.waitLeader(t)
	repo := rig.Must[*rig.Repo](t)(git.Clone(t.Context(), result.Repo, ""))
	check(t, repo.Checkout(t.Context(), "side", "main"))
	rig.Must[string](t)(repo.CommitFiles(t.Context(), map[string]string{"README.md": "signed by alice\n"}, rig.CommitOptions{Message: "Side", Key: alice}))
	check(t, repo.Checkout(t.Context(), "main", ""))
	merge := rig.Must[string](t)(repo.Merge(t.Context(), "side", rig.CommitOptions{Message: "Merge", Key: hub}))
	check(t, repo.Push(t.Context()))
	n.eventually(t, "the merge is accepted", func() bool {
		status, err := n.client.Status(t.Context())
		return err == nil && status.Sync.Accepted == merge
	})
	squash := rig.Must[string](t)(repo.CommitFiles(t.Context(), map[string]string{"deployments/shop/compose.yaml": "services: {web: {image: web}}\n"}, rig.CommitOptions{Message: "Squash", Key: hub}))
	check(t, repo.Push(t.Context()))
	n.eventually(t, "the squash waits", func() bool {
		status, err := n.client.Status(t.Context())
		return err == nil && status.Sync.Accepted == merge && len(status.Sync.Refused) == 0 && len(status.Sync.Pending) == 1 && status.Sync.Pending[0].Revision == squash
	})
}
