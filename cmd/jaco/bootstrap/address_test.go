package bootstrap

import (
	"testing"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
)

func TestCommandWithoutAddress(t *testing.T) {
	for _, test := range []struct {
		cmd  *cobra.Command
		args []string
		want string
	}{
		{
			newJoin(new(cli.Flags)), []string{"--server=10.0.0.1:7000", "--token", "SECRET", "--advertise-address", "10.0.0.2"},
			"join --server '10.0.0.1:7000' --token-file -",
		},
		{
			newInit(new(cli.Flags)), []string{"--repo", "https://SECRET@git.example.com/f.git", "--signer", "a=my key", "--signer", "b=b.pub"},
			"init --repo 'https://git.example.com/f.git' --signer 'a=my key' --signer 'b=b.pub'",
		},
	} {
		if err := test.cmd.ParseFlags(test.args); err != nil {
			t.Fatal(err)
		}
		if got := commandWithoutAddress(test.cmd); got != test.want {
			t.Errorf("got %s, want %s", got, test.want)
		}
	}
	for _, value := range []string{"node-1", "10.0.0.1:7000", "0.0.0.0", "224.0.0.1", "fd00::1%eth0"} {
		if _, err := addressChoice(newInit(new(cli.Flags)), value); err == nil {
			t.Errorf("--advertise-address %s was accepted", value)
		}
	}
}
