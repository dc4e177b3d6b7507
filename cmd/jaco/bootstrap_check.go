package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/spf13/cobra"
)

func newCheck(global *globalFlags) *cobra.Command {
	var server, tokenFile, config, output string
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Check whether this machine can run a node",
		Long: `Check whether this machine can run a node, and print a fix for each problem.

The checks cover root privileges, the data directory, Docker, ports, the
advertised address, the address pool, the firewall and the clock. They change
nothing, and jacod need not be running. "init" and "join" run the same checks.

The exit code is 1 if a check reports an error.`,
		Example: "  jaco bootstrap check\n  jaco bootstrap check --server 10.0.0.1:7000 --token-file join.token",
		Args:    usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if output != "table" && output != "json" {
				return usagef("invalid --output %q: must be table or json", output)
			}
			if tokenFile != "" && server == "" {
				return usagef("--token-file requires --server")
			}
			if err := global.requireLocal(); err != nil {
				return err
			}
			args := []string{"check", "--output", output}
			for _, flag := range []struct{ name, value string }{{"--config", config}, {"--server", server}, {"--token-file", tokenFile}} {
				if flag.value != "" {
					args = append(args, flag.name, flag.value)
				}
			}
			return runJacod(cmd, cmd.InOrStdin(), args)
		},
	}
	// --server and --token-file shadow the global flags for remote read access.
	cmd.Flags().StringVar(&server, "server", "", "also check the connection to the node at `HOST:PORT`")
	cmd.Flags().StringVar(&tokenFile, "token-file", "", "join token `file`, or - for stdin, to also check the connection back")
	cmd.Flags().StringVar(&config, "config", "", "jacod configuration `file` (default /etc/jaco/jacod.yaml)")
	cmd.Flags().StringVarP(&output, "output", "o", "table", "output `format`: table or json")
	return cmd
}

// errAlreadyPrinted means that the error was already printed, so the function run only sets the
// exit code.
var errAlreadyPrinted = errors.New("")

// runJacod runs a subcommand of jacod, which prints its own output and errors.
func runJacod(cmd *cobra.Command, stdin io.Reader, args []string) error {
	program, err := findJacod()
	if err != nil {
		return err
	}
	jacod := exec.CommandContext(cmd.Context(), program, args...)
	jacod.Stdin, jacod.Stdout, jacod.Stderr = stdin, cmd.OutOrStdout(), cmd.ErrOrStderr()
	jacod.Cancel = func() error { return jacod.Process.Signal(os.Interrupt) } // lets jacod remove incomplete files
	if err := jacod.Run(); err != nil {
		if _, exited := errors.AsType[*exec.ExitError](err); exited {
			return &exitCodeError{exitError, errAlreadyPrinted}
		}
		return fmt.Errorf("run %s: %w", program, err)
	}
	return nil
}

// findJacod returns the path of the jacod binary. It searches the
// directory of this executable first, then PATH.
func findJacod() (string, error) {
	if executable, err := os.Executable(); err == nil {
		sibling := filepath.Join(filepath.Dir(executable), "jacod")
		if info, err := os.Stat(sibling); err == nil && info.Mode().IsRegular() {
			return sibling, nil
		}
	}
	program, err := exec.LookPath("jacod")
	if err != nil {
		return "", withHint(fmt.Errorf("cannot find jacod, which runs this command: %w", err), "Install jacod in the same directory as jaco, or in $PATH.")
	}
	return program, nil
}
