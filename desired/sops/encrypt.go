package sops

import (
	"bytes"
	"crypto/cipher"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

// KeyBytes is the size of a data key.
const KeyBytes = keyBytes

const (
	// ivBytes is the size of the nonces that SOPS generates.
	ivBytes = 32
	// writtenVersion is the first version of SOPS that supports SSH keys as age recipients.
	writtenVersion = "3.10.0"
)

// Envelope holds the inputs of Encrypt that require randomness, a clock or age.
type Envelope struct {
	DataKey  []byte       // KeyBytes random bytes, used for one file only
	Keys     []WrappedKey // DataKey, encrypted to each recipient
	Modified time.Time
	Random   io.Reader // a cryptographically secure source of nonces
	// Nonces holds the entries of File.Nonces to keep, from a file with another data key. It may be nil.
	Nonces map[string]string
	// Ciphertexts holds File.Ciphertexts of a file with the same data key. Unchanged values keep them. It may be nil.
	Ciphertexts map[string]string

	usedNonces map[string]bool
}

// SingleValue returns the values of a Binary file with the given content.
func SingleValue(content []byte) map[string]string {
	return map[string]string{binaryKey: string(content)}
}

// Encrypt returns a SOPS file in which all values are encrypted. The keys are sorted.
func Encrypt(format Format, values map[string]string, envelope Envelope) ([]byte, error) {
	d, err := newDecrypter(envelope.DataKey, &metadata{})
	if err != nil {
		return nil, err
	}
	gcm, err := cipher.NewGCMWithNonceSize(d.block, ivBytes)
	if err != nil {
		return nil, err
	}
	envelope.usedNonces = map[string]bool{}
	var root branch
	rule := item{"unencrypted_suffix", defaultClearRule}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if isReserved(format, key) {
			return nil, fmt.Errorf("%w: SOPS reserves the name %s for its metadata", ErrUnsupported, key)
		}
		if strings.HasSuffix(key, defaultClearRule) {
			rule = item{"encrypted_regex", ".*"}
		}
		encrypted, err := encryptValue(gcm, envelope.nonceSource(envelope.Nonces[key]), values[key], "str", key+":")
		if err != nil {
			return nil, err
		}
		if old, err := d.open(envelope.Ciphertexts[key], key+":"); err == nil && old == values[key] {
			encrypted = envelope.Ciphertexts[key]
		}
		root = append(root, item{key, encrypted})
		d.mac.Write([]byte(values[key]))
	}
	modified := envelope.Modified.UTC().Format(time.RFC3339)
	mac, err := encryptValue(gcm, envelope.Random, fmt.Sprintf("%X", d.mac.Sum(nil)), "str", modified)
	if err != nil {
		return nil, err
	}
	return writeFile(format, root, envelope.Keys, branch{{"lastmodified", modified}, {"mac", mac}, rule, {"version", writtenVersion}})
}

// nonceSource returns a source that repeats an earlier nonce. A nonce that two values have is not kept, because GCM must never
// reuse a nonce under one data key.
func (e *Envelope) nonceSource(encoded string) io.Reader {
	nonce, _ := base64.StdEncoding.DecodeString(encoded) // the length shows an error
	if len(nonce) != ivBytes || e.usedNonces[string(nonce)] {
		return e.Random
	}
	e.usedNonces[string(nonce)] = true
	return bytes.NewReader(nonce)
}

// isReserved reports whether SOPS would read a top-level key as metadata.
func isReserved(format Format, key string) bool {
	if format == Dotenv {
		return strings.HasPrefix(key, dotenvPrefix)
	}
	return key == metadataKey
}

// encryptValue is the inverse of decrypter.open. The parameter kind is the type that SOPS records.
func encryptValue(gcm cipher.AEAD, random io.Reader, value, kind, place string) (string, error) {
	if value == "" {
		return "", nil
	}
	iv := make([]byte, ivBytes)
	if _, err := io.ReadFull(random, iv); err != nil {
		return "", fmt.Errorf("generate a nonce: %w", err)
	}
	out, encode := gcm.Seal(nil, iv, []byte(value), []byte(place)), base64.StdEncoding.EncodeToString
	return fmt.Sprintf("ENC[AES256_GCM,data:%s,iv:%s,tag:%s,type:%s]", encode(out[:len(value)]), encode(iv), encode(out[len(value):]), kind), nil
}

// writeFile formats the encrypted values, followed by the age entries and the other metadata.
func writeFile(format Format, root branch, keys []WrappedKey, meta branch) ([]byte, error) {
	if format == Dotenv {
		for i, key := range keys {
			prefix := fmt.Sprintf("%sage__list_%d__map_", dotenvPrefix, i)
			root = append(root, item{prefix + "enc", key.Armored}, item{prefix + "recipient", key.Recipient})
		}
		for _, it := range meta {
			root = append(root, item{dotenvPrefix + it.key, it.value})
		}
		return writeDotenv(root)
	}
	var age sequence
	for _, key := range keys {
		age = append(age, branch{{"enc", key.Armored}, {"recipient", key.Recipient}})
	}
	root = append(root, item{metadataKey, append(branch{{"age", age}}, meta...)})
	if format == YAML {
		return writeYAML(root)
	}
	data, err := writeJSON(root)
	return append(data, '\n'), err
}

// SurvivesEdit reports whether a top-level string keeps its value when `sops edit` writes it to the
// editor's file and reads it back.
func SurvivesEdit(format Format, key, value string) bool {
	if isReserved(format, key) {
		return false
	}
	switch format {
	case Dotenv:
		return !strings.Contains(value, `\n`) // SOPS also writes a line break as \n
	case YAML:
		data, err := writeYAML(branch{{key, value}})
		if err != nil {
			return false
		}
		root, err := readYAML(data)
		return err == nil && root.get(key) == value
	default:
		return true
	}
}
