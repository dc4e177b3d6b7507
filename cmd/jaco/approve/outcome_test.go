package approve

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestReviewWithNodeOfEarlierRelease reviews a change without the node's position, while the branch has an invalid
// trust.yaml.
func TestReviewWithNodeOfEarlierRelease(t *testing.T) {
	git, bare := rig.StartGit(t), t.TempDir()
	check(t, git.InitBare(t.Context(), bare))
	repo := rig.Must[*rig.Repo](t)(git.Clone(t.Context(), bare, ""))
	keys := map[string]*rig.Key{}
	policy := "root: {signers: [root]}\nunsigned_commits: wait\nrules:\n  - {paths: [\"deployments/**\"], approvals: 2, signers: [alice, bob]}\nsigners:\n"
	for _, name := range []string{"root", "alice", "bob"} {
		keys[name] = rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), name, "ed25519"))
		policy += fmt.Sprintf("  %s: {keys: [%q]}\n", name, strings.TrimSpace(keys[name].Public))
	}
	commit := func(author, path, text string) string {
		return rig.Must[string](t)(repo.CommitFiles(t.Context(), map[string]string{path: text}, rig.CommitOptions{Message: "change", Key: keys[author]}))
	}
	const shopFile = "deployments/shop/compose.yaml"
	commit("root", "trust.yaml", "version: 1\n"+policy)
	approved := commit("alice", shopFile, "services: {web: {image: 'shop:1'}}\n")
	check(t, repo.SignWith(t.Context(), keys["bob"]))
	rig.Must[string](t)(repo.Shell(t.Context(), "git tag -s -m Approve approve/all/1"))
	waiting := commit("alice", shopFile, "services: {web: {image: 'shop:2'}}\n")
	tip := commit("alice", "trust.yaml", "alow: 1\n"+policy)
	st := &status.Status{
		Sync: status.Sync{Branch: "main", Head: tip, Accepted: tip, Signers: []string{"alice"}, Pending: []status.Pending{
			{Deployment: "shop", Base: approved, Revision: waiting, Review: "jaco audit review shop --sign"},
			{Deployment: signing.TrustUnit, Base: waiting, Revision: tip, Invalid: true},
		}},
		Deployments: []status.Deployment{{Name: "shop"}},
	}

	clone := rig.Must[*cli.Clone](t)(cli.OpenClone(t.Context(), repo.Dir, nil))
	defer clone.Close()
	r := rig.Must[*clusterReviewer](t)(newClusterReviewer(t.Context(), clone, st, nil, "shop"))
	tag := rig.Must[[]reviewGroup](t)(r.waiting(t.Context()))[0].tags[0]
	for name, want := range map[string]string{"alice": "shop waits", "bob": "shop starts with 2 approvals"} {
		predicted := predictTag(r.branch, tag, keys[name].Fingerprint)
		if wantParts(t, predicted.outcomes[0].Summary(), want); predicted.cannotCount() {
			t.Errorf("an estimate stops the tag of %s", name)
		}
	}
}

func TestSameReasonIsPrintedOnce(t *testing.T) {
	var out strings.Builder
	RenderOutcomes(&out, []review.Outcome{
		{Name: "shop@prod", State: review.Waits, Reason: "1 of 2 approvals"},
		{Name: "shop@staging", State: review.Waits, Reason: "1 of 2 approvals"},
		{Name: "wiki", State: review.Waits, Reason: "0 of 2 approvals"},
	}, "")
	const want = "  shop@prod waits: 1 of 2 approvals\n  shop@staging waits for the same reason\n  wiki waits: 0 of 2 approvals\n"
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &out, want)
	}
}
