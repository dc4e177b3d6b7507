package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
)

// credentialFlags holds the paths of the credentials and host keys for fetching a repository.
type credentialFlags struct {
	sshKey     string
	tokenFile  string
	knownHosts string
}

var errTwoCredentials = cli.Usagef("--ssh-key cannot be combined with --token-file")

func (f *credentialFlags) addTo(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.sshKey, "ssh-key", "", "`file` with the private SSH key for the repository, without a passphrase")
	cmd.Flags().StringVar(&f.tokenFile, "token-file", "", "`file` with TOKEN or USER:TOKEN for an HTTPS repository")
	cmd.Flags().StringVar(&f.knownHosts, "known-hosts", "", "`file` with the repository's SSH host key")
}

func (f *credentialFlags) read() (sshKey, token, knownHosts []byte, err error) {
	for _, file := range []struct {
		flag, path string
		into       *[]byte
	}{
		{"--ssh-key", f.sshKey, &sshKey},
		{"--token-file", f.tokenFile, &token},
		{"--known-hosts", f.knownHosts, &knownHosts},
	} {
		if file.path == "" {
			continue
		}
		if *file.into, err = os.ReadFile(file.path); err != nil {
			return nil, nil, nil, fmt.Errorf("%s: %w", file.flag, err)
		}
	}
	return sshKey, token, knownHosts, nil
}

func newRepo(global *cli.Flags) *cobra.Command {
	var url string
	var access credentialFlags
	cmd := &cobra.Command{
		Use:   "repo",
		Short: "Change the URL or credential of the fleet repository",
		Long: `Change the URL or credential of the fleet repository. Run it as root on the
leader. Containers keep running.

The leader fetches the repository first. Nothing changes if that fails, or if
the branch lacks the accepted commit. With a new --url, the old credential is
discarded. The branch cannot be changed.`,
		Example: "  jaco bootstrap repo --token-file token\n" +
			"  jaco bootstrap repo --url git@git.example.com:ops/fleet.git --ssh-key deploy_key --known-hosts known_hosts",
		Args: cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case url == "" && access == credentialFlags{}:
				return cli.Usagef("at least one of --url, --token-file, --ssh-key and --known-hosts is required")
			case access.sshKey != "" && access.tokenFile != "":
				return errTwoCredentials
			}
			request := &rpc.MoveRequest{URL: url}
			var err error
			if request.SSHKey, request.Token, request.KnownHosts, err = access.read(); err != nil {
				return err
			}
			return cli.WithLocalClient(global, func(client *rpc.Client) error {
				lines, err := client.MoveRepository(cmd.Context(), request)
				cli.PrintLines(cmd, lines)
				return err
			})
		},
	}
	cmd.Flags().StringVar(&url, "url", "", "new `URL` of the repository (HTTPS or SSH)")
	access.addTo(cmd)
	return cmd
}
