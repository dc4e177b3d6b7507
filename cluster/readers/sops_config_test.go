package readers

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestConfigCheck(t *testing.T) {
	git, bare := rig.StartGit(t), t.TempDir()
	if err := git.InitBare(t.Context(), bare); err != nil {
		t.Fatal(err)
	}
	clone := rig.Must[*rig.Repo](t)(git.Clone(t.Context(), bare, ""))
	hash := func(revision string) signing.Hash {
		return rig.Must[signing.Hash](t)(localgit.ReadID(t.Context(), clone.Dir, "rev-parse", revision))
	}
	alice := strings.TrimSpace(rig.Must[*rig.Key](t)(git.NewSSHKey(t.Context(), "alice", "ed25519")).Public)
	policy := "version: 1\nroot: {signers: [alice]}\nenvironments: [prod, qa]\nsigners: {alice: {keys: [keys/alice.pub]}}\n"
	trust := rig.Must[*signing.Trust](t)(signing.ParseTrust([]byte(policy), func(string) ([]byte, error) {
		return []byte(alice + "\n# age: age1alice\n"), nil
	}))
	secretFor := func(recipient string) string {
		envelope := sops.Envelope{DataKey: make([]byte, sops.KeyBytes), Keys: []sops.WrappedKey{{Recipient: recipient, Armored: "x"}}, Random: rand.Reader}
		envelope.Modified = envelope.Modified.AddDate(2026, 0, 0)
		return string(rig.Must[[]byte](t)(sops.Encrypt(sops.Dotenv, map[string]string{"A": "1"}, envelope)))
	}
	commit := func(files map[string]string) signing.Hash {
		rig.Must[string](t)(clone.CommitFiles(t.Context(), files, rig.CommitOptions{Message: "change"}))
		return hash("HEAD")
	}
	commit(map[string]string{"deployments/shop/a.sops.env": secretFor("age1recovery")})
	at := signing.Position{Environments: []string{"prod"}, Units: map[string]signing.Unit{"shop": {Tree: hash("HEAD:deployments/shop")}}}
	commit(map[string]string{"deployments/shop/unapproved.sops.env": secretFor("age1guest")})
	objects := rig.Must[*localgit.Head](t)(localgit.OpenHead(t.Context(), clone.Dir))
	defer objects.Close()

	for rules, want := range map[string]string{
		"{age: '" + alice + ",age1alice,age1recovery,age1shop'}":            "",
		"{path_regex: ^deployments/new/, age: age1new, encrypted_regex: x}": "",
		"{path_regex: ^deployments/.*/env/qa/, age: age1other}":             "",
		"{path_regex: 'env/qa/|.', age: age1guest}":                         "age1guest",
		"{age: '" + alice + ",age1guest'}":                                  "age1guest",
		"{key_groups: [{merge: [{age: [age1guest]}]}]}":                     "age1guest",
		"{<<: {pgp: 0123ABCD}}":                                             "0123ABCD",
		"{kms: 'arn:aws:kms:x'}":                                            "arn:aws:kms:x",
		"{age: [":                                                           "not a valid configuration",
	} {
		head := commit(map[string]string{"docs/.sops.yaml": "creation_rules:\n  - " + rules + "\n"})
		check := ConfigCheck{Source: objects, Position: at, Trust: trust, Recipient: func(unit string) (string, error) { return "age1" + unit, nil }}
		got := strings.Join(check.Warnings(head), "\n")
		if !strings.Contains(got, want) || (got == "") != (want == "") || got != "" && !strings.Contains(got, "docs/.sops.yaml") {
			t.Errorf("%s: the warnings are %q, want %q", rules, got, want)
		}
	}
}
