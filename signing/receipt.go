package signing

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// receiptWord begins the first line of a receipt of any version.
	receiptWord = "jaco-receipt "
	// receiptDomain separates the signature of a receipt from everything else that a node's key
	// signs. Stored receipts depend on it, so it must never change.
	receiptDomain = "jaco receipt signature 1\x00"
	// MaxReceipt is the maximum size of a receipt in bytes. It leaves room for the headers and the
	// signature of an approval tag.
	MaxReceipt = MaxApprovalTag - 4<<10
)

// Receipt is a node's statement that a deployment ran healthy in an environment.
type Receipt struct {
	Cluster     string // the cluster's ID
	Folder      string // the folder below deployments/
	Environment string
	Revision    Hash              // informational: only Files and Images identify the content
	Files       [sha256.Size]byte // see SharedFilesDigest
	Images      []ServiceImage    // sorted by service
	// From and Until are the period of uninterrupted health, in whole seconds.
	From, Until time.Time
}

// ServiceImage is the image of one service.
type ServiceImage struct {
	Service string
	// Digest has the form "sha256:…". It is "" if the image is not pinned by digest.
	Digest string
	// Idle is set for a service that has no permanent replicas: a job with triggers, or a service
	// that is scaled to 0. In a receipt, such a service's image is declared but has not run.
	Idle bool
}

// SignedReceipt is a receipt with a valid signature. The caller must still decide whether it
// trusts the CA.
type SignedReceipt struct {
	Receipt

	Node string // the node that signed
	CA   string // "sha256:" and the hash of the CA certificate (DER) that issued the node's certificate
}

// ErrReceiptSignature is returned for a well-formed receipt whose signature or certificates are
// invalid.
var ErrReceiptSignature = errors.New("invalid signature")

// statement returns the signed lines of the receipt.
func (r *Receipt) statement() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s1\ncluster %s\nfolder %s\nenvironment %s\nrevision %s\nfiles sha256:%x\n",
		receiptWord, r.Cluster, r.Folder, r.Environment, r.Revision, r.Files)
	for _, image := range r.Images {
		verb := "ran"
		if image.Idle {
			verb = "idle"
		}
		fmt.Fprintf(&b, "%s %s %s\n", verb, image.Service, image.Digest)
	}
	fmt.Fprintf(&b, "healthy-from %s\nhealthy-until %s\n", r.From.UTC().Format(time.RFC3339), r.Until.UTC().Format(time.RFC3339))
	return b.String()
}

// Sign returns the text of the receipt, signed with a node's key. The certificates are those of the
// node and of its CA, in DER form. Sign fails unless ParseReceipt accepts the result.
func (r *Receipt) Sign(key ed25519.PrivateKey, certificate, ca []byte) (string, error) {
	text := r.encode(ca, certificate, ed25519.Sign(key, []byte(receiptDomain+r.statement())))
	if _, err := ParseReceipt(text); err != nil {
		return "", fmt.Errorf("sign the receipt for %s: %w", r.Folder, err)
	}
	return text, nil
}

func (r *Receipt) encode(ca, certificate, signature []byte) string {
	encode := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("%sca %s\ncertificate %s\nsignature %s\n", r.statement(), encode(ca), encode(certificate), encode(signature))
}

// ParseReceipt parses a receipt and verifies its signature against the certificates that it
// contains. It accepts only the exact text that Sign produces. The error wraps ErrMalformed or
// ErrReceiptSignature.
func ParseReceipt(text string) (*SignedReceipt, error) {
	if len(text) > MaxReceipt {
		return nil, malformed("the receipt has %d bytes, the limit is %d", len(text), MaxReceipt)
	}
	lines := receiptLines{rest: text}
	if version := lines.next(strings.TrimSpace(receiptWord)); version != "1" {
		return nil, malformed("receipt version %q is not supported", clip([]byte(version)))
	}
	r := Receipt{Cluster: lines.next("cluster"), Folder: lines.next("folder"), Environment: lines.next("environment")}
	// A value that cannot be decoded stays zero, and fails the comparison with the text below.
	r.Revision, _ = ParseHash(lines.next("revision"))
	files, _ := hex.DecodeString(strings.TrimPrefix(lines.next("files"), "sha256:"))
	copy(r.Files[:], files)
	r.Images = lines.images()
	r.From, _ = time.Parse(time.RFC3339, lines.next("healthy-from"))
	r.Until, _ = time.Parse(time.RFC3339, lines.next("healthy-until"))
	ca, _ := base64.StdEncoding.DecodeString(lines.next("ca"))
	certificate, _ := base64.StdEncoding.DecodeString(lines.next("certificate"))
	signature, _ := base64.StdEncoding.DecodeString(lines.next("signature"))
	if r.encode(ca, certificate, signature) != text {
		return nil, malformed("the receipt has a missing, extra or invalid line")
	}
	if err := r.checkFields(); err != nil {
		return nil, err
	}
	node, err := r.verify(ca, certificate, signature)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrReceiptSignature, err)
	}
	return &SignedReceipt{Receipt: r, Node: node, CA: fmt.Sprintf("sha256:%x", sha256.Sum256(ca))}, nil
}

