package cluster

import (
	"fmt"
	"time"
)

func nodes() table[Node] {
	return table[Node]{
		in:  func(t *tables) *rows { return &t.nodes },
		key: func(n *Node) string { return n.Name },
	}
}

func (c *UpdateNode) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if c.Expect != 0 {
		if old := nodes().get(t.tables, c.Node.Name); old == nil || old.ModifyIndex != c.Expect {
			return fmt.Errorf("%w: node %q has changed since index %d", ErrConflict, c.Node.Name, c.Expect)
		}
	}
	return t.putNode(c.Node)
}

// apply adds a node whose only credential is its join token.
func (c *AdmitNode) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	token := tokens().get(t.tables, c.Token)
	if token == nil || token.Kind != TokenJoin {
		return withCode(codeTokenUnknown, fmt.Errorf("%w: there is no join token %q", ErrToken, c.Token))
	}
	old := nodes().get(t.tables, c.Node.Name)
	if token.UsedBy != "" {
		if token.UsedBy == c.Node.Name && old != nil && old.sameMember(&c.Node) {
			return nil // a retry after a lost response
		}
		return withCode(codeTokenUsed, fmt.Errorf("%w: token %s was used by node %s", ErrToken, token.ID, token.UsedBy))
	}
	if token.RevokeReason != "" || token.issuerRemoved(nodes().get(t.tables, token.Node)) {
		return withCode(codeTokenRevoked, fmt.Errorf("%w: token %s", ErrTokenRevoked, token.ID))
	}
	if !t.proposed.Before(token.ExpiresAt) {
		return withCode(codeTokenExpired, fmt.Errorf("%w: token %s expired at %s", ErrToken, token.ID, token.ExpiresAt.UTC().Format(time.RFC3339)))
	}
	if old != nil && old.State != NodeDown {
		return withCode(codeNodeNameInUse, fmt.Errorf("%w: node %s is a member and %s; choose another name, or stop that one first", ErrExists, old.Name, old.State))
	}
	if err := t.checkNoCARotation(); err != nil {
		return err
	}
	if err := t.checkNewNode(&c.Node); err != nil {
		return err
	}
	// A node that replaces a member is a different machine and inherits only the name.
	if err := nodes().drop(t.tables, c.Node.Name); err != nil {
		return err
	}
	if err := t.dropNodeMesh(c.Node.Name); err != nil {
		return err
	}
	if err := t.dropNodeVolumes(c.Node.Name); err != nil {
		return err
	}
	if err := t.dropNodeBackups(c.Node.Name); err != nil {
		return err
	}
	if err := t.dropNodeCertificates(c.Node.Name); err != nil {
		return err
	}
	if err := t.putNode(c.Node); err != nil {
		return err
	}
	used := *token
	used.UsedBy, used.Checkpoint, used.ModifyIndex = c.Node.Name, nil, t.index
	if err := tokens().put(t.tables, used); err != nil {
		return err
	}
	if err := t.forgetRecipient(c.Node.Name); err != nil {
		return err
	}
	if err := t.forgetCertificateRecipient(c.Node.Name); err != nil {
		return err
	}
	return t.loseReplicasOf(c.Node.Name, "node "+c.Node.Name+" joined anew")
}

// sameMember reports whether two records describe the same machine at the same address.
func (n *Node) sameMember(other *Node) bool {
	return n.Name == other.Name && n.CertificateKey == other.CertificateKey && n.Address == other.Address && n.SealKey == other.SealKey
}

// checkNewNode rejects a joining node that has no certificate key, or that shares its key or
// address with another member.
func (t *applier) checkNewNode(node *Node) error {
	if node.CertificateKey == ([32]byte{}) {
		return fmt.Errorf("%w: node %s has no certificate key", ErrInvalid, node.Name)
	}
	for _, n := range nodes().list(t.tables, allRecords()) {
		switch {
		case n.Name == node.Name:
		case n.CertificateKey == node.CertificateKey, n.Rotation.NextKey == node.CertificateKey:
			return withCode(codeNodeKeyInUse, fmt.Errorf("%w: node %s has the certificate key of node %s", ErrInvalid, node.Name, n.Name))
		case n.Address == node.Address:
			return withCode(codeNodeAddressInUse, fmt.Errorf("%w: node %s has the address of node %s, %s", ErrInvalid, node.Name, n.Name, n.Address))
		}
	}
	return nil
}

func (c *RemoveNode) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if nodes().get(t.tables, c.Name) == nil {
		return nil
	}
	if len(nodes().list(t.tables, allRecords())) == 1 {
		return withCode(codeLastNode, fmt.Errorf("%w: node %s is the last one", ErrInvalid, c.Name))
	}
	t.changed = true
	if err := nodes().drop(t.tables, c.Name); err != nil {
		return err
	}
	if err := t.dropNodeMesh(c.Name); err != nil {
		return err
	}
	if err := t.dropNodeVolumes(c.Name); err != nil {
		return err
	}
	if err := t.dropNodeBackups(c.Name); err != nil {
		return err
	}
	if err := t.dropNodeCertificates(c.Name); err != nil {
		return err
	}
	return t.loseReplicasOf(c.Name, "node "+c.Name+" was removed")
}

// putNode creates or replaces a node's record. An identical record changes nothing.
func (t *applier) putNode(n Node) error {
	if err := checkName("node", n.Name); err != nil {
		return err
	}
	if n.Address == "" {
		return fmt.Errorf("%w: node %s has no address", ErrInvalid, n.Name)
	}
	switch n.State {
	case NodeReady, NodeNotReady, NodeSuspect, NodeDown:
	default:
		return fmt.Errorf("%w: node %s: state %q", ErrInvalid, n.Name, n.State)
	}
	n.CreateIndex, n.ModifyIndex, n.Since = t.index, t.index, t.now
	if old := nodes().get(t.tables, n.Name); old != nil {
		n.CreateIndex, n.ModifyIndex = old.CreateIndex, old.ModifyIndex
		if n.State == old.State {
			n.Since = old.Since
		}
		if n == *old {
			return nil
		}
		n.ModifyIndex = t.index
	}
	t.changed = true
	return nodes().put(t.tables, n)
}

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
