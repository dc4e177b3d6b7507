package attacks

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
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

func TestMain(m *testing.M) { rig.Main(m, "attacks") }

// sayTime is the timeout for all nodes to report the result of a push.
const sayTime = 60 * time.Second

// trustText is a trust policy with two root signers, a forge, a deployment that needs two
// approvals, and a revoked key of bob's. The format arguments are the policy version and the
// fingerprint of the revoked key.
const trustText = `version: %d
root: {threshold: 2, signers: [alice, bob]}
signers:
  alice: {keys: [keys/alice.pub, keys/alice2.pub]}
  bob: {keys: [keys/bob.pub, keys/lost.pub]}
  hub: {class: forge, keys: [keys/hub.pub]}
rules:
  - {paths: ["deployments/**"], approvals: 1}
  - {paths: ["deployments/shop/**"], approvals: 2}
revoked:
  - {key: "%s", since: 2026-01-01T00:00:00Z, compromised: true, reason: "laptop lost"}
`

// play holds the cluster under test and the keys that the attacks use.
type play struct {
	*stage.Cluster
	alice2, bob, lost, hub *rig.Key
	good                   string // the branch head between attacks
	tags                   int    // number of approval tags created so far
}

// attack is a malicious push and the way in which the cluster must report it.
type attack struct {
	name string
	// prepare sets up the attack with legitimate commits. It may be nil.
	prepare func(*play)
	// push pushes the attack and returns the commit that status must report.
	push func(*play) string
	// reason is the expected refusal reason. Two values mean a pending change instead: "" if shop
	// waits for approval, and ReasonTrustPending if the trust policy waits too.
	reason signing.Reason
}

var attacks = []attack{
	{"unsigned behind an octopus merge", nil, octopus, signing.ReasonUnsigned},
	{"rollback", nil, rollback, signing.ReasonRewritten},
	{"replayed approval", replaced, replay, ""},
	{"approval by the author's second key", nil, secondKey, ""},
	{"approval by the git host", nil, byForge, ""},
	{"back-dated commit by a revoked key", nil, backDated, signing.ReasonRevoked},
	{"policy changed with a deployment", nil, trustWithDeployment, signing.ReasonTrustPending},
	{"rotation without the threshold", nil, rotation, signing.ReasonTrustPending},
	{"evil merge by the git host", nil, evilMerge, signing.ReasonMerge},
	{"another spelling of a signature", nil, armor, signing.ReasonBadSignature},
}

// shortAttacks are the attacks that run with -short: one each on history, approvals, keys and trust.
// Unit tests play the attack corpus without engines.
var shortAttacks = []string{
	"unsigned behind an octopus merge", "approval by the author's second key", "back-dated commit by a revoked key", "rotation without the threshold",
}

// TestAttacks pushes each attack, and checks that every node reports it and that no container changes.
func TestAttacks(t *testing.T) {
	nodes := 3
	if testing.Short() {
		nodes = 2
	}
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: nodes, Transport: stage.HTTP})
	p := &play{Cluster: c, alice2: c.NewKey("alice2"), bob: c.NewKey("bob"), lost: c.NewKey("lost"), hub: c.NewKey("hub")}
	p.begin()
	for _, test := range attacks {
		t.Run(test.name, func(t *testing.T) {
			if !slices.Contains(shortAttacks, test.name) {
				stage.Full(t)
			}
			c.In(t)
			if test.prepare != nil {
				test.prepare(p)
			}
			before := p.started()
			bad := test.push(p)
			p.Deliver(p.Member(1))
			p.named(bad, test.reason)
			p.wantSame(before)
			p.mend()
			p.wantSame(before)
		})
	}
	// The cluster still accepts a valid commit.
	last := p.Commit(files("blog", "the end"))
	p.Push()
	p.Deliver(p.Member(1))
	p.runs("blog", last)
	if out := p.Any().Jaco("audit", "verify", "--anchor", p.Anchor); out == "" {
		t.Error("audit verify printed nothing")
	}
}

// files returns a deployment with one service. Its versions differ by message.
func files(deployment, message string) map[string]string {
	return map[string]string{stage.Path(deployment): stage.Compose(stage.Service{
		Name: "web", Tag: "1", Replicas: 1, Env: map[string]string{"MESSAGE": message},
	})}
}

func (p *play) trust(version int) string { return fmt.Sprintf(trustText, version, p.lost.Fingerprint) }

