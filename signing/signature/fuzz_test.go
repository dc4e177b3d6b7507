package signature

import (
	"bytes"
	"encoding/base64"
	"testing"
)

// The fuzz targets in this file are seeded with the fixtures by ../testdata/fixtures/make.sh.

func FuzzParseKeys(f *testing.F) {
	f.Fuzz(func(t *testing.T, data []byte) {
		keys, err := ParseKeys(data)
		if (err == nil) != (len(keys) > 0) {
			t.Fatalf("%d keys, %v", len(keys), err)
		}
		for _, key := range keys {
			if key.Fingerprint == "" || key.Kind == "" || !key.Names(key.Fingerprint) {
				t.Errorf("key without a name: %+v", key)
			}
			if key.ssh != nil {
				line := key.Kind + " " + base64.StdEncoding.EncodeToString(key.ssh.Marshal())
				again, err := ParseKeys([]byte(line))
				if err != nil || len(again) != 1 || again[0].Fingerprint != key.Fingerprint {
					t.Errorf("%s comes back as %v, %v", line, again, err)
				}
			}
			if _, err := NewKeyring(key); err != nil {
				t.Errorf("no keyring of one parsed key: %v", err)
			}
		}
	})
}

// FuzzVerify searches for an alternative encoding of a valid signature that also verifies.
func FuzzVerify(f *testing.F) {
	ring := fixtureKeyring(f)
	good := make(map[string][]byte)
	for _, name := range []string{"ssh-ed25519", "ssh-sha256", "ssh-rsa3072", "openpgp-ed25519", "openpgp-rsa3072"} {
		payload, signature := fixtureSignature(f, name)
		good[string(signature)] = payload
	}
	f.Fuzz(func(t *testing.T, signature []byte) {
		for _, payload := range good {
			_, err := ring.Verify(payload, signature, fixtureNow)
			if made := good[string(signature)]; err == nil && !bytes.Equal(made, payload) {
				t.Errorf("%q verifies, and nobody made it for\n%s", signature, payload)
			}
		}
	})
}
