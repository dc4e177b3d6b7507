package gitsync

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
)

// Limits for webhook secrets. The maximum number of secrets leaves room for several hooks that each
// have two secrets during a rotation. The key sizes follow the Standard Webhooks specification.
const (
	maxWebhookSecrets  = 8
	minSigningKeyBytes = 24
	maxSigningKeyBytes = 64
)

// signingPrefix begins a signing secret of Standard Webhooks.
const signingPrefix = "whsec_"

// ErrNoWebhookSecret is returned for a secret file that contains no secret.
var ErrNoWebhookSecret = errors.New("the file is empty: write a secret into it, such as the output of openssl rand -hex 32")

// WebhookSecret is a secret shared with a git host. A secret that starts with whsec_ verifies only
// Standard Webhooks signatures. If it were valid for the other formats too, a delivery could be
// replayed without its timestamp check.
type WebhookSecret struct {
	key      []byte
	standard bool
}

// ParseWebhookSecrets parses a file with one secret per line. Several secrets allow rotation. The
// result does not reference data. Errors contain the line number but never a secret. For a file
// without secrets, the error is ErrNoWebhookSecret.
func ParseWebhookSecrets(data []byte) ([]WebhookSecret, error) {
	var secrets []WebhookSecret
	number := 0
	for line := range bytes.Lines(data) {
		number++
		if line = bytes.TrimSpace(line); len(line) == 0 { // anyone could compute the HMAC for an empty secret
			continue
		}
		secret, err := parseWebhookSecret(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", number, err)
		}
		if len(secrets) == maxWebhookSecrets {
			return nil, fmt.Errorf("line %d: more than %d secrets; remove those that are no longer used", number, maxWebhookSecrets)
		}
		secrets = append(secrets, secret)
	}
	if len(secrets) == 0 {
		return nil, ErrNoWebhookSecret
	}
	return secrets, nil
}

func parseWebhookSecret(text []byte) (WebhookSecret, error) {
	encoded, standard := bytes.CutPrefix(text, []byte(signingPrefix))
	if !standard {
		return WebhookSecret{key: bytes.Clone(text)}, nil
	}
	key, err := base64.StdEncoding.Strict().DecodeString(string(encoded))
	if err != nil { // err is not wrapped, because it could reveal information about the secret
		return WebhookSecret{}, errors.New("the text after whsec_ must be base64")
	}
	if len(key) < minSigningKeyBytes || len(key) > maxSigningKeyBytes {
		return WebhookSecret{}, fmt.Errorf("a signing secret of %d bytes: want %d to %d bytes, in base64 after whsec_",
			len(key), minSigningKeyBytes, maxSigningKeyBytes)
	}
	return WebhookSecret{key: key, standard: true}, nil
}
