// Package secret implements "jaco bootstrap secret". It sets, removes and shows the values of encrypted files in the user's
// clone, without the programs sops and age.
package secret

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
	"github.com/jaco-sh/jaco/desired/sops"
)

// flags holds the flags of the command.
type flags struct {
	show, remove, rotate, generate bool
	environments, readers, keys    []string
	signing                        *worktree.SignFlags
}

func (f flags) namesReaders() bool { return len(f.environments)+len(f.readers)+len(f.keys) > 0 }

func (f flags) takesNoValue() bool { return f.show || f.remove || f.rotate }

// settingUnits maps the arguments for values of cluster.yaml to their keys.
var settingUnits = map[string]string{"cluster": identity.ClusterUnit, "backup": identity.BackupUnit}

// Command returns the command "bootstrap secret".
func Command(global *cli.Flags, signer worktree.Signer) *cobra.Command {
	var f flags
	cmd := &cobra.Command{
		Use:   "secret FILE [NAME] | cluster | backup",
		Short: "Set, remove or show a secret",
		Long: `Encrypt a value into a file of your clone, and print who can read it. The value
comes from a prompt or from standard input. With --sign, the command then signs and
pushes the clone's edits. A value on standard input also needs --yes for that.

FILE.sops.txt holds one value. FILE.sops.env, .sops.yaml and .sops.json hold
variables, and NAME selects one. Changing a variable needs your private key.

A FILE in deployments/DEPLOYMENT/env/@previews/ selects that file in each of the
deployment's previews.

A new file is for its deployment, and for the people who may approve it. An
approved file keeps its readers, except for people who may no longer approve it.

With "cluster", print an encrypted value for cluster.yaml. For that file's
section "backup", use "backup".`,
		Example: "  jaco bootstrap secret deployments/shop/token.sops.txt\n" +
			"  pass smtp | jaco bootstrap secret deployments/shop/app.sops.env SMTP_PASSWORD\n" +
			"  jaco bootstrap secret deployments/shop/env/@previews/db.sops.txt --generate\n" +
			"  jaco bootstrap secret cluster < slack-url",
		Args: cli.UsageArgs(cobra.RangeArgs(1, 2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if unit, isSetting := settingUnits[args[0]]; isSetting {
				return printSetting(cmd, global, unit, args[1:], f)
			}
			return runOnFile(cmd, global, args, f)
		},
	}
	cmd.Flags().BoolVar(&f.show, "show", false, "print the plaintext of the file or the variable")
	cmd.Flags().BoolVar(&f.generate, "generate", false, "use 64 random hexadecimal digits, which differ for each environment")
	cmd.Flags().BoolVar(&f.remove, "remove", false, "delete the variable")
	cmd.Flags().BoolVar(&f.rotate, "rotate", false, "replace an approved file's data key, or its cluster secret")
	cmd.Flags().StringSliceVar(&f.environments, "environment", nil, "environment `name` that reads a file outside of env/ (repeatable)")
	cmd.Flags().StringSliceVar(&f.readers, "readers", nil, "comma-separated `signers` who may read the file, in place of the default")
	cmd.Flags().StringArrayVar(&f.keys, "age", nil, "another public age or SSH `key` that may read the secret (repeatable)")
	f.signing = worktree.AddSignFlags(cmd, global, signer)
	return cmd
}

// runOnFile shows or edits the file that the arguments select.
func runOnFile(cmd *cobra.Command, global *cli.Flags, args []string, f flags) error {
	file, err := openFile(cmd, global, args, f)
	if err != nil {
		return err
	}
	defer func() { _ = file.repo.Close() }() // it is only read
	if f.show {
		return file.show(cmd.OutOrStdout())
	}
	err = cli.WithClient(global, func(client *rpc.Client) error {
		if f.rotate {
			return file.rotate(cmd.Context(), cmd.OutOrStdout(), client, f)
		}
		return file.edit(cmd, client, f)
	})
	if err != nil || !f.signing.Sign {
		return err
	}
	return f.signing.SignEdits(file.root,
		"Change the secret "+terminal.Sanitize(strings.TrimPrefix(file.path, "deployments/")))
}

// printSetting prints an encrypted value for cluster.yaml.
func printSetting(cmd *cobra.Command, global *cli.Flags, unit string, rest []string, f flags) error {
	if len(rest)+len(f.environments)+len(f.readers) > 0 || f.takesNoValue() || f.signing.Sign {
		return cli.Usagef("a value for cluster.yaml takes no NAME, and no flag but --age and --generate")
	}
	return cli.WithClient(global, func(client *rpc.Client) error {
		recipient, err := client.Recipient(cmd.Context(), unit)
		if err != nil {
			return err
		}
		var value []byte
		if f.generate {
			value, err = generateValue()
		} else {
			value, err = readValue(cmd)
		}
		if err != nil {
			return err
		}
		if len(value) > identity.MaxUnitPlaintext {
			return fmt.Errorf("the value has more than the limit of %d bytes for cluster.yaml", identity.MaxUnitPlaintext)
		}
		armored, err := cli.WrapDataKey(trimSingleLine(value), append([]string{recipient}, f.keys...)...)
		if err != nil {
			return err
		}
		fmt.Fprint(cmd.OutOrStdout(), armored)
		if f.generate {
			fmt.Fprintf(cmd.ErrOrStderr(), "Store this value, because JACO cannot show it again: %s\n", value)
		}
		reader := "the cluster"
		if unit == identity.BackupUnit {
			reader += " (only for backups)"
		}
		fmt.Fprintln(cmd.ErrOrStderr(), "Readers:", joinReaders(append([]string{reader}, describeKeys(f.keys)...)))
		return nil
	})
}

// generateValue returns 256 random bits as text that needs no quoting in a URL, a shell or an env file.
func generateValue() ([]byte, error) {
	random := make([]byte, 32)
	_, err := rand.Read(random)
	return hex.AppendEncode(nil, random), err
}

// readValue reads the plaintext from a prompt or from standard input.
func readValue(cmd *cobra.Command) (value []byte, err error) {
	if terminal.IsTerminal(cmd.InOrStdin()) {
		value, err = terminal.AskHidden("Value (hidden): ")
	} else {
		value, err = io.ReadAll(io.LimitReader(cmd.InOrStdin(), sops.MaxBytes+1))
	}
	switch {
	case errors.Is(err, terminal.ErrSeveralLines):
		return nil, cli.WithHint(err, "Pass such a value on standard input, for example with: < key.pem")
	case err != nil:
		return nil, fmt.Errorf("read the value: %w", err)
	case len(withoutLineBreak(value)) == 0:
		return nil, cli.WithHint(errors.New("the value is empty, so nothing was changed"), "If you used a pipe, check the command before it.")
	}
	return value, nil
}

// trimSingleLine removes the line break after a value of one line. A value of several lines, such as a private key, keeps it.
func trimSingleLine(value []byte) []byte {
	if line := withoutLineBreak(value); !bytes.Contains(line, []byte("\n")) {
		return line
	}
	return value
}

// withoutLineBreak removes one final line break.
func withoutLineBreak(value []byte) []byte {
	if line, found := bytes.CutSuffix(value, []byte("\n")); found {
		return bytes.TrimSuffix(line, []byte("\r"))
	}
	return value
}
