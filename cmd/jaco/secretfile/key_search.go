package secretfile

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"filippo.io/age/armor"
	"filippo.io/age/plugin"
	"github.com/google/shlex"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
)

// keySearch collects private keys without running a command or showing a prompt.
type keySearch struct {
	ask  askFunc
	seen map[string]bool // commands and protected keys, which several places may name

	plain   Identities
	locked  Identities // these prompt only for a file that is encrypted to them
	unknown Identities // these must run a command or prompt to find that out
}

func (s *keySearch) isNew(key string) bool {
	isNew := !s.seen[key]
	s.seen[key] = true
	return isNew
}

// add adds an SSH key, a list of age keys, or such a list with a passphrase. The name appears in prompts.
func (s *keySearch) add(name string, data []byte) {
	identity := parseSSHKey(name, data, s.ask)
	_, isLocked := identity.(*agessh.EncryptedSSHIdentity)
	switch {
	case !s.isNew(string(bytes.TrimSpace(data))):
	case isLocked:
		s.locked = append(s.locked, identity)
	case identity != nil:
		s.plain = append(s.plain, identity)
	case bytes.HasPrefix(data, []byte(armor.Header)), bytes.HasPrefix(data, []byte("age-encryption.org/")):
		s.addLater(name, func() ([]byte, error) {
			return unlock(name, s.ask, func(passphrase []byte) ([]byte, error) { return decryptKeyFile(data, passphrase) })
		})
	default:
		for word := range strings.FieldsSeq(string(data)) {
			if parsed, err := age.ParseIdentities(strings.NewReader(word)); err == nil {
				s.plain = append(s.plain, parsed...)
			} else if identity, err := plugin.NewIdentity(word, cli.PluginUI()); err == nil && s.isNew("plugin "+word) {
				s.locked = append(s.locked, identity)
			}
		}
	}
}

// addCommand adds the keys that the command in an environment variable prints. As in sops, no shell runs the command.
func (s *keySearch) addCommand(ctx context.Context, variable string) {
	line := os.Getenv(variable)
	if line == "" || !s.isNew(line) {
		return
	}
	s.addLater(variable, func() ([]byte, error) {
		words, err := shlex.Split(line)
		if err != nil || len(words) == 0 {
			return nil, errors.New("the value is not a command; check its quotes")
		}
		command := exec.CommandContext(ctx, words[0], words[1:]...)
		command.Stderr = os.Stderr
		return command.Output()
	})
}

// addLater adds the keys that read returns. It calls read at most once, when a file needs them.
func (s *keySearch) addLater(name string, read func() ([]byte, error)) {
	s.unknown = append(s.unknown, lazyIdentity(sync.OnceValues(func() (Identities, error) {
		data, err := read()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		inner := keySearch{ask: s.ask, seen: s.seen}
		inner.add(name, data)
		return inner.identities(), nil
	})))
}

func (s *keySearch) identities() Identities { return slices.Concat(s.plain, s.locked, s.unknown) }

// lazyIdentity loads its keys when it is used.
type lazyIdentity func() (Identities, error)

// Unwrap implements age.Identity.
func (load lazyIdentity) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	identities, err := load()
	for _, identity := range identities {
		if key, err := identity.Unwrap(stanzas); !errors.Is(err, age.ErrIncorrectIdentity) {
			return key, err
		}
	}
	return nil, cmp.Or(err, age.ErrIncorrectIdentity)
}

// decryptKeyFile decrypts the output of `age --passphrase`.
func decryptKeyFile(data, passphrase []byte) ([]byte, error) {
	identity, err := age.NewScryptIdentity(string(passphrase))
	if err != nil {
		return nil, err
	}
	var reader io.Reader = bytes.NewReader(data)
	if bytes.HasPrefix(data, []byte(armor.Header)) {
		reader = armor.NewReader(reader)
	}
	if reader, err = age.Decrypt(reader, identity); err != nil {
		return nil, err
	}
	return io.ReadAll(reader)
}
