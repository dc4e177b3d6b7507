package rotation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func TestMain(m *testing.M) { rig.Main(m, "rotation") }

// patience is the timeout for steps that take about a second on an idle machine.
const patience = 60 * time.Second

// policy returns a trust.yaml with two root signers, who must both approve changes to it.
func policy(version int, one, two string) string {
	return fmt.Sprintf(`version: %[1]d
root: {threshold: 2, signers: [%[2]s, %[3]s]}
signers:
  %[2]s: {keys: [keys/%[2]s.pub]}
  %[3]s: {keys: [keys/%[3]s.pub]}
rules:
  - {paths: ["deployments/**"], approvals: 1}
`, version, one, two)
}

func files(deployment, message string) map[string]string {
	return map[string]string{stage.Path(deployment): stage.Compose(stage.Service{
		Name: "web", Tag: "1", Replicas: 1, Env: map[string]string{"MESSAGE": message},
	})}
}

// play holds the cluster under test, and the signers' keys and clones.
type play struct {
	*stage.Cluster
	bob, carol *rig.Key
	clones     map[string]*rig.Repo
}

// TestRotation replaces alice, the root signer who created the cluster, with carol.
func TestRotation(t *testing.T) {
	c := stage.NewCluster(t, stage.ClusterConfig{Transport: stage.HTTP})
	p := &play{Cluster: c, bob: c.NewKey("bob"), carol: c.NewKey("carol")}
	p.clones = map[string]*rig.Repo{"alice": c.Repo, "bob": c.Clone(p.bob), "carol": c.Clone(p.carol)}

	// Make bob a root signer too. The new policy requires both signatures.
	p.Commit(map[string]string{"trust.yaml": policy(2, "alice", "bob"), "keys/bob.pub": p.bob.Public})
	p.tell()
	p.awaits(2, "bob")
	p.approve("bob")
	c.Commit(files("shop", "first"))
	c.Commit(files("blog", "first"))
	p.tell()
	c.Settle(patience)
	down := p.follower()
	before := p.containers(down.Name())

	// Replace alice with carol while a node is down. This needs the approval of both the old root
	// signers (alice and bob) and the new ones (bob and carol).
	c.Kill(down)
	rotation := p.CommitAs(p.bob, map[string]string{
		"trust.yaml": policy(3, "bob", "carol"), "keys/carol.pub": p.carol.Public,
	})
	p.tell()
	p.awaits(3, "alice", "carol")
	p.approve("alice")
	p.awaits(3, "carol")
	p.approve("carol")
	p.accepted(rotation)
	p.outdated(before)

	// Every running node now refuses alice's commits.
	bad := p.Commit(files("shop", "by alice"))
	p.tell()
	p.refused(bad, rotation)

	// The node that was down reaches the same state.
	c.Start(down)
	p.accepted(rotation)
	p.outdated(before)
	p.refused(bad, rotation)

	// Drop alice's commit. Commits by bob and carol are accepted.
	c.Check(c.Repo.Reset(t.Context(), rotation))
	p.CommitAs(p.carol, files("shop", "second"))
	c.Check(c.Repo.ForcePush(t.Context()))
	c.Deliver(c.Leader())
	p.whole("shop")

	// A node that joins now learns that alice was once a signer only from the evidence.
	joined := c.AddMember()
	last := p.CommitAs(p.bob, files("blog", "second"))
	p.tell()
	p.accepted(last)
	c.Settle(patience)
	bad = p.Commit(files("shop", "by alice again"))
	p.tell()
	p.refused(bad, last)
	for _, m := range []stage.Member{down, joined} {
		m.T = t
		if out := m.Jaco("audit", "verify", "--anchor", c.Anchor); !strings.HasPrefix(out, "verified") {
			t.Errorf("audit verify output on %s does not start with \"verified\":\n%s", m.Name(), out)
		}
	}
}

// tell pushes alice's clone and sends the webhook to the leader.
func (p *play) tell() {
	p.T.Helper()
	p.Push()
	p.Deliver(p.Leader())
}

