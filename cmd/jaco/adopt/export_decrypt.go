package adopt

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
)

// sopsDecrypter decrypts files with any key that the program sops can use. The program only encrypts a copy
// to a temporary identity. Package sops decrypts that copy, so the values are exactly those of a node.
type sopsDecrypter struct {
	identity *age.X25519Identity
	known    map[desired.EncryptedFile]*sops.Plaintext // avoids repeated passphrase prompts
}

func newSOPSDecrypter() (*sopsDecrypter, error) {
	identity, err := age.GenerateX25519Identity()
	return &sopsDecrypter{identity: identity, known: map[desired.EncryptedFile]*sops.Plaintext{}}, err
}

func (d *sopsDecrypter) decrypt(ctx context.Context, file desired.EncryptedFile) (*sops.Plaintext, error) {
	if plain := d.known[file]; plain != nil {
		return plain, nil
	}
	copied, err := d.addRecipient(ctx, file)
	if errors.Is(err, exec.ErrNotFound) {
		return nil, fmt.Errorf("cannot decrypt %s: install sops, or export on a computer that has sops and your key", file.Path)
	} else if err != nil {
		return nil, fmt.Errorf("sops cannot decrypt %s (%w); set SOPS_AGE_KEY_FILE to your key, or ask a colleague "+
			"who has a key to export; if no person has one, see docs/operate/leave.md", file.Path, err)
	}
	parsed, err := sops.Parse(file.Path, copied)
	if err != nil {
		return nil, fmt.Errorf("decrypt %s: %w", file.Path, err)
	}
	for _, wrapped := range parsed.WrappedKeys() {
		reader, err := age.Decrypt(armor.NewReader(strings.NewReader(wrapped.Armored)), d.identity)
		if err != nil { // for another recipient
			continue
		}
		dataKey, err := io.ReadAll(reader)
		if err == nil {
			d.known[file], err = parsed.Decrypt(dataKey)
		}
		return d.known[file], err
	}
	return nil, fmt.Errorf("decrypt %s: sops did not add the temporary recipient", file.Path)
}

// addRecipient returns a copy of the file that is also encrypted to d.identity.
func (d *sopsDecrypter) addRecipient(ctx context.Context, file desired.EncryptedFile) ([]byte, error) {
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
