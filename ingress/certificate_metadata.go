package ingress

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"path"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/display"
)

// NoteOf extracts the public metadata of a value in the certificate storage, for display in status.
// Only certificates and failed orders have such metadata. Any other value may be secret, and yields
// the zero CertificateNote.
func NoteOf(key string, value []byte) cluster.CertificateNote {
	switch {
	case path.Ext(key) == ".crt":
		block, _ := pem.Decode(value)
		if block == nil {
			return cluster.CertificateNote{}
		}
		leaf, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return cluster.CertificateNote{} // certmagic reports the error when it loads the certificate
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
		return cluster.CertificateNote{Reason: display.Cut(order.Reason, maxNoteText), Next: order.Next}
	}
	return cluster.CertificateNote{}
}

// NoteOfCertificate returns the issuer and validity period of a certificate, for display in status.
func NoteOfCertificate(leaf *x509.Certificate) cluster.CertificateNote {
	issuer := leaf.Issuer.CommonName
	if organization := strings.Join(leaf.Issuer.Organization, ", "); organization != "" && !strings.Contains(issuer, organization) {
		issuer = strings.TrimSpace(organization + " " + issuer)
	}
	return cluster.CertificateNote{Issuer: display.Cut(issuer, maxNoteText), NotBefore: leaf.NotBefore, NotAfter: leaf.NotAfter}
}

// maxNoteText limits each text in a note, in bytes, because the text comes from an external CA.
const maxNoteText = 512
