package signer

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/policyedit"
	"github.com/jaco-sh/jaco/desired/yamlhint"
	"github.com/jaco-sh/jaco/signing"
)

// maxKeyFile limits how many bytes of a public key file are read.
const maxKeyFile = 1 << 20

// signerKey is the key file that a colleague has sent, and the value of --age.
type signerKey struct {
	material []byte
	keys     []signing.Key
	age      string
}

func readSignerKey(file, age string) (key signerKey, err error) {
	data, err := cli.ReadLimited(file, maxKeyFile)
	if err != nil {
		return key, fmt.Errorf("read the key file: %w", err)
	}
	const hint = "Ask for a public key, such as ~/.ssh/id_ed25519.pub or the output of gpg --armor --export."
	text := strings.TrimSpace(strings.ReplaceAll(string(yamlhint.UTF8(data)), "\r\n", "\n"))
	if strings.Contains(text, "PRIVATE KEY") || strings.Contains(text, "AGE-SECRET-KEY") {
		return key, policyedit.Refuse(file+" contains a private key", hint)
	}
	key.material = []byte(text + "\n")
	if key.keys, err = signing.ParseKeys(key.material); err != nil {
		return key, policyedit.Refuse(fmt.Sprintf("%s: %v", file, err), hint)
	}
	if age != "" {
		key.age, err = checkAgeFlag(age)
	}
	return key, err
}

func checkAgeFlag(value string) (string, error) {
	recipient := readers.Normalize(value)
	if _, err := cli.ParseRecipient(recipient); err != nil {
		return "", cli.Usagef("%v", err)
	}
	return recipient, nil
}

// fileName returns the path for the key in the repository.
func (k signerKey) fileName(signer string) string {
	if bytes.Contains(k.material, []byte("BEGIN PGP")) {
		return "keys/" + signer + ".asc"
	}
	return "keys/" + signer + ".pub"
}

// recordedAgeKeys returns the age keys in the comments of a key file.
func recordedAgeKeys(material []byte) (recipients []string) {
	for line := range strings.Lines(string(material)) {
		if key, found := strings.CutPrefix(line, signing.AgeKeyComment); found {
			recipients = append(recipients, readers.Normalize(key))
		}
	}
	return recipients
}

// sshRecipients returns the keys of a key file to which sops can encrypt.
func sshRecipients(material []byte) (recipients []string) {
	for line := range strings.Lines(string(material)) {
		key := readers.Normalize(line)
		if _, err := cli.ParseRecipient(key); err == nil {
			recipients = append(recipients, key)
		}
	}
	return recipients
}

// readingKeys holds the keys with which one person may be able to decrypt secrets.
type readingKeys struct {
	signing    []signing.Key
	recipients []string
}

// has reports whether a key of sops is the person's. The key is an age recipient or an OpenPGP fingerprint.
func (r readingKeys) has(key string) bool {
	fingerprint := key
	if parsed, err := signing.ParseKeys([]byte(key)); err == nil {
		fingerprint = parsed[0].Fingerprint
	}
	return slices.Contains(r.recipients, readers.Normalize(key)) ||
		slices.ContainsFunc(r.signing, func(k signing.Key) bool { return k.Names(fingerprint) })
}
