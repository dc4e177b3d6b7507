package cli

import (
	"errors"
	"strings"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"filippo.io/age/armor"
)

// errRecipient does not quote the key, which could be a private key passed by mistake.
var errRecipient = errors.New("cannot encrypt to a key of --age: it must be a public age key, an ssh-ed25519 key, or an ssh-rsa key of at least 2048 bits")

// ParseRecipient parses a public age or SSH key.
func ParseRecipient(key string) (age.Recipient, error) {
	if recipient, err := agessh.ParseRecipient(key); err == nil {
		return recipient, nil
	}
	if recipients, err := age.ParseRecipients(strings.NewReader(key)); err == nil && len(recipients) == 1 {
		return recipients[0], nil
	}
	return nil, errRecipient
}

// WrapDataKey returns a file's data key as an armored age file.
func WrapDataKey(dataKey []byte, key string) (string, error) {
	recipient, err := ParseRecipient(key)
	if err != nil {
		return "", err
	}
	var out strings.Builder
	armored := armor.NewWriter(&out)
	w, err := age.Encrypt(armored, recipient)
	if err != nil {
		return "", err
	}
	_, err = w.Write(dataKey)
	err = errors.Join(err, w.Close(), armored.Close())
	return out.String(), err
}
