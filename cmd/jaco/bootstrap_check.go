package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/spf13/cobra"
)

func newCheck() *cobra.Command {
	var server, tokenFile, config, output string
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Look at this machine for what keeps a node from working, and name what mends it",
		Long: "Check prints a line for each thing that it looked at, with the command that mends it: rights, data directory,\n" +
			"engine, ports, address, the pool of containers' addresses, firewall and clock; with --server also the way to a\n" +
			"member, and with a join token the way back. It changes nothing, and jacod need not run. The exit status is 1 when\n" +
			"something is marked error: no node can work here before that is mended. Init and join look at the same.",
		Example: "  jaco bootstrap check\n  jaco bootstrap check --server 10.0.0.1:7000 --token-file join.token",
		Args:    usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if output != "table" && output != "json" {
				return usagef("--output %s: want table or json", output)
			}
			if tokenFile != "" && server == "" {
				return usagef("--token-file goes with --server")
			}
			program, err := findJacod()
			if err != nil {
				return err
			}
			args := []string{"check", "--output", output}
			for _, flag := range []struct{ name, value string }{{"--config", config}, {"--server", server}, {"--token-file", tokenFile}} {
				if flag.value != "" {
					args = append(args, flag.name, flag.value)
				}
			}
			look := exec.CommandContext(cmd.Context(), program, args...)
			look.Stdin, look.Stdout, look.Stderr = cmd.InOrStdin(), cmd.OutOrStdout(), cmd.ErrOrStderr()
			if err := look.Run(); err != nil {
				if _, ended := errors.AsType[*exec.ExitError](err); ended {
					return &statusError{exitError, errSaid}
				}
				return fmt.Errorf("run %s: %w", program, err)
			}
			return nil
		},
	}
	// --server and --token-file shadow the global flags for remote read access.
	cmd.Flags().StringVar(&server, "server", "", "HOST:PORT of a member that this node is to join by")
	cmd.Flags().StringVar(&tokenFile, "token-file", "", "with --server: the file that holds a join token, or - for standard input; it is not used up")
	cmd.Flags().StringVar(&config, "config", "", "jacod's configuration file; the default is /etc/jaco/jacod.yaml")
	cmd.Flags().StringVarP(&output, "output", "o", "table", "table or json")
	return cmd
}

// errSaid means that the error was already printed, so run only sets the exit code.
var errSaid = errors.New("")

// findJacod returns the path of the jacod binary, which implements the checks. It searches the
// directory of this executable first, then PATH.
func findJacod() (string, error) {
	if own, err := os.Executable(); err == nil {
		beside := filepath.Join(filepath.Dir(own), "jacod")
		if info, err := os.Stat(beside); err == nil && info.Mode().IsRegular() {
			return beside, nil
		}
	}
	program, err := exec.LookPath("jacod")
	if err != nil {
		return "", fmt.Errorf("jacod is not installed beside jaco, nor on the path: install both programs (%w)", err)
	}
	return program, nil
}
