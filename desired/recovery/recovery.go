// Package recovery defines the recovery file, which holds a backup target's passwords, encrypted with age for the keys in
// backup.recovery_keys. Each cluster stores one such file in each target that it uses.
//
// The keys are public, so anyone who can write to a target can forge a file. Never combine the passwords of a file with
// other passwords: a forged backup could then be restored together with the real cluster's keys.
package recovery

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"go.yaml.in/yaml/v3"
)

// File is the plaintext of a recovery file. Fields may be added, but never renamed. The flow style quotes a
// password with line breaks, which the YAML library can otherwise write incorrectly.
type File struct {
	Cluster           string   `yaml:"cluster"` // the cluster's ID
	Password          string   `yaml:"password,flow"`
	PreviousPasswords []string `yaml:"previous_passwords,omitempty,flow"`
}

// NamePrefix starts the name of every recovery file.
const NamePrefix = "jaco.keys."

// FileName returns the name of a cluster's recovery file. It has 20 characters, because kopia's storage splits a longer
// name into folders.
func FileName(clusterID string) string {
	sum := sha256.Sum256([]byte(clusterID))
	return NamePrefix + hex.EncodeToString(sum[:5])
}

// ErrOtherKeys is returned for a file that is not encrypted for any of the private keys.
var ErrOtherKeys = errors.New("the file is encrypted for other keys")

// errKey does not quote the key, which could be a private key pasted by mistake.
var errKey = errors.New("must be a public key from age-keygen (without -pq), an ssh-ed25519 key, or an ssh-rsa key " +
	"of at least 2048 bits; OpenPGP keys, security keys and age plugins are not supported")

// CheckKey returns an error unless a public key can be a recovery key.
func CheckKey(key string) error {
	_, err := parseKey(key)
	return err
}

func parseKey(key string) (age.Recipient, error) {
	if recipient, err := age.ParseX25519Recipient(key); err == nil {
		return recipient, nil
	}
	if recipient, err := agessh.ParseRecipient(key); err == nil {
		return recipient, nil
	}
	return nil, errKey
}

// Encrypt returns the file, encrypted for each of the public keys.
func (f *File) Encrypt(keys []string) ([]byte, error) {
	var recipients []age.Recipient
	for _, key := range keys {
		recipient, err := parseKey(key)
		if err != nil {
			return nil, err
		}
		recipients = append(recipients, recipient)
	}
	plaintext, err := yaml.Marshal(f)
	if err != nil {
		return nil, err
	}
	encrypted, err := age.EncryptReader(bytes.NewReader(plaintext), recipients...)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(encrypted)
}

// Decrypt opens the recovery file with the given name and content. Its errors contain no password.
func Decrypt(name string, data []byte, privateKeys []age.Identity) (*File, error) {
	plaintext, err := age.Decrypt(bytes.NewReader(data), privateKeys...)
	if _, isForOthers := errors.AsType[*age.NoIdentityMatchError](err); isForOthers {
		return nil, ErrOtherKeys
	}
	if err != nil {
		return nil, err
	}
	var f File
	if yaml.NewDecoder(plaintext).Decode(&f) != nil || f.Cluster == "" || FileName(f.Cluster) != name {
		return nil, errors.New("the file is damaged or was renamed")
	}
	return &f, nil
}
