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

// Rewrite changes the recipients of a file with the program sops, which keeps comments, nested values and other kinds of keys.
// It works on a copy, and does not see the secrets.
type Rewrite struct {
	Clone string // the user's clone
	Path  string
	Data  []byte
	// Recipients lists the normalized age recipients of the result.
	Recipients []string
}

// KeepDataKey returns the file with the new recipients, and the same encrypted values.
func (r Rewrite) KeepDataKey(ctx context.Context) ([]byte, error) {
	// sops updatekeys does not verify the MAC, so it would share a data key that was copied from another file.
	return r.run(ctx, []string{"decrypt"}, []string{"updatekeys", "--yes"})
}

// Rotate returns the file with the new recipients, and a new data key. The flags are passed to `sops rotate`.
func (r Rewrite) Rotate(ctx context.Context, flags ...string) ([]byte, error) {
	parsed, err := sops.Parse(r.Path, r.Data)
	if err != nil {
		return nil, err
	}
	var removed []string // as the file spells them
	for _, entry := range parsed.WrappedKeys() {
		if !slices.Contains(r.Recipients, readers.Normalize(entry.Recipient)) {
			removed = append(removed, entry.Recipient)
		}
	}
	listed := readers.Listed(parsed)
	added := slices.DeleteFunc(slices.Clone(r.Recipients), func(key string) bool { return slices.Contains(listed, key) })
	command := []string{"rotate", "--in-place", "--rm-age", strings.Join(removed, ","), "--add-age", strings.Join(added, ",")}
	return r.run(ctx, append(command, flags...))
}

// run runs sops commands. They get their own configuration, because the rules of .sops.yaml may list other people.
func (r Rewrite) run(ctx context.Context, commands ...[]string) ([]byte, error) {
	if _, err := exec.LookPath("sops"); err != nil {
		return nil, cli.WithHint(errors.New("the program sops is not installed"), "Install sops 3.10 or later from https://getsops.io.")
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
	for _, arguments := range commands {
		cmd := exec.CommandContext(ctx, "sops", slices.Concat([]string{"--config", config}, arguments, []string{file})...)
		if cmd.Env = environment; cmd.Run() != nil {
			return nil, cli.WithHint(fmt.Errorf("sops cannot decrypt %s", terminal.Sanitize(r.Path)), IdentityHint+" `sops decrypt FILE` shows the cause.")
		}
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
