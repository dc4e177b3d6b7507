package adopt

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"

	"filippo.io/age"

	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
)

// decrypter decrypts files with the user's age and SSH keys, or else with any key that the program sops can use. The program
// only encrypts a copy to a temporary identity. Package sops decrypts that copy, so the values are exactly those of a node.
type decrypter struct {
	node     secretfile.Node
	own      secretfile.Identities
	identity *age.X25519Identity
	known    map[desired.EncryptedFile]*sops.Plaintext // avoids repeated passphrase prompts
}

func newDecrypter(node secretfile.Node, own secretfile.Identities) (*decrypter, error) {
	identity, err := age.GenerateX25519Identity()
	return &decrypter{node: node, own: own, identity: identity, known: map[desired.EncryptedFile]*sops.Plaintext{}}, err
}

// decryptFor decrypts a file of a deployment's running revision, unless the deployment itself cannot decrypt it.
func (d *decrypter) decryptFor(ctx context.Context, deployment string, file desired.EncryptedFile) (*sops.Plaintext, error) {
	parsed, err := sops.Parse(file.Path, []byte(file.Data))
	if err != nil {
		return nil, fmt.Errorf("decrypt %s: %w", file.Path, err)
	}
	_, err = secretfile.CheckOpens(ctx, d.node, deployment, file.Path, []byte(file.Data))
	if errors.Is(err, secretfile.ErrOtherKey) {
		return nil, fmt.Errorf("%s is not decrypted, because %w", file.Path, err)
	} else if err != nil {
		return nil, fmt.Errorf("check %s: %w", file.Path, err)
	}
	if d.known[file] == nil {
		d.known[file], err = d.own.Decrypt(parsed)
	}
	if errors.Is(err, secretfile.ErrNoIdentity) {
		d.known[file], err = d.decryptWithSOPS(ctx, file)
	} else if err != nil {
		err = fmt.Errorf("decrypt %s: %w", file.Path, err)
	}
	return d.known[file], err
}

func (d *decrypter) decryptWithSOPS(ctx context.Context, file desired.EncryptedFile) (*sops.Plaintext, error) {
	const advice = "set SOPS_AGE_KEY_FILE to your key, or export on a machine that has a key of the file; without any key, see docs/operate/leave.md"
	copied, err := d.addRecipient(ctx, file)
	if errors.Is(err, exec.ErrNotFound) {
		return nil, fmt.Errorf("cannot decrypt %s: for an OpenPGP or cloud key, install sops; otherwise %s", file.Path, advice)
	} else if err != nil {
		return nil, fmt.Errorf("sops cannot decrypt %s (%w); %s", file.Path, err, advice)
	}
	parsed, err := sops.Parse(file.Path, copied)
	if err != nil {
		return nil, fmt.Errorf("decrypt %s: %w", file.Path, err)
	}
	return secretfile.Identities{d.identity}.Decrypt(parsed)
}

// addRecipient returns a copy of the file that is also encrypted to d.identity.
func (d *decrypter) addRecipient(ctx context.Context, file desired.EncryptedFile) ([]byte, error) {
	dir, err := os.MkdirTemp("", "jaco-export-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	name := filepath.Join(dir, path.Base(file.Path)) // sops takes the format from the name
	if err := os.WriteFile(name, []byte(file.Data), 0o600); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "sops", "rotate", "--add-age", d.identity.Recipient().String(), name)
	cmd.Stdin = os.Stdin // for a passphrase
	return cmd.Output()
}
