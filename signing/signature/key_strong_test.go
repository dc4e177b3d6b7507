package signature

import (
	"bytes"
	"errors"
	"testing"

	"github.com/ProtonMail/go-crypto/openpgp/packet"
	openpgp "github.com/ProtonMail/go-crypto/openpgp/v2"
	"github.com/google/go-cmp/cmp"
)

// TestStrongKeys checks that a forge's current key is extracted from a file that also has a weak
// key, in the same block or a separate block.
func TestStrongKeys(t *testing.T) {
	entity := func(config *packet.Config) *openpgp.Entity {
		e, err := openpgp.NewEntity("Hub", "", "hub@example.com", config)
		must(t, err)
		return e
	}
	old := entity(&packet.Config{Algorithm: packet.PubKeyAlgoRSA, RSABits: 2048, Time: at(keyMade)})
	present := entity(testConfig(keyMade, 0))
	block := func(entities ...*openpgp.Entity) []byte {
		return append(armoredKey(t, "PGP PUBLIC KEY BLOCK", func(w *bytes.Buffer) error {
			for _, e := range entities {
				if err := e.Serialize(w); err != nil {
					return err
				}
			}
			return nil
		}), '\n')
	}
	alone := block(present)
	want, err := ParseKeys(alone)
	must(t, err)
	for name, material := range map[string][]byte{
		"in one block": block(old, present), "behind it": block(present, old), "in two blocks": append(block(old), alone...), "alone": alone,
	} {
		strong, err := StrongKeys(material)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		got, err := ParseKeys(strong)
		must(t, err)
		if len(got) != 1 || got[0].Fingerprint != want[0].Fingerprint || got[0].Kind != want[0].Kind {
			t.Errorf("%s: %+v", name, got)
		}
		if name == "alone" && !bytes.Equal(strong, material) {
			t.Errorf("a good key was written anew (-want +got):\n%s", cmp.Diff(string(material), string(strong)))
		}
	}
	if _, err := StrongKeys(block(old)); !errors.Is(err, ErrWeakKey) {
		t.Errorf("an old key alone: %v", err)
	}
	if _, err := StrongKeys([]byte("ssh-ed25519 nonsense\n")); err == nil || errors.Is(err, ErrWeakKey) {
		t.Errorf("no key: %v", err)
	}
}
