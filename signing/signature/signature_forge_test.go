package signature

import (
	"bytes"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/forgesig"
)

// TestForges checks that the signature formats of forges are recognized, and accepted only in their exact encoding.
func TestForges(t *testing.T) {
	payload, byGit := fixtureSignature(t, "openpgp-ed25519") // the payload that the fixture key signed
	hubs := forgesig.All(t, fixtureNow)
	// Forgejo signs with git.
	hubs["forgejo"] = forgesig.Forge{Key: string(readFixture(t, "keys/openpgp-ed25519.asc")), Sign: func([]byte) []byte { return byGit }}
	forms := map[string]armorForm{"github": githubArmor(), "gitlab": gitlabArmor(), "gitlab with an OpenPGP key": pgpArmor(), "forgejo": pgpArmor()}
	for name, hub := range hubs {
		t.Run(name, func(t *testing.T) {
			signature, form := hub.Sign(payload), forms[name]
			keys, err := ParseKeys([]byte(hub.Key))
			must(t, err)
			ring, err := NewKeyring(keys...)
			must(t, err)
			if _, forgeFormat, err := ring.VerifyFormat(payload, signature, fixtureNow); err != nil || forgeFormat != (name != "forgejo") {
				t.Fatalf("forge format: %v, error %v\n%s", forgeFormat, err, signature)
			}
			refuse := func(what string, changed []byte) {
				t.Helper()
				if _, err := ring.Verify(payload, changed, fixtureNow); err == nil {
					t.Errorf("%s, and it verifies", what)
				}
			}
			raw, err := form.decode(signature)
			if err != nil {
				t.Fatal(err)
			}
			for i := range raw {
				changed := bytes.Clone(raw)
				changed[i] ^= 1
				refuse("a bit is flipped", form.encode(changed))
			}
			for i := range signature {
				refuse("a byte of the armor is dropped", append(bytes.Clone(signature[:i]), signature[i+1:]...))
			}
			refuse("one more blank line", append(bytes.Clone(signature), '\n'))
			wide := form
			wide.columns++
			refuse("longer lines", wide.encode(raw))
			if strings.HasPrefix(string(signature), pgpBegin) {
				other := form
				other.closing = !other.closing
				refuse("in another forge's armor", other.encode(raw))
			}
			if _, err := ring.Verify(bytes.ReplaceAll(payload, []byte("\n"), []byte("\r\n")), signature, fixtureNow); err == nil {
				t.Error("other ends of lines, and it verifies")
			}
		})
	}
}
