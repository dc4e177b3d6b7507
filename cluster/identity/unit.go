package identity

import (
	"bytes"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"
)

// A unit of the fleet repository (a deployment, or cluster.yaml) has an age
// identity of its own, to which its secrets are encrypted: what was copied into
// another unit does not decrypt there. All are derived from one secret of the
// cluster, so that there is nothing to keep for each.

// ClusterUnit is the name of cluster.yaml among the units that have secrets.
const ClusterUnit = "cluster"

// UnitSecretBytes is the size of the secret that units' identities are derived
// from.
const UnitSecretBytes = 32

// unitDomain separates this derivation from others, and is followed by a zero
// byte and the unit's name. Never change it: every secret of every cluster is
// encrypted to what comes out.
const unitDomain = "jaco unit identity 1\x00"

// maxUnwrapped bounds, in bytes, what a unit's identity decrypts: data keys of
// SOPS and credentials.
const maxUnwrapped = 64 << 10

// secretPrefix is age's for identities.
const secretPrefix = "AGE-SECRET-KEY-"

// The ways in which using a unit's identity fails.
var (
	// ErrWrongRecipient is returned for what is encrypted to somebody else.
	ErrWrongRecipient = errors.New("not encrypted to this recipient")
	// ErrBadArmor is returned for what is not an age file in armor, is damaged, or
	// too large.
	ErrBadArmor = errors.New("not an age file in armor")
)

// UnitKey holds the age identities of one unit: one for each valid cluster secret, newest first. It
// prints as its recipient.
type UnitKey struct {
	identities []*age.X25519Identity
	// Generation is that of the newest cluster secret; 0 before the first rotation.
	Generation uint32
}

// DeriveUnitKey returns the key of a deployment, or of ClusterUnit. The argument secrets is the
// concatenation of the valid cluster secrets, newest first.
func DeriveUnitKey(secrets []byte, unit string) (*UnitKey, error) {
	if len(secrets) == 0 || len(secrets)%UnitSecretBytes != 0 || unit == "" {
		return nil, fmt.Errorf("derive the identity of %q: %w: a secret of %d bytes", unit, ErrBadKey, len(secrets))
	}
	var lines []string
	for secret := range slices.Chunk(secrets, UnitSecretBytes) {
		scalar, err := hkdf.Key(sha256.New, secret, nil, unitDomain+unit, 32)
		if err != nil {
			return nil, fmt.Errorf("derive the identity of %q: %w", unit, err)
		}
		lines = append(lines, bech32(secretPrefix, scalar))
	}
	return ParseUnitKey(strings.Join(lines, "\n"))
}

// ParseUnitKey parses the result of Secret. Its errors never quote the input.
func ParseUnitKey(secret string) (*UnitKey, error) {
	identities, err := parseAgeKeys(secret)
	if err != nil {
		return nil, err
	}
	return &UnitKey{identities: identities}, nil
}

// Secret returns the private keys, one per line, for a node that may have them.
func (k *UnitKey) Secret() string {
	lines := make([]string, len(k.identities))
	for i, id := range k.identities {
		lines[i] = id.String()
	}
	return strings.Join(lines, "\n")
}

// Recipient returns the age recipient ("age1…") to which new secrets of the unit are encrypted.
func (k *UnitKey) Recipient() string { return k.identities[0].Recipient().String() }

// Earlier returns a key for each of the unit's identities but the newest, newest first.
func (k *UnitKey) Earlier() []*UnitKey {
	var keys []*UnitKey
	for _, id := range k.identities[1:] {
		keys = append(keys, &UnitKey{identities: []*age.X25519Identity{id}})
	}
	return keys
}

// WithoutEarlier returns the key with its newest identity only.
func (k *UnitKey) WithoutEarlier() *UnitKey {
	return &UnitKey{identities: k.identities[:1], Generation: k.Generation}
}

// Accepts reports whether the key decrypts what is encrypted to a recipient.
func (k *UnitKey) Accepts(recipient string) bool {
	return slices.ContainsFunc(k.identities, func(id *age.X25519Identity) bool { return id.Recipient().String() == recipient })
}

// String implements fmt.Stringer.
func (k *UnitKey) String() string { return k.Recipient() }

// GoString implements fmt.GoStringer.
func (k *UnitKey) GoString() string { return k.Recipient() }

// Derive returns a secret of 160 bits as text that follows from the newest identity, for a purpose.
func (k *UnitKey) Derive(purpose string) string {
	const size = 20
	secret, err := hkdf.Key(sha256.New, []byte(k.identities[0].String()), nil, purpose, size)
	if err != nil {
		return "" // it fails for a size that is too large alone
	}
	return strings.ToLower(base32.StdEncoding.EncodeToString(secret))
}

// Open decrypts an age file in armor of at most 64 KiB. Errors wrap
// ErrWrongRecipient or ErrBadArmor and hold nothing of it.
func (k *UnitKey) Open(armored string) ([]byte, error) {
	if len(armored) > 2*maxUnwrapped {
		return nil, fmt.Errorf("%w: larger than %d bytes", ErrBadArmor, maxUnwrapped)
	}
	r, err := age.Decrypt(armor.NewReader(strings.NewReader(strings.TrimSpace(armored)+"\n")), ageIdentities(k.identities)...)
	var noMatch *age.NoIdentityMatchError
	switch {
	case errors.As(err, &noMatch):
		return nil, fmt.Errorf("%w %s", ErrWrongRecipient, k.Recipient())
	case err != nil:
		return nil, ErrBadArmor
	}
	var out bytes.Buffer
	if n, err := io.Copy(&out, io.LimitReader(r, maxUnwrapped+1)); err != nil || n > maxUnwrapped {
		return nil, fmt.Errorf("%w: damaged, or larger than %d bytes", ErrBadArmor, maxUnwrapped)
	}
	return out.Bytes(), nil
}
