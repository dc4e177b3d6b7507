package ingress

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"testing"

	"github.com/caddyserver/certmagic"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestEarlyCertificatesAreReplaced starts with an intermediate and a leaf certificate from a clock that was a year ahead.
func TestEarlyCertificatesAreReplaced(t *testing.T) {
	if testing.Short() {
		t.Skip("on purpose: -short; waits for the periodic check of certificates")
	}
	const name = "early.internal"
	s := newAuthorityStorage(t)
	t.Run("first start", func(t *testing.T) { s.waitSigned(start(t, func(o *Options) { o.Storage = s }), name) })
	pair := func(certificate, key string) tls.Certificate {
		return rig.Must[tls.Certificate](t)(tls.X509KeyPair(rig.Must[[]byte](t)(s.Load(t.Context(), certificate)), rig.Must[[]byte](t)(s.Load(t.Context(), key))))
	}
	postdate := func(certificate, key string, issuer tls.Certificate) tls.Certificate {
		leaf := pair(certificate, key).Leaf
		leaf.NotBefore, leaf.NotAfter = leaf.NotBefore.AddDate(1, 0, 0), leaf.NotAfter.AddDate(1, 0, 0)
		der := rig.Must[[]byte](t)(x509.CreateCertificate(rand.Reader, leaf, issuer.Leaf, leaf.PublicKey, issuer.PrivateKey))
		if err := s.Store(t.Context(), certificate, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})); err != nil {
			t.Fatal(err)
		}
		return pair(certificate, key)
	}
	intermediate := postdate(authorityKey("intermediate.crt"), authorityKey("intermediate.key"), pair(AuthorityRoot, authorityKey("root.key")))
	postdate(certmagic.StorageKeys.SiteCert(authorityID, name), certmagic.StorageKeys.SitePrivateKey(authorityID, name), intermediate)

	root := s.read("root.crt")
	if s.waitSigned(start(t, func(o *Options) { o.Storage = s }), name); s.read("root.crt") != root {
		t.Error("the root certificate was replaced")
	}
}
