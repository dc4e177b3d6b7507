package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/preflight"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestJoinNeedsReachableControlPort checks that a node cannot join while the member cannot reach
// its control port, and that its token stays valid.
func TestJoinNeedsReachableControlPort(t *testing.T) {
	one, two := newTestNode(t), newTestNode(t)
	one.start(t)
	alice := rig.Must[*rig.Key](t)(rig.StartGit(t).NewSSHKey(t.Context(), "alice", "ed25519"))
	_, err := one.client.Init(t.Context(), &rpc.InitRequest{ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte(alice.Public)}}})
	check(t, err)
	one.waitLeader(t)
	token, err := one.client.IssueToken(t.Context(), cluster.TokenJoin, time.Hour)
	check(t, err)

	file := filepath.Join(t.TempDir(), "token")
	check(t, os.WriteFile(file, []byte(token.Token.Text()+"\n"), 0o600))
	met, err := ProbeServer(t.Context(), two.config, one.config.Listen, file, nil)
	check(t, err)
	if !met.Asked || met.Advertised.String() != "127.0.0.1" || met.PathProblem != nil || len(met.Warnings) > 0 || met.Behind.Abs() > time.Minute {
		t.Errorf("the way to the member: %+v", *met)
	}

	reachable := two.config.Listen
	two.config.Name, two.config.Listen = "n2", strings.Replace(reachable, "127.0.0.1", "127.0.0.2", 1)
	two.start(t)
	join := &rpc.JoinClusterRequest{Server: one.config.Listen, Token: token.Token}
	if _, err = two.client.JoinCluster(t.Context(), join); err == nil || !strings.Contains(err.Error(), "cannot connect to this node's control port at "+reachable) {
		t.Errorf("join of a node that the member cannot reach: %v", err)
	}
	two.stop(t)
	two.config.Listen = reachable
	two.findings = []preflight.Finding{{Check: "firewall", Level: preflight.Warning, Text: "ufw is active; run", Command: "ufw status", Others: true}}
	two.start(t)
	_, err = two.client.JoinCluster(t.Context(), join)
	check(t, err)
	two.eventually(t, "the finding", func() bool {
		return strings.HasSuffix(two.reasonSeenBy(t, one), "ufw is active; run: ufw status")
	})
	two.stop(t)
	one.stop(t)
}
