package signature

import (
	"bytes"
	"errors"
	"fmt"
	"time"
)

// Errors returned by Keyring.Verify.
var (
	// ErrUnsigned is returned when there is no signature.
	ErrUnsigned = errors.New("not signed")
	// ErrUnknownKey is returned when the signature's key is not in the keyring. The signature
	// itself has not been checked.
	ErrUnknownKey = errors.New("signed by an unknown key")
	// ErrBadSignature is returned when a signature does not verify, or has an unsupported type or
	// encoding.
	ErrBadSignature = errors.New("bad signature")
	// ErrKeyExpired is returned for a correct signature by a key that has expired, or that had
	// expired when it signed.
	ErrKeyExpired = errors.New("key expired")
	// ErrKeyRevoked is returned, together with ErrBadSignature, when the key block contains a
	// revocation of the key.
	ErrKeyRevoked = errors.New("key revoked")
)

// Keyring verifies signatures against a fixed set of keys. It is immutable and safe for concurrent
// use.
type Keyring struct {
	ssh map[string]Key       // by the public key in wire format
	pgp map[string]pgpSigner // by the fingerprint of the signing key or subkey
}

// pgpSigner is an OpenPGP key or subkey and the Key that it belongs to.
type pgpSigner struct {
	key  Key
	part *pgpKey
}

// NewKeyring returns a keyring of the given keys. A duplicate key is an error, because a key must
// belong to only one signer.
func NewKeyring(keys ...Key) (*Keyring, error) {
	ring := &Keyring{ssh: make(map[string]Key), pgp: make(map[string]pgpSigner)}
	for _, key := range keys {
		if key.ssh == nil && len(key.openpgp) == 0 {
			return nil, fmt.Errorf("key %q was not made by ParseKeys", key.Fingerprint)
		}
		if key.ssh != nil {
			blob := string(key.ssh.Marshal())
			if _, twice := ring.ssh[blob]; twice {
				return nil, fmt.Errorf("duplicate key %s", key.Fingerprint)
			}
			ring.ssh[blob] = key
		}
		for _, part := range key.openpgp {
			if _, twice := ring.pgp[part.fingerprint]; twice {
				return nil, fmt.Errorf("duplicate key %s", part.fingerprint)
			}
			ring.pgp[part.fingerprint] = pgpSigner{key: key, part: part}
		}
	}
	return ring, nil
}

// Verify checks that the signature over the payload was made by a key in the keyring, and returns
// that key. The signature is armored, as in a commit's gpgsig header. Expiry is checked against
// now, so backdating an OpenPGP signature does not make an expired key usable. The error wraps
// ErrUnsigned, ErrUnknownKey, ErrBadSignature, ErrKeyExpired, ErrKeyNotYetValid or ErrKeyRevoked.
//
// The armor, packets and numbers must be canonically encoded. This prevents an attacker without the
// key from re-encoding a signed commit to get a second valid commit id. There are two exceptions.
// ECDSA is inherently malleable: both (r, s) and (r, -s) verify. SSH signatures may also use
// GitLab's armor, which a trust policy accepts only from forges.
func (k *Keyring) Verify(payload, signature []byte, now time.Time) (Key, error) {
	key, _, err := k.VerifyFormat(payload, signature, now)
	return key, err
}

// VerifyFormat is like Verify, but also reports whether the signature has a format that only
// forges produce.
func (k *Keyring) VerifyFormat(payload, signature []byte, now time.Time) (key Key, forgeFormat bool, err error) {
	switch {
	case len(signature) == 0:
		return Key{}, false, ErrUnsigned
	case bytes.HasPrefix(signature, []byte(sshBegin)):
		key, err := k.verifySSH(payload, signature)
		if err == nil {
			err = key.CheckTime(now)
		}
		if err != nil {
			return Key{}, false, err
		}
		return key, hasForgeArmor(signature), nil
	case bytes.HasPrefix(signature, []byte(pgpBegin)):
		return k.verifyPGP(payload, signature, now)
	case bytes.HasPrefix(signature, []byte("-----BEGIN SIGNED MESSAGE-----")):
		return Key{}, false, badSignature("X.509 signatures are not supported")
	}
	return Key{}, false, badSignature("the signature is neither an OpenPGP nor an SSH signature")
}

// badSignature returns an error that wraps ErrBadSignature.
func badSignature(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrBadSignature, fmt.Sprintf(format, args...))
}
