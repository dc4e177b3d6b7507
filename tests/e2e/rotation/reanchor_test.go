package rotation

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// alone returns a trust.yaml in which name is the only signer.
func alone(name string) string { return strings.ReplaceAll(stage.TrustFile, "alice", name) }

// TestReanchor rewrites the history without a root signer's approval. Each node must refuse the new
// history until an operator runs `jaco bootstrap reanchor` on that node.
func TestReanchor(t *testing.T) {
	c := stage.NewCluster(t, stage.ClusterConfig{Transport: stage.HTTP})
	p := &play{Cluster: c, carol: c.NewKey("carol")}
	c.Commit(files("shop", "first"))
	p.tell()
	c.Settle(patience)
	accepted, before := c.Head(), p.containers("")

	for _, step := range [][]string{{"checkout", "-q", "--orphan", "rewritten"}, {"rm", "-rfq", "."}} {
		rig.Must[string](t)(c.Repo.Git(t.Context(), step...))
	}
	anchor := c.CommitAs(p.carol, map[string]string{"trust.yaml": alone("carol"), "keys/carol.pub": p.carol.Public})
	tip := c.CommitAs(p.carol, files("shop", "second"))
	c.Check(c.Repo.ForcePush(t.Context()))
	c.Deliver(c.Leader())
	c.Eventually(patience, "the rewritten history to be refused", func(st *status.Status) (bool, string) {
		named := false
		for _, r := range st.Sync.Refused {
			named = named || r.Head == tip && r.Code == string(signing.ReasonRewritten)
		}
		return named && st.Sync.State == cluster.SyncStalled && st.Sync.Accepted == accepted, stage.Summary(st)
	})

	if after := p.containers(""); !slices.Equal(before, after) {
		t.Errorf("a rewritten history changed the containers from %v to %v", before, after)
	}

	// Reanchoring must start on the leader, which polls the repository. The other nodes do not have
	// the new commit yet.
	leader := c.Leader()
	said := p.follower().JacoFails(1, "bootstrap", "reanchor", "--commit", anchor)
	if !strings.Contains(said, leader.Name()) {
		t.Errorf("the error on a follower does not name the leader:\n%s", said)
	}
	leader.Jaco("bootstrap", "reanchor", "--commit", anchor)
	leader.Eventually(patience, "the leader to resume syncing", func(st *status.Status) (bool, string) {
		return st.Sync.Accepted == tip, stage.Summary(st)
	})
	for _, m := range c.Running() {
		if m.Name() == leader.Name() {
			continue
		}
		if got := m.Status().Sync.Accepted; got != accepted {
			t.Errorf("%s accepted %s without being reanchored", m.Name(), got)
		}
		m.Jaco("bootstrap", "reanchor", "--commit", anchor)
	}
	p.accepted(tip)

	// The anchor has removed shop, and a reanchor approves nothing.
	pending := leader.Status().Sync.Pending
	if len(pending) != 1 || pending[0].Deployment != "shop" {
		t.Fatalf("pending changes = %+v, want shop", pending)
	}
	c.Check(c.Repo.SignWith(t.Context(), p.carol))
	rig.Must[string](t)(c.Repo.Shell(t.Context(), pending[0].Command))
	c.Deliver(leader)
	c.Settle(patience)

	c.Eventually(patience, "the audit log to record every operator", func(*status.Status) (bool, string) {
		var records []cluster.AuditRecord
		out := leader.Jaco("audit", "--type", string(cluster.EventReanchored), "-o", "json")
		c.Check(json.Unmarshal([]byte(out), &records))
		return len(records) == len(c.Running()), out
	}, leader)
	if out := leader.JacoFails(4, "audit", "verify", "--anchor", c.Anchor); !strings.Contains(out, "--reanchor") {
		t.Errorf("audit verify output does not mention --reanchor:\n%s", out)
	}
	if out := leader.Jaco("audit", "verify", "--anchor", c.Anchor, "--reanchor", anchor); !strings.HasPrefix(out, "verified") {
		t.Errorf("audit verify output does not start with \"verified\":\n%s", out)
	}
}
