package consensus

import (
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// zoneLabel is the node label in cluster.yaml that names a node's zone.
const zoneLabel = "zone"

// Members is the leader's knowledge of the cluster's nodes, from which it derives the raft
// membership.
type Members struct {
	// Leader is this node's name, and Index is its applied index.
	Leader string
	Index  uint64
	Nodes  []cluster.Node
	// View provides the nodes' zones. If it is nil, no zones are known.
	View *verified.View
	// Heard holds each node's latest heartbeat in the current raft term. Term is how long ago that
	// term started.
	Heard map[string]liveness.LastHeartbeat
	Term  time.Duration
	// Leaving is the set of nodes that a signed commit has removed, and that may leave the cluster
	// now (see liveness.Departures).
	Leaving map[string]bool
}

// Candidates converts the nodes to input for NextChange. A node that has sent no heartbeat in this
// term counts as down since the start of the term.
func (m *Members) Candidates() []Candidate {
	suspect := liveness.DefaultConfig().Suspect
	out := make([]Candidate, len(m.Nodes))
	for i := range m.Nodes {
		node := &m.Nodes[i]
		c := Candidate{Name: node.Name, Address: node.Address, Removed: m.Leaving[node.Name]}
		if m.View != nil {
			c.Zone = m.View.Cluster.Nodes[node.Name].Labels[zoneLabel]
		}
		heard, known := m.Heard[node.Name]
		c.Index = heard.Index
		switch {
		case node.Name == m.Leader:
			c.Alive, c.Index = true, m.Index
		case known && heard.Age < suspect:
			c.Alive = true
		case known:
			c.DownFor = heard.Age
		default:
			c.DownFor = max(m.Term, time.Nanosecond)
		}
		out[i] = c
	}
	return out
}

// Dismissed returns a node that is in m.Leaving and has already been removed from the raft
// membership. That node can now be deleted from the cluster state. Dismissed never returns the
// cluster's last node.
func (m *Members) Dismissed(servers []Server) (name string, found bool) {
	for i := range m.Nodes {
		name := m.Nodes[i].Name
		if _, present := find(servers, name); m.Leaving[name] && !present && len(m.Nodes) > 1 {
			return name, true
		}
	}
	return "", false
}

// Voters returns the names of the servers that vote.
func Voters(servers []Server) []string {
	var names []string
	for _, s := range servers {
		if s.Voter {
			names = append(names, s.Name)
		}
	}
	return names
}
