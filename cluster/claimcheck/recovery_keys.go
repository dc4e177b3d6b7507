package claimcheck

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/recovery"
	"github.com/jaco-sh/jaco/signing"
)

// RecoveryKeysOf returns the keys of a signer that can be recovery keys.
func RecoveryKeysOf(trust *signing.Trust, s *signing.Signer, now time.Time) []string {
	keys := slices.Clone(readers.RecipientsOf(trust, s, now))
	return slices.DeleteFunc(keys, func(key string) bool { return recovery.CheckKey(key) != nil })
}

// DefaultRecoveryKeys returns the default of backup.recovery_keys, which is the root signers' keys. It returns nil if
// the policy needs several root signers, because each recovery key alone opens all secrets.
func DefaultRecoveryKeys(trust *signing.Trust, now time.Time) (keys []string) {
	if trust.RootThreshold > 1 {
		return nil
	}
	for i := range trust.Signers {
		if s := &trust.Signers[i]; slices.Contains(trust.Root, s.Name) {
			keys = append(keys, RecoveryKeysOf(trust, s, now)...)
		}
	}
	return keys
}

// CheckRecoveryKeys returns why a new version of cluster.yaml is refused, or "". It is refused if nobody could open
// its backups after the loss of the cluster, unless the previous version has the same fault. Either section may be nil.
func CheckRecoveryKeys(before, after *desired.Backup, trust *signing.Trust, now time.Time) string {
	keys := DefaultRecoveryKeys(trust, now)
	if !after.WithDefaults(keys).LacksRecoveryKeys() || before.WithDefaults(keys).LacksRecoveryKeys() {
		return ""
	}
	cause := "no root signer has a key that can decrypt"
	if trust.RootThreshold > 1 {
		cause = "root.threshold forbids that one root signer's key opens all secrets"
	}
	return "refused: nobody could open the backups after the loss of the cluster, because " + cause + "; " +
		"run `age-keygen -o ~/recovery.key`, and add its public key to this section as `recovery_keys: [KEY]`"
}
