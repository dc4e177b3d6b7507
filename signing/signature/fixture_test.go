package signature

import (
	"crypto/ed25519"
	"crypto/sha256"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
)

// The fixtures in ../testdata/fixtures are shared with package signing.

// fixtureNow is the time at which fixtures are verified. It is after every commit date and every
// key expiry.
var fixtureNow = time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)

// ringKeys lists the key files of the fixture keyring. It omits the unknown and the weak keys.
func ringKeys() []string {
	return []string{
		"openpgp-ed25519.asc", "openpgp-rsa3072.asc", "openpgp-nistp256.asc", "openpgp-subkey.asc",
		"openpgp-revoked.asc", "openpgp-expired.asc", "openpgp-backdated.asc",
		"ssh-ed25519.pub", "ssh-ecdsa-p256.pub", "ssh-rsa3072.pub",
	}
}

func fixtureKeyring(t testing.TB) *Keyring {
	t.Helper()
	var keys []Key
	for _, name := range ringKeys() {
		found, err := ParseKeys(readFixture(t, "keys/"+name))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		keys = append(keys, found...)
	}
	ring, err := NewKeyring(keys...)
	if err != nil {
		t.Fatal(err)
	}
	return ring
}

func readFixture(t testing.TB, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("..", "testdata", "fixtures", name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// testKey returns an SSH key that depends only on the name.
func testKey(t testing.TB, name string) ssh.Signer {
	t.Helper()
	seed := sha256.Sum256([]byte(name))
	signer, err := ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(seed[:]))
	if err != nil {
		t.Fatal(err)
	}
	return signer
}

// publicLine returns the line of testKey, as in a .pub file.
func publicLine(t testing.TB, name string) string {
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(testKey(t, name).PublicKey())))
}
