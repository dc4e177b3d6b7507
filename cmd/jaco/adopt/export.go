package adopt

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/cmd/jaco/stackexport"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
)

// ExportCommand returns the command "bootstrap export".
func ExportCommand(global *cli.Flags) *cobra.Command {
	return &cobra.Command{
		Use:   "export DIR",
		Short: "Write the running deployments as plain Compose folders",
		Long: `Write the running revision of each deployment as a plain Compose folder, with the
volumes that are live now. Run this in a clone of the fleet repository. It changes
nothing in the cluster, and prints the steps for the switch.

DIR must be new, and outside any git work tree, because it gets the secrets in
plaintext. The command decrypts them with your own key.`,
		Example: "  jaco bootstrap export ~/stacks",
		Args:    cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir, err := checkExportFolder(args[0])
			if err != nil {
				return err
			}
			return cli.WithClient(global, func(client *rpc.Client) error {
				st, err := client.Status(cmd.Context())
				if err != nil {
					return err
				}
				node, err := client.Position(cmd.Context())
				if err != nil {
					return err
				}
				result, err := exportClone(cmd.Context(), ".", st, node, client)
				if err != nil {
					return err
				}
				return finishExport(cmd.OutOrStdout(), dir, args[0], result)
			})
		},
	}
}

// finishExport writes the files to dir, and prints the report. The parameter shown is dir as the user typed it.
func finishExport(out io.Writer, dir, shown string, result *stackexport.Result) error {
	if len(result.Files) > 0 {
		if err := writeExport(dir, result.Files); err != nil {
			return fmt.Errorf("nothing was exported: %w", err)
		}
	}
	for line := range strings.Lines(result.Report) {
		fmt.Fprintln(out, terminal.Sanitize(strings.TrimSuffix(line, "\n")))
	}
	const fix = "Fix the problems above, or remove those deployments from the cluster."
	switch {
	case len(result.Files) == 0 && len(result.LeftOut) == 0:
		return errors.New("nothing was exported, because no deployment has run on this cluster")
	case len(result.Files) == 0:
		return cli.WithHint(errors.New("nothing was exported"), fix+" Then export again.")
	}
	fmt.Fprintf(out, "\nWrote %s. Keep it private: secrets are in plaintext.\n", shown)
	if len(result.LeftOut) > 0 {
		return cli.WithHint(fmt.Errorf("the export lacks %s, so it has no leave.sh", terminal.Sanitize(strings.Join(result.LeftOut, ", "))),
			fix+"\nThen delete "+shown+", and export again.")
	}
	return nil
}

// checkExportFolder returns the real path of a folder that does not exist yet, and is outside any git work tree.
func checkExportFolder(dir string) (string, error) {
	absolute, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	parent, err := filepath.EvalSymlinks(filepath.Dir(absolute))
	if err != nil {
		return "", err
	}
	if _, err := os.Lstat(absolute); err == nil {
		return "", cli.Usagef("%s already exists; name a new folder", dir)
	}
	for above := parent; ; above = filepath.Dir(above) {
		if _, err := os.Lstat(filepath.Join(above, ".git")); err == nil {
			return "", cli.WithHint(cli.Usagef("%s is in the git work tree %s, where its secrets could be committed", dir, above),
				"Name a folder outside of it.")
		}
		if above == filepath.Dir(above) {
			return filepath.Join(parent, filepath.Base(absolute)), nil
		}
	}
}

// exportClone converts the running deployments, with the files of a clone. The node's state may be nil.
func exportClone(ctx context.Context, clone string, st *status.Status, node *rpc.Position, keys secretfile.Node) (*stackexport.Result, error) {
	if st.Partial {
		return nil, cli.WithHint(errors.New("nothing was exported, because your token shows only some deployments, and no host paths"),
			"Use a read token for the whole cluster, or run this command on a node.")
	}
	head, err := localgit.OpenHead(ctx, clone)
	if err != nil {
		return nil, cli.WithHint(err, "Run this command in a clone of the fleet repository.")
	}
	defer func() { _ = head.Close() }() // it was only read
	in := stackexport.Input{Status: st, ID: strings.ToLower(rand.Text()[:8])}
	in.Revisions = fleet.Cluster{Source: head, Environments: st.Cluster.Environments, Node: node}
	settings, err := in.Revisions.Settings(st.Sync.Accepted)
	if _, isInvalid := errors.AsType[desired.Problems](err); isInvalid {
		return nil, cli.WithHint(err, "Fix that file first, because it defines the shared networks.")
	} else if err != nil {
		return nil, err
	}
	in.SharedNetworks = settings.Networks
	decrypter, err := newDecrypter(keys, secretfile.FindIdentities(ctx, clone))
	if err != nil {
		return nil, err
	}
	in.Decrypt = func(deployment string, file desired.EncryptedFile) (*sops.Plaintext, error) {
		return decrypter.decryptFor(ctx, deployment, file)
	}
	return stackexport.Export(in), nil
}

// writeExport creates dir with all of the files, or not at all. Only the owner can enter dir and its direct
// subfolders. Deeper folders are mounted in containers, so all users can read them.
func writeExport(dir string, files []stackexport.File) error {
	temporary, err := os.MkdirTemp(filepath.Dir(dir), ".jaco-export-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temporary)
	for _, file := range files {
		local, err := filepath.Localize(file.Path)
		if err != nil {
			return fmt.Errorf("%s: %w", file.Path, err)
		}
		name := filepath.Join(temporary, local)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			return err
		}
		err = errors.Join(os.WriteFile(name, []byte(file.Data), 0o600), os.Chmod(name, file.Mode))
		for folder := path.Dir(file.Path); strings.Contains(folder, "/"); folder = path.Dir(folder) {
			err = errors.Join(err, os.Chmod(filepath.Join(temporary, folder), 0o755))
		}
		if err != nil {
			return err
		}
	}
	return os.Rename(temporary, dir)
}
