package node

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// openCertificates wires the certificate storage to the member's parts.
func (m *member) openCertificates() {
	m.certificates = newCertificates(certificateDeps{
		Node: m.info.Node, Socket: m.config.Edge.Socket, Serve: m.machine.Certificates, State: m.state, View: m.verifier.Changed, Open: m.identity.Open,
		Recipients: m.ingressKeys, Own: m.ownCertificate, Secret: m.accountSecret, Propose: m.propose, ReadIndex: m.readIndex, ReadPatience: readPatience,
		Draw:  func(b []byte) error { _, err := rand.Read(b); return err },
		Clock: m.clock, Logger: m.logger.With("component", "certificates"),
	})
}

// ingressKeys are the ingress nodes with their keys, as this node accepted them;
// none before it has accepted anything.
func (m *member) ingressKeys() map[string]string {
	view, keys := m.verifier.View(), map[string]string{}
	if view == nil {
		return nil
	}
	for _, node := range m.state.Read().Nodes() {
		if isIngress(view, node.Name) && node.SealKey != "" {
			keys[node.Name] = node.SealKey
		}
	}
	return keys
}

// isIngress reports whether a view has routes served on the node.
func isIngress(view *cluster.View, name string) bool {
	return view != nil && view.Cluster.IngressNode(name)
}

// accountSecret opens the secret by which the account at the certificates' authority
// belongs to another. No other secret is for the edge.
func (m *member) accountSecret(ctx context.Context, secret string) ([]byte, error) {
	view := m.verifier.View()
	if view == nil || view.Cluster.Ingress == nil || view.Cluster.Ingress.ACME.EAB == nil || view.Cluster.Ingress.ACME.EAB.MACKey != secret {
		return nil, fmt.Errorf("%w: it is no secret of ingress.acme.eab", rpc.ErrForbidden)
	}
	value, err := noticeSecrets{m.config.SecretFiles, m.units}.Secret(ctx, secret)
	if err != nil {
		return nil, fmt.Errorf("open ingress.acme.eab.mac_key: %w", err)
	}
	return value, nil
}

// readIndex asks whoever leads, until ctx ends.
func (m *member) readIndex(ctx context.Context) (uint64, error) {
	for {
		leader, _, err := m.consensus.WaitLeader(ctx)
		if err != nil {
			return 0, err
		}
		var index uint64
		if leader == m.info.Node {
			index, err = networkLog{m}.ReadIndex(ctx)
		} else {
			index, err = m.peers.ReadIndex(ctx, leader)
		}
		if !passing(err) {
			return index, err
		}
		if !pause(ctx, askAgain) {
			return 0, fmt.Errorf("%w: %w", err, context.Cause(ctx))
		}
	}
}

// ReadIndex implements rpc.PeerLog. A term begins once everything of earlier ones
// is applied.
func (n networkLog) ReadIndex(ctx context.Context) (uint64, error) {
	m := n.member
	if m.term.Load() == nil {
		return 0, m.notLeader()
	}
	index := m.state.Read().Index() // before the question, whose answer is about now
	return index, m.toPeer(m.consensus.VerifyLeader(ctx))
}
