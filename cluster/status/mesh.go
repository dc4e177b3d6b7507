package status

import (
	"fmt"
	"slices"
	"sort"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
)

// maxMeshWarnings is the maximum number of broken mesh connections that are reported individually.
// When more connections are broken, they usually have a single cause.
const maxMeshWarnings = 5

// addMesh fills in the fields that the node's edge reports. A later call overrides an earlier one,
// so pass the newest report last.
func (s *Node) addMesh(m *edgestate.MeshStatus) {
	if m == nil {
		return
	}
	firewall := m.Firewall
	s.Firewall = &firewall
	s.Ingress = m.Ingress
	if m.Mode != "" {
		s.WireGuard = m.Mode
	}
	if m.PeersAt == 0 || m.Peers == nil {
		return
	}
	s.Peers = slices.Clone(m.Peers)
	sort.Slice(s.Peers, func(i, j int) bool { return s.Peers[i].Node < s.Peers[j].Node })
}

// dropUnfoundedProbes clears the failed probes between containers if either node cannot know which containers run.
// They would blame a firewall.
func (s *Node) dropUnfoundedProbes(in Input) {
	stale := func(name string) bool {
		n, _ := in.Snapshot.Node(name)
		return n.Cause == cluster.NodeNoEngine || name == in.Soft.Node && in.Soft.Fault != "" ||
			in.Soft.FromLeader != nil && in.Soft.FromLeader.Nodes[name].Fault != ""
	}
	for i := range s.Peers {
		if p := &s.Peers[i]; p.Unreachable && p.MTU > 0 && (stale(s.Name) || stale(p.Node)) { // packets reach the node itself
			p.Unreachable, p.Reason = false, ""
		}
	}
}

// wireGuardMode returns a node's WireGuard implementation as recorded in the log.
func wireGuardMode(in Input, node string) string {
	recorded, _ := in.Snapshot.MeshNode(node)
	return recorded.Mode
}

// brokenConnectionReasons describes each of the node's broken mesh connections. It skips
// connections to or from an unresponsive node, because those connections are expected to fail.
func brokenConnectionReasons(in Input, s Node) []string {
	var reasons []string
	if isUnresponsive(in, s.Name) {
		return nil
	}
	for _, p := range s.Peers {
		if p.Reason != "" && !isUnresponsive(in, p.Node) {
			reasons = append(reasons, connectionText(s.Name, p))
		}
	}
	return reasons
}

// isUnresponsive reports whether a node is Suspect, Down or no longer a member.
func isUnresponsive(in Input, name string) bool {
	n, known := in.Snapshot.Node(name)
	return !known || n.State == cluster.NodeDown || n.State == cluster.NodeSuspect
}

// connectionText describes a broken connection: its two ends and the problem.
func connectionText(node string, p edgestate.PeerStatus) string {
	return fmt.Sprintf("%s \u2194 %s: %s", node, p.Node, p.Reason)
}

// meshWarnings returns one warning per pair of nodes with a broken connection, up to
// maxMeshWarnings. If both ends report the problem, it uses the report of the node whose name sorts
// first.
func meshWarnings(in Input, nodes []Node) []string {
	var out []string
	seen := map[[2]string]bool{}
	for i := range nodes {
		if isUnresponsive(in, nodes[i].Name) {
			continue
		}
		for _, p := range nodes[i].Peers {
			pair := [2]string{min(nodes[i].Name, p.Node), max(nodes[i].Name, p.Node)}
			if p.Reason == "" || seen[pair] || isUnresponsive(in, p.Node) {
				continue
			}
			seen[pair] = true
			if len(out) < maxMeshWarnings {
				out = append(out, "broken mesh connection "+connectionText(nodes[i].Name, p))
			}
		}
	}
	if more := len(seen) - len(out); more > 0 {
		out = append(out, fmt.Sprintf("%d more broken mesh %s\nRun `jaco status nodes -o wide` to list them.",
			more, cluster.OneOrMany(more, "connection", "connections")))
	}
	return out
}
