package approvals

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func TestMain(m *testing.M) { rig.Main(m, "approvals") }

// deployTime is the timeout for deploying a few replicas on a busy machine.
const deployTime = 60 * time.Second

// trustOfTwo is a trust policy that requires two approvals for changes to production.
const trustOfTwo = `version: 2
root: {threshold: 1, signers: [alice]}
signers:
  alice: {keys: [keys/alice.pub]}
  bob: {keys: [keys/bob.pub]}
rules:
  - {paths: ["deployments/**"], approvals: 1}
  - {paths: ["deployments/production/**"], approvals: 2}
`

// play holds the cluster under test and bob's clone. The embedded Cluster has alice's clone.
type play struct {
	*stage.Cluster
	bob *rig.Repo
}

// files returns a deployment whose versions differ by message. It has one service with one replica,
// so a rolling update takes one step.
func files(deployment, message string) map[string]string {
	return map[string]string{stage.Path(deployment): stage.Compose(stage.Service{
		Name: "web", Tag: "1", Replicas: 1, Env: map[string]string{"MESSAGE": message},
	})}
}

// TestApprovals checks that alice's changes to production wait for bob's approval, while her
// changes to staging are deployed immediately.
func TestApprovals(t *testing.T) {
	c := stage.NewCluster(t, stage.ClusterConfig{Transport: stage.HTTP})
	key := c.NewKey("bob")
	p := &play{Cluster: c, bob: c.Clone(key)}
	c.Commit(map[string]string{"trust.yaml": trustOfTwo, "keys/bob.pub": key.Public})

	// The first version of production waits for approval. The first version of staging does not.
	first := c.Commit(files("production", "first"))
	c.Commit(files("staging", "first"))
	p.tell()
	p.waits(first)
	p.runs("staging")
	p.approve()
	p.runs("production")
	c.Settle(deployTime)

	// A pending change to production does not block a later change to staging.
	before := p.containers("production")
	change := c.Commit(files("production", "second"))
	p.tell()
	p.waits(change)
	staging := c.Commit(files("staging", "second"))
	p.tell()
	c.Eventually(deployTime, "staging to run its change", func(st *status.Status) (bool, string) {
		d := stage.Deployment(st, "staging")
		return stage.Whole(d) && d.Revision == staging, stage.Summary(st)
	})
	p.waits(change)
	if after := p.containers("production"); !slices.Equal(before, after) {
		t.Errorf("production's containers changed from %v to %v while it awaited approval", before, after)
	}
	p.saidToPeople(change)

	// Bob runs the command that status printed. No further push is needed.
	took := p.approve()
	p.runs("production")
	t.Logf("production converged %s after the webhook", took.Round(10*time.Millisecond))
	c.Settle(deployTime)
	for _, d := range p.Any().Status().Deployments {
		if want := []string{"alice", "bob"}; d.Name == "production" && !slices.Equal(d.Signers, want) {
			t.Errorf("production is signed by %v, want %v", d.Signers, want)
		}
	}
	p.proof()
	p.forgetful()
}

// tell pushes and delivers a webhook to a node that is not necessarily the leader.
func (p *play) tell() {
	p.T.Helper()
	p.Push()
	p.Deliver(p.Member(1))
}

// waits waits until every node reports that the change to production needs bob's approval.
func (p *play) waits(change string) {
	p.T.Helper()
	p.Eventually(deployTime, "production to wait for bob", func(st *status.Status) (bool, string) {
		d := stage.Deployment(st, "production")
		ok := d != nil && d.Sync == status.AxisAwaitingApproval && strings.Contains(d.Reason, change[:12]) &&
			len(st.Sync.Pending) == 1 && st.Sync.State == cluster.SyncSynced
		if !ok {
			return false, stage.Summary(st)
		}
		w := st.Sync.Pending[0]
		return w.Deployment == "production" && w.Revision == change && slices.Equal(w.Have, []string{"alice"}) &&
			w.Need == 2 && slices.Equal(w.Eligible, []string{"bob"}) && strings.Contains(d.Reason, w.Review), fmt.Sprintf("%+v", w)
	})
}

