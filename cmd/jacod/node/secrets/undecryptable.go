package secrets

import (
	"sync"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/verified"
)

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
	for _, value := range values {
		if _, err := key.Open(value.Armored); err != nil {
			u.found = append(u.found, value.Field)
		}
	}
	return u.found
}
