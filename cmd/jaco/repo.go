package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
)

// accessFlags holds the paths of the credentials and host keys for fetching a repository.
type accessFlags struct {
	sshKey     string
	tokenFile  string
	knownHosts string
}

var errTwoCredentials = usagef("--ssh-key and --token-file exclude each other")

func (f *accessFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.sshKey, "ssh-key", "", "with an ssh repository: a private key without passphrase")
	cmd.Flags().StringVar(&f.tokenFile, "token-file", "", "with an https repository: a file with USER:TOKEN, or a token alone")
	cmd.Flags().StringVar(&f.knownHosts, "known-hosts", "", "with an ssh repository: the file that names its host key")
}

func (f *accessFlags) read() (sshKey, token, knownHosts []byte, err error) {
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

func newRepo(global *globals) *cobra.Command {
	var url string
	var access accessFlags
	cmd := &cobra.Command{
		Use:   "repo",
		Short: "Have the cluster fetch its repository with another credential, or from another place",
		Long: "On the leader, as root. The repository is fetched first: nothing changes unless its branch has the commit that\n" +
			"the cluster accepted. What runs goes on. With another --url nothing of the old credential is used.",
		Example: "  jaco bootstrap repo --token-file token\n" +
			"  jaco bootstrap repo --url git@git.example.com:ops/fleet.git --ssh-key deploy_key --known-hosts known_hosts",
		Args: usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case url == "" && access == accessFlags{}:
				return usagef("say what is new: --url, --token-file, --ssh-key or --known-hosts")
			case access.sshKey != "" && access.tokenFile != "":
				return errTwoCredentials
			}
			request := &rpc.MoveRequest{URL: url}
			var err error
			if request.SSHKey, request.Token, request.KnownHosts, err = access.read(); err != nil {
				return err
			}
			return withLocal(global, func(client *rpc.Client) error {
				lines, err := client.MoveRepository(cmd.Context(), request)
				for _, line := range lines {
					fmt.Fprintln(cmd.OutOrStdout(), line)
				}
				return err
			})
		},
	}
	cmd.Flags().StringVar(&url, "url", "", "where the repository is from now on: https://, ssh:// or user@host:path")
	access.add(cmd)
	return cmd
}
