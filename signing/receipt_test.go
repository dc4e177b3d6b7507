package signing

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"
)

const stagingID = "fedcba9876543210"

// testNode holds the key and the certificates of a cluster's node.
type testNode struct {
	key             ed25519.PrivateKey
	certificate, ca []byte
}

func namedKey(name string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(name))
	return ed25519.NewKeyFromSeed(seed[:])
}

// newTestNode returns node-1 of a cluster. The CA's key is derived from caName. The node's
// certificate is valid for 45 days before and after testNow.
func newTestNode(tb testing.TB, clusterID, caName string) testNode {
	const validity = 45 * 24 * time.Hour
	template := func(node string) *x509.Certificate {
		return &x509.Certificate{
			SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: node}, NotBefore: testNow.Add(-validity), NotAfter: testNow.Add(validity),
			URIs: []*url.URL{{Scheme: "jaco", Host: clusterID, Path: "/" + node}}, BasicConstraintsValid: true, IsCA: node == "",
		}
	}
	n, caKey := testNode{key: namedKey(caName + "/node-1")}, namedKey(caName)
	var errCA, errNode error
	n.ca, errCA = x509.CreateCertificate(nil, template(""), template(""), caKey.Public(), caKey)
	n.certificate, errNode = x509.CreateCertificate(nil, template("node-1"), template(""), n.key.Public(), caKey)
	if err := errors.Join(errCA, errNode); err != nil {
		tb.Fatal(err)
	}
	return n
}

func (n testNode) caHash() string { return fmt.Sprintf("sha256:%x", sha256.Sum256(n.ca)) }

// sign is like Receipt.Sign, but also signs invalid receipts.
func (n testNode) sign(r Receipt) string {
	return r.encode(n.ca, n.certificate, ed25519.Sign(n.key, []byte(receiptDomain+r.statement())))
}

func testDigest(name string) string { return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(name))) }

func sampleReceipt() Receipt {
	return Receipt{
		Cluster: stagingID, Folder: "shop", Environment: "staging", Revision: Hash{1}, Files: [32]byte{2},
		Images: []ServiceImage{{"cleanup", testDigest("a"), true}, {"web", testDigest("b"), false}},
		From:   testNow.Add(-time.Hour), Until: testNow,
	}
}

