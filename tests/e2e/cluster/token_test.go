package cluster

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// refusedTokens tries to join with each kind of invalid token and checks the error. A refused
// attempt must not prevent the node from joining later.
func refusedTokens(t *testing.T, c *stage.Cluster) {
	leader := c.Leader()
	first, second := c.AddDaemon(), c.AddDaemon()
	refused := func(m stage.Member, server stage.Member, token string, reasons ...string) {
		t.Helper()
		said := m.JacoFails(1, stage.JoinArgs(server.Server(), token)...)
		for _, reason := range append(reasons, "jaco") {
			if !strings.Contains(said, reason) {
				t.Errorf("the refusal of %s does not contain %q:\n%s", m.Name(), reason, said)
			}
		}
	}

	expired := leader.Token("--ttl", "1s")
	until := time.Now().Add(1100 * time.Millisecond)
	rig.Eventually(t, time.Minute, "the token to expire", func(context.Context) (bool, string) {
		return time.Now().After(until), "the token has not expired yet"
	})
	refused(first, leader, expired, "expired at", "`jaco bootstrap token`")

	// Create a second cluster on one of the machines. Tokens are valid only in the cluster that
	// issued them.
	foreign := stage.Member{T: t, Daemon: second.Daemon}
	c.InitAlone(foreign)
	refused(first, leader, foreign.Token(), "token")
	refused(first, foreign, leader.Token(), "token")
	c.Check(foreign.Kill(t.Context()))
	c.Check(foreign.Wipe(t.Context()))
	c.Check(foreign.Start(t.Context()))

	text := leader.Token()
	altered := []byte(text)
	if middle := len(altered) / 2; altered[middle] == 'A' {
		altered[middle] = 'B'
	} else {
		altered[middle] = 'A'
	}
	refused(first, leader, string(altered), "checksum")
	token := rig.Must[rpc.Token](t)(rpc.ParseToken(text))
	token.Secret[0] ^= 1
	refused(first, leader, token.Text(), "token "+token.ID+" is unknown to this cluster")
	refused(first, leader, leader.Token("--read"), "this is a read token")

	// The original of the altered token is still valid, for one use.
	first.Jaco(stage.JoinArgs(leader.Server(), text)...)
	refused(second, leader, text, "was used by node "+first.Name())
	refused(first, leader, leader.Token(), "already")
	c.Join(second)
	c.Eventually(time.Minute, "5 of 5 nodes to be voters", votes(5, 5))
	c.Settle(deployTime)
	acceptedByAll(t, c, c.Head())
}
