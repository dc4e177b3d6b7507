package adopt

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/desired/sops"
)

const recipientHint = "Pass your public key with --age, such as the output of age-keygen -y or the content of ~/.ssh/id_ed25519.pub."

// encrypter writes SOPS files. It does not need the program sops.
type encrypter struct {
	client     *rpc.Client // nil for --offline
	recipients []string    // the people's keys; an entry may be a comma-separated list
	// used holds, by deployment, the recipients of the files that encrypt has returned.
	used map[string][]string
}

// encrypt implements stackimport.Options.Encrypt.
func (e *encrypter) encrypt(ctx context.Context, deployment, file string, plaintext []byte) ([]byte, error) {
	recipients, err := e.recipientsOf(ctx, deployment)
	if err != nil {
		return nil, err
	}
	format, _ := sops.FormatOf(file)
	var values map[string]string
	if format == sops.Binary {
		values = sops.SingleValue(plaintext)
	} else if json.Unmarshal(plaintext, &values) != nil { // its error may quote a value
		return nil, fmt.Errorf("encrypt %s: the variables are not a JSON object", file)
	}
	data, err := secretfile.Encrypt(format, values, recipients, nil)
	if err != nil {
		return nil, fmt.Errorf("encrypt %s: %w", file, err)
	}
	return data, nil
}

// recipientsOf returns the deployment's own recipient, unless the import is offline, and the people's keys.
func (e *encrypter) recipientsOf(ctx context.Context, deployment string) ([]string, error) {
	if known := e.used[deployment]; known != nil {
		return known, nil
	}
	if len(e.recipients) == 0 {
		return nil, cli.WithHint(errors.New("the stack has secrets, and you could not read them again without a key of your own"), recipientHint)
	}
	var recipients []string
	if e.client != nil {
		own, err := e.client.Recipient(ctx, deployment)
		if err != nil {
			return nil, err
		}
		recipients = append(recipients, own)
	}
	for key := range strings.SplitSeq(strings.Join(e.recipients, ","), ",") {
		key = readers.Normalize(key)
		if _, err := cli.ParseRecipient(key); err != nil {
			return nil, cli.WithHint(err, recipientHint)
		}
		if !slices.Contains(recipients, key) {
			recipients = append(recipients, key)
		}
	}
	if e.used == nil {
		e.used = map[string][]string{}
	}
	e.used[deployment] = recipients
	return recipients, nil
}
