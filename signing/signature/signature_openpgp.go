package signature

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/bits"
	"strings"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp/packet"
)

// OpenPGP packet, signature and subpacket numbers (RFC 9580).
const (
	pgpOldHeader       = 0x88 // signature packet, old format, one-byte length
	pgpOldHeaderLong   = 0x89 // signature packet, old format, two-byte length
	pgpNewHeader       = 0xc2 // signature packet, new format
	pgpSubIssuer       = 16
	pgpSubFingerprint  = 33
	pgpFingerprintSize = 20
)

// pgpSignature is a parsed signature packet.
type pgpSignature struct {
	packet      *packet.Signature
	fingerprint string // the issuer's fingerprint, or only its key id
	tag         []byte // the first two bytes of the digest, as stored in the packet
}

// hasForgeFormat reports whether only a forge would produce this signature. GitLab makes text
// signatures, and GitHub omits the issuer's fingerprint.
func (s *pgpSignature) hasForgeFormat() bool {
	return s.packet.SigType == packet.SigTypeText || len(s.fingerprint) < 2*pgpFingerprintSize
}

// verifyPGP verifies an armored OpenPGP signature, and reports whether it has a format that only
// forges produce.
func (k *Keyring) verifyPGP(payload, signature []byte, now time.Time) (key Key, forgeFormat bool, err error) {
	form := pgpArmor()
	if hasForgeArmor(signature) {
		form = githubArmor()
	}
	raw, err := form.decode(signature)
	if err != nil {
		return Key{}, false, err
	}
	sig, err := parsePGPSignature(raw)
	if err != nil {
		return Key{}, false, err
	}
	if named := len(sig.fingerprint) == 2*pgpFingerprintSize; named == form.closing {
		return Key{}, false, badSignature("the armor does not match the signature's format: " +
			"a key id without a fingerprint and a final blank line must occur together, as in GitHub's signatures")
	}
	signer, err := k.signerOf(sig.fingerprint)
	if err != nil {
		return Key{}, false, err
	}
	if err := signer.part.refusal; err != nil {
		return Key{}, false, fmt.Errorf("%w: %w", ErrBadSignature, err)
	}
	if err := sig.check(signer.part.public, payload); err != nil {
		return Key{}, false, fmt.Errorf("%w (key %s)", err, sig.fingerprint)
	}
	if err := signer.part.checkTime(sig.packet, now); err != nil {
		return Key{}, false, err
	}
	return signer.key, sig.hasForgeFormat(), nil
}

// signerOf returns the key with the given fingerprint or key id. A key id is the suffix of a
// fingerprint.
func (k *Keyring) signerOf(fingerprint string) (signer pgpSigner, err error) {
	if signer, known := k.pgp[fingerprint]; known {
		return signer, nil
	}
	found := 0
	for full, s := range k.pgp {
		if len(fingerprint) < len(full) && strings.HasSuffix(full, fingerprint) {
			signer = s
			found++
		}
	}
	switch found {
	case 0:
		return signer, fmt.Errorf("%w: openpgp %s", ErrUnknownKey, fingerprint)
	case 1:
		return signer, nil
	}
	return signer, badSignature("the key id %s is ambiguous: %d keys have it", fingerprint, found)
}

// check performs the cryptographic verification. It also checks the two digest bytes that the
// packet stores. Those bytes are not signed, so an attacker could otherwise alter them to change
// the commit's id.
func (s *pgpSignature) check(public *packet.PublicKey, payload []byte) error {
	hash, err := s.packet.PrepareVerify()
	if err != nil {
		return badSignature("%v", err)
	}
	if s.packet.SigType == packet.SigTypeText {
		// A text signature normalizes line endings to CRLF, so different payloads with CRs could
		// have the same signature.
		if bytes.IndexByte(payload, '\r') >= 0 {
			return badSignature("a text signature cannot cover content with carriage returns")
		}
		payload = bytes.ReplaceAll(payload, []byte("\n"), []byte("\r\n"))
	}
	hash.Write(payload)
	// VerifySignature completes the hash with the signed part of the packet.
	if err := public.VerifySignature(hash, s.packet); err != nil {
		return badSignature("the signature does not match the content")
	}
	if digest := hash.Sum(nil); !bytes.Equal(digest[:2], s.tag) {
		return badSignature("the digest prefix in the signature does not match the content")
	}
	return nil
}

