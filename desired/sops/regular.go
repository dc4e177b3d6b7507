package sops

import (
	"bytes"
	"regexp"
)

// The forms of the parts of a regular file.
var (
	regularKey   = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_.-]*$`)
	regularValue = regexp.MustCompile(
		`^ENC\[AES256_GCM,data:[A-Za-z0-9+/=]+,iv:[A-Za-z0-9+/=]+,tag:[A-Za-z0-9+/=]+,type:str\]$`,
	)
	regularRecipient = regexp.MustCompile(`^(age1[a-z0-9]{58}|ssh-(ed25519|rsa) [A-Za-z0-9+/=]+)$`)
	regularDataKey   = regexp.MustCompile(
		`^-----BEGIN AGE ENCRYPTED FILE-----\n([A-Za-z0-9+/=]{1,64}\n)+-----END AGE ENCRYPTED FILE-----\n?$`,
	)
	regularVersion = regexp.MustCompile(`^[0-9]{1,3}\.[0-9]{1,3}\.[0-9]{1,3}$`)
)

// ParseRegular returns nil unless a file holds only encrypted strings with simple names, one entry for each age
// recipient, and the default metadata. It writes those parts again and compares the result, so the file has no byte
// that Parse ignores.
func ParseRegular(name string, data []byte) *File {
	f, err := Parse(name, data)
	if err != nil || !regularValue.MatchString(f.meta.mac) || !regularVersion.MatchString(f.meta.version) {
		return nil
	}
	for key, text := range f.Ciphertexts() {
		if !regularKey.MatchString(key) || !regularValue.MatchString(text) || !f.meta.encrypts([]string{key}) {
			return nil
		}
	}
	seen := map[string]bool{}
	for _, key := range f.meta.age {
		isRegular := regularRecipient.MatchString(key.Recipient) && regularDataKey.MatchString(key.Armored)
		if seen[key.Recipient] || !isRegular {
			return nil
		}
		seen[key.Recipient] = true
	}
	written, err := writeFile(f.format, f.root, f.meta.age, branch{
		{"lastmodified", f.meta.macPlace()},
		{"mac", f.meta.mac},
		{"unencrypted_suffix", defaultClearRule},
		{"version", f.meta.version},
	})
	if err != nil || !bytes.Equal(bytes.TrimSuffix(written, []byte("\n")), bytes.TrimSuffix(data, []byte("\n"))) {
		return nil
	}
	return f
}

// Version returns the version of SOPS that the file states.
func (f *File) Version() string { return f.meta.version }
