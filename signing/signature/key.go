package signature

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"
)

// ErrWeakKey is returned by ParseKeys for a key of an unsupported type or size: DSA, RSA under 3072
// bits, certificates and unusual curves.
var ErrWeakKey = errors.New("weak or unsupported key")

// minRSABits and maxRSABits limit the size of RSA keys. The upper limit bounds the cost of
// verifying a signature.
const (
	minRSABits = 3072
	maxRSABits = 8192
)

// maxKeyMaterial is the largest input, in bytes, that ParseKeys accepts.
const maxKeyMaterial = 1 << 20

// Key is a public signing key. The zero value is not a valid key.
type Key struct {
	// Fingerprint is "SHA256:…" for SSH. For OpenPGP it is the primary key's fingerprint in
	// upper-case hexadecimal.
	Fingerprint string
	// Kind is the SSH key type ("ssh-ed25519", "sk-ssh-ed25519@openssh.com",
	// "ecdsa-sha2-nistp256", …) or "openpgp:" and the primary key's algorithm
	// ("openpgp:ed25519", "openpgp:rsa3072").
	Kind string

	ssh     ssh.PublicKey // nil for OpenPGP
	rsaSize int           // length in bytes of an SSH RSA signature; 0 for other kinds
	openpgp []*pgpKey     // the primary key and subkeys that have the signing flag
	// The validity period from an allowed_signers line, inclusive. Zero means no limit.
	notBefore, notAfter time.Time
}

// SSHPublicKey returns an SSH key as in authorized_keys, without a comment. It returns "" for an OpenPGP key.
func (k Key) SSHPublicKey() string {
	if k.ssh == nil {
		return ""
	}
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(k.ssh)))
}

// ExpiresAt returns the time after which the key can no longer sign, or zero for never.
func (k Key) ExpiresAt() (last time.Time) {
	for _, part := range k.openpgp {
		if part.expires.IsZero() {
			return time.Time{}
		}
		if part.expires.After(last) {
			last = part.expires
		}
	}
	if k.ssh != nil {
		return k.notAfter
	}
	return last
}

// Names reports whether a fingerprint from the revoked list in trust.yaml refers to this key. For
// OpenPGP, the fingerprint of a signing subkey also matches, and case and spaces are ignored.
func (k Key) Names(fingerprint string) bool {
	if fingerprint == k.Fingerprint {
		return true
	}
	digits := strings.ToUpper(strings.ReplaceAll(fingerprint, " ", ""))
	for _, sub := range k.openpgp {
		if digits == sub.fingerprint {
			return true
		}
	}
	return k.openpgp != nil && digits == k.Fingerprint
}

// ParseKeys parses armored OpenPGP public key blocks and SSH public key lines ("type base64
// comment"). It skips blank lines and lines that start with "#". There must be at least one key,
// and every key must be a signing key. Errors include the line number, and wrap ErrWeakKey for a
// weak key.
//
// A key that has expired or carries its own revocation parses successfully, but Keyring.Verify
// rejects its signatures.
func ParseKeys(material []byte) ([]Key, error) {
	if len(material) > maxKeyMaterial {
		return nil, fmt.Errorf("the key data has %d bytes, the limit is %d", len(material), maxKeyMaterial)
	}
	var keys []Key
	number := 0
	for rest := material; len(rest) > 0; {
		line, after, _ := bytes.Cut(rest, []byte("\n"))
		number++
		text := string(bytes.TrimSpace(line))
		switch {
		case text == "" || text[0] == '#':
			rest = after
		case text == pgpKeyBegin:
			block, lines, after := cutKeyBlock(rest)
			found, err := parsePGPKeys(block)
			if err != nil {
				return nil, fmt.Errorf("line %d: %w", number, err)
			}
			keys = append(keys, found...)
			number += lines - 1
			rest = after
		default:
			key, err := parseSSHKey(text)
			if err != nil {
				return nil, fmt.Errorf("line %d: %w", number, err)
			}
			keys = append(keys, key)
			rest = after
		}
	}
	if len(keys) == 0 {
		return nil, errors.New("no key found: expected an armored OpenPGP public key block or SSH public key lines")
	}
	return keys, nil
}

// cutKeyBlock splits off the armored block at the start of data, and counts its lines. If the END
// line is missing, all of data is the block.
func cutKeyBlock(data []byte) (block []byte, lines int, rest []byte) {
	for offset := 0; offset < len(data); {
		lines++
		line, _, _ := bytes.Cut(data[offset:], []byte("\n"))
		offset = min(offset+len(line)+1, len(data))
		if string(bytes.TrimSpace(line)) == pgpKeyEnd {
			return data[:offset], lines, data[offset:]
		}
	}
	return data, lines, nil
}
