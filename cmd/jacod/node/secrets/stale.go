package secrets

import (
	"maps"
	"slices"
	"sync"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// StaleFinder finds stale files: encrypted files that an earlier cluster secret still decrypts. It
// caches its results, because during a rotation the leader searches again after every change of the
// state. It is not safe for concurrent use.
type StaleFinder struct {
	environment string // the environment whose file replaces cluster.yaml, or ""
	generation  uint32
	derive      func(unit string) (*identity.UnitKey, error)
	keys        map[string]*identity.UnitKey
	answers     map[encryptedItem]cluster.StaleFile // the zero value for a file that is not stale
}

// encryptedItem identifies a SOPS file or an encrypted value in cluster.yaml. Only a value in
// cluster.yaml has a non-empty field name.
type encryptedItem struct{ unit, path, field, data string }

// reset empties the caches if the secret has a new generation.
func (f *StaleFinder) reset(generation uint32, derive func(unit string) (*identity.UnitKey, error)) {
	if f.generation != generation {
		*f = StaleFinder{generation: generation, derive: derive, keys: map[string]*identity.UnitKey{}, answers: map[encryptedItem]cluster.StaleFile{}}
	}
}

// find lists the stale files of the accepted revisions, and the deployments that depend on stale
// files of an earlier revision.
func (f *StaleFinder) find(s *cluster.Snapshot, view *verified.View, values []desired.EncryptedValue) (cluster.StaleSecrets, error) {
	var items []encryptedItem
	for _, value := range values {
		item := encryptedItem{unit: identity.ClusterUnit, path: signing.ClusterFilePath(f.environment), field: value.Field, data: value.Armored}
		items = append(items, item)
		if value.IsForBackups() {
			item.unit = identity.BackupUnit
			items = append(items, item)
		}
	}
	files, err := f.stale(items)
	if err != nil {
		return cluster.StaleSecrets{}, err
	}
	var found cluster.StaleSecrets
	for _, name := range slices.Sorted(maps.Keys(view.Deployments)) {
		a := view.Deployments[name]
		if a.Desired == nil {
			continue
		}
		current, err := f.stale(fileItems(name, a.Desired.EncryptedFiles()))
		if err != nil {
			return found, err
		}
		earlier, err := f.stale(fileItems(name, filesStillNeeded(s, view, a)))
		if err != nil {
			return found, err
		}
		files = append(files, current...)
		if len(current) == 0 && len(earlier) > 0 && len(found.Deployments) < cluster.MaxStaleFiles {
			found.Deployments = append(found.Deployments, name)
		}
	}
	found.Files, found.Count = files[:min(len(files), cluster.MaxStaleFiles)], len(files)
	return found, nil
}

// filesStillNeeded returns the encrypted files that a deployment needs in order to restart its
// current replicas or to roll back automatically.
func filesStillNeeded(s *cluster.Snapshot, view *verified.View, a *verified.Accepted) []desired.EncryptedFile {
	var files []desired.EncryptedFile
	for _, r := range s.ReplicasOf(a.Name) {
		if spec, _ := view.Spec(r.Deployment, r.Service, r.SpecHash); spec != nil && !r.Phase.Final() {
			files = append(files, spec.EncryptedFiles()...)
		}
	}
	if status, _ := s.DeploymentStatus(a.Name); status.Converged != a.Revision {
		if target := a.RollbackTarget(status); target != nil {
			files = append(files, target.Desired.EncryptedFiles()...)
		}
	}
	return files
}

func fileItems(unit string, files []desired.EncryptedFile) []encryptedItem {
	items := make([]encryptedItem, len(files))
	for i, file := range files {
		items[i] = encryptedItem{unit: unit, path: file.Path, data: file.Data}
	}
	return items
}

// stale returns the items that an earlier cluster secret decrypts, without duplicates.
func (f *StaleFinder) stale(items []encryptedItem) ([]cluster.StaleFile, error) {
	var files []cluster.StaleFile
	seen := map[encryptedItem]bool{}
	for _, item := range items {
		answer, known := f.answers[item]
		if !known {
			key, err := f.key(item.unit)
			if err != nil {
				return nil, err
			}
			answer = item.check(key)
			f.answers[item] = answer
		}
		if len(answer.OldRecipients) > 0 && !seen[item] {
			files, seen[item] = append(files, answer), true
		}
	}
	return files, nil
}

func (f *StaleFinder) key(unit string) (key *identity.UnitKey, err error) {
	if key = f.keys[unit]; key == nil {
		key, err = f.derive(unit)
		f.keys[unit] = key
	}
	return key, err
}

// check tries to decrypt the item with the keys from earlier cluster secrets. A file that is
// encrypted to both an old and the new key is still stale, because a stolen old key would decrypt
// it.
func (item encryptedItem) check(key *identity.UnitKey) cluster.StaleFile {
	ciphertexts := []string{item.data}
	if item.field == "" {
		ciphertexts = nil
		if file, err := sops.Parse(item.path, []byte(item.data)); err == nil {
			for _, wrapped := range file.WrappedKeys() {
				ciphertexts = append(ciphertexts, wrapped.Armored)
			}
		}
	}
	var old []string
	for _, earlier := range key.Earlier() {
		if slices.ContainsFunc(ciphertexts, func(text string) bool { _, err := earlier.Open(text); return err == nil }) {
			old = append(old, earlier.Recipient())
		}
	}
	if len(old) == 0 {
		return cluster.StaleFile{}
	}
	return cluster.StaleFile{Path: item.path, Field: item.field, Recipient: key.Recipient(), OldRecipients: old}
}

// undecryptableValues caches the values in cluster.yaml that the cluster cannot decrypt. A git
// revert, for example, can bring back a value that is encrypted to a retired key. Every status
// request needs the result. The zero value is ready to use.
type undecryptableValues struct {
	mu     sync.Mutex // guards the fields below
	view   *verified.View
	secret uint64 // the ModifyIndex of the sealed cluster secret
	found  []string
}

// Undecryptable returns the names of the cluster.yaml fields that cannot be decrypted. It returns nil on a
// node that is not a voter.
func (s *Keeper) Undecryptable(snapshot *cluster.Snapshot, view *verified.View) []string {
	u := &s.undecryptable
	item, _ := snapshot.Sealed(cluster.SealedUnitSecret)
	u.mu.Lock()
	defer u.mu.Unlock()
	if view == nil || view == u.view && item.ModifyIndex == u.secret {
		return u.found
	}
	u.view, u.secret, u.found = view, item.ModifyIndex, nil
	values, err := s.encryptedValues()
	if err != nil || len(values) == 0 {
		return nil
	}
	key, err := s.Identity.UnitKey(snapshot, identity.ClusterUnit)
	if err != nil {
		return nil
	}
	keys := map[bool]*identity.UnitKey{false: key, true: s.withBackupKey(key)}
	for _, value := range values {
		if _, err := keys[value.IsForBackups()].Open(value.Armored); err != nil {
			u.found = append(u.found, value.Field)
		}
	}
	return u.found
}
