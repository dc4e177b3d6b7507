package signature

import (
	"bytes"
	"crypto"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp/armor"
	"github.com/ProtonMail/go-crypto/openpgp/packet"
	openpgp "github.com/ProtonMail/go-crypto/openpgp/v2"
)

const (
	pgpKeyBegin = "-----BEGIN PGP PUBLIC KEY BLOCK-----"
	pgpKeyEnd   = "-----END PGP PUBLIC KEY BLOCK-----"
)

// pgpKey is an OpenPGP primary key or subkey that has the signing flag. Its properties are computed
// once, from the newest self-signatures in the key block. The current time plays no part in that
// choice, because the signers of trust.yaml approved the key block as a whole.
type pgpKey struct {
	fingerprint string // upper-case hexadecimal
	public      *packet.PublicKey
	created     time.Time
	expires     time.Time // zero if the key does not expire
	refusal     error     // if not nil, all signatures by this key are rejected for this reason
}

// OpenPGPExpired reports whether k is an OpenPGP key whose signing keys have all expired.
func (k Key) OpenPGPExpired(now time.Time) bool {
	for _, part := range k.openpgp {
		if part.expires.IsZero() || !now.After(part.expires) {
			return false
		}
	}
	return len(k.openpgp) > 0
}

// parsePGPKeys reads the public keys of one armored block.
func parsePGPKeys(block []byte) ([]Key, error) {
	decoded, err := armor.Decode(bytes.NewReader(block))
	if err != nil {
		return nil, fmt.Errorf("openpgp key block: %w", err)
	}
	raw, err := io.ReadAll(decoded.Body)
	if err != nil {
		return nil, fmt.Errorf("openpgp key block: %w", err)
	}
	if !bytes.HasSuffix(bytes.TrimSpace(block), []byte(pgpKeyEnd)) {
		return nil, fmt.Errorf("openpgp key block: the line %q is missing", pgpKeyEnd)
	}
	var keys []Key
	packets := packet.NewReader(bytes.NewReader(raw))
	for {
		entity, err := openpgp.ReadEntity(packets)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("openpgp key %d: %w", len(keys)+1, err)
		}
		key, err := newPGPKey(entity)
		if err != nil {
			return nil, fmt.Errorf("openpgp key %X: %w", entity.PrimaryKey.Fingerprint, err)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, errors.New("openpgp key block: no key found")
	}
	return keys, nil
}

// newPGPKey converts an entity to a Key that holds its signing keys.
func newPGPKey(entity *openpgp.Entity) (Key, error) {
	primary := entity.PrimaryKey
	if entity.PrivateKey != nil {
		return Key{}, errors.New("this is a private key: treat it as compromised, create a new key, and commit only its public key")
	}
	if primary.Version != 4 {
		return Key{}, fmt.Errorf("%w: version %d keys are not supported, expected version 4", ErrWeakKey, primary.Version)
	}
	algorithm, err := pgpAlgorithm(primary)
	if err != nil {
		return Key{}, err
	}
	self := newestSelfSignature(entity)
	if self == nil {
		return Key{}, errors.New("no valid self-signature")
	}
	if err := checkSelfSignature(self); err != nil {
		return Key{}, err
	}
	expires := pgpExpiry(primary, self)
	if direct := newestValid(entity.DirectSignatures, primary.VerifyDirectKeySignature); direct != nil {
		expires = earlier(expires, pgpExpiry(primary, direct))
	}
	revoked := isRevoked(entity.Revocations, primary.VerifyRevocationSignature)
	key := Key{Fingerprint: fmt.Sprintf("%X", primary.Fingerprint), Kind: "openpgp:" + algorithm}
	if self.FlagsValid && self.FlagSign {
		key.addPGP(primary, expires, revoked, nil)
	}
	for i := range entity.Subkeys {
		key.addSubkey(&entity.Subkeys[i], expires, revoked)
	}
	if len(key.openpgp) == 0 {
		return Key{}, errors.New("neither the key nor any of its subkeys has the signing capability")
	}
	for _, k := range key.openpgp {
		if !errors.Is(k.refusal, ErrWeakKey) {
			return key, nil
		}
	}
	return Key{}, key.openpgp[0].refusal
}

// addSubkey adds the subkey if its newest binding signature allows signing.
func (k *Key) addSubkey(sub *openpgp.Subkey, expires time.Time, revoked bool) {
	primary := sub.Primary.PrimaryKey
	binding := newestValid(sub.Bindings, func(sig *packet.Signature) error {
		return primary.VerifyKeySignature(sub.PublicKey, sig)
	})
	if binding == nil || !binding.FlagsValid || !binding.FlagSign {
		return
	}
	_, err := pgpAlgorithm(sub.PublicKey)
	if err == nil {
		err = checkSelfSignature(binding)
	}
	revoked = revoked || isRevoked(sub.Revocations, func(sig *packet.Signature) error {
		return primary.VerifySubkeyRevocationSignature(sig, sub.PublicKey)
	})
	k.addPGP(sub.PublicKey, earlier(expires, pgpExpiry(sub.PublicKey, binding)), revoked, err)
}

// addPGP adds a signing key or subkey. A revoked key is added too, so that its signatures are
// reported as revoked and not as unknown.
func (k *Key) addPGP(public *packet.PublicKey, expires time.Time, revoked bool, weak error) {
	added := &pgpKey{
		fingerprint: fmt.Sprintf("%X", public.Fingerprint),
		public:      public,
		created:     public.CreationTime,
		expires:     expires,
		refusal:     weak,
	}
	if revoked {
		added.refusal = fmt.Errorf("%w: the key block of OpenPGP key %s contains a revocation", ErrKeyRevoked, added.fingerprint)
	}
	k.openpgp = append(k.openpgp, added)
}

