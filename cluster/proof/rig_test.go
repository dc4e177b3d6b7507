package proof

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
)

// authority is a certificate authority for tests.
type authority struct {
	key  ed25519.PrivateKey
	cert *x509.Certificate
	pem  []byte
}

func newAuthority(t testing.TB, name string) *authority {
	t.Helper()
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotBefore: clustertest.Start, NotAfter: clustertest.Start.Add(24 * time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	a := &authority{key: clustertest.Key(name)}
	a.cert, a.pem = a.issue(t, template, a.key.Public())
	return a
}

// issue signs a certificate. It is self-signed if the CA has no certificate yet.
func (a *authority) issue(t testing.TB, template *x509.Certificate, public any) (*x509.Certificate, []byte) {
	t.Helper()
	parent := a.cert
	if parent == nil {
		parent = template
	}
	der, err := x509.CreateCertificate(nil, template, parent, public, a.key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// nodeSigner is a BundleSigner with a node's key and certificate.
type nodeSigner struct {
	key  ed25519.PrivateKey
	cert *x509.Certificate
	pem  []byte
}

func (a *authority) node(t testing.TB, name string) *nodeSigner {
	t.Helper()
	s := &nodeSigner{key: clustertest.Key(name)}
	s.cert, s.pem = a.issue(t, &x509.Certificate{
		SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: name}, NotBefore: clustertest.Start, NotAfter: clustertest.Start.Add(time.Hour),
		KeyUsage: x509.KeyUsageDigitalSignature,
	}, s.key.Public())
	return s
}

func (s *nodeSigner) fingerprint() [32]byte { return sha256.Sum256(s.cert.RawSubjectPublicKeyInfo) }

// Sign implements BundleSigner.
func (s *nodeSigner) Sign(digest [32]byte) (signature, certPEM []byte, err error) {
	return ed25519.Sign(s.key, append([]byte(nodeSignaturePrefix), digest[:]...)), s.pem, nil
}

// signedRig is a clustertest.SignedRig whose first node can sign bundles.
type signedRig struct {
	*clustertest.SignedRig
	ca     *authority
	signer *nodeSigner
}

func newSignedRig(t testing.TB) *signedRig {
	t.Helper()
	return newSignedRigAt(t, cluster.FormatNewest)
}

// newSignedRigAt returns a cluster with the given log format. It is for tests of old bundles.
func newSignedRigAt(t testing.TB, format uint32) *signedRig {
	t.Helper()
	r, init := &signedRig{ca: newAuthority(t, "authority")}, clustertest.Init()
	r.signer = r.ca.node(t, "node-1")
	init.Meta.CA, init.Node.CertificateKey = r.ca.pem, r.signer.fingerprint()
	r.SignedRig = clustertest.NewSignedRigAt(t, init, format)
	return r
}

func retiringRig(t testing.TB) *signedRig {
	t.Helper()
	r := newSignedRig(t)
	r.AllowRetirement()
	return r
}

func (r *signedRig) bundle() []byte {
	r.T.Helper()
	var out bytes.Buffer
	if err := WriteBundle(&out, r.State.Read(), r.signer); err != nil {
		r.T.Fatal(err)
	}
	return out.Bytes()
}
