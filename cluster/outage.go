package cluster

// Outage returns the reason why the node's replicas cannot be assumed to run, whatever their
// records show, or "". A restart of jacod is no outage, because it leaves containers running.
func (n *Node) Outage() string {
	switch {
	case n.State == NodeDown:
		return "node " + n.Name + " is down"
	case n.Cause == NodeShutdown:
		return "node " + n.Name + " is shut down"
	case n.Cause == NodeNoEngine:
		return "Docker Engine on node " + n.Name + " is not responding"
	}
	return ""
}

// TakesTraffic reports whether requests may be sent to the node's replicas. That includes a node
// whose engine is not responding, because its containers may still run.
func (n *Node) TakesTraffic() bool { return n.State.Alive() && n.Cause != NodeShutdown }

// Unreachable reports whether the node has stopped sending heartbeats, and no other node is known
// to reach it. That is the case for a Down node, and for a Suspect node that is about to become Down.
func (n *Node) Unreachable() bool {
	return n.State == NodeDown || n.State == NodeSuspect && n.WithLegacyFields().Cause == NodeSilent
}
