package main

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

// versionedNode reports a version, and belongs to a cluster that has not raised its log format since release 0.7.
type versionedNode struct {
	*clitest.VerifyingNode
	inStatus, inPosition string
}

func (n versionedNode) Position() rpc.Position {
	position := n.VerifyingNode.Position()
	position.Version = n.inPosition
	position.Rules = signing.RulesRelease7
	return position
}

func (n versionedNode) StatusOf([]string) *status.Status { return n.Status() }

func (n versionedNode) Status() *status.Status {
	st := n.VerifyingNode.Status()
	st.Cluster.Version = n.inStatus
	return st
}

func TestOnlyAnOlderNodeIsRefused(t *testing.T) {
	const refusal = "this jaco needs jacod 0.8 or later"
	const advice = "Install the current package on every node, or use the jaco of the node's release."
	for name, test := range map[string]struct {
		inStatus, inPosition string
		want                 []string
	}{
		"release 0.7":      {"v0.7.3", "", []string{"error: ", refusal, advice}},
		"release 0.8":      {"v0.8.0", "v0.8.0", []string{"!error: "}},
		"a build of 0.8":   {"v0.8.0-pre.1.g368c717f", "v0.8.0-pre.1.g368c717f", []string{"!error: "}},
		"an upgraded node": {"v0.10.0", "v0.10.0", []string{"!error: "}},
	} {
		t.Run(name, func(t *testing.T) {
			m := clitest.NewTeam(t, clitest.TeamRules(1))
			node := versionedNode{m.Node, test.inStatus, test.inPosition}
			server := rpc.NewServer(node, node)
			server.Attach(node, node, node, node)
			m.Listen(server)
			m.As("alice").Sh("git switch -qc feature")
			m.Sh("echo '# edited' >> deployments/shop/compose.yaml && git commit -qam Edit")
			// The last command reads only the position, and also works without a node.
			for _, line := range []string{"status", "audit review", "audit review --head feature"} {
				wantParts(t, m.Run("", line), test.want...)
			}
		})
	}
}
