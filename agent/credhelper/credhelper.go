// Package credhelper gets registry credentials from Docker credential helpers. A helper is a
// program named docker-credential-NAME that reads a registry's address from its standard input and
// prints the credentials as JSON.
package credhelper

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/distribution/reference"

	"github.com/jaco-sh/jaco/agent/engine"
)

const (
	// DefaultTimeout is the usual value of Helpers.Timeout.
	DefaultTimeout = 20 * time.Second
	// pipeTimeout limits the wait for a helper's child processes to close the helper's output.
	pipeTimeout = time.Second
	// maxOutput limits the output that is read from a helper, and maxQuoted limits the part of it
	// that an error includes. Both are in bytes.
	maxOutput = 256 << 10
	maxQuoted = 200
)

// Constants of the helper protocol.
const (
	programPrefix = "docker-credential-"
	notFound      = "credentials not found in native keychain"
	dockerHubHost = "docker.io"
	dockerHubURL  = "https://index.docker.io/v1/"
)

// Helpers runs the credential helpers that the machine's administrator has configured. An image's
// name only selects an entry of Names, so the fleet repository can choose neither the program nor
// its input.
type Helpers struct {
	// Names maps a registry host to the name of its helper, such as "ecr-login".
	Names map[string]string
	// Home is the helpers' home directory, which is created if needed. The systemd unit hides the
	// real home directories.
	Home string
	// Timeout limits one run of a helper.
	Timeout time.Duration
}

// Account returns the credentials for pulling an image. It returns nil if the image's registry has
// no helper, or if the helper has no credentials for it. The result is not cached, because only the
// helper knows when a password expires.
func (h Helpers) Account(ctx context.Context, image string) (*engine.Account, error) {
	named, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return nil, fmt.Errorf("invalid image name %q: %w", image, err)
	}
	host := reference.Domain(named)
	name, found := h.Names[host]
	if !found {
		return nil, nil
	}
	server := host
	if host == dockerHubHost {
		server = dockerHubURL
	}
	account, err := h.get(ctx, programPrefix+name, server)
	if err != nil {
		return nil, fmt.Errorf("credential helper %s%s for %s: %w", programPrefix, name, host, err)
	}
	return account, nil
}

// Hint returns the likely cause if a registry refuses a pull for which Account has returned nil. It returns
// "" if the image's registry has no helper. Some helpers report every failure as missing credentials.
func (h Helpers) Hint(image string) string {
	named, err := reference.ParseNormalizedNamed(image)
	if err != nil || h.Names[reference.Domain(named)] == "" {
		return ""
	}
	return fmt.Sprintf("credential helper %s%s returned no credentials; look for its log in %s", programPrefix, h.Names[reference.Domain(named)], h.Home)
}

// get runs a helper's get command.
func (h Helpers) get(ctx context.Context, program, server string) (*engine.Account, error) {
	if err := os.MkdirAll(h.Home, 0o700); err != nil {
		return nil, fmt.Errorf("create its home directory: %w", err)
	}
	limited, cancel := context.WithTimeout(ctx, h.Timeout)
	defer cancel()
	var stdout, stderr limitedBuffer
	cmd := exec.CommandContext(limited, program, "get")
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = h.Home, strings.NewReader(server), &stdout, &stderr
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "NOTIFY_SOCKET=") || strings.HasPrefix(v, "XDG_") }),
		"HOME="+h.Home)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // a helper may be a script
	cmd.WaitDelay = pipeTimeout
	err := cmd.Run()
	message := strings.TrimSpace(string(stdout.data))
	switch {
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		return parseAccount(stdout.data)
	case errors.Is(err, exec.ErrNotFound):
		return nil, errors.New("not found in the PATH of jacod; install it in /usr/local/bin, or remove it from credential_helpers in jacod.yaml")
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case limited.Err() != nil:
		return nil, fmt.Errorf("did not finish within %s; check that it can reach its provider from this node", h.Timeout)
	case message == notFound:
		return nil, nil
	case message == "" || bytes.Contains(stdout.data, []byte("{")): // the output may contain the secret
		message = strings.TrimSpace(string(stderr.data))
	}
	return nil, fmt.Errorf("%w: %q", err, message[:min(len(message), maxQuoted)])
}

// parseAccount parses the output of a helper. Its errors never quote the output.
func parseAccount(output []byte) (*engine.Account, error) {
	var answer struct{ Username, Secret string }
	switch err := json.Unmarshal(output, &answer); {
	case err != nil:
		return nil, errors.New("its output is not a JSON object with the strings Username and Secret")
	case answer.Secret == "":
		return nil, nil
	}
	return &engine.Account{Username: answer.Username, Password: answer.Secret}, nil
}

// limitedBuffer keeps the first maxOutput bytes that are written to it.
type limitedBuffer struct{ data []byte }

// Write implements io.Writer.
func (b *limitedBuffer) Write(p []byte) (int, error) {
	b.data = append(b.data, p[:min(len(p), maxOutput-len(b.data))]...)
	return len(p), nil
}
