package secretfile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/desired/sops"
)

// Rewrite changes the age recipients of a file. It keeps comments, nested values and other kinds of keys.
type Rewrite struct {
	Clone      string // the user's clone
	Identities Identities
	Path       string
	Data       []byte
	File       *sops.File // the parsed Data
	// Recipients lists the normalized age recipients of the result.
	Recipients []string
}

// KeepDataKey returns the file with the new recipients, and the same encrypted values.
func (r Rewrite) KeepDataKey() ([]byte, error) { return r.withDataKey(nil) }

// withDataKey returns the file with the new recipients. It keeps the data key if newKey is nil.
func (r Rewrite) withDataKey(newKey []byte) ([]byte, error) {
	_, oldKey, err := r.Identities.Open(r.File)
	if errors.Is(err, ErrNoIdentity) {
		return nil, cli.WithHint(err, IdentityHint)
	} else if err != nil {
		return nil, err
	}
	keepsKey := newKey == nil
	if keepsKey {
		newKey = oldKey
	}
	envelope, err := newEnvelope(newKey, r.Recipients)
	if err != nil {
		return nil, err
	}
	if keepsKey {
		keepEntries(&envelope, r.File)
	}
	return sops.Rewrite(r.Path, r.Data, oldKey, envelope)
}

// Rotate returns the file with the new recipients, and a new data key. For a file with OpenPGP or cloud keys, it runs
// `sops rotate` with the given flags.
func (r Rewrite) Rotate(ctx context.Context, flags ...string) ([]byte, error) {
	if !r.File.HasOtherKeys() {
		return r.withDataKey(newDataKey())
	}
	var removed []string // as the file spells them
	for _, entry := range r.File.WrappedKeys() {
		if !slices.Contains(r.Recipients, readers.Normalize(entry.Recipient)) {
			removed = append(removed, entry.Recipient)
		}
	}
	listed := readers.Listed(r.File)
	added := slices.DeleteFunc(slices.Clone(r.Recipients), func(key string) bool { return slices.Contains(listed, key) })
	command := []string{"rotate", "--in-place", "--rm-age", strings.Join(removed, ","), "--add-age", strings.Join(added, ",")}
	return r.run(ctx, append(command, flags...))
}

// run runs sops on a copy of the file. It gets its own configuration, because the rules of .sops.yaml may list other people.
func (r Rewrite) run(ctx context.Context, arguments []string) ([]byte, error) {
	if _, err := exec.LookPath("sops"); err != nil {
		return nil, cli.WithHint(errors.New("its OpenPGP or cloud keys need the program sops"), "Install sops 3.10 or later from https://getsops.io.")
	}
	temporary, err := os.MkdirTemp("", "jaco-sops-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(temporary)
	list, err := json.Marshal(strings.Join(r.Recipients, ","))
	config, file := filepath.Join(temporary, "config.yaml"), filepath.Join(temporary, path.Base(r.Path))
	err = errors.Join(err, os.WriteFile(config, fmt.Appendf(nil, "creation_rules: [{age: %s}]\n", list), 0o600), os.WriteFile(file, r.Data, 0o600))
	if err != nil {
		return nil, err
	}
	environment := os.Environ()
	if key := privateSigningKey(ctx, r.Clone); os.Getenv(sshKeyVariable) == "" && sshIdentity(key, readKeyFile(key)) != nil {
		environment = append(environment, sshKeyVariable+"="+key)
	}
	cmd := exec.CommandContext(ctx, "sops", slices.Concat([]string{"--config", config}, arguments, []string{file})...)
	if cmd.Env = environment; cmd.Run() != nil {
		return nil, cli.WithHint(errors.New("sops cannot use its keys"), IdentityHint+" `sops rotate FILE` shows the cause.")
	}
	return r.readResult(file)
}

func (r Rewrite) readResult(file string) ([]byte, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	parsed, err := sops.Parse(r.Path, data)
	if err == nil && slices.ContainsFunc(readers.Listed(parsed), func(key string) bool { return !slices.Contains(r.Recipients, key) }) {
		err = errors.New("it has an unexpected recipient")
	}
	if err != nil {
		return nil, fmt.Errorf("read %s after sops has changed it: %w", terminal.Sanitize(r.Path), err)
	}
	return data, nil
}
