package identity

import (
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// This file holds the operations on the cluster's own keys, which only a voter can decrypt.

// backupPasswordPurpose is the label that is passed to UnitKey.Derive to derive the default
// password of backup targets. Changing it would make existing backups unreadable.
const backupPasswordPurpose = "jaco backup password 1"

// ErrNoCA is returned by a node whose state does not hold the CA's key.
var ErrNoCA = errors.New("this node does not have the key of the cluster CA: ask a voter")

// CA decrypts the cluster's current CA.
func (i *Identity) CA(s *cluster.Snapshot) (*Authority, error) {
	meta := s.Meta()
	if meta == nil {
		return nil, ErrNoCA
	}
	return i.openCA(s, cluster.SealedCAKey, meta.CurrentCA())
}

func (i *Identity) openCA(s *cluster.Snapshot, name string, certificate []byte) (*Authority, error) {
	item, found := s.Sealed(name)
	if !found {
		return nil, ErrNoCA
	}
	key, err := i.Open(item)
	if err != nil {
		return nil, err
	}
	return ParseAuthority(certificate, key)
}

// Certify issues a certificate for a member's key. The member's current key is certified by the
// current CA. During a CA rotation, the member's new key is certified by the new CA, but only after
// every member trusts that CA.
func (i *Identity) Certify(s *cluster.Snapshot, name string, key ed25519.PublicKey, now time.Time, random io.Reader) ([]byte, error) {
	hash, err := PublicKeyHash(key)
	if err != nil {
		return nil, err
	}
	var ca *Authority
	switch node, _ := s.Node(name); hash {
	case node.CertificateKey:
		ca, err = i.CA(s)
	case node.Rotation.NextKey:
		if waiting := s.NodesBefore(cluster.KeysTrusted); len(waiting) > 0 {
			return nil, fmt.Errorf("%w: node %s does not trust the new CA yet", cluster.ErrConflict, waiting[0])
		}
		ca, err = i.openCA(s, cluster.SealedNextCAKey, s.Meta().Keys.NextCA.Certificate)
	default:
		err = fmt.Errorf("%w: the member table does not list this key for node %s", ErrNotMember, name)
	}
	if err != nil {
		return nil, err
	}
	return ca.Issue(name, key, now, random)
}

// KeyCommand returns the command for the next step of a key rotation. New keys are encrypted to the
// given voters.
func (i *Identity) KeyCommand(s *cluster.Snapshot, plan verified.KeyPlan, voters map[string]string, now time.Time, random io.Reader) (cluster.Command, error) {
	generation := cluster.CA{Generation: plan.Generation}
	switch plan.Action {
	case verified.KeyActionBeginCA:
		return &cluster.RotateCA{Step: cluster.RotationBegin, CA: generation}, nil
	case verified.KeyActionAddCA:
		current, err := i.CA(s)
		if err != nil {
			return nil, err
		}
		next, ca, err := current.Successor(plan.Generation, now, random)
		if err != nil {
			return nil, err
		}
		key, err := next.seal(cluster.SealedNextCAKey, voters)
		return &cluster.RotateCA{Step: cluster.RotationProgress, CA: ca, Key: key}, err
	case verified.KeyActionFinishCA:
		next, err := i.openCA(s, cluster.SealedNextCAKey, s.Meta().Keys.NextCA.Certificate)
		if err != nil {
			return nil, err
		}
		key, err := next.seal(cluster.SealedCAKey, voters)
		return &cluster.RotateCA{Step: cluster.RotationFinish, CA: generation, Key: key}, err
	case verified.KeyActionNewSecret:
		earlier, err := i.unitSecrets(s)
		if err != nil {
			return nil, err
		}
		secret := make([]byte, UnitSecretBytes)
		if _, err := io.ReadFull(random, secret); err != nil {
			return nil, fmt.Errorf("generate the cluster secret: %w", err)
		}
		item, err := Seal(cluster.SealedUnitSecret, slices.Concat(secret, earlier), voters)
		return &cluster.RotateSecret{Step: cluster.RotationBegin, Generation: plan.Generation, Items: []cluster.SealedItem{item}}, err
	default:
		return nil, errors.New("no key rotation is due")
	}
}

func (a *Authority) seal(name string, voters map[string]string) (cluster.SealedItem, error) {
	key, err := a.KeyPEM()
	if err != nil {
		return cluster.SealedItem{}, err
	}
	return Seal(name, key, voters)
}

// unitSecrets decrypts the valid cluster secrets. It returns them concatenated, newest first, as
// DeriveUnitKey expects.
func (i *Identity) unitSecrets(s *cluster.Snapshot) ([]byte, error) {
	item, found := s.Sealed(cluster.SealedUnitSecret)
	if !found {
		return nil, ErrNoUnitSecret
	}
	return i.Open(item)
}

// RetireSecrets returns the command that discards all cluster secrets except the newest. The
// command stores the backup passwords that were derived from the discarded secrets, so that older
// backups stay readable.
func (i *Identity) RetireSecrets(s *cluster.Snapshot, voters map[string]string) (*cluster.RotateSecret, error) {
	passwords, err := i.BackupPasswords(s)
	if err != nil {
		return nil, err
	}
	secrets, err := i.unitSecrets(s)
	if err != nil {
		return nil, err
	}
	newest, err := Seal(cluster.SealedUnitSecret, secrets[:UnitSecretBytes], voters)
	if err != nil {
		return nil, err
	}
	retired, err := Seal(cluster.SealedBackupPasswords, []byte(strings.Join(passwords[1:], "\n")), voters)
	if err != nil {
		return nil, err
	}
	return &cluster.RotateSecret{Step: cluster.RotationFinish, Generation: s.Meta().Keys.Secret.Generation, Items: []cluster.SealedItem{newest, retired}}, nil
}

// BackupPasswords returns the default password of backup targets for every cluster secret that the
// cluster has had, newest first.
func (i *Identity) BackupPasswords(s *cluster.Snapshot) ([]string, error) {
	key, err := i.UnitKey(s, ClusterUnit)
	if err != nil {
		return nil, err
	}
	passwords := []string{key.BackupPassword()}
	for _, earlier := range key.Earlier() {
		passwords = append(passwords, earlier.BackupPassword())
	}
	item, found := s.Sealed(cluster.SealedBackupPasswords)
	if !found {
		return passwords, nil
	}
	retired, err := i.Open(item)
	if err != nil {
		return nil, err
	}
	return append(passwords, strings.Fields(string(retired))...), nil
}

// RestorePasswords returns the backup passwords with which the cluster has been restored.
func (i *Identity) RestorePasswords(s *cluster.Snapshot) (passwords []string, err error) {
	item, found := s.Sealed(cluster.SealedRestorePasswords)
	if !found {
		return nil, nil
	}
	plaintext, err := i.Open(item)
	if err != nil {
		return nil, err
	}
	if json.Unmarshal(plaintext, &passwords) != nil { // the error could quote a password
		return nil, fmt.Errorf("%w: the secret %s is not a list of passwords", cluster.ErrCorrupt, item.Name)
	}
	return passwords, nil
}

// SealRestorePasswords adds passwords to the result of RestorePasswords, and encrypts the list to this
// node only.
func (i *Identity) SealRestorePasswords(s *cluster.Snapshot, passwords []string) (cluster.SealedItem, error) {
	all, err := i.RestorePasswords(s)
	if err != nil {
		return cluster.SealedItem{}, err
	}
	for _, password := range passwords {
		if !slices.Contains(all, password) {
			all = append(all, password)
		}
	}
	plaintext, err := json.Marshal(all)
	if err != nil {
		return cluster.SealedItem{}, err
	}
	return Seal(cluster.SealedRestorePasswords, plaintext, SealKeys(s, []string{i.Node()}))
}
