package secretfile

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"golang.org/x/crypto/ssh"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

// ErrNoIdentity means that none of the user's private keys decrypts a file.
var ErrNoIdentity = errors.New("none of your private keys decrypts it")

// IdentityHint is the advice for ErrNoIdentity.
const IdentityHint = "Run the command on the computer that has your private key, or name the key's file in SOPS_AGE_KEY_FILE or\n" +
	"SOPS_AGE_SSH_PRIVATE_KEY_FILE. An SSH agent cannot decrypt."

// maxKeyFile limits how many bytes of a private key file are read.
const maxKeyFile = 1 << 20

// Identities holds the user's private keys.
type Identities []age.Identity

// FindIdentities reads the private keys from the places where sops looks for them, and from beside the key with which git
// signs in a clone. It skips the keys that it cannot use. Keys that need a passphrase or a command come last.
func FindIdentities(ctx context.Context, clone string) Identities {
	return findIdentities(ctx, clone, terminal.AskHidden)
}

func findIdentities(ctx context.Context, clone string, ask askFunc) Identities {
	home, _ := os.UserHomeDir()     // without a home, only the variables count
	config, _ := os.UserConfigDir() // the same
	s := keySearch{ask: ask, seen: map[string]bool{}}
	s.addCommand(ctx, "SOPS_AGE_SSH_PRIVATE_KEY_CMD")
	s.addCommand(ctx, "SOPS_AGE_KEY_CMD")
	s.add("SOPS_AGE_KEY", []byte(os.Getenv("SOPS_AGE_KEY")))
	for _, name := range []string{
		os.Getenv("SOPS_AGE_KEY_FILE"), filepath.Join(cmp.Or(os.Getenv("XDG_CONFIG_HOME"), config), "sops/age/keys.txt"),
		os.Getenv(sshKeyVariable), filepath.Join(home, ".ssh/id_ed25519"), filepath.Join(home, ".ssh/id_rsa"), privateSigningKey(ctx, clone),
	} {
		s.add(name, readKeyFile(name))
	}
	return s.identities()
}

// ReadIdentities reads a file with one private SSH key, or with private age keys. The file may be a pipe.
func ReadIdentities(name string) (Identities, error) {
	data, err := cli.ReadLimited(name, maxKeyFile)
	if err != nil {
		return nil, err
	}
	if identity := sshIdentity(name, data); identity != nil {
		return Identities{identity}, nil
	}
	if found, err := age.ParseIdentities(bytes.NewReader(data)); err == nil {
		return found, nil
	}
	return nil, cli.WithHint(fmt.Errorf("%s is not a private age, ssh-ed25519 or ssh-rsa key", name),
		"For an age key with a passphrase, pass <(age -d FILE). Convert an SSH key in PEM format with `ssh-keygen -p -f FILE`.")
}

// sshKeyVariable names the file with the user's private SSH key, for sops.
const sshKeyVariable = "SOPS_AGE_SSH_PRIVATE_KEY_FILE"

// privateSigningKey returns the probable file of the private key with which git signs in a clone.
func privateSigningKey(ctx context.Context, clone string) string {
	key, _ := localgit.Output(ctx, clone, "config", "--type=path", "user.signingkey") // empty if it is not set
	return strings.TrimSuffix(strings.TrimSpace(key), ".pub")
}

// readKeyFile returns nil for a file that cannot be read.
func readKeyFile(name string) []byte {
	data, _ := cli.ReadLimited(name, maxKeyFile)
	return data
}

// sshIdentity returns the key in a file, or nil. It asks for a passphrase only when a file is encrypted to the key.
func sshIdentity(name string, data []byte) age.Identity {
	return parseSSHKey(name, data, terminal.AskHidden)
}

func parseSSHKey(name string, data []byte, ask askFunc) age.Identity {
	identity, err := agessh.ParseIdentity(data)
	if missing, isLocked := errors.AsType[*ssh.PassphraseMissingError](err); isLocked && missing.PublicKey != nil {
		verify := func(passphrase []byte) ([]byte, error) {
			_, err := ssh.ParseRawPrivateKeyWithPassphrase(data, passphrase)
			return passphrase, err
		}
		askOnce := sync.OnceValues(func() ([]byte, error) { return unlock(name, ask, verify) })
		identity, err = agessh.NewEncryptedSSHIdentity(missing.PublicKey, data, askOnce)
	}
	if err != nil {
		return nil
	}
	return identity
}

// askFunc is the type of terminal.AskHidden.
type askFunc func(prompt string) ([]byte, error)

// unlock asks for the passphrase of a key until try accepts it, and returns the result of try.
func unlock(name string, ask askFunc, try func(passphrase []byte) ([]byte, error)) ([]byte, error) {
	const attempts = 3
	for range attempts {
		passphrase, err := ask("Passphrase of " + terminal.Sanitize(name) + ": ")
		if err != nil {
			return nil, err
		}
		if result, err := try(passphrase); err == nil {
			return result, nil
		}
	}
	return nil, errors.New("the passphrase is wrong")
}
