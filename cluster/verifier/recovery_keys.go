package verifier

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster/claimcheck"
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

// defaultRecoveryKeys returns the default of backup.recovery_keys, or nil while the policy cannot be loaded.
func defaultRecoveryKeys(src signing.Source, record *Record) []string {
	trust, err := record.Position.Trust(src)
	if err != nil {
		return nil
	}
	return claimcheck.DefaultRecoveryKeys(trust, record.Time)
}

// refuseUnrecoverableBackups marks a new cluster.yaml as invalid if nobody could open its backups.
func (e *Evaluation) refuseUnrecoverableBackups(src signing.Source, results map[string]*compiled, now time.Time) error {
	result := results[signing.ClusterUnit]
	if result == nil || result.invalid != nil || !requiresRecoveryKeys(e.Rules) {
		return nil
	}
	before, err := e.clusterSettings(src, nil)
	if err != nil {
		return err
	}
	if why := claimcheck.CheckRecoveryKeys(before.Backup, result.cluster.Backup, e.Trust, now); why != "" {
		file := signing.ClusterFilePath(e.Verdict.Position.Units[signing.ClusterUnit].Environment)
		results[signing.ClusterUnit] = &compiled{invalid: desired.Problems{{File: file, Field: "backup", Message: why}}}
	}
	return nil
}
