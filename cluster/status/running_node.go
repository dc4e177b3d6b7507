package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
)

// cutOffSummary describes a node for which Node.Running is set.
const cutOffSummary = "the node is running, but its heartbeats do not reach the leader"

// ignoredPingsLag is how long a probe may still count the packets that a node sent before it failed.
const ignoredPingsLag = 30 * time.Second

// runsWhileDown reports whether a node that is recorded as Down is the answering node, or has a working tunnel.
func runsWhileDown(in Input, n *cluster.Node) bool {
	if n.State != cluster.NodeDown {
		return false
	}
	return n.Name == in.Soft.Node || slices.ContainsFunc(in.Snapshot.Nodes(), func(from cluster.Node) bool { return reachedSince(in, from.Name, n) })
}

// reachedSince reports whether a live node's last probe shows that a node ran after it entered its state.
func reachedSince(in Input, from string, to *cluster.Node) bool {
	probe := probeOf(in, from, to.Name)
	if !probe.TunnelWorks() || !isKnownToRun(in, from) {
		return false
	}
	probed := probeTime(in, from, meshOf(in, from))
	if probe.IgnoresPings {
		probed = probed.Add(-ignoredPingsLag)
	}
	return probed.After(to.Since)
}

// probeTime returns when a node last probed its peers, on the leader's clock.
func probeTime(in Input, node string, mesh *edgestate.MeshStatus) time.Time {
	last, _ := lastHeartbeat(in, node)
	return time.Unix(mesh.PeersAt, 0).Add(-last.ClockOffset)
}

// controlPath is the connection from a node to the leader's control port.
type controlPath struct {
	node, leader  string // leader is "" if there is none
	leaderAddress string
	local         bool // the node is the answering node, so its jacod runs
}

func controlPathOf(in Input, node string) controlPath {
	leader, _ := in.Snapshot.Node(in.Soft.Leader)
	return controlPath{node: node, leader: in.Soft.Leader, leaderAddress: leader.Address, local: node == in.Soft.Node}
}

// advice returns the possible reasons why the connection fails.
func (p controlPath) advice() string {
	target := "the voters"
	if p.leader != "" {
		target = fmt.Sprintf("the leader %s at %s", p.leader, p.leaderAddress)
	}
	text := fmt.Sprintf("A firewall may block the control port: allow TCP connections from %s to %s", p.node, target)
	if !p.local {
		text += ". Or jacod may be stopped on " + p.node
	}
	return text
}

func (s *Status) cutOffProblem(n *Node) *Problem {
	path := controlPath{node: n.Name, leader: s.Cluster.Leader, local: n.Name == s.Cluster.Node}
	if i := slices.IndexFunc(s.Nodes, func(other Node) bool { return other.Name == path.leader }); i >= 0 {
		path.leaderAddress = s.Nodes[i].Address
	}
	return &Problem{Summary: cutOffSummary, Running: "Running now: " + s.describeDeployments(), Steps: []Step{{Text: path.advice() + "."}}}
}