// follower returns a running member other than the leader.
func (p *play) follower() stage.Member {
	p.T.Helper()
	leader := p.Leader().Name()
	members := p.Running()
	return members[slices.IndexFunc(members, func(m stage.Member) bool { return m.Name() != leader })]
}

// awaits waits until every node reports that the given trust policy version is pending, with
// exactly the signers in eligible left to approve it.
func (p *play) awaits(version int, eligible ...string) {
	p.T.Helper()
	p.Eventually(patience, fmt.Sprintf("the trust change to wait for %v", eligible), func(st *status.Status) (bool, string) {
		if st.Sync.State != cluster.SyncSynced || len(st.Sync.Pending) != 1 {
			return false, stage.Summary(st) + " " + st.Sync.Reason
		}
		w := st.Sync.Pending[0]
		return w.Deployment == signing.TrustUnit && w.Need == 2 && slices.Equal(w.Eligible, eligible) &&
			strings.Contains(w.Reason, fmt.Sprintf("(version %d) needs more root signatures", version)), fmt.Sprintf("%+v", w)
	})
}

// approve runs the command that `jaco status sync` prints, unmodified, in the named signer's
// clone.
func (p *play) approve(name string) {
	p.T.Helper()
	out := p.Any().Jaco("status", "sync")
	if stage.PrintedCommand(out) == "" {
		p.T.Fatal("status sync prints no command:\n" + out)
	}
	p.Any().Obey(p.clones[name], stage.PrintedCommand(out))
	p.Deliver(p.Leader())
}

// accepted waits until every running node has verified and accepted commit.
func (p *play) accepted(commit string) {
	p.T.Helper()
	p.Eventually(patience, "all to have accepted "+commit[:12], func(st *status.Status) (bool, string) {
		own := stage.Node(st, st.Cluster.Node)
		return st.Sync.Accepted == commit && own != nil && own.Accepted == commit, stage.Summary(st)
	})
}

// outdated waits until every node reports that the deployments approved by alice no longer satisfy
// the trust policy. It then checks that the containers in before still exist.
func (p *play) outdated(before []string) {
	p.T.Helper()
	p.Eventually(patience, "the units that alice approved to be marked", func(st *status.Status) (bool, string) {
		for _, name := range []string{"shop", "blog"} {
			d := stage.Deployment(st, name)
			if d == nil || d.Sync != status.AxisPolicyOutdated || d.Reason == "" {
				return false, stage.Summary(st)
			}
		}
		return true, ""
	})
	after := p.containers("")
	for _, id := range before {
		if !slices.Contains(after, id) {
			p.T.Fatal(fmt.Sprintf("for a change of trust container %s went: %v", id, after))
		}
	}
}

// refused waits until every node reports that the commit bad was refused for its unknown signer,
// and is still at the commit accepted.
func (p *play) refused(bad, accepted string) {
	p.T.Helper()
	p.Eventually(patience, bad[:12]+" to be refused", func(st *status.Status) (bool, string) {
		named := slices.ContainsFunc(st.Sync.Refused, func(r status.Refusal) bool {
			return r.Revision == bad && r.Code == string(signing.ReasonUnknownSigner)
		})
		own := stage.Node(st, st.Cluster.Node)
		return named && st.Sync.State == cluster.SyncStalled && st.Sync.Accepted == accepted && own != nil && own.Accepted == accepted,
			stage.Summary(st)
	})
}

func (p *play) whole(deployment string) {
	p.T.Helper()
	p.Eventually(patience, deployment+" to run", func(st *status.Status) (bool, string) {
		return stage.Whole(stage.Deployment(st, deployment)), stage.Summary(st)
	})
}

// containers returns the sorted IDs of the containers on all nodes, except the node named by but.
func (p *play) containers(but string) []string {
	p.T.Helper()
	var ids []string
	for _, placed := range p.Containers() {
		if placed.Node != but {
			ids = append(ids, placed.ID)
		}
	}
	slices.Sort(ids)
	return ids
}
