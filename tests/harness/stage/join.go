package stage

import (
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// joinTimeout limits the wait for a node to join and become ready.
const joinTimeout = 60 * time.Second

// AddMember creates a node and joins it to the cluster.
func (c *Cluster) AddMember() Member {
	c.T.Helper()
	m := c.AddDaemon()
	c.Join(m)
	return m
}

// AddDaemon creates a node with an engine, the images and a running jacod, but does not join it to
// the cluster.
func (c *Cluster) AddDaemon() Member {
	c.T.Helper()
	return c.AddDaemonAfter(func(*rig.Node) {})
}

// AddDaemonAfter is like AddDaemon, but calls prepare with the node before it starts jacod.
func (c *Cluster) AddDaemonAfter(prepare func(*rig.Node)) Member {
	c.T.Helper()
	node := rig.Must[*rig.Node](c.T)(c.Rig.AddNode(c.T.Context()))
	c.copyImages(node)
	prepare(node)
	return c.startDaemon(node)
}

// Join joins a node with a new token from the leader, and waits until both report the node as
// ready.
func (c *Cluster) Join(m Member) {
	c.T.Helper()
	leader := c.Leader()
	m.Jaco(JoinArgs(leader.Server(), leader.Token())...)
	c.Eventually(joinTimeout, m.Name()+" to be ready", func(st *status.Status) (bool, string) {
		return Joined(st, m.Name()), Summary(st)
	}, m, leader)
}

// Token creates a token with "jaco bootstrap token". Without flags, it is a join token for one
// node.
func (m Member) Token(flags ...string) string {
	m.T.Helper()
	out := m.Jaco(append([]string{"bootstrap", "token"}, flags...)...)
	token := tokenIn(out)
	if token == "" {
		m.T.Fatal("bootstrap token printed no token:\n" + out)
	}
	return token
}

// tokenIn extracts the token, which is the longest word, from the output of "jaco bootstrap token".
func tokenIn(out string) string {
	token := ""
	for word := range strings.FieldsSeq(out) {
		if len(word) > len(token) {
			token = word
		}
	}
	return token
}

// JoinArgs returns the jaco arguments that join a node to a cluster.
func JoinArgs(server, token string) []string {
	return []string{"bootstrap", "join", "--server", server, "--token", token}
}

// Joined reports whether the status lists the node as ready and as having accepted a commit.
func Joined(st *status.Status, name string) bool {
	node := Node(st, name)
	return node != nil && node.State == cluster.NodeReady && node.Accepted != ""
}
