package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jacod/node/tokens"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// startTokenCluster starts a cluster of the voter n1 and the worker n2, with the signer alice.
func startTokenCluster(t *testing.T) (voter, worker *testNode) {
	t.Helper()
	voter, worker = newTestNode(t), newTestNode(t)
	worker.config.Name = "n2"
	voter.start(t)
	worker.start(t)
	alice := rig.Must[*rig.Key](t)(rig.StartGit(t).NewSSHKey(t.Context(), "alice", "ed25519"))
	_, err := voter.client.Init(t.Context(), &rpc.InitRequest{ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte(alice.Public)}}})
	check(t, err)
	voter.waitLeader(t)
	var join *rpc.IssuedToken
	voter.eventually(t, "the newest log format", func() bool {
		join, err = voter.client.IssueNamedToken(t.Context(), rpc.TokenRequest{Kind: cluster.TokenJoin, TTL: time.Hour, Name: "for-n2"})
		return !errors.Is(err, cluster.ErrFormat)
	})
	check(t, err)
	_, err = worker.client.JoinCluster(t.Context(), &rpc.JoinClusterRequest{Server: voter.config.Listen, Token: join.Token})
	check(t, err)
	return voter, worker
}

// admitNode starts a node, and joins it to the cluster of n.
func (n *testNode) admitNode(t *testing.T, joined *testNode) *testNode {
	t.Helper()
	name := joined.config.Name
	joined.start(t)
	var token *rpc.IssuedToken
	n.eventually(t, "a join token", func() bool {
		var err error
		token, err = n.client.IssueNamedToken(t.Context(), rpc.TokenRequest{Kind: cluster.TokenJoin, TTL: time.Hour, Name: "for-" + name})
		return err == nil
	})
	_, err := joined.client.JoinCluster(t.Context(), &rpc.JoinClusterRequest{Server: n.config.Listen, Token: token.Token})
	check(t, err)
	return joined
}

func (n *testNode) issueReadToken(t *testing.T, name string) *rpc.IssuedToken {
	t.Helper()
	issued, err := n.client.IssueNamedToken(t.Context(), rpc.TokenRequest{Kind: cluster.TokenRead, TTL: time.Hour, Name: name})
	check(t, err)
	return issued
}

// dialWithToken connects to the node's control port.
func (n *testNode) dialWithToken(t *testing.T, issued *rpc.IssuedToken) *rpc.Client {
	t.Helper()
	client, err := rpc.DialServer(n.config.Listen, issued.Token, time.Now)
	check(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

func TestTokensInCluster(t *testing.T) {
	voter, worker := startTokenCluster(t)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	ci, kept := voter.issueReadToken(t, "ci"), worker.issueReadToken(t, "laptop")

	st, err := voter.client.Status(ctx)
	check(t, err)
	var listed []string
	for _, k := range st.Tokens {
		listed = append(listed, fmt.Sprint(k.Name, " ", k.Owner, " ", k.Node, " ", k.State))
	}
	if got, want := strings.Join(listed, ", "), "for-n2 alice n1 used, ci alice n1 active, laptop alice n2 active"; got != want {
		t.Errorf("tokens: %s, want %s", got, want)
	}
	text := rig.Must[[]byte](t)(json.Marshal(st))
	if strings.Contains(string(text), fmt.Sprintf("%x", ci.Token.Hash())) || strings.Contains(string(text), ci.Token.Text()) {
		t.Error("status contains a secret or its hash")
	}

	if _, err := worker.client.IssueNamedToken(ctx, rpc.TokenRequest{Kind: cluster.TokenRead, TTL: time.Hour, Owner: "mallory"}); !errors.Is(err, cluster.ErrInvalid) {
		t.Errorf("an owner who is not a signer: got %v, want ErrInvalid", err)
	}
	if _, err := worker.client.RevokeToken(ctx, "ci"); !errors.Is(err, rpc.ErrForbidden) {
		t.Errorf("a worker revokes another node's token: got %v, want ErrForbidden", err)
	}
	for query, want := range map[string]error{"for-n2": cluster.ErrInvalid, "unknown": rpc.ErrNotFound} {
		if _, err := voter.client.RevokeToken(ctx, query); !errors.Is(err, want) {
			t.Errorf("revoke %s: got %v, want %v", query, err, want)
		}
	}
	_, err = worker.client.RevokeToken(ctx, worker.issueReadToken(t, "").Name)
	check(t, err)

	// A revocation on one node ends a stream on the other. Repeating it is not an error.
	err = worker.dialWithToken(t, ci).WatchStatus(ctx, "", func(*status.Status) error {
		_, err := voter.client.RevokeToken(ctx, "ci")
		return err
	})
	if !errors.Is(err, cluster.ErrTokenRevoked) {
		t.Errorf("the watch ended with %v, want ErrTokenRevoked", err)
	}
	if _, err := voter.dialWithToken(t, ci).Status(ctx); !errors.Is(err, cluster.ErrTokenRevoked) {
		t.Errorf("a new call: got %v, want ErrTokenRevoked", err)
	}
	records := 0
	check(t, worker.dialWithToken(t, kept).Audit(ctx, rpc.AuditRequest{}, func(r cluster.AuditRecord) error {
		if r.Type == string(cluster.KindRevokeToken) && strings.Contains(r.Message, ci.Token.ID) {
			records++
		}
		return nil
	}))
	if records != 1 {
		t.Errorf("the audit log has %d records of the revocation, want 1", records)
	}

	// After a restart without a leader, the node cannot know which tokens were revoked.
	voter.stop(t)
	worker.stop(t)
	worker.start(t)
	worker.eventually(t, "the refusal of all tokens", func() bool {
		_, err := worker.dialWithToken(t, kept).Status(ctx)
		return err != nil && strings.Contains(err.Error(), tokens.ErrNotCurrent.Error())
	})
	worker.stop(t)
}
