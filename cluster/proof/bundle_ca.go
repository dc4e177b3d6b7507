package proof

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// caHistory collects the CA rotations in a bundle's audit log.
type caHistory struct {
	added   []cluster.CA // the successors of the first CA
	retired []time.Time  // when each CA was retired, starting with the first
}

func (h *caHistory) apply(c *cluster.RotateCA, at time.Time) {
	switch c.Step {
	case cluster.RotationBegin:
	case cluster.RotationProgress:
		h.added = append(h.added, c.CA)
	case cluster.RotationFinish:
		h.retired = append(h.retired, at)
	}
}

// parse returns the certificates of all CAs, oldest first. It verifies that each CA signed an
// endorsement of its successor's key.
func (h *caHistory) parse(first []byte) ([]*x509.Certificate, error) {
	ca, err := cluster.ParseCertificate(first)
	if err != nil {
		return nil, err
	}
	if _, ok := ca.PublicKey.(ed25519.PublicKey); !ok {
		return nil, errors.New("the certificate's key is not ed25519")
	}
	if err := ca.CheckSignatureFrom(ca); err != nil {
		return nil, fmt.Errorf("the certificate is not self-signed: %w", err)
	}
	chain := []*x509.Certificate{ca}
	for _, added := range h.added {
		if ca, err = added.Verify(ca); err != nil {
			return nil, err
		}
		chain = append(chain, ca)
	}
	return chain, nil
}

// checkIssuer verifies the certificate of the node that signed the bundle. The issuing CA must not
// be retired. If the caller pinned a CA with CAHash, the issuer must be that CA or a successor. A
// predecessor is not accepted, because its key may have been stolen, and the thief can endorse any
// later CA.
func (v *bundleVerifier) checkIssuer(certificate *x509.Certificate) error {
	chain, err := v.cas.parse(v.meta.CA)
	if err != nil {
		return fmt.Errorf("cluster CA: %w", err)
	}
	issuer := slices.IndexFunc(chain, func(ca *x509.Certificate) bool { return certificate.CheckSignatureFrom(ca) == nil })
	if issuer < 0 {
		return errors.New("the signer's certificate was not issued by this cluster's CA")
	}
	if issuer < len(v.cas.retired) {
		return errors.New("the signer's certificate was issued by a retired CA")
	}
	hash := sha256.Sum256(chain[issuer].Raw)
	v.report.CA = hex.EncodeToString(hash[:])
	want := v.opts.CAHash
	if want == nil {
		return nil
	}
	pinned := slices.IndexFunc(chain[:issuer+1], func(ca *x509.Certificate) bool { return sha256.Sum256(ca.Raw) == *want })
	if pinned < 0 {
		return fmt.Errorf("the bundle's CA has the hash %x, expected %x; for a bundle from before a CA rotation, pass the hash of the earlier CA", hash, *want)
	}
	if pinned < len(v.cas.retired) {
		v.warn("the CA of --ca-hash was retired at %s; if its key may have been stolen, verify again with the hash that jaco status keys shows",
			v.cas.retired[pinned].UTC().Format(time.RFC3339))
	}
	return nil
}
