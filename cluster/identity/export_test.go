package identity

import (
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"fmt"
)

// ErrBadSignature is returned by Verify for an invalid signature.
var ErrBadSignature = errors.New("bad node signature")

// Verify checks a signature made by Sign, and returns the name of the signing node. The certificate
// must have been issued by the given CA. It may have expired, because signed records are kept for
// years. Errors wrap ErrBadSignature or ErrBadCertificate.
func Verify(authorityPEM, certPEM, digest, signature []byte) (string, error) {
	ca, cluster, err := parseAuthorityCertificate(authorityPEM)
	if err != nil {
		return "", fmt.Errorf("verify node signature: CA certificate: %w", err)
	}
	cert, err := parseCertificate(certPEM)
	if err != nil {
		return "", fmt.Errorf("verify node signature: %w", err)
	}
	node, err := verifyNode(cert, ca, cluster)
	if err != nil {
		return "", fmt.Errorf("verify node signature: %w", err)
	}
	public, ok := cert.PublicKey.(ed25519.PublicKey)
	if !ok {
		return "", fmt.Errorf("verify node signature: %w: not an ed25519 key", ErrBadCertificate)
	}
	if len(digest) != sha256.Size || !ed25519.Verify(public, append([]byte(signaturePrefix), digest...), signature) {
		return "", fmt.Errorf("verify node signature: %w of node %s", ErrBadSignature, node)
	}
	return node, nil
}
