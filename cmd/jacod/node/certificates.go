package node

import (
	"crypto/rand"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jacod/node/certstore"
)

// openCertificates creates the member's certificate storage.
func (m *member) openCertificates() {
	m.certificates = certstore.New(certstore.Deps{
		Node: m.info.Node, Socket: m.config.Edge.Socket, Serve: m.machine.Certificates, State: m.state, ViewChanged: m.verifier.Changed, Open: m.identity.Open,
		Recipients: m.ingressKeys, UserCertificate: m.secrets.UserCertificate, PasswordFile: m.secrets.PasswordFile,
		Secret: m.secrets.IngressSecret, Propose: m.raftLog.Propose, ReadIndex: m.raftLog.ReadIndex, ReadTimeout: certstore.DefaultReadTimeout,
		Random: func(b []byte) error { _, err := rand.Read(b); return err },
		Clock:  m.clock, Jitter: m.machine.Random, Logger: m.logger.With("component", "certificates"),
	})
}

// ingressKeys returns the encryption keys of the ingress nodes in this node's view, by name. It
// returns nil if there is no view yet.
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

// isIngress reports whether the view makes the named node an ingress node.
func isIngress(view *verified.View, name string) bool {
	return view != nil && view.Cluster.IngressNode(name)
}