// RevokesItself reports whether the key block revokes all of its signing keys. A revocation of only
// some subkeys does not count, because an approval does not record which subkey signed.
func (k Key) RevokesItself() bool {
	return len(k.openpgp) > 0 && !slices.ContainsFunc(k.openpgp, func(part *pgpKey) bool {
		return !errors.Is(part.refusal, ErrKeyRevoked)
	})
}

// pgpAlgorithm returns the name of the key's algorithm, or an error if it is weak or unsupported.
func pgpAlgorithm(public *packet.PublicKey) (string, error) {
	switch public.PubKeyAlgo {
	case packet.PubKeyAlgoRSA, packet.PubKeyAlgoRSASignOnly:
		bits, err := public.BitLength()
		if err != nil {
			return "", fmt.Errorf("size of the RSA key: %w", err)
		}
		return fmt.Sprintf("rsa%d", bits), checkRSABits(int(bits))
	case packet.PubKeyAlgoDSA:
		return "", fmt.Errorf("%w: DSA is too weak", ErrWeakKey)
	case packet.PubKeyAlgoEd25519:
		return "ed25519", nil
	case packet.PubKeyAlgoEdDSA, packet.PubKeyAlgoECDSA:
		curve, err := public.Curve()
		if err != nil {
			return "", fmt.Errorf("curve: %w", err)
		}
		switch curve {
		case packet.Curve25519:
			return "ed25519", nil
		case packet.CurveNistP256:
			return "nistp256", nil
		case packet.CurveNistP384:
			return "nistp384", nil
		case packet.CurveNistP521:
			return "nistp521", nil
		default:
			return "", fmt.Errorf("%w: curve %s is not supported", ErrWeakKey, curve)
		}
	default:
		return "", fmt.Errorf("%w: OpenPGP algorithm %d is not supported", ErrWeakKey, public.PubKeyAlgo)
	}
}

// newestSelfSignature returns the newest self-signature on a user id that is not revoked, or nil if
// there is none. Ties go to the user id that sorts first.
func newestSelfSignature(entity *openpgp.Entity) *packet.Signature {
	var newest *packet.Signature
	for _, name := range slices.Sorted(maps.Keys(entity.Identities)) {
		identity := entity.Identities[name]
		verify := func(sig *packet.Signature) error {
			return entity.PrimaryKey.VerifyUserIdSignature(identity.Name, entity.PrimaryKey, sig)
		}
		sig := newestValid(identity.SelfCertifications, verify)
		if sig == nil {
			continue
		}
		gone := newestValid(identity.Revocations, verify)
		if gone != nil && !gone.CreationTime.Before(sig.CreationTime) {
			continue
		}
		if newest == nil || sig.CreationTime.After(newest.CreationTime) {
			newest = sig
		}
	}
	return newest
}

// newestValid returns the newest signature that verifies, or nil.
func newestValid(sigs []*packet.VerifiableSignature, verify func(*packet.Signature) error) *packet.Signature {
	var newest *packet.Signature
	for _, candidate := range sigs {
		sig := candidate.Packet
		if verify(sig) == nil && (newest == nil || !sig.CreationTime.Before(newest.CreationTime)) {
			newest = sig
		}
	}
	return newest
}

// checkSelfSignature rejects a self-signature with a weak hash or a critical notation. Callers must
// not fall back to an older self-signature, because that would ignore the restrictions in the
// newest self-signature.
func checkSelfSignature(sig *packet.Signature) error {
	if sig.EmbeddedSignature != nil && weakHash(sig.EmbeddedSignature.Hash) {
		return fmt.Errorf("%w: a subkey's cross-signature uses %s", ErrWeakKey, sig.EmbeddedSignature.Hash)
	}
	if weakHash(sig.Hash) {
		return fmt.Errorf("%w: the newest self-signature uses %s: sign the key again with SHA-256 or better",
			ErrWeakKey, sig.Hash)
	}
	if hasCriticalNotation(sig) {
		return fmt.Errorf("%w: the self-signature has an unsupported critical notation", ErrWeakKey)
	}
	return nil
}

// isRevoked reports whether any of the revocations verifies. The revocation's time, reason and hash
// algorithm are ignored: no new signature by a revoked key is accepted.
func isRevoked(revocations []*packet.VerifiableSignature, verify func(*packet.Signature) error) bool {
	for _, revocation := range revocations {
		if verify(revocation.Packet) == nil {
			return true
		}
	}
	return false
}

// weakHash reports whether signatures that use the hash are rejected.
func weakHash(h crypto.Hash) bool {
	switch h {
	case crypto.SHA256, crypto.SHA384, crypto.SHA512, crypto.SHA3_256, crypto.SHA3_512:
		return false
	default:
		return true
	}
}

// hasCriticalNotation reports whether the signature has a notation that a verifier must understand.
// This package supports no notations.
func hasCriticalNotation(sig *packet.Signature) bool {
	for _, notation := range sig.Notations {
		if notation.IsCritical {
			return true
		}
	}
	return false
}

// pgpExpiry returns the earlier of the key's expiry and the self-signature's expiry, or zero if
// neither expires.
func pgpExpiry(public *packet.PublicKey, self *packet.Signature) time.Time {
	return earlier(
		expiry(public.CreationTime, self.KeyLifetimeSecs),
		expiry(self.CreationTime, self.SigLifetimeSecs),
	)
}

// expiry adds an OpenPGP lifetime to a time. It returns zero, meaning never, if the lifetime is nil
// or 0.
func expiry(from time.Time, seconds *uint32) time.Time {
	if seconds == nil || *seconds == 0 {
		return time.Time{}
	}
	return from.Add(time.Duration(*seconds) * time.Second)
}

// earlier returns the earlier of two expiry times, where zero means never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}
