package approvals

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// trustThatWaits is a trust policy under which unsigned commits wait. The format argument is the
// version.
const trustThatWaits = `version: %d
root: {threshold: 1, signers: [alice]}
signers:
  alice: {keys: [keys/alice.pub]}
rules:
  - {paths: ["deployments/**"], approvals: 1}
unsigned_commits: wait
`

// TestMistakesDelayOnlyTheirOwnChange pushes an unsigned commit, and then typos in trust.yaml. Other
// deployments must go on, and each printed command must resolve only its own problem.
func TestMistakesDelayOnlyTheirOwnChange(t *testing.T) {
	p := &play{Cluster: stage.NewCluster(t, stage.ClusterConfig{Nodes: 2, Transport: stage.HTTP})}
	p.Commit(map[string]string{"trust.yaml": fmt.Sprintf(trustThatWaits, 2)})
	p.Commit(files("shop", "first"))
	signed := p.Deploy(files("blog", "first"))
	p.Settle(deployTime)
	before := p.containers("shop")

	// An unsigned commit at the head is not accepted, but status shows its change.
	unsigned := p.CommitAs(nil, files("shop", "unsigned"))
	p.tell()
	p.shopWaitsFor(unsigned, signed, before)
	for _, words := range [][]string{{"status", "sync"}, {"status", "shop"}} {
		if out := p.Any().Jaco(words...); !strings.Contains(out, "commit "+unsigned[:12]) || stage.PrintedCommand(out) == "" {
			t.Errorf("jaco %s does not name commit %s and a command:\n%s", strings.Join(words, " "), unsigned[:12], out)
		}
	}
	p.Any().Jaco("status", "blog", "--wait", "--timeout", deployTime.String())
	p.Any().JacoFails(3, "status", "--exit-code")
	p.shopWaitsFor(unsigned, p.deployBlog("after an unsigned commit"), before)

	// The next commit fixes a typo.
	p.pushTypo(3)
	p.shopWaitsFor(unsigned, p.deployBlog("under the previous policy"), before)
	fixed := p.Commit(map[string]string{"trust.yaml": fmt.Sprintf(trustThatWaits, 3)})
	p.tell()
	p.shopWaitsFor(unsigned, fixed, before)
	p.wantPending("shop")

	// The printed command undoes another typo, and does not approve the unsigned commit.
	p.pushTypo(4)
	p.runPrinted(signing.TrustUnit)
	p.shopWaitsFor(unsigned, p.Head(), before)
	p.wantPending("shop")

	// The printed tag approves the unsigned commit. It also approves one that is still the head.
	p.runPrinted("shop")
	p.runsRevision("shop", p.Head())
	p.Settle(deployTime)
	signed, before = p.Head(), p.containers("shop")
	unsigned = p.CommitAs(nil, files("shop", "unsigned again"))
	p.tell()
	p.shopWaitsFor(unsigned, signed, before)
	p.runPrinted("shop")
	p.runsRevision("shop", unsigned)
	p.Converge()
	p.proof()
}

// pending returns the pending change of a deployment or of the trust policy, or nil.
func pending(st *status.Status, name string) *status.Pending {
	i := slices.IndexFunc(st.Sync.Pending, func(w status.Pending) bool { return w.Deployment == name })
	if i < 0 {
		return nil
	}
	return &st.Sync.Pending[i]
}

// shopWaitsFor waits until every node is at the accepted commit, and reports that shop's unsigned
// commit awaits approval. It then checks that shop still has the given containers.
func (p *play) shopWaitsFor(unsigned, accepted string, containers []string) {
	p.T.Helper()
	p.Eventually(deployTime, "shop to await approval of "+unsigned[:12], func(st *status.Status) (bool, string) {
		d, w := stage.Deployment(st, "shop"), pending(st, "shop")
		return st.Sync.State == cluster.SyncSynced && st.Sync.Accepted == accepted && d != nil && d.Sync == status.AxisAwaitingApproval &&
			w != nil && slices.Equal(w.Unsigned, []string{unsigned}), fmt.Sprintf("%+v\n%s", st.Sync, stage.Summary(st))
	})
	if after := p.containers("shop"); !slices.Equal(containers, after) {
		p.T.Fatal(fmt.Sprintf("shop's containers changed from %v to %v while it awaited approval", containers, after))
	}
}

// wantPending checks that the named deployment has the only pending change.
func (p *play) wantPending(name string) {
	p.T.Helper()
	if all := p.Any().Status().Sync.Pending; len(all) != 1 || all[0].Deployment != name {
		p.T.Fatal(fmt.Sprintf("pending changes = %+v, want only %s", all, name))
	}
}

// deployBlog pushes a signed change of blog, waits for it with the CLI, and returns the commit.
func (p *play) deployBlog(message string) string {
	p.T.Helper()
	commit := p.Commit(files("blog", message))
	p.Push()
	p.Any().Jaco("status", "blog", "--wait", "--timeout", deployTime.String())
	p.runsRevision("blog", commit)
	return commit
}

func (p *play) runsRevision(deployment, revision string) {
	p.T.Helper()
	p.Eventually(deployTime, deployment+" to run "+revision[:12], func(st *status.Status) (bool, string) {
		d := stage.Deployment(st, deployment)
		return stage.Whole(d) && d.Revision == revision, stage.Summary(st)
	})
}

// pushTypo pushes a trust.yaml with a misspelled field, and checks that `status --wait` fails and
// names the field.
func (p *play) pushTypo(version int) {
	p.T.Helper()
	p.Commit(map[string]string{"trust.yaml": strings.Replace(fmt.Sprintf(trustThatWaits, version), "rules:", "rulez:", 1)})
	p.Push()
	if out := p.Any().JacoFails(3, "status", "--wait", "--timeout", deployTime.String()); !strings.Contains(out, "rulez") {
		p.T.Fatal("status --wait does not name the misspelled field:\n" + out)
	}
}

// runPrinted runs the command that `status sync` prints for a pending change, in alice's clone.
func (p *play) runPrinted(name string) {
	p.T.Helper()
	w, out := pending(p.Any().Status(), name), p.Any().Jaco("status", "sync")
	if w == nil || w.NextStep() == "" || !strings.Contains(out, w.NextStep()) {
		p.T.Fatal(fmt.Sprintf("status sync prints no command for %s:\n%s", name, out))
	}
	p.Any().Obey(p.Repo, w.NamedStep())
	p.Deliver(p.Member(1))
}
