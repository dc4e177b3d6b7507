package signing

import "time"

// plannedSource adds the commit and the tags of a Scenario to a repository. These objects have no
// signatures yet. Only Predict creates a plannedSource, so a node's verification never assumes one.
type plannedSource struct {
	Source
	keys plannedKeys
}

// plannedKeys maps a planned object to the fingerprint of the key that will sign it.
type plannedKeys map[Hash]string

// plannedKeysOf returns nil for every source that Predict did not create.
func plannedKeysOf(src Source) plannedKeys {
	planned, _ := src.(plannedSource)
	return planned.keys
}

// KeySigner returns the signer of the key with the given fingerprint. The error explains why a
// signature by that key would not be valid.
func (t *Trust) KeySigner(fingerprint string, now time.Time) (Approval, error) {
	at, listed := t.owners[fingerprint]
	if !listed {
		return Approval{}, refuse(ReasonUnknownSigner, "key %s is not listed in trust.yaml", fingerprint)
	}
	signer := &t.Signers[at]
	if !t.usableKey(signer, fingerprint, now) {
		return Approval{}, refuse(ReasonRevoked, "key %s of %s is revoked, suspended or expired", fingerprint, signer.Name)
	}
	return Approval{Signer: signer.Name, Key: fingerprint}, nil
}
