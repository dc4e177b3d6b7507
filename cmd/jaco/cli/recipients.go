package cli

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"filippo.io/age/armor"
	"filippo.io/age/plugin"

	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

// errRecipient does not quote the key, which could be a private key passed by mistake.
var errRecipient = errors.New("cannot encrypt to a key of --age: it must be a public age key, an ssh-ed25519 key, or an ssh-rsa key of at least 2048 bits")

// ParseRecipient parses a public age or SSH key. Encrypting to a key of an age plugin, such as age1yubikey1…,
// runs the program age-plugin-NAME.
func ParseRecipient(key string) (age.Recipient, error) {
	if recipient, err := agessh.ParseRecipient(key); err == nil {
		return recipient, nil
	}
	if recipients, err := age.ParseRecipients(strings.NewReader(key)); err == nil && len(recipients) == 1 {
		return recipients[0], nil
	}
	if recipient, err := plugin.NewRecipient(key, plugin.NewTerminalUI(printPluginMessage, printPluginMessage)); err == nil {
		return recipient, nil
	}
	return nil, errRecipient
}

func printPluginMessage(format string, args ...any) {
	fmt.Fprintln(os.Stderr, terminal.Sanitize(fmt.Sprintf(format, args...)))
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
