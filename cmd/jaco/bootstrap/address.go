package bootstrap

import (
	"net/url"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
)

// addressFlag is the flag of init and join that sets the node's address.
const addressFlag = "advertise-address"

// addressChoice parses the value of addressFlag, which may be empty.
func addressChoice(cmd *cobra.Command, value string) (choice rpc.AddressChoice, err error) {
	choice.Command = commandWithoutAddress(cmd)
	if value == "" {
		return choice, nil
	}
	if choice.Address, err = rpc.ParseNodeAddress(value); err != nil {
		return choice, cli.Usagef("--%s: %v", addressFlag, err)
	}
	return choice, nil
}

// commandWithoutAddress rebuilds the command line from its flags, without addressFlag and without
// secrets.
func commandWithoutAddress(cmd *cobra.Command) string {
	words := []string{cmd.CommandPath()}
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		values := []string{flag.Value.String()}
		if list, repeatable := flag.Value.(pflag.SliceValue); repeatable {
			values = list.GetSlice()
		}
		for _, value := range values {
			switch {
			case flag.Name == addressFlag:
			case flag.Name == "token":
				words = append(words, "--token-file -")
			case flag.Name == "repo":
				words = append(words, "--repo", status.ShellQuote(withoutWebLogin(value)))
			case flag.NoOptDefVal != "":
				words = append(words, "--"+flag.Name+"="+value)
			default:
				words = append(words, "--"+flag.Name, status.ShellQuote(value))
			}
		}
	})
	return strings.Join(words, " ")
}

// withoutWebLogin removes the user name and password from an HTTP URL, because either may be a token.
func withoutWebLogin(repo string) string {
	parsed, err := url.Parse(repo)
	if err != nil || !strings.HasPrefix(parsed.Scheme, "http") {
		return repo
	}
	parsed.User = nil
	return parsed.String()
}