// receiptLines reads the lines of a receipt, which have the form "KEY VALUE".
type receiptLines struct{ rest string }

// next consumes a line with the given key and returns its value. If the line has another key, next
// consumes nothing and returns "".
func (l *receiptLines) next(key string) string {
	line, found := strings.CutPrefix(l.rest, key+" ")
	if !found {
		return ""
	}
	line, l.rest, _ = strings.Cut(line, "\n")
	return line
}

func (l *receiptLines) images() []ServiceImage {
	var images []ServiceImage
	for {
		value, idle := l.next("ran"), false
		if value == "" {
			value, idle = l.next("idle"), true
		}
		if value == "" {
			return images
		}
		service, digest, _ := strings.Cut(value, " ")
		images = append(images, ServiceImage{Service: service, Digest: digest, Idle: idle})
	}
}

// checkFields validates the values of a receipt's statement.
func (r *Receipt) checkFields() error {
	names := []string{r.Cluster, r.Folder, r.Environment}
	for i, image := range r.Images {
		sum, found := strings.CutPrefix(image.Digest, "sha256:")
		if !found || !isHex(sum, 2*sha256.Size) {
			return malformed("the receipt has an invalid image digest %q", clip([]byte(image.Digest)))
		}
		if i > 0 && r.Images[i-1].Service >= image.Service {
			return malformed("the receipt's services are not sorted or not unique")
		}
		names = append(names, image.Service)
	}
	if i := slices.IndexFunc(names, func(name string) bool { return !isReceiptName(name) }); i >= 0 {
		return malformed("the receipt has an invalid name %q", clip([]byte(names[i])))
	}
	if r.Until.Before(r.From) {
		return malformed("the receipt's period ends before it begins")
	}
	return nil
}

// isReceiptName reports whether the name has 1 to 63 letters, digits, dots, underscores and hyphens.
func isReceiptName(name string) bool {
	return name != "" && len(name) <= 63 && strings.Trim(name, lowerLetters+"ABCDEFGHIJKLMNOPQRSTUVWXYZ"+digits+"._-") == ""
}

// verify checks the signature and the certificates, and returns the name of the node. The node's
// certificate must have been valid at the end of the receipt's period, when the node signed. It may
// have expired since, because receipts are verified again for years.
func (r *Receipt) verify(caDER, certificateDER, signature []byte) (node string, err error) {
	ca, err := x509.ParseCertificate(caDER)
	if err != nil {
		return "", fmt.Errorf("CA certificate: %w", err)
	}
	certificate, err := x509.ParseCertificate(certificateDER)
	if err != nil {
		return "", fmt.Errorf("node certificate: %w", err)
	}
	issuer, _ := ca.PublicKey.(ed25519.PublicKey)
	key, _ := certificate.PublicKey.(ed25519.PublicKey)
	node = certificate.Subject.CommonName
	isNode := !certificate.IsCA && isReceiptName(node)
	inCluster := len(certificate.URIs) == 1 && certificate.URIs[0].String() == "jaco://"+r.Cluster+"/"+node
	switch {
	case issuer == nil || key == nil:
		return "", errors.New("the certificates must have ed25519 keys")
	case !ed25519.Verify(issuer, certificate.RawTBSCertificate, certificate.Signature):
		return "", errors.New("the CA did not issue the node's certificate")
	case !isNode || !inCluster:
		return "", fmt.Errorf("the certificate does not belong to a node of cluster %s", r.Cluster)
	case r.Until.Before(certificate.NotBefore) || r.Until.After(certificate.NotAfter):
		return "", fmt.Errorf("the certificate of node %s was not valid at %s", node, r.Until.Format(time.RFC3339))
	case !ed25519.Verify(key, []byte(receiptDomain+r.statement()), signature):
		return "", fmt.Errorf("node %s did not sign this text", node)
	}
	return node, nil
}

// maxTagReceipts is the number of receipts that are read from one tag.
const maxTagReceipts = 4

// receiptsIn returns the texts of the receipts in a tag's message. A receipt runs from its first
// line to its signature line, or to the end of the message if that line is missing.
func receiptsIn(message string) []string {
	var texts []string
	open := false
	for line := range strings.Lines(message) {
		if strings.HasPrefix(line, receiptWord) {
			if len(texts) == maxTagReceipts {
				break
			}
			texts, open = append(texts, ""), true
		}
		if open {
			texts[len(texts)-1] += line
			open = !strings.HasPrefix(line, "signature ")
		}
	}
	return texts
}
