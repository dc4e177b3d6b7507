// Package readers maps the keys of encrypted files to the signers of a trust policy. It also finds the keys in a
// repository's sops configuration that nobody has approved.
package readers

import (
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// Normalize returns an age recipient without the comment of an SSH key.
func Normalize(recipient string) string {
	fields := strings.Fields(recipient)
	return strings.Join(fields[:min(len(fields), 2)], " ")
}

// Listed returns the normalized age recipients that a file lists. Anyone can edit that list without a key.
func Listed(file *sops.File) (recipients []string) {
	for _, key := range file.WrappedKeys() {
		recipients = append(recipients, Normalize(key.Recipient))
	}
	slices.Sort(recipients)
	return slices.Compact(recipients)
}

// Owner returns the signer who has a key of sops, or nil. The key is an age recipient or an OpenPGP fingerprint. The policy
// may be nil.
func Owner(trust *signing.Trust, key string) *signing.Signer {
	if trust == nil {
		return nil
	}
	key, fingerprint := Normalize(key), fingerprintOf(key)
	for i := range trust.Signers {
		s := &trust.Signers[i]
		if slices.Contains(s.AgeKeys, key) || slices.ContainsFunc(s.Keys, func(k signing.Key) bool { return k.Names(fingerprint) }) {
			return s
		}
	}
	return nil
}

// fingerprintOf returns the fingerprint of an SSH key, and any other key unchanged.
func fingerprintOf(key string) string {
	if parsed, err := signing.ParseKeys([]byte(key)); err == nil {
		return parsed[0].Fingerprint
	}
	return key
}

// CanSign reports whether a signer has a key that is neither revoked nor expired.
func CanSign(trust *signing.Trust, s *signing.Signer, now time.Time) bool {
	return slices.ContainsFunc(s.Keys, func(k signing.Key) bool { return isValid(trust, k, now) })
}

func isValid(trust *signing.Trust, key signing.Key, now time.Time) bool {
	_, err := trust.KeySigner(key.Fingerprint, now)
	return err == nil
}

// IsRetired reports whether a recipient is a revoked key, or the key of a signer who can no longer sign.
func IsRetired(trust *signing.Trust, recipient string, now time.Time) bool {
	s, fingerprint := Owner(trust, recipient), fingerprintOf(recipient)
	isRevoked := slices.ContainsFunc(trust.Revoked, func(r signing.Revocation) bool { return r.Key == fingerprint })
	return isRevoked || s != nil && !CanSign(trust, s, now)
}

// RecipientsOf returns the keys to which a signer's secrets are encrypted. A recorded age key takes the place of the SSH keys.
// The result is empty for a signer who has only OpenPGP keys or security keys.
func RecipientsOf(trust *signing.Trust, s *signing.Signer, now time.Time) (recipients []string) {
	if len(s.AgeKeys) > 0 && CanSign(trust, s, now) {
		return s.AgeKeys
	}
	for _, k := range s.Keys {
		if canDecrypt := k.Kind == "ssh-ed25519" || k.Kind == "ssh-rsa"; canDecrypt && isValid(trust, k, now) {
			recipients = append(recipients, k.SSHPublicKey())
		}
	}
	return recipients
}

// Name returns the signer who has a recipient in one of the policies, or else describes the key.
func Name(recipient string, policies ...*signing.Trust) string {
	for _, trust := range policies {
		if s := Owner(trust, recipient); s != nil {
			return s.Name
		}
	}
	if fingerprint := fingerprintOf(recipient); fingerprint != recipient {
		return "the key " + fingerprint + " (not a signer's)"
	}
	return "the key " + recipient
}