// saidToPeople checks that the CLI output describes the pending change and shows the approval
// command.
func (p *play) saidToPeople(change string) {
	p.T.Helper()
	for _, words := range [][]string{{"status", "sync"}, {"status", "production"}} {
		out := p.Any().Jaco(words...)
		for _, part := range []string{"production", change[:12], "bob must approve it", "by alice",
			stage.PrintedCommand(out)} {
			if part == "" || !strings.Contains(out, part) {
				p.T.Fatal(fmt.Sprintf("jaco %s does not say %q:\n%s", strings.Join(words, " "), part, out))
			}
		}
	}
	if out := p.Any().Jaco("status"); !strings.Contains(out, string(status.AxisAwaitingApproval)) {
		p.T.Fatal("the status table does not show the deployment that awaits approval:\n" + out)
	}
}

// approve runs the printed approval command unchanged in bob's clone. It returns the time from the
// webhook until all nodes report that production has converged.
func (p *play) approve() time.Duration {
	p.T.Helper()
	line := stage.PrintedCommand(p.Any().Jaco("status", "sync"))
	if line == "" {
		p.T.Fatal("status sync printed no command")
	}
	p.Any().Obey(p.bob, line)
	begun := time.Now()
	p.Deliver(p.Member(1))
	p.Eventually(deployTime, "production to run the revision that bob approved", func(st *status.Status) (bool, string) {
		d := stage.Deployment(st, "production")
		return stage.Whole(d) && len(st.Sync.Pending) == 0, stage.Summary(st)
	})
	return time.Since(begun)
}

func (p *play) runs(deployment string) {
	p.T.Helper()
	p.Eventually(deployTime, deployment+" to run", func(st *status.Status) (bool, string) {
		return stage.Whole(stage.Deployment(st, deployment)), stage.Summary(st)
	})
}

func (p *play) containers(deployment string) []string {
	p.T.Helper()
	var ids []string
	for _, placed := range p.Containers() {
		if placed.Labels["sh.jaco.deployment"] == deployment {
			ids = append(ids, placed.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// proof exports an audit bundle and verifies it offline and against alice's clone.
func (p *play) proof() {
	p.T.Helper()
	bundle := filepath.Join(p.Rig.Dir, "evidence")
	p.Any().Jaco("audit", "export", "--output", bundle)
	rig.Must[string](p.T)(p.Repo.Git(p.T.Context(), "fetch", "-q", "origin", "--tags"))
	out := p.Any().Jaco("audit", "verify", "--bundle", bundle, "--anchor", p.Anchor, "--repo", p.Repo.Dir, "-o", "json")
	var report proof.BundleReport
	p.Check(json.Unmarshal([]byte(out), &report))
	tags := 0
	for _, claim := range report.Claims {
		tags += len(claim.Tags)
	}
	if !report.RootChecked || tags != 2 || strings.Contains(strings.Join(report.Warnings, "\n"), "tag ") {
		p.T.Fatal(fmt.Sprintf("want a verified history with two approvals by tag:\n%s", out))
	}
}

// forgetful deletes all approval tags from the repository and checks that the approved revisions
// keep running.
func (p *play) forgetful() {
	p.T.Helper()
	before := p.containers("production")
	tags := rig.Must[string](p.T)(p.bob.Git(p.T.Context(), "tag", "--list", "approve/*"))
	for tag := range strings.FieldsSeq(tags) {
		p.Check(p.bob.Push(p.T.Context(), ":refs/tags/"+tag))
	}
	last := p.Commit(files("staging", "third"))
	p.tell()
	p.Eventually(deployTime, "staging to run its next change", func(st *status.Status) (bool, string) {
		d := stage.Deployment(st, "staging")
		return stage.Whole(d) && d.Revision == last, stage.Summary(st)
	})
	p.Settle(deployTime)
	if after := p.containers("production"); !slices.Equal(before, after) {
		p.T.Fatal(fmt.Sprintf("without its tags production changed from %v to %v", before, after))
	}
}
