package cluster

import (
	"slices"

	"github.com/jaco-sh/jaco/signing"
)

// The names of the sealed items that hold the cluster's own keys. They are stored: never change them.
const (
	SealedCAKey      = "ca-key"
	SealedNextCAKey  = "ca-key-next" // exists only during a CA rotation
	SealedUnitSecret = "unit-secret" // the secrets from which the keys of deployments and cluster.yaml are derived, newest first
	// SealedBackupPasswords holds the default backup passwords of retired secrets.
	SealedBackupPasswords = "backup-passwords"
	// SealedRestorePasswords holds the passwords that operators passed to `jaco bootstrap restore`.
	SealedRestorePasswords = "restore-passwords"
)

// Keyring records the rotations of the cluster's own keys. It is empty until the first rotation.
type Keyring struct {
	// CAs lists the successors of Meta.CA, oldest first. The last one is the current CA.
	CAs []CA
	// NextCA is the new CA during a rotation. Its Generation is 0 if no rotation is in progress. It
	// has no certificate until every node has announced new keys.
	NextCA CA
	Secret SecretState
}

// CA is one generation of the cluster CA.
type CA struct {
	Generation  uint32
	Certificate []byte // self-signed, PEM
	// Endorsement is a PEM certificate for this CA's key, signed by the previous CA. It lets a
	// client that pinned the previous CA verify this CA.
	Endorsement []byte
	// Index is the raft index at which the rotation to this CA began. Apply sets it.
	Index uint64
}

// KeyRequests records when trust.yaml last requested a rotation of the cluster CA and of the
// cluster secret. Each field is the raft index of the claim that last raised the key's number in
// cluster_keys, or 0 if no claim did.
//
// A key is rotated if it is older than that claim. Comparing generation numbers would be unsafe: a
// compromised leader could pre-empt a request with a rotation of its own.
type KeyRequests struct {
	CA     uint64 `json:"ca,omitempty"`
	Secret uint64 `json:"secret,omitempty"`
}

// After returns r updated for a claim that changes cluster_keys in trust.yaml. The parameters old
// and now are the values before and after the claim, and index is the claim's raft index.
func (r KeyRequests) After(old, now signing.KeyGenerations, index uint64) KeyRequests {
	if now.CA > max(old.CA, 1) {
		r.CA = index
	}
	if now.Secret > max(old.Secret, 1) {
		r.Secret = index
	}
	return r
}

// KeyStage is a node's progress in a CA rotation.
type KeyStage string

// The stages of a node in a CA rotation, in order. The stage is empty until the node has started.
const (
	KeysAnnounced KeyStage = "announced" // the node has generated new keys
	KeysTrusted   KeyStage = "trusted"   // it accepts the new CA and the new keys of all members
	KeysSwitched  KeyStage = "switched"  // it presents its new key, certified by the new CA
	// KeysContested means that two different keys were announced for the node, so a second machine
	// holds its old key. The rotation does not continue until the node is removed.
	KeysContested KeyStage = "contested"
)

// reached reports whether s is the given stage or a later stage.
func (s KeyStage) reached(want KeyStage) bool {
	order := []KeyStage{KeysAnnounced, KeysTrusted, KeysSwitched}
	return slices.Index(order, s) >= slices.Index(order, want)
}

// NodeRotation is a node's state in the CA rotation in progress.
type NodeRotation struct {
	Stage KeyStage
	// NextKey replaces Node.CertificateKey when the rotation finishes. Until then both are accepted.
	NextKey [32]byte
}

// NewestCA returns the newest CA whose rotation has finished.
func (m *Meta) NewestCA() CA {
	chain := m.CAChain()
	return chain[len(chain)-1]
}

// CAChain returns every CA that the cluster has used, oldest first. The last one is the current CA.
// It does not include Keys.NextCA.
func (m *Meta) CAChain() []CA {
	return append([]CA{{Generation: 1, Certificate: m.CA}}, m.Keys.CAs...)
}

// CAGeneration returns the generation of the current CA.
func (m *Meta) CAGeneration() uint32 { return m.NewestCA().Generation }

// CurrentCA returns the certificate of the CA that certifies new members, as PEM.
func (m *Meta) CurrentCA() []byte { return m.NewestCA().Certificate }

// NodesBefore returns the names of the members that have not reached a stage of the CA rotation.
func (s *Snapshot) NodesBefore(stage KeyStage) []string {
	return nodesBefore(s.Nodes(), stage)
}

func nodesBefore(members []Node, stage KeyStage) []string {
	var names []string
	for i := range members {
		if !members[i].Rotation.Stage.reached(stage) {
			names = append(names, members[i].Name)
		}
	}
	return names
}

// putKeyring stores the keyring.
func (t *applier) putKeyring(keys Keyring) error {
	m := *metas().get(t.tables, single)
	m.Keys, m.ModifyIndex = keys, t.index
	t.changed = true
	return metas().put(t.tables, m)
}
