package node

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func (n *testNode) issueJoinToken(t testing.TB, ttl time.Duration) rpc.Token {
	t.Helper()
	return rig.Must[*rpc.IssuedToken](t)(n.client.IssueToken(t.Context(), cluster.TokenJoin, ttl)).Token
}

// checkpointFile returns the path of this node's copy of a token's checkpoint.
func (n *testNode) checkpointFile(token rpc.Token) string {
	return filepath.Join(n.config.DataDir, datadir.CheckpointDirectory, hex.EncodeToString(token.Checkpoint[:])+".json.gz")
}

func (n *testNode) hasCheckpoint(token rpc.Token) bool {
	_, err := os.Stat(n.checkpointFile(token))
	return !errors.Is(err, fs.ErrNotExist)
}

// tryJoin starts a node and joins it through n.
func (n *testNode) tryJoin(t *testing.T, name string, token rpc.Token) (*testNode, error) {
	t.Helper()
	joining := newTestNode(t)
	joining.config.Name = name
	joining.start(t)
	result, err := joining.client.JoinCluster(t.Context(), &rpc.JoinClusterRequest{Server: n.config.Listen, Token: token})
	if err == nil && !strings.Contains(result.Lines[0], "has verified the history") {
		err = fmt.Errorf("joined with %q", result.Lines)
	}
	return joining, err
}

func (n *testNode) isVoter() bool {
	m := n.daemon.member.Load()
	return m != nil && m.raftLog.IsVoter(n.config.Name)
}

// The leader issues a token and is lost immediately afterwards.
func TestJoinTokenSurvivesIssuer(t *testing.T) {
	n1, n2 := startTokenCluster(t)
	early := n1.issueJoinToken(t, time.Hour)
	n3 := rig.Must[*testNode](t)(n1.tryJoin(t, "n3", n1.issueJoinToken(t, time.Hour)))
	for _, n := range []*testNode{n2, n3} {
		n.eventually(t, "a new voter's copy of the checkpoint", func() bool { return n.isVoter() && n.hasCheckpoint(early) })
	}
	n1.eventually(t, "three voters", func() bool { return len(consensus.Voters(n1.daemon.member.Load().consensus.Servers())) == 3 })
	token := n1.issueJoinToken(t, time.Hour)
	if !n2.hasCheckpoint(token) && !n3.hasCheckpoint(token) {
		t.Fatal("the token was returned before a second voter had its checkpoint")
	}
	n1.stop(t)
	n4 := rig.Must[*testNode](t)(n2.tryJoin(t, "n4", token))
	for _, n := range []*testNode{n2, n3} {
		n.eventually(t, "the deletion of a used token's checkpoint", func() bool { return !n.hasCheckpoint(token) })
	}

	// Of two voters, at least one is a follower, which asks the leader for the token.
	for _, n := range []*testNode{n2, n3} {
		hello := rig.Must[*rpc.HelloResult](t)(rpc.NewJoinClient(n4.config.Listen, time.Now).Hello(t.Context(), n.issueJoinToken(t, time.Hour)))
		if len(hello.Checkpoint) == 0 {
			t.Errorf("no checkpoint for the token of %s", n.config.Name)
		}
	}
	for _, n := range []*testNode{n4, n3, n2} {
		n.stop(t)
	}
}

func TestCheckpointFiles(t *testing.T) {
	voter, worker := startTokenCluster(t)
	hello := func(through *testNode, token rpc.Token) error {
		_, err := rpc.NewJoinClient(through.config.Listen, time.Now).Hello(t.Context(), token)
		return err
	}
	token, revoked := voter.issueJoinToken(t, time.Hour), voter.issueJoinToken(t, time.Hour)
	stored, _ := voter.daemon.member.Load().state.Read().Token(token.ID)
	entry := rig.Must[[]byte](t)(cluster.Encode(cluster.Entry{Time: time.Now(), Actor: cluster.Actor{Kind: cluster.ActorOperator, Name: "uid:0@n1"}, Command: &cluster.PutToken{Token: stored}}))
	if len(entry) > 300 || stored.CheckpointHash != token.Checkpoint {
		t.Errorf("the token's log entry has %d bytes: %+v", len(entry), stored)
	}

	rig.Must[*rpc.RevokedToken](t)(voter.client.RevokeToken(t.Context(), revoked.ID))
	voter.eventually(t, "the deletion of a revoked token's checkpoint", func() bool { return !voter.hasCheckpoint(revoked) })

	leftover := voter.checkpointFile(revoked) + ".123"
	voter.stop(t)
	check(t, os.WriteFile(leftover, nil, 0o600))
	voter.start(t)
	voter.waitLeader(t)
	voter.eventually(t, "the deletion of a temporary file", func() bool { _, err := os.Stat(leftover); return err != nil })
	check(t, hello(voter, token))

	if worker.hasCheckpoint(token) {
		t.Error("a worker copied a checkpoint without serving a join")
	}
	worker.eventually(t, "a checkpoint fetched from the voter", func() bool { return hello(worker, token) == nil })
	check(t, os.WriteFile(worker.checkpointFile(token), []byte("damaged"), 0o600))
	check(t, hello(worker, token))

	for _, n := range []*testNode{voter, worker} {
		check(t, os.WriteFile(n.checkpointFile(token), rig.Must[[]byte](t)(rpc.CompressCheckpoint([]byte("{}"))), 0o600))
	}
	if err := hello(worker, token); err == nil || !strings.Contains(err.Error(), "create a new token") {
		t.Errorf("with only wrong copies: %v", err)
	}
	worker.stop(t)
	voter.stop(t)
}

// The stored tokens of release 0.2 hold their checkpoints.
func TestJoinWithInlineCheckpoint(t *testing.T) {
	voter, worker := startTokenCluster(t)
	m := voter.daemon.member.Load()
	checkpoint := rig.Must[[]byte](t)(m.tokens.OwnCheckpoint(t.Context()))
	token := rig.Must[rpc.Token](t)(rpc.NewToken(rand.Reader, cluster.TokenJoin, m.identity.AuthorityHash(), sha256.Sum256(checkpoint)))
	check(t, m.raftLog.ProposeAsLeader(t.Context(), &cluster.PutToken{Token: cluster.Token{
		ID: token.ID, Kind: cluster.TokenJoin, Hash: token.Hash(), Checkpoint: checkpoint, ExpiresAt: time.Now().Add(time.Hour),
	}}))
	joined := rig.Must[*testNode](t)(worker.tryJoin(t, "n3", token))
	for _, n := range []*testNode{joined, worker, voter} {
		n.stop(t)
	}
}

func TestExpiredCheckpointIsDeleted(t *testing.T) {
	voter, worker := startTokenCluster(t)
	m := voter.daemon.member.Load()
	// The RPC layer would reject such a short lifetime.
	issued := rig.Must[*rpc.IssuedToken](t)(m.tokens.IssueToken(t.Context(), "uid:0", rpc.TokenRequest{Kind: cluster.TokenJoin, TTL: 4 * time.Second}))
	voter.eventually(t, "the deletion of the checkpoint", func() bool { return !voter.hasCheckpoint(issued.Token) })
	if time.Now().Before(issued.ExpiresAt) {
		t.Error("the checkpoint was deleted before the token expired")
	}
	worker.stop(t)
	voter.stop(t)
}
