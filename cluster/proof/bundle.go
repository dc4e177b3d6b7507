package proof

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// A bundle consists of bundleMagic followed by uncompressed records. Each record has a kind (1
// byte), the body's length (4 bytes, big-endian), the body, and a chain hash. The chain hash is the
// SHA-256 of the previous chain hash and the rest of the record, so a modified byte is detected in
// the record that contains it.
//
// Records are ordered by kind: the cluster's Meta, all audit entries, all git objects, the head, and
// the signatures over the head's chain hash. An object that was retired and stored again is repeated.
const bundleMagic = "JACO evidence bundle 1\n"

// Domain separators for the bundle's hashes.
const (
	bundleChainDomain = "jaco bundle chain v1\x00"
	bundleHeadDomain  = "jaco bundle head v1\x00"
)

// bundleKind is the type of a bundle record. Never renumber the values.
type bundleKind uint8

const (
	bundleMeta      bundleKind = 1
	bundleAudit     bundleKind = 2
	bundleObject    bundleKind = 3
	bundleHead      bundleKind = 4
	bundleSignature bundleKind = 5
)

// BundleSigner signs a bundle's head with a node's key. identity.Identity implements it.
type BundleSigner interface {
	// Sign returns the ed25519 signature over nodeSignaturePrefix followed by digest, and the PEM
	// certificate of the signing key.
	Sign(digest [32]byte) (signature, certPEM []byte, err error)
}

// nodeSignaturePrefix separates these signatures from all other uses of a node's key. Never change
// it.
const nodeSignaturePrefix = "jaco node signature 1\x00"

// WriteBundle writes everything needed to verify the cluster's history offline: the audit log and
// the git objects that its claims refer to. Apart from the signature, the same snapshot always
// produces the same bytes.
func WriteBundle(w io.Writer, s *cluster.Snapshot, signer BundleSigner) error {
	meta := s.Meta()
	if meta == nil {
		return fmt.Errorf("write bundle: the cluster is not initialized: %w", cluster.ErrNotFound)
	}
	out := bufio.NewWriter(w)
	bw := &bundleWriter{w: out, chain: bundleStart()}
	if err := bw.write(s, *meta, signer); err != nil {
		return fmt.Errorf("write bundle: %w", err)
	}
	if err := out.Flush(); err != nil {
		return fmt.Errorf("write bundle: %w", err)
	}
	return nil
}

// bundleStart returns the initial chain hash.
func bundleStart() [32]byte { return sha256.Sum256([]byte(bundleChainDomain + bundleMagic)) }

// bundleNext returns the chain hash of a record, given the previous chain hash.
func bundleNext(chain [32]byte, head [5]byte, body []byte) [32]byte {
	h := sha256.New()
	h.Write(chain[:])
	h.Write(head[:])
	h.Write(body)
	return [32]byte(h.Sum(nil))
}

// bundleDigest returns the digest that a node signs, given the chain hash of the head record.
func bundleDigest(chain [32]byte) [32]byte {
	return sha256.Sum256(append([]byte(bundleHeadDomain), chain[:]...))
}

// recordHeadOf returns a record's header: its kind and the length of its body.
func recordHeadOf(kind uint8, length int) [5]byte {
	head := [5]byte{kind}
	binary.BigEndian.PutUint32(head[1:], uint32(length))
	return head
}

type bundleWriter struct {
	w     io.Writer
	chain [32]byte
}

