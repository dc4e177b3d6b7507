package verifier

import (
	"slices"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// staleRecoveryKeys returns the value of View.StaleRecoveryKeys. The backup settings may be nil.
func staleRecoveryKeys(backup *desired.Backup, owners map[string]OwnerRecord, trust *signing.Trust) (indexes []int) {
	if backup == nil {
		return nil
	}
	stale := map[string]bool{} // by fingerprint or age key
	for _, owner := range owners {
		for _, key := range owner.Keys {
			stale[key] = true
		}
	}
	for _, signer := range trust.Signers {
		for _, key := range signer.Keys {
			delete(stale, key.Fingerprint)
		}
		for _, key := range signer.AgeKeys {
			delete(stale, key)
		}
	}
	for _, r := range trust.Revoked {
		stale[r.Key] = true
	}
	for i, text := range backup.RecoveryKeys {
		keys, _ := signing.ParseKeys([]byte(text)) // an age key is no signing key
		if stale[text] || slices.ContainsFunc(keys, func(k signing.Key) bool { return stale[k.Fingerprint] }) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}
