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
	if recipient, err := plugin.NewRecipient(key, PluginUI()); err == nil {
		return recipient, nil
	}
	return nil, errRecipient
}

// PluginUI lets an age plugin talk to the user.
func PluginUI() *plugin.ClientUI { return plugin.NewTerminalUI(printPluginMessage, printPluginMessage) }

func printPluginMessage(format string, args ...any) {
	fmt.Fprintln(os.Stderr, terminal.Sanitize(fmt.Sprintf(format, args...)))
}

// WrapDataKey returns a file's data key, or another small secret, as an armored age file for the given keys.
func WrapDataKey(dataKey []byte, keys ...string) (string, error) {
	var recipients []age.Recipient
	for _, key := range keys {
		recipient, err := ParseRecipient(key)
		if err != nil {
			return "", err
		}
		recipients = append(recipients, recipient)
	}
	var out strings.Builder
	armored := armor.NewWriter(&out)
	w, err := age.Encrypt(armored, recipients...)
	if err != nil {
		return "", err
	}
	_, err = w.Write(dataKey)
	err = errors.Join(err, w.Close(), armored.Close())
	return out.String(), err
}
