package rotation

import (
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const delegatedPolicy = `version: 2
root: {signers: [alice]}
signers:
  alice: {keys: [keys/alice.pub]}
  bob: {keys: [keys/bob.pub]}
rules:
  - {paths: ["deployments/**"]}
  - {paths: ["cluster.yaml"], signers: [alice, bob]}
`

// TestDelegationAndReapproval runs the approval commands that status prints in two cases: a section
// of cluster.yaml needs a root signer's approval, and units were approved by a signer who has since
// been removed.
func TestDelegationAndReapproval(t *testing.T) {
	c := stage.NewCluster(t, stage.ClusterConfig{Transport: stage.HTTP})
	p := &play{Cluster: c, bob: c.NewKey("bob"), clones: map[string]*rig.Repo{"alice": c.Repo}}
	p.Commit(map[string]string{"trust.yaml": delegatedPolicy, "keys/bob.pub": p.bob.Public})
	p.CommitAs(p.bob, files("shop", "by bob"))
	p.CommitAs(p.bob, map[string]string{"cluster.yaml": "rebalance: false\nbackup: {targets: {mine: {path: /tmp/elsewhere}}}\n"})
	p.tell()
	p.Eventually(patience, "the backup section to wait for root", func(st *status.Status) (bool, string) {
		w := st.Sync.Pending
		return len(w) == 1 && strings.HasPrefix(w[0].Reason, "cluster.yaml#backup") && slices.Equal(w[0].Eligible, []string{"alice"}), stage.Summary(st)
	})
	p.printsCommand("jaco audit review --sign", "status")
	p.printsCommand("jaco audit review cluster --sign", "status", "plan", c.Repo.Dir)
	p.approve("alice")
	p.Eventually(patience, "root's tag to count", func(st *status.Status) (bool, string) {
		return len(st.Sync.Pending) == 0, stage.Summary(st)
	})
	p.CommitAs(p.bob, map[string]string{"cluster.yaml": "rebalance: true\nbackup: {targets: {mine: {path: /tmp/elsewhere}}}\n"})
	p.tell()
	c.Settle(patience)
	before := p.containers("")

	p.Commit(map[string]string{"trust.yaml": strings.Replace(alone("alice"), "version: 1", "version: 3", 1)})
	p.tell()
	for _, units := range [][]string{{"cluster", "shop"}, {"shop"}, nil} {
		p.Eventually(patience, "the outdated units to be "+strings.Join(units, ", "), func(st *status.Status) (bool, string) {
			same := func(o status.Outdated, name string) bool { return o.Deployment == name }
			return slices.EqualFunc(st.Sync.Outdated, units, same), stage.Summary(st)
		})
		if len(units) > 0 {
			p.printsCommand("jaco audit review "+units[0]+" --sign", "status")
			p.approve("alice")
		}
	}
	c.Settle(patience)
	if after := p.containers(""); !slices.Equal(before, after) {
		t.Errorf("containers changed from %v to %v", before, after)
	}
	out := p.follower().Jaco("audit", "verify", "--anchor", c.Anchor)
	if !strings.HasPrefix(out, "verified") || !strings.Contains(out, "reapproved: shop") {
		t.Errorf("audit verify output lacks \"verified\" or \"reapproved: shop\":\n%s", out)
	}
}

// printsCommand checks that jaco prints a command when it runs with the given arguments.
func (p *play) printsCommand(command string, args ...string) {
	p.T.Helper()
	if out := p.Any().Jaco(args...); !strings.Contains(out, command) {
		p.T.Fatal("jaco " + strings.Join(args, " ") + " does not print " + command + ":\n" + out)
	}
}
