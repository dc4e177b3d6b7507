package identity

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
)

// The ALPN protocol names of the control port. Other nodes and clients depend on them, so they must
// never change.
const (
	ProtocolRaft = "jaco-raft/1"
	ProtocolGRPC = "h2"
	// ProtocolJoin is for clients that have no certificate, or an expired one. ProtocolRead is for
	// clients with a read token.
	ProtocolJoin = "jaco-join/1"
	ProtocolRead = "jaco-read/1"
)

// ProtocolRaftUpgrade replaces ProtocolRaft in the connections that a node opens while its data is
// below cluster.FormatOldest. Older releases do not know the name, so such a node follows their leader,
// but gets none of their votes. As the leader, it would raise the log format and halt them. It can
// therefore only lead once a majority of the voters has been upgraded.
func ProtocolRaftUpgrade() string {
	return fmt.Sprintf("%s+format-%d", ProtocolRaft, cluster.FormatOldest)
}

// Errors for a rejected peer.
var (
	// ErrNotMember is returned for a certificate of this cluster whose key is not in the member
	// table, or is listed under another name.
	ErrNotMember = errors.New("not a member of the cluster")
	// ErrWrongNode is returned if the peer is not the node that was dialed.
	ErrWrongNode = errors.New("another node answered")
	// ErrProtocol is returned if the peer did not negotiate the requested protocol.
	ErrProtocol = errors.New("no common protocol")
)

// MemberCheck looks up a node in the member table by the hash of its public key. It is called for
// every connection, and must be safe for concurrent use.
type MemberCheck func(keyHash [32]byte) (node string, ok bool)

// ServerConfig returns the TLS configuration of the control port. It allows only TLS 1.3, and
// disables session tickets so that every connection is fully verified. Client authentication
// depends on the protocol:
//
//   - The raft protocols and ProtocolGRPC require a certificate, whose chain and membership are verified.
//   - ProtocolJoin accepts an optional certificate, which the handshake does not verify. See
//     VerifyRenewal.
//   - ProtocolRead does not request a certificate.
//
// For the last two protocols the server also sends the CA certificate, because those clients know
// only its hash.
func (i *Identity) ServerConfig(members MemberCheck) *tls.Config {
	join, read := i.anonymousConfig(ProtocolJoin, tls.RequestClientCert), i.anonymousConfig(ProtocolRead, tls.NoClientCert)
	config := &tls.Config{
		MinVersion:             tls.VersionTLS13,
		MaxVersion:             tls.VersionTLS13,
		ClientAuth:             tls.RequireAndVerifyClientCert,
		NextProtos:             []string{ProtocolRaft, ProtocolRaftUpgrade(), ProtocolGRPC},
		SessionTicketsDisabled: true,
		Time:                   i.clock,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return i.current.Load().certificate, nil
		},
		VerifyConnection: func(state tls.ConnectionState) error {
			_, err := i.CheckPeer(state, members)
			return err
		},
	}
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		// A client that offers ProtocolJoin or ProtocolRead cannot negotiate any other protocol.
		switch {
		case slices.Contains(hello.SupportedProtos, ProtocolJoin):
			return join, nil
		case slices.Contains(hello.SupportedProtos, ProtocolRead):
			return read, nil
		}
		// Read the trusted CAs for each connection, because they change during a rotation.
		member := config.Clone()
		member.ClientCAs = i.current.Load().roots
		return member, nil
	}
	return config
}

// anonymousConfig returns the server configuration for a protocol that does not require a client
// certificate.
func (i *Identity) anonymousConfig(protocol string, ask tls.ClientAuthType) *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		MaxVersion:             tls.VersionTLS13,
		ClientAuth:             ask,
		NextProtos:             []string{protocol},
		SessionTicketsDisabled: true,
		Time:                   i.clock,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			c := i.current.Load()
			return &tls.Certificate{Certificate: c.chain, PrivateKey: c.key, Leaf: c.certificate.Leaf}, nil
		},
	}
}

// ClientConfig returns a TLS configuration that connects only to the given node, with the given
// protocol.
func (i *Identity) ClientConfig(node, protocol string, members MemberCheck) *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		MaxVersion:             tls.VersionTLS13,
		RootCAs:                i.current.Load().roots,
		ServerName:             node,
		NextProtos:             []string{protocol},
		SessionTicketsDisabled: true,
		Time:                   i.clock,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return i.current.Load().certificate, nil
		},
		VerifyConnection: func(state tls.ConnectionState) error {
			peer, err := i.CheckPeer(state, members)
			if err != nil {
				return err
			}
			if peer != node {
				return fmt.Errorf("%w: dialed %s, got %s", ErrWrongNode, node, peer)
			}
			if state.NegotiatedProtocol != protocol {
				return fmt.Errorf("%w: node %s does not speak %s", ErrProtocol, node, protocol)
			}
			return nil
		},
	}
}

// CheckPeer checks that the peer of a connection is a member, and returns its node name. crypto/tls
// must already have verified the certificate chain. ServerConfig and ClientConfig call it for each
// new connection. Servers of long-lived connections should call it again, because the node may have
// been removed since. Errors wrap ErrNotMember or ErrBadCertificate.
func (i *Identity) CheckPeer(state tls.ConnectionState, members MemberCheck) (string, error) {
	if len(state.VerifiedChains) == 0 {
		return "", fmt.Errorf("%w: no verified certificate", ErrNotMember)
	}
	return i.checkMember(state.VerifiedChains[0][0], members)
}

// checkMember looks up a certificate in the member table, and returns its node name. The caller
// must have verified that the CA issued the certificate.
func (i *Identity) checkMember(leaf *x509.Certificate, members MemberCheck) (string, error) {
	clusterID, node, err := certificateNames(leaf)
	if err != nil {
		return "", err
	}
	if clusterID != i.cluster || node == "" {
		return "", fmt.Errorf("%w: the certificate is for cluster %q, node %q", ErrNotMember, clusterID, node)
	}
	member, ok := members(KeyHash(leaf))
	if !ok {
		return "", fmt.Errorf("%w: node %s: its key is not in the member table", ErrNotMember, node)
	}
	if member != node {
		return "", fmt.Errorf("%w: node %s: its key belongs to node %s", ErrNotMember, node, member)
	}
	return node, nil
}

// PeerNode returns the node name of the peer of a connection that uses a configuration from this
// package. It returns "" if the peer has no verified node certificate.
func PeerNode(state tls.ConnectionState) string {
	if !state.HandshakeComplete || len(state.VerifiedChains) == 0 {
		return ""
	}
	_, node, err := certificateNames(state.VerifiedChains[0][0])
	if err != nil {
		return ""
	}
	return node
}