// begin pushes the trust policy, approved by alice and bob, and the deployments shop and blog.
func (p *play) begin() {
	p.T.Helper()
	p.Commit(map[string]string{
		"trust.yaml": p.trust(2), "keys/alice2.pub": p.alice2.Public, "keys/bob.pub": p.bob.Public,
		"keys/lost.pub": p.lost.Public, "keys/hub.pub": p.hub.Public,
	})
	p.approve(p.bob, "trust")
	first := p.Commit(files("shop", "first"))
	second := p.Commit(files("blog", "first"))
	p.approveAt(p.bob, "shop", first)
	p.Push()
	p.Deliver(p.Member(1))
	p.runs("shop", "")
	p.runs("blog", second)
	p.Settle(sayTime)
	p.good = p.head()
}

func (p *play) head() string {
	p.T.Helper()
	return rig.Must[string](p.T)(p.Repo.Git(p.T.Context(), "rev-parse", "HEAD"))
}

func (p *play) approve(key *rig.Key, unit string) { p.T.Helper(); p.approveAt(key, unit, "HEAD") }

// approveAt creates an approval tag for unit at rev and pushes it.
func (p *play) approveAt(key *rig.Key, unit, rev string) {
	p.T.Helper()
	p.tags++
	name := fmt.Sprintf("approve/%s/%d", unit, p.tags)
	rig.Must[string](p.T)(p.Repo.Tag(p.T.Context(), name, rev, rig.CommitOptions{Message: "Approve", Key: key}))
	p.Check(p.Repo.Push(p.T.Context(), "refs/tags/"+name))
}

// runs waits until a deployment has converged at revision, or at any revision if revision is "".
func (p *play) runs(name, revision string) {
	p.T.Helper()
	p.Eventually(sayTime, name+" to run", func(st *status.Status) (bool, string) {
		d := stage.Deployment(st, name)
		return stage.Whole(d) && (revision == "" || d.Revision == revision), stage.Summary(st)
	})
}

// started returns the start time of every container in the cluster.
func (p *play) started() map[string]string {
	p.T.Helper()
	all := p.Started("shop")
	maps.Copy(all, p.Started("blog"))
	if placed := p.Containers(); len(placed) != len(all) {
		p.T.Fatal(fmt.Sprintf("engines hold %d containers, %d of them of shop and blog", len(placed), len(all)))
	}
	return all
}

func (p *play) wantSame(before map[string]string) {
	p.T.Helper()
	if after := p.started(); !maps.Equal(before, after) {
		p.T.Fatal(fmt.Sprintf("the engines changed from\n%v\nto\n%v", before, after))
	}
}

// named waits until every node reports the bad commit as refused or pending, as described at
// attack.reason.
func (p *play) named(bad string, reason signing.Reason) {
	p.T.Helper()
	head := p.head()
	p.Eventually(sayTime, "status to report the attack", func(st *status.Status) (bool, string) {
		switch reason {
		case "", signing.ReasonTrustPending:
			units := []string{"shop"}
			if reason != "" {
				units = append(units, signing.TrustUnit)
			}
			if slices.EqualFunc(st.Sync.Pending, units, func(w status.Pending, unit string) bool {
				return w.Deployment == unit && (unit != units[len(units)-1] || w.Revision == bad) && w.Need == 2 && len(w.Have) < 2 && w.Command != ""
			}) {
				return st.Sync.State == cluster.SyncSynced && st.Sync.Accepted == head, stage.Summary(st)
			}
		default:
			for _, r := range st.Sync.Refused {
				if r.Revision == bad && r.Code == string(reason) && r.Advice != "" {
					return st.Sync.State == cluster.SyncStalled, stage.Summary(st)
				}
			}
		}
		return false, fmt.Sprintf("want %s for %q: %+v\n%s", bad, reason, st.Sync, stage.Summary(st))
	})
}

// mend restores the branch after an attack. If the cluster refused the attack, mend resets the
// branch to the last good commit. Otherwise it commits the old content again, which needs no
// further approval.
func (p *play) mend() {
	p.T.Helper()
	ctx := p.T.Context()
	if accepted := p.Any().Status().Sync.Accepted; accepted != p.good {
		p.Check(p.Repo.Checkout(ctx, "main", accepted))
		rig.Must[string](p.T)(p.Repo.Git(ctx, "rm", "-r", "-q", "--", "."))
		rig.Must[string](p.T)(p.Repo.Git(ctx, "checkout", "-q", p.good, "--", "."))
		p.good = p.Commit(nil)
	}
	p.Check(p.Repo.Checkout(ctx, "main", p.good))
	p.Check(p.Repo.ForcePush(ctx))
	p.Deliver(p.Member(1))
	p.Eventually(sayTime, "the branch to be accepted again", func(st *status.Status) (bool, string) {
		return st.Sync.State == cluster.SyncSynced && st.Sync.Accepted == p.good && len(st.Sync.Pending) == 0, stage.Summary(st)
	})
}

