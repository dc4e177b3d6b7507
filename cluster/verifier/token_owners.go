package verifier

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// OwnerRecord tracks whether the tokens of a current or former signer are valid.
type OwnerRecord struct {
	verified.TokenOwner
	// Keys holds the fingerprints of the signer's current and former keys, except compromised keys, and the
	// signer's age keys. Former keys are kept because trust.yaml can still revoke them as compromised, and
	// cluster.yaml may still list them.
	Keys []string `json:"keys,omitempty"`
}

// nextOwners returns the new value of Record.Owners after a trust.yaml takes effect at the given
// raft index.
func nextOwners(before map[string]OwnerRecord, trust *signing.Trust, index uint64) map[string]OwnerRecord {
	after := make(map[string]OwnerRecord, len(before))
	for name, owner := range before {
		after[name] = OwnerRecord{TokenOwner: verified.TokenOwner{Removed: true}, Keys: owner.Keys}
	}
	for _, signer := range trust.Signers {
		owner := before[signer.Name]
		switch {
		case owner.Removed:
			owner.TokenOwner = verified.TokenOwner{RevokedThrough: index}
		case slices.ContainsFunc(owner.Keys, trust.Compromised):
			owner.TokenOwner = verified.TokenOwner{RevokedThrough: index, Compromised: true}
		}
		keys := slices.Concat(owner.Keys, signer.AgeKeys)
		for _, key := range signer.Keys {
			keys = append(keys, key.Fingerprint)
		}
		slices.Sort(keys)
		owner.Keys, owner.Person = slices.DeleteFunc(slices.Compact(keys), trust.Compromised), signer.Class == signing.Person
		after[signer.Name] = owner
	}
	return after
}

// owners returns record.Owners. A record from an older jacod lacks that field, so the owners are
// then derived from the accepted trust.yaml. The result is nil if the node does not have that file
// yet.
func (v *Verifier) owners(record *Record) map[string]OwnerRecord {
	if record.Owners != nil {
		return record.Owners
	}
	trust, err := record.Position.Trust(v.config.Objects)
	if err != nil {
		return nil
	}
	return nextOwners(nil, trust, 0)
}

// ownersAfter returns the new value of Record.Owners after the claim at the given raft index is
// accepted. It applies every policy that took effect in the claim, because one push may
// remove a signer and then add the same name again.
func (v *Verifier) ownersAfter(record *Record, e *Evaluation, index uint64) map[string]OwnerRecord {
	owners := v.owners(record)
	for _, commit := range e.Verdict.Policies {
		// Verification has just read the same objects.
		if trust, err := signing.LoadTrust(v.config.Objects, commit); err == nil {
			owners = nextOwners(owners, trust, index)
		}
	}
	return nextOwners(owners, e.Trust, index)
}

// viewOwners returns View.TokenOwners for a record.
func (v *Verifier) viewOwners(record *Record) map[string]verified.TokenOwner {
	owners := v.owners(record)
	if owners == nil {
		return nil
	}
	view := make(map[string]verified.TokenOwner, len(owners))
	for name, owner := range owners {
		view[name] = owner.TokenOwner
	}
	return view
}
