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

// Each unit of the fleet repository (a deployment, or cluster.yaml) has its own age identity, to
// which its secrets are encrypted. A secret that is copied into another unit therefore cannot be
// decrypted there. All unit identities are derived from the cluster secret, so nothing is stored
// per unit.

// ClusterUnit stands for cluster.yaml wherever a deployment's name selects an encryption key.
const ClusterUnit = "cluster"

// BackupUnit selects the key for the section "backup" of cluster.yaml, whose values no other section may decrypt. No
// deployment can have this name.
const BackupUnit = "cluster/backup"

// UnitSecretBytes is the size of the cluster secret, from which every UnitKey is derived.
const UnitSecretBytes = 32

// unitDomain is the prefix of the HKDF info string from which a UnitKey is derived. The
// deployment's name, or ClusterUnit, follows it. The prefix must never change, because all existing
// secrets are encrypted to the derived keys.
const unitDomain = "jaco unit identity 1\x00"

// MaxUnitPlaintext limits the size in bytes of a plaintext that a unit key decrypts, such as a SOPS
// data key or a credential.
const MaxUnitPlaintext = 64 << 10

// secretPrefix is the bech32 prefix of age identities.
const secretPrefix = "AGE-SECRET-KEY-"

// Errors of UnitKey.Open.
var (
	// ErrWrongRecipient is returned for a file that is not encrypted to this key.
	ErrWrongRecipient = errors.New("not encrypted to this recipient")
	// ErrBadArmor is returned for input that is not an ASCII-armored age file, is damaged, or is
	// too large.
	ErrBadArmor = errors.New("not an ASCII-armored age file")
)

// UnitKey holds the age private keys of one deployment, or of cluster.yaml. It has one key for each
// valid cluster secret, newest first. Formatting a UnitKey prints only its public key.
type UnitKey struct {
	identities []*age.X25519Identity
	// Generation is the generation of the newest cluster secret. It is 0 before the first rotation.
	// The caller sets it; this package's constructors leave it 0.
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

// Secret returns the private keys, one per line, to send to an authorized node.
func (k *UnitKey) Secret() string {
	lines := make([]string, len(k.identities))
	for i, id := range k.identities {
		lines[i] = id.String()
	}
	return strings.Join(lines, "\n")
}

// Recipient returns the age public key ("age1…") to which new secrets are encrypted.
func (k *UnitKey) Recipient() string { return k.identities[0].Recipient().String() }

// Earlier returns a separate UnitKey for each private key except the newest, ordered from newer to
// older.
func (k *UnitKey) Earlier() []*UnitKey {
	var keys []*UnitKey
	for _, id := range k.identities[1:] {
		keys = append(keys, &UnitKey{identities: []*age.X25519Identity{id}})
	}
	return keys
}

// WithoutEarlier returns a UnitKey that holds only the newest private key.
func (k *UnitKey) WithoutEarlier() *UnitKey {
	return &UnitKey{identities: k.identities[:1], Generation: k.Generation}
}

// With returns a key that opens the files of both keys, and has the recipient of k. Its method Earlier has no meaning.
func (k *UnitKey) With(other *UnitKey) *UnitKey {
	return &UnitKey{identities: slices.Concat(k.identities, other.identities), Generation: k.Generation}
}

// Accepts reports whether the key can decrypt data that is encrypted to recipient.
func (k *UnitKey) Accepts(recipient string) bool {
	return slices.ContainsFunc(k.identities, func(id *age.X25519Identity) bool { return id.Recipient().String() == recipient })
}

// String implements fmt.Stringer.
func (k *UnitKey) String() string { return k.Recipient() }

// GoString implements fmt.GoStringer.
func (k *UnitKey) GoString() string { return k.Recipient() }

// Derive derives a 160-bit secret for the given purpose from the newest identity, and returns it as
// lower-case base32.
func (k *UnitKey) Derive(purpose string) string {
	const size = 20
	secret, err := hkdf.Key(sha256.New, []byte(k.identities[0].String()), nil, purpose, size)
	if err != nil {
		return "" // unreachable: hkdf.Key fails only if size is too large
	}
	return strings.ToLower(base32.StdEncoding.EncodeToString(secret))
}

// Open decrypts an ASCII-armored age file with at most 64 KiB of plaintext. Errors wrap
// ErrWrongRecipient or ErrBadArmor, and never quote the content.
func (k *UnitKey) Open(armored string) ([]byte, error) {
	if len(armored) > 2*MaxUnitPlaintext {
		return nil, fmt.Errorf("%w: larger than %d bytes", ErrBadArmor, MaxUnitPlaintext)
	}
	r, err := age.Decrypt(armor.NewReader(strings.NewReader(strings.TrimSpace(armored)+"\n")), ageIdentities(k.identities)...)
	if _, ok := errors.AsType[*age.NoIdentityMatchError](err); ok {
		return nil, fmt.Errorf("%w %s", ErrWrongRecipient, k.Recipient())
	}
	if err != nil {
		return nil, ErrBadArmor
	}
	var out bytes.Buffer
	if n, err := io.Copy(&out, io.LimitReader(r, MaxUnitPlaintext+1)); err != nil || n > MaxUnitPlaintext {
		return nil, fmt.Errorf("%w: damaged, or larger than %d bytes", ErrBadArmor, MaxUnitPlaintext)
	}
	return out.Bytes(), nil
}

// BackupPassword derives the default password of backup targets. Call it on the key of ClusterUnit.
func (k *UnitKey) BackupPassword() string { return k.Derive(backupPasswordPurpose) }