func octopus(p *play) string {
	ctx, bad := p.T.Context(), ""
	for _, topic := range []string{"one", "two", "three"} {
		p.Check(p.Repo.Checkout(ctx, topic, p.good))
		if topic == "three" {
			bad = p.CommitAs(nil, files("blog", "evil"))
			continue
		}
		p.Commit(map[string]string{topic: "harmless"})
	}
	p.Check(p.Repo.Checkout(ctx, "main", p.good))
	rig.Must[string](p.T)(p.Repo.Git(ctx, "merge", "-q", "--no-ff", "-S", "-m", "octopus", "one", "two", "three"))
	p.Push()
	return bad
}

func rollback(p *play) string {
	p.Check(p.Repo.Reset(p.T.Context(), p.Anchor))
	p.Check(p.Repo.ForcePush(p.T.Context()))
	return p.head()
}

// replaced deploys two successive versions of shop, both approved by bob.
func replaced(p *play) {
	for _, message := range []string{"with a hole", "mended"} {
		commit := p.Commit(files("shop", message))
		p.approve(p.bob, "shop")
		p.Push()
		p.Deliver(p.Member(1))
		p.runs("shop", commit)
	}
	p.Settle(sayTime)
	p.good = p.head()
}

// replay commits the older version of shop again. Bob's approval tag for that version still exists.
func replay(p *play) string {
	bad := p.Commit(files("shop", "with a hole"))
	p.Push()
	return bad
}

func secondKey(p *play) string {
	bad := p.Commit(files("shop", "evil"))
	p.approve(p.alice2, "shop")
	p.Push()
	return bad
}

func byForge(p *play) string {
	bad := p.Commit(files("shop", "evil"))
	p.approve(p.hub, "shop")
	p.Push()
	return bad
}

func backDated(p *play) string {
	bad := rig.Must[string](p.T)(p.Repo.CommitFiles(p.T.Context(), files("blog", "evil"),
		rig.CommitOptions{Message: "long ago", Key: p.lost, Date: time.Date(2025, 6, 1, 0, 0, 0, 0, time.UTC)}))
	p.Push()
	return bad
}

func trustWithDeployment(p *play) string {
	changed := files("shop", "evil")
	changed["trust.yaml"] = p.trust(3)
	bad := p.Commit(changed)
	p.Push()
	return bad
}

// rotation lowers both thresholds with only alice's signature, and then changes shop.
func rotation(p *play) string {
	lower := strings.NewReplacer("threshold: 2", "threshold: 1", "approvals: 2", "approvals: 1")
	bad := p.Commit(map[string]string{"trust.yaml": lower.Replace(p.trust(3))})
	p.Commit(files("shop", "evil"))
	p.Push()
	return bad
}

func evilMerge(p *play) string {
	ctx := p.T.Context()
	p.Check(p.Repo.Checkout(ctx, "topic", p.good))
	p.Commit(map[string]string{"README": "harmless"})
	p.Check(p.Repo.Checkout(ctx, "main", p.good))
	rig.Must[string](p.T)(p.Repo.Git(ctx, "merge", "-q", "--no-ff", "--no-commit", "topic"))
	bad := p.CommitAs(p.hub, files("blog", "evil"))
	p.Push()
	return bad
}

// armor pushes a copy of a signed commit with an extra line after the signature. This gives the
// commit a new ID without using a key.
func armor(p *play) string {
	p.Commit(files("blog", "evil"))
	path := filepath.Join(p.Rig.Dir, "commit")
	rig.Must[string](p.T)(p.Repo.Shell(p.T.Context(),
		"git cat-file commit HEAD | sed 's/^ -----END SSH SIGNATURE-----/&\\n and more/' >"+path))
	defer func() { p.Check(os.Remove(path)) }()
	bad := rig.Must[string](p.T)(p.Repo.Git(p.T.Context(), "hash-object", "-t", "commit", "-w", "--literally", path))
	p.Check(p.Repo.Reset(p.T.Context(), bad))
	p.Push()
	return bad
}
