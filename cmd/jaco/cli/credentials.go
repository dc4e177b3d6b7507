package cli

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"
)

// CredentialFlags holds the paths of the credentials and host keys for fetching a repository.
type CredentialFlags struct {
	SSHKey     string
	TokenFile  string
	knownHosts string
}

// ErrTwoCredentials is the error for an SSH key together with a token.
var ErrTwoCredentials = Usagef("--ssh-key cannot be combined with --token-file")

// AddTo adds the flags to a command.
func (f *CredentialFlags) AddTo(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.SSHKey, "ssh-key", "", "`file` with the private SSH key for the repository, without a passphrase")
	cmd.Flags().StringVar(&f.TokenFile, "token-file", "", "`file` with TOKEN or USER:TOKEN for an HTTPS repository")
	cmd.Flags().StringVar(&f.knownHosts, "known-hosts", "", "`file` with the repository's SSH host key")
}

// Read returns the content of the files that the flags name.
func (f *CredentialFlags) Read() (sshKey, token, knownHosts []byte, err error) {
	for _, file := range []struct {
		flag, path string
		into       *[]byte
	}{
		{"--ssh-key", f.SSHKey, &sshKey},
		{"--token-file", f.TokenFile, &token},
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
