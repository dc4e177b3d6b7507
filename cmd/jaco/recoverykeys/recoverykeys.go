// Package recoverykeys edits backup.recovery_keys in cluster.yaml, so that the list follows the team.
package recoverykeys

import (
	"errors"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// ErrNoKey means that the list would be empty, because no root signer has a key that can decrypt.
var ErrNoKey = errors.New("OpenPGP keys, security keys and age plugins cannot be recovery keys")

// Edit is a change of the list.
type Edit struct {
	Text []byte // the new content of the file
	// Added names the signers whose keys are new. Unable names the root signers who have no suitable key.
	Added, Unable []string
}

// Listed returns the normalized recovery keys of a cluster file, or nil if it has none or is invalid.
func Listed(text []byte) (keys []string) {
	settings, err := desired.ParseCluster(text)
	if err != nil || settings.Backup == nil {
		return nil
	}
	for _, key := range settings.Backup.RecoveryKeys {
		keys = append(keys, readers.Normalize(key))
	}
	return keys
}

// Remove takes the matching keys out of a cluster file. If they are the last keys, the root signers' keys replace them.
func Remove(text []byte, matches func(key string) bool, trust *signing.Trust, now time.Time) (Edit, error) {
	isRemoved := func(key string) bool { return matches(readers.Normalize(key)) }
	if slices.ContainsFunc(Listed(text), func(key string) bool { return !matches(key) }) {
		edited, err := composeedit.EditRecoveryKeys(text, isRemoved, nil)
		return Edit{Text: edited}, err
	}
	return addRoots(text, isRemoved, trust, now)
}

// AddRoots adds the keys of the root signers who have none in a cluster file.
func AddRoots(text []byte, trust *signing.Trust, now time.Time) (Edit, error) {
	return addRoots(text, func(string) bool { return false }, trust, now)
}

func addRoots(text []byte, isRemoved func(string) bool, trust *signing.Trust, now time.Time) (e Edit, err error) {
	kept := slices.DeleteFunc(Listed(text), isRemoved)
	var added []composeedit.RecoveryKey
	for i := range trust.Signers {
		s := &trust.Signers[i]
		isListed := slices.ContainsFunc(kept, func(key string) bool { return readers.Name(key, trust) == s.Name })
		if !slices.Contains(trust.Root, s.Name) || isListed {
			continue
		}
		keys := slices.DeleteFunc(claimcheck.RecoveryKeysOf(trust, s, now), isRemoved)
		if len(keys) == 0 {
			e.Unable = append(e.Unable, s.Name)
			continue
		}
		e.Added = append(e.Added, s.Name)
		for _, key := range keys {
			added = append(added, composeedit.RecoveryKey{Key: key, Owner: s.Name})
		}
	}
	if len(kept)+len(added) == 0 {
		return e, ErrNoKey
	}
	e.Text, err = composeedit.EditRecoveryKeys(text, isRemoved, added)
	return e, err
}
