package identity

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

// Identity holds one node's keys, its certificate and the CAs that it trusts. It is safe for
// concurrent use. Changes made through a Store take effect with the next connection.
type Identity struct {
	cluster string
	node    string
	clock   func() time.Time

	current atomic.Pointer[credentials]
}

func newIdentity(f files, clock func() time.Time) (*Identity, error) {
	c, err := parseCredentials(f)
	if err != nil {
		return nil, err
	}
	id := &Identity{cluster: c.cluster, node: c.node, clock: clock}
	id.current.Store(c)
	return id, nil
}

// verifyNode checks that cert is a node certificate of the cluster and was issued by ca, and
// returns the node's name. It ignores the certificate's validity period.
func verifyNode(cert, ca *x509.Certificate, cluster string) (string, error) {
	if err := cert.CheckSignatureFrom(ca); err != nil {
		return "", fmt.Errorf("%w: not issued by this cluster's CA: %w", ErrBadCertificate, err)
	}
	of, node, err := certificateNames(cert)
	if err != nil {
		return "", err
	}
	if of != cluster || node == "" || cert.IsCA {
		return "", fmt.Errorf("%w: not a node certificate of cluster %s", ErrBadCertificate, cluster)
	}
	return node, nil
}

// Cluster returns the ID of the node's cluster.
func (i *Identity) Cluster() string { return i.cluster }

// Node returns the node's name.
func (i *Identity) Node() string { return i.node }

// KeyHash returns the hash of the public key in the node's certificate, as it appears in the member
// table. The hash changes in a CA rotation, but not when the certificate is renewed.
func (i *Identity) KeyHash() [32]byte { return KeyHash(i.current.Load().certificate.Leaf) }

// PublicKey returns the public key in the node's certificate.
func (i *Identity) PublicKey() ed25519.PublicKey { return publicKey(i.current.Load().key) }

// Recipient returns the node's newest age public key ("age1…"), to which secrets for the node are
// encrypted.
func (i *Identity) Recipient() string {
	seals := i.current.Load().seals
	return seals[len(seals)-1].Recipient().String()
}

// CertificatePEM returns the node's certificate.
func (i *Identity) CertificatePEM() []byte {
	return encodePEM(pemCertificate, i.current.Load().certificate.Leaf.Raw)
}

// AuthorityPEM returns the certificate of the CA that issued the node's certificate.
func (i *Identity) AuthorityPEM() []byte {
	return encodePEM(pemCertificate, i.current.Load().issuer.Raw)
}

// NotAfter returns the time at which the node's certificate expires.
func (i *Identity) NotAfter() time.Time { return i.current.Load().certificate.Leaf.NotAfter }

// NotBefore returns the time from which the node's certificate is valid.
func (i *Identity) NotBefore() time.Time { return i.current.Load().certificate.Leaf.NotBefore }

// NeedsRenewal reports whether the node's certificate expires within 30 days of now, or is not valid yet because it
// was issued while the clock was ahead. If the CA is not valid yet either, the clock is behind instead.
func (i *Identity) NeedsRenewal(now time.Time) bool {
	isEarly := now.Before(i.NotBefore()) && !now.Before(i.current.Load().issuer.NotBefore)
	return isEarly || now.After(i.NotAfter().Add(-renewBefore))
}

// String returns the names of the node and its cluster. It omits the keys.
func (i *Identity) String() string { return "node " + i.node + " of cluster " + i.cluster }

// GoString keeps the keys out of %#v.
func (i *Identity) GoString() string { return i.String() }

// KeyHash returns the SHA-256 of a certificate's public key (SubjectPublicKeyInfo, DER). The member
// table identifies nodes by this hash.
func KeyHash(cert *x509.Certificate) [32]byte { return sha256.Sum256(cert.RawSubjectPublicKeyInfo) }

// signaturePrefix separates the signatures of Sign from everything else that the node's key signs,
// especially TLS handshakes. Stored signatures depend on it, so it must never change.
const signaturePrefix = "jaco node signature 1\x00"

// Sign signs the SHA-256 digest of exported data, such as an audit bundle. It returns the
// signature, and the certificate that package proof needs to check it.
func (i *Identity) Sign(digest []byte) (signature, certPEM []byte, err error) {
	if len(digest) != sha256.Size {
		return nil, nil, fmt.Errorf("sign digest: want %d bytes, got %d", sha256.Size, len(digest))
	}
	c := i.current.Load()
	return ed25519.Sign(c.key, append([]byte(signaturePrefix), digest...)), encodePEM(pemCertificate, c.certificate.Leaf.Raw), nil
}

// SignReceipt signs a receipt with the node's key, and returns its text. The text includes the
// certificates of the node and of its CA.
func (i *Identity) SignReceipt(r *signing.Receipt) (string, error) {
	c := i.current.Load()
	return r.Sign(c.key, c.certificate.Leaf.Raw, c.issuer.Raw)
}
