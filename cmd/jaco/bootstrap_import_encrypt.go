package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/rpc"
)

// encrypter encrypts files with the program sops. The plaintext is never written to a file.
type encrypter struct {
	client     *rpc.Client // nil for --offline
	recipients []string
}

func (e *encrypter) encrypt(ctx context.Context, deployment, file string, plaintext []byte) ([]byte, error) {
	if len(e.recipients) == 0 {
		return nil, withHint(errors.New("the stack has secrets, and you could not read them again without a key of your own"),
			"Pass your public key with --age, such as the output of age-keygen -y or the content of ~/.ssh/id_ed25519.pub.")
	}
	recipients := slices.Clone(e.recipients)
	if e.client != nil {
		recipient, err := e.client.Recipient(ctx, deployment)
		if err != nil {
			return nil, err
		}
		recipients = append(recipients, recipient)
	}
	input, output := "binary", "binary"
	if strings.HasSuffix(file, ".env") {
		input, output = "json", "dotenv"
	}
	// An empty configuration keeps a .sops.yaml from exempting values, or from matching no rule.
	sops := exec.CommandContext(ctx, "sops", "--config", os.DevNull, "--encrypt", "--age", strings.Join(recipients, ","),
		"--input-type", input, "--output-type", output, "/dev/stdin")
	var stderr bytes.Buffer
	sops.Stdin, sops.Stderr = bytes.NewReader(plaintext), &stderr
	data, err := sops.Output()
	if errors.Is(err, exec.ErrNotFound) {
		return nil, withHint(errors.New("the stack has secrets, but sops is not installed"), "Install it from https://getsops.io.")
	}
	if err != nil {
		return nil, fmt.Errorf("encrypt %s with sops: %w: %s", file, err, strings.TrimSpace(stderr.String()))
	}
	return data, nil
}
