package secretfile

import (
	"slices"
	"testing"

	"filippo.io/age"

	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestUpdateKeepsTheOrderOfRecipients(t *testing.T) {
	var recipients []string
	for range 3 {
		recipients = append(recipients, rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity()).Recipient().String())
	}
	parse := func(data []byte, err error) *sops.File {
		return rig.Must[*sops.File](t)(sops.Parse("app.sops.env", rig.Must[[]byte](t)(data, err)))
	}
	key := newDataKey()
	envelope := rig.Must[sops.Envelope](t)(newEnvelope(key, recipients))
	before := parse(sops.Encrypt(sops.Dotenv, map[string]string{"KEY": "old"}, envelope))
	slices.Reverse(recipients)
	after := parse(Update(before, before, key, map[string]string{"KEY": "new"}, recipients))
	if !slices.Equal(after.WrappedKeys(), before.WrappedKeys()) {
		t.Errorf("the entries changed from %v to %v", before.WrappedKeys(), after.WrappedKeys())
	}
}
