package secretfile

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/jaco-sh/jaco/desired/sops"
)

// Decrypt decrypts a file, and verifies its MAC.
func (ids Identities) Decrypt(file *sops.File) (*sops.Plaintext, error) {
	plain, _, err := ids.Open(file)
	return plain, err
}

// Open is like Decrypt, and also returns the file's data key.
func (ids Identities) Open(file *sops.File) (*sops.Plaintext, []byte, error) {
	failure := ErrNoIdentity
	for _, identity := range ids { // the outer loop, so that a later key prompts only if the earlier keys fail
		for _, wrapped := range file.WrappedKeys() {
			reader, err := age.Decrypt(armor.NewReader(strings.NewReader(wrapped.Armored)), identity)
			if err != nil {
				if _, isForOthers := errors.AsType[*age.NoIdentityMatchError](err); !isForOthers {
					failure = fmt.Errorf("%w: %w", ErrNoIdentity, err)
				}
				continue
			}
			dataKey, err := io.ReadAll(io.LimitReader(reader, sops.KeyBytes+1))
			if err != nil {
				return nil, nil, fmt.Errorf("%w: the data key is damaged", sops.ErrTampered)
			}
			plain, err := file.Decrypt(dataKey)
			return plain, dataKey, err
		}
	}
	return nil, nil, failure
}
