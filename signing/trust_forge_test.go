package signing

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/forgesig"
)

// forgePolicy returns a policy that lists the key as the signer "hub" with the given class.
func forgePolicy(t *testing.T, key, class string) *Trust {
	t.Helper()
	people, file := newTestRepo(t), "keys/hub.pub"
	if strings.HasPrefix(key, pgpKeyBegin) {
		file = "keys/hub.asc"
	}
	trust, err := ParseTrust([]byte("version: 1\nroot: {signers: [alice]}\nsigners:\n  alice: {keys: [keys/alice.pub]}\n  hub: {class: "+class+", keys: ["+file+"]}\n"),
		func(path string) ([]byte, error) {
			if path == file {
				return []byte(key), nil
			}
			return trustFiles(people)(path)
		})
	if err != nil {
		t.Fatal(err)
	}
	return trust
}

// TestForgeFormatNeedsForge checks that the signature formats of forges count only for signers of class forge.
func TestForgeFormatNeedsForge(t *testing.T) {
	payload := []byte("payload\n")
	for name, hub := range forgesig.All(t, fixtureNow) {
		signature := hub.Sign(payload)
		if who, err := forgePolicy(t, hub.Key, "forge").signature(payload, signature, fixtureNow); err != nil || who.Signer != "hub" {
			t.Errorf("%s as a forge: %+v, %v", name, who, err)
		}
		if _, err := forgePolicy(t, hub.Key, "person").signature(payload, signature, fixtureNow); err == nil || !strings.Contains(err.Error(), "class: forge") {
			t.Errorf("%s as a person: %v", name, err)
		}
	}
}