func TestReceiptRoundTrip(t *testing.T) {
	node, receipt := newTestNode(t, stagingID, "staging"), sampleReceipt()
	text, err := receipt.Sign(node.key, node.certificate, node.ca)
	if err != nil {
		t.Fatal(err)
	}
	got, err := ParseReceipt(text)
	if want := (&SignedReceipt{receipt, "node-1", node.caHash()}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
	message := "Promote\n\n" + text + "\nThanks\n" + text
	if found := receiptsIn(message); len(found) != 2 || found[0] != text || found[1] != text {
		t.Errorf("found %q in a message with two receipts", found)
	}
}

func TestReceiptIsParsedStrictly(t *testing.T) {
	node, other := newTestNode(t, stagingID, "staging"), newTestNode(t, stagingID, "other")
	good := node.sign(sampleReceipt())
	edited := func(old, new string) string { return strings.Replace(good, old, new, 1) }
	changed := func(change func(*Receipt)) string {
		r := sampleReceipt()
		change(&r)
		return node.sign(r)
	}
	sample := sampleReceipt()
	for name, c := range map[string]struct {
		text string
		want error
	}{
		"newer version":       {edited("jaco-receipt 1", "jaco-receipt 2"), ErrMalformed},
		"extra line":          {edited("folder shop\n", "folder shop\nfolder blog\n"), ErrMalformed},
		"missing line":        {edited("environment staging\n", ""), ErrMalformed},
		"trailing text":       {good + "more\n", ErrMalformed},
		"time zone":           {edited("12:00:00Z", "13:00:00+01:00"), ErrMalformed},
		"duplicate service":   {changed(func(r *Receipt) { r.Images[0].Service = "web" }), ErrMalformed},
		"tag for a digest":    {changed(func(r *Receipt) { r.Images[0].Digest = "latest" }), ErrMalformed},
		"control character":   {changed(func(r *Receipt) { r.Folder = "shop\x1b" }), ErrMalformed},
		"negative period":     {changed(func(r *Receipt) { r.From = r.Until.Add(time.Second) }), ErrMalformed},
		"longer period":       {edited("healthy-from 2026", "healthy-from 2025"), ErrReceiptSignature},
		"idle turned to ran":  {edited("idle cleanup", "ran cleanup"), ErrReceiptSignature},
		"other cluster":       {changed(func(r *Receipt) { r.Cluster = "0123456789abcdef" }), ErrReceiptSignature},
		"expired certificate": {changed(func(r *Receipt) { r.Until = testNow.AddDate(0, 2, 0) }), ErrReceiptSignature},
		"issued by other CA":  {testNode{other.key, other.certificate, node.ca}.sign(sample), ErrReceiptSignature},
		"signed by other key": {testNode{other.key, node.certificate, node.ca}.sign(sample), ErrReceiptSignature},
		"signed by the CA":    {testNode{namedKey("staging"), node.ca, node.ca}.sign(sample), ErrReceiptSignature},
		"without the domain":  {sample.encode(node.ca, node.certificate, ed25519.Sign(node.key, []byte(sample.statement()))), ErrReceiptSignature},
	} {
		if _, err := ParseReceipt(c.text); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestLargestReceiptFitsATag(t *testing.T) {
	node, receipt := newTestNode(t, stagingID, "staging"), sampleReceipt()
	receipt.Images = nil
	largest := ""
	for {
		receipt.Images = append(receipt.Images, ServiceImage{Service: fmt.Sprintf("service-number-%04d", len(receipt.Images)), Digest: testDigest("a")})
		text, err := receipt.Sign(node.key, node.certificate, node.ca)
		if err != nil {
			break
		}
		largest = text
	}
	tag := newTestRepo(t).tagData("alice", "approve/shop@prod/1", Hash{1}, "Promote\n\n"+largest)
	if len(receipt.Images) < 100 || newTagOffer(Hash{1}, tag) == nil {
		t.Errorf("a receipt holds %d services, and its tag has %d bytes", len(receipt.Images)-1, len(tag))
	}
}

func TestSharedFilesDigest(t *testing.T) {
	r := newTestRepo(t)
	digest := func(environment string, files edits) [32]byte {
		sum, err := SharedFilesDigest(r, r.tree(files), environment)
		if err != nil {
			t.Fatal(err)
		}
		return sum
	}
	base := digest("prod", edits{"compose.yaml": "a", "env/prod/.env": "prod"})
	if want := sha256.Sum256(fmt.Appendf(nil, "jaco shared files 1\x00100644 %x compose.yaml\x00", sha256.Sum256([]byte("a")))); base != want {
		t.Errorf("the encoding has changed: got %x, want %x", base, want)
	}
	if digest("staging", edits{"compose.yaml": "a", "env/staging/.env": "staging"}) != base {
		t.Error("the environment's own files affect the digest")
	}
	for _, files := range []edits{
		{"compose.yaml": "b"}, {"compose.yml": "a"}, {"compose.yaml": "a", "env/common/.env": ""}, {"compose.yaml": "a", "conf/env/prod/x": ""},
	} {
		if digest("prod", files) == base {
			t.Errorf("%v has the same digest", files)
		}
	}
}

// FuzzParseReceipt checks that the parser accepts only statements that the node signed.
func FuzzParseReceipt(f *testing.F) {
	node, sample := newTestNode(f, stagingID, "staging"), sampleReceipt()
	f.Add(node.sign(sample))
	f.Add("Promote\n\n" + node.sign(sample) + "jaco-receipt 1\nran \nidle x\n")
	f.Fuzz(func(t *testing.T, message string) {
		for _, text := range append(receiptsIn(message), message) {
			got, err := ParseReceipt(text)
			switch {
			case err != nil && !errors.Is(err, ErrMalformed) && !errors.Is(err, ErrReceiptSignature):
				t.Errorf("unclassified error: %v", err)
			case err == nil && (!reflect.DeepEqual(got.Receipt, sample) || !strings.HasPrefix(text, sample.statement())):
				t.Errorf("accepted a statement that was never signed:\n%s", text)
			}
		}
	})
}