func (bw *bundleWriter) write(s *cluster.Snapshot, meta cluster.Meta, signer BundleSigner) error {
	if _, err := io.WriteString(bw.w, bundleMagic); err != nil {
		return err
	}
	body, err := cluster.EncodeMeta(meta)
	if err != nil {
		return err
	}
	if err := bw.record(bundleMeta, body); err != nil {
		return err
	}
	for entry, err := range s.AuditEntries(false) {
		if err != nil {
			return err
		}
		if err := bw.record(bundleAudit, entry.Encode()); err != nil {
			return err
		}
	}
	objects, err := bw.objects(s)
	if err != nil {
		return err
	}
	head := headRecord{Index: s.Index(), Time: s.Time(), Audit: s.AuditHead(), Objects: objects, Signatures: 1}
	if err := bw.record(bundleHead, head.encode()); err != nil {
		return err
	}
	signature, certificate, err := signer.Sign(bundleDigest(bw.chain))
	if err != nil {
		return fmt.Errorf("sign head: %w", err)
	}
	return bw.record(bundleSignature, signatureRecord{Certificate: certificate, Signature: signature}.encode())
}

// objects writes the retired and the current git objects, and returns their number.
func (bw *bundleWriter) objects(s *cluster.Snapshot) (count uint64, err error) {
	err = s.EachObjectRecord(func(body []byte) error {
		count++
		return bw.record(bundleObject, body)
	})
	return count, err
}

func (bw *bundleWriter) record(kind bundleKind, body []byte) error {
	if len(body) > cluster.MaxRecord {
		return fmt.Errorf("a record of %d bytes is too large", len(body))
	}
	head := recordHeadOf(uint8(kind), len(body))
	bw.chain = bundleNext(bw.chain, head, body)
	for _, part := range [][]byte{head[:], body, bw.chain[:]} {
		if _, err := bw.w.Write(part); err != nil {
			return err
		}
	}
	return nil
}

// headRecord is the last record of a bundle before the signatures. The signatures cover this
// record's chain hash, and with it all earlier records.
type headRecord struct {
	Index      uint64
	Time       time.Time
	Audit      cluster.AuditHead
	Objects    uint64 // number of git objects in the bundle
	Signatures uint64 // number of signature records that follow
}

// encodedHead is the body of a head record.
type encodedHead struct {
	Index, Seconds, Nanoseconds, Entries, Objects, Signatures uint64
	Hash                                                      [32]byte
}

func (h headRecord) encode() []byte {
	body, _ := binary.Append(nil, binary.BigEndian, encodedHead{ // cannot fail for a struct of fixed size
		h.Index, uint64(h.Time.Unix()), uint64(h.Time.Nanosecond()), h.Audit.Number, h.Objects, h.Signatures, h.Audit.Hash,
	})
	return body
}

func decodeHeadRecord(body []byte) (headRecord, error) {
	var e encodedHead
	if n, err := binary.Decode(body, binary.BigEndian, &e); err != nil || n < len(body) {
		return headRecord{}, fmt.Errorf("%w: malformed head", cluster.ErrCorrupt)
	}
	at := time.Unix(int64(e.Seconds), int64(e.Nanoseconds%uint64(time.Second))).UTC()
	return headRecord{Index: e.Index, Time: at, Audit: cluster.AuditHead{Number: e.Entries, Hash: e.Hash}, Objects: e.Objects, Signatures: e.Signatures}, nil
}

// signatureRecord is one signature over the head record's chain hash.
type signatureRecord struct {
	Certificate []byte // PEM
	Signature   []byte // ed25519
}

func (s signatureRecord) encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(len(s.Certificate)))
	b = append(b, s.Certificate...)
	b = binary.BigEndian.AppendUint64(b, uint64(len(s.Signature)))
	return append(b, s.Signature...)
}

func decodeSignatureRecord(body []byte) (s signatureRecord, err error) {
	malformed := fmt.Errorf("%w: malformed signature", cluster.ErrCorrupt)
	for _, field := range []*[]byte{&s.Certificate, &s.Signature} {
		if len(body) < 8 || binary.BigEndian.Uint64(body) > uint64(len(body)-8) {
			return signatureRecord{}, malformed
		}
		end := 8 + binary.BigEndian.Uint64(body)
		*field, body = body[8:end], body[end:]
	}
	if len(body) > 0 {
		return signatureRecord{}, malformed
	}
	return s, nil
}
