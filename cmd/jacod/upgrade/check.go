package upgrade

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

// ChoiceFormat is the newest format of choice.json that this build reads. Before an upgrade, the
// new binary is asked for this number to prove that it supports the file. A new version must end
// its own trial in choice.json, or it is rolled back minutes later. Never renumber the formats.
const ChoiceFormat = 1

const (
	// checkTimeout limits each run of the binary being checked.
	checkTimeout = 20 * time.Second
	// checkWaitDelay is how long to wait for the binary's output after it was killed.
	checkWaitDelay = time.Second
)

// CheckProgram runs the binary at path to verify that it has the requested version, can read data
// in the given format, and supports trials.
func CheckProgram(ctx context.Context, path, version string, format uint32) error {
	text, err := runProgram(ctx, path, "version")
	if err != nil {
		return err
	}
	if want := "jacod " + version; text != want {
		return fmt.Errorf("the downloaded binary reports %q instead of %q: set upgrade.version to the binary's version", text, want)
	}
	reads, err := queryNumber(ctx, path, "--format")
	if err != nil {
		return err
	}
	if reads < uint64(format) {
		return fmt.Errorf("jacod %s reads data up to format %d, but this node's data has format %d: choose a newer version", version, reads, format)
	}
	if _, err := queryNumber(ctx, path, "--choice"); err != nil {
		return fmt.Errorf("jacod %s does not support upgrades by commit: install its package on each node instead: %w", version, err)
	}
	return nil
}

func queryNumber(ctx context.Context, path, flag string) (uint64, error) {
	text, err := runProgram(ctx, path, "version", flag)
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return 0, fmt.Errorf("%s version %s did not print a number: %w", path, flag, err)
	}
	return n, nil
}

// runProgram runs a binary and returns its trimmed output.
func runProgram(ctx context.Context, path string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	command := exec.CommandContext(ctx, path, args...)
	command.WaitDelay = checkWaitDelay
	out, err := command.Output()
	if err != nil {
		stderr := ""
		if failed, ok := errors.AsType[*exec.ExitError](err); ok {
			stderr = ": " + strings.TrimSpace(string(failed.Stderr))
		}
		return "", fmt.Errorf("run %s %s: %w%s", path, strings.Join(args, " "), err, stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
