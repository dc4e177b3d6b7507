package ingress

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"path"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
)

// NoteOf is what everybody may know of a value of the certificate storage, for
// status: of a certificate and of an order that failed. All else is a secret, or
// nobody's business.
func NoteOf(key string, value []byte) cluster.CertificateNote {
	switch {
	case path.Ext(key) == ".crt":
		block, _ := pem.Decode(value)
		if block == nil {
			return cluster.CertificateNote{}
		}
		leaf, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return cluster.CertificateNote{} // certmagic says so when it reads it
		}
		note := NoteOfCertificate(leaf)
		if key == AuthorityRoot {
			note.Root = string(value)
		}
		return note
	case path.Dir(key) == OrdersPath:
		var order Order
		if err := json.Unmarshal(value, &order); err != nil {
			return cluster.CertificateNote{}
		}
		return cluster.CertificateNote{Reason: bounded(order.Reason), Next: order.Next}
	}
	return cluster.CertificateNote{}
}

// NoteOfCertificate is what status says of a certificate.
func NoteOfCertificate(leaf *x509.Certificate) cluster.CertificateNote {
	issuer := leaf.Issuer.CommonName
	if organization := strings.Join(leaf.Issuer.Organization, ", "); organization != "" && !strings.Contains(issuer, organization) {
		issuer = strings.TrimSpace(organization + " " + issuer)
	}
	return cluster.CertificateNote{Issuer: bounded(issuer), NotBefore: leaf.NotBefore, NotAfter: leaf.NotAfter}
}

// maxNoteText bounds a text of a note, in bytes: what a CA writes is anybody's.
const maxNoteText = 512

func bounded(text string) string {
	if len(text) > maxNoteText {
		text = text[:maxNoteText]
	}
	return strings.ToValidUTF8(text, "")
}