// checkTime rejects a signature in these cases:
//   - The signature is older than its key.
//   - The key has expired, or had expired when the signature was made.
//   - The signature itself has expired.
//
// A creation time in the future is allowed, to tolerate clock skew.
func (p *pgpKey) checkTime(sig *packet.Signature, now time.Time) error {
	if sig.CreationTime.Before(p.created) {
		return badSignature("the signature is dated %s, before key %s was created", stamp(sig.CreationTime), p.fingerprint)
	}
	if !p.expires.IsZero() && (now.After(p.expires) || sig.CreationTime.After(p.expires)) {
		return fmt.Errorf("%w: OpenPGP key %s was valid until %s", ErrKeyExpired, p.fingerprint, stamp(p.expires))
	}
	if until := expiry(sig.CreationTime, sig.SigLifetimeSecs); !until.IsZero() && now.After(until) {
		return badSignature("the signature itself expired at %s", stamp(until))
	}
	return nil
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// parsePGPSignature parses raw, which must be exactly one signature packet.
func parsePGPSignature(raw []byte) (*pgpSignature, error) {
	body, old, err := cutPGPHeader(raw)
	if err != nil {
		return nil, err
	}
	parts, err := splitPGPBody(body)
	if err != nil {
		return nil, err
	}
	// Check the hash before the library does, to give a clearer error.
	if name := weakPGPHash(body[3]); name != "" {
		return nil, badSignature("the signature uses %s", name)
	}
	if algorithm := packet.PublicKeyAlgorithm(body[2]); algorithm == packet.PubKeyAlgoDSA {
		return nil, badSignature("the signature uses DSA, which is too weak")
	}
	// Only GitLab makes text signatures for commits, and it puts the key id in the signed
	// subpackets.
	if kind := packet.SignatureType(body[1]); kind != packet.SigTypeBinary && (kind != packet.SigTypeText || !parts.issuerHashed) {
		return nil, badSignature("OpenPGP signature type 0x%02x, expected 0x00 (binary document)", body[1])
	}
	if err := checkUnhashed(parts, old); err != nil {
		return nil, err
	}
	if err := checkNumbers(packet.PublicKeyAlgorithm(body[2]), parts.numbers); err != nil {
		return nil, err
	}
	parsed, err := packet.Read(bytes.NewReader(raw))
	if err != nil {
		return nil, badSignature("OpenPGP signature: %v", err)
	}
	sig, ok := parsed.(*packet.Signature)
	if !ok {
		return nil, badSignature("not an OpenPGP signature packet")
	}
	if hasCriticalNotation(sig) {
		return nil, badSignature("the signature has an unsupported critical notation")
	}
	return &pgpSignature{
		packet:      sig,
		fingerprint: fmt.Sprintf("%X", parts.fingerprint),
		tag:         parts.tag,
	}, nil
}

// cutPGPHeader returns the body of the single packet in raw, and whether its header has the old
// format. The length must use the shortest encoding.
func cutPGPHeader(raw []byte) (body []byte, old bool, err error) {
	if len(raw) < 3 {
		return nil, false, badSignature("OpenPGP signature is truncated: it has only %d bytes", len(raw))
	}
	var header, length int
	shortest := true
	switch first, second := raw[0], int(raw[1]); {
	case first == pgpOldHeader:
		header, length, old = 2, second, true
	case first == pgpOldHeaderLong:
		header, length, old = 3, int(binary.BigEndian.Uint16(raw[1:])), true
		shortest = length > 0xff
	case first == pgpNewHeader && second < 192:
		header, length = 2, second
	case first == pgpNewHeader && second < 224:
		header, length = 3, (second-192)<<8+int(raw[2])+192
	default:
		return nil, false, badSignature("not an OpenPGP signature packet in canonical form")
	}
	if !shortest {
		return nil, false, badSignature("OpenPGP packet length is not canonical")
	}
	if header+length < len(raw) {
		return nil, false, badSignature("unexpected data after the OpenPGP signature, possibly a second signature")
	}
	if header+length > len(raw) {
		return nil, false, badSignature("OpenPGP signature is truncated")
	}
	return raw[header:], old, nil
}

// pgpParts are the parts of a version 4 signature packet's body.
type pgpParts struct {
	issuerHashed bool   // the signed subpackets include the issuer's key id
	fingerprint  []byte // the issuer's fingerprint or key id, from the signed subpackets
	unhashed     []byte // the unsigned subpackets
	tag          []byte // the first two bytes of the digest
	numbers      []byte // the signature values
}

// splitPGPBody splits a packet body into its parts and reads the issuer.
func splitPGPBody(body []byte) (*pgpParts, error) {
	cut := func(from int) (part []byte, next int, ok bool) {
		if len(body) < from+2 {
			return nil, 0, false
		}
		end := from + 2 + int(binary.BigEndian.Uint16(body[from:]))
		if len(body) < end {
			return nil, 0, false
		}
		return body[from+2 : end], end, true
	}
	if len(body) < 6 {
		return nil, badSignature("OpenPGP signature is truncated")
	}
	if body[0] != 4 {
		return nil, badSignature("OpenPGP signature version %d, expected 4", body[0])
	}
	hashed, next, ok := cut(4)
	if !ok {
		return nil, badSignature("OpenPGP signature is truncated")
	}
	unhashed, next, ok := cut(next)
	if !ok || len(body) < next+2 {
		return nil, badSignature("OpenPGP signature is truncated")
	}
	parts := &pgpParts{unhashed: unhashed, tag: body[next : next+2], numbers: body[next+2:]}
	return parts, parts.readIssuer(hashed)
}

// readIssuer reads the issuer's fingerprint and key id from the signed subpackets.
func (p *pgpParts) readIssuer(hashed []byte) error {
	var id []byte
	for len(hashed) > 0 {
		length, header := int(hashed[0]), 1
		switch {
		case length == 255:
			return badSignature("oversized OpenPGP subpacket")
		case length >= 192 && len(hashed) > 1:
			length, header = (length-192)<<8+int(hashed[1])+192, 2
		}
		if length == 0 || len(hashed) < header+length {
			return badSignature("OpenPGP subpacket is truncated")
		}
		content := hashed[header : header+length]
		hashed = hashed[header+length:]
		switch kind := content[0] & 0x7f; kind {
		case pgpSubIssuer:
			if len(content) != 9 || id != nil {
				return badSignature("expected exactly one issuer key id")
			}
			p.issuerHashed, id = true, content[1:]
		case pgpSubFingerprint:
			if len(content) != 2+pgpFingerprintSize || content[1] != 4 || p.fingerprint != nil {
				return badSignature("expected exactly one issuer fingerprint of a version 4 key")
			}
			p.fingerprint = content[2:]
		}
	}
	if p.fingerprint == nil {
		p.fingerprint = id // GitHub includes only the key id
	}
	if p.fingerprint == nil {
		return badSignature("the signed subpackets do not contain the key's fingerprint")
	}
	return nil
}

// checkUnhashed requires the unsigned parts of a packet to be determined by the signed parts, so
// that no part can be altered without the private key. It accepts two layouts:
//   - GnuPG writes an old-format header, and puts only the key id in the unsigned subpackets.
//   - Sequoia and Go's library write a new-format header, sign the key id, and leave the unsigned
//     subpackets empty.
func checkUnhashed(p *pgpParts, oldHeader bool) error {
	var want []byte
	if !p.issuerHashed {
		want = append([]byte{9, pgpSubIssuer}, p.fingerprint[pgpFingerprintSize-8:]...)
	}
	if !bytes.Equal(p.unhashed, want) {
		return badSignature("the unsigned OpenPGP subpackets are not canonical, and may have been altered after signing")
	}
	if oldHeader == p.issuerHashed {
		return badSignature("the OpenPGP packet header is not canonical, and may have been altered after signing")
	}
	return nil
}

// checkNumbers requires the signature values to be canonically encoded: each number has its exact
// bit count, and there is no trailing data.
func checkNumbers(algorithm packet.PublicKeyAlgorithm, raw []byte) error {
	var count int
	switch algorithm {
	case packet.PubKeyAlgoEd25519:
		if len(raw) != 64 {
			return badSignature("ed25519 signature of %d bytes, expected 64", len(raw))
		}
		return nil
	case packet.PubKeyAlgoRSA, packet.PubKeyAlgoRSASignOnly:
		count = 1
	default:
		count = 2
	}
	for range count {
		if len(raw) < 3 {
			return badSignature("OpenPGP signature is truncated")
		}
		length := int(binary.BigEndian.Uint16(raw))
		size := (length + 7) / 8
		if len(raw) < 2+size {
			return badSignature("OpenPGP signature is truncated")
		}
		if size == 0 || length != 8*(size-1)+bits.Len8(raw[2]) {
			return badSignature("OpenPGP number is not canonical")
		}
		raw = raw[2+size:]
	}
	if len(raw) != 0 {
		return badSignature("trailing data in the OpenPGP signature")
	}
	return nil
}

// weakPGPHash describes a rejected hash algorithm, or returns "" for an accepted one.
func weakPGPHash(id byte) string {
	switch id {
	case 8, 9, 10, 12, 14: // SHA-256, SHA-384, SHA-512, SHA3-256, SHA3-512
		return ""
	case 1:
		return "MD5, which is broken"
	case 2:
		return "SHA-1, which is broken"
	}
	return fmt.Sprintf("hash algorithm %d, which is not supported", id)
}
