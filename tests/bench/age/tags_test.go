package age

import (
	"crypto/ed25519"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const (
	fewCommits, manyCommits = 300, 3000
	// Every reviewEvery commits, one is a squashed pull request, whose approval tag is never deleted.
	reviewEvery = 3
	samples     = 9
)

const teamPolicy = `version: 2
root: {signers: [alice]}
combine_approvals: true
signers:
  alice: {keys: [%q]}
  bob: {keys: [%q]}
rules:
  - {paths: ["deployments/**"]}
  - {paths: ["deployments/reviewed-*/**"], approvals: 2}
`

// BenchmarkTags measures a push and a review after 300 commits, and again after 3,000. Each result is the median of
// several measurements. The earlier metrics end in "-young".
func BenchmarkTags(b *testing.B) {
	for b.Loop() {
		c := newCluster(b, "")
		t := &team{history: c.history, node: c.first, bob: rig.Must[ssh.Signer](b)(ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))))}
		t.client = rig.Must[*rpc.Client](b)(rpc.DialSocket(c.first.Socket))
		t.files["trust.yaml"] = t.put(signing.BlobObject, fmt.Appendf(nil, teamPolicy, publicKey(t.key), publicKey(t.bob)))
		t.commit()
		t.refresh(t.client)
		t.workUntil(fewCommits)
		t.report("-young")
		t.workUntil(manyCommits)
		t.report("")
		t.client.Close()
	}
}

// team is a history in which alice commits, and bob approves the deployments reviewed-*.
type team struct {
	*history
	node   stage.Member
	client *rpc.Client
	bob    ssh.Signer
}

func publicKey(key ssh.Signer) string {
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key.PublicKey())))
}

func (t *team) workUntil(commits int) {
	for t.commits < commits {
		if t.commits%reviewEvery != 0 {
			t.pushFree()
			continue
		}
		name := fmt.Sprint("reviewed-", t.commits%deployments)
		t.change(name)
		t.approve(name, t.writeCommit("pull request"), "Base: "+t.head)
		t.commit()
		t.refresh(t.client)
	}
	t.git("gc", "--quiet")
	if pending := t.node.Status().Sync.Pending; len(pending) > 0 {
		t.b.Fatalf("the tags do not count: %+v", pending)
	}
}

// pushFree pushes a change that needs no review.
func (t *team) pushFree() {
	t.change(fmt.Sprint("app-", t.commits%deployments))
	t.commit()
	t.refresh(t.client)
}

func (t *team) approve(deployment string, commit signing.Hash, message string) {
	name := "approve/" + deployment + "/" + commit.Short()
	text := fmt.Sprintf("object %s\ntype commit\ntag %s\ntagger bob <bob@example.test> %d +0000\n\nApprove\n\n%s\n", commit, name, time.Now().Unix(), message)
	t.setRef("refs/tags/"+name, t.put(signing.TagObject, []byte(text+t.sign(t.bob, text)+"\n")).String())
}

// report measures a push, and then a push and a review while a change waits.
func (t *team) report(suffix string) {
	t.reportMedian("push"+suffix, t.pushFree)
	base := t.head
	t.change("reviewed-0")
	t.commit()
	t.refresh(t.client)
	waiting := rig.Must[signing.Hash](t.b)(signing.ParseHash(t.head))
	t.reportMedian("push-waiting"+suffix, t.pushFree)

	clone := filepath.Join(t.b.TempDir(), "clone")
	rig.Must[string](t.b)(t.cluster.Repo.Git(t.b.Context(), "clone", "--quiet", t.dir, clone))
	var costs []time.Duration
	for range samples {
		inNode := measure(t.b, t.node)
		out, cost := runJaco(t.b, t.node, "audit", "review", "reviewed-0", "--repo", clone)
		if !strings.Contains(string(out), "Change of reviewed-0") {
			t.b.Fatalf("the review shows no waiting change:\n%s", out)
		}
		costs = append(costs, cost.cpu+inNode().cpu)
	}
	t.reportCosts("review"+suffix, costs)
	t.approve("reviewed-0", waiting, "Base: "+base)
}

// reportMedian reports the cost of an operation to the node, including the work that follows the claim.
func (t *team) reportMedian(name string, operation func()) {
	var costs []time.Duration
	<-time.After(settleTime)
	for range samples {
		cost := measure(t.b, t.node)
		operation()
		<-time.After(settleTime / 4)
		costs = append(costs, cost().cpu)
	}
	t.reportCosts(name, costs)
}

func (t *team) reportCosts(name string, costs []time.Duration) {
	slices.Sort(costs)
	t.b.ReportMetric(costs[len(costs)/2].Seconds(), "cpu-s/"+name)
}
