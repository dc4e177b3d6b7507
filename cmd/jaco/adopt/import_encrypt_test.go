package adopt

import (
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
	"filippo.io/age/armor"
	"filippo.io/age/plugin"
	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cmd/jaco/stackimport"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// awkwardSecrets returns values that are hard to quote, and a plain env file that sets them.
func awkwardSecrets() (values map[string]string, envFile string) {
	values = map[string]string{
		"A_PASSWORD": "edit-0", "B_PASSWORD": `edit-0\n`, "JSON_KEY": `{"pem":"first\nsecond"}`, "PEM_KEY": "first\nsecond\n",
		"MIXED_KEY": "it's \"$HOME\"\n\\n # x", "QUOTE_KEY": "it's", "QUOTED_KEY": `"x"`, "DOLLAR_KEY": "$2y$05$$x ${A}", "BOTH_KEY": "it's $x",
		"TAB_KEY": "\t$x\n y", "CR_KEY": "a\r\nb\r", "SLASH_KEY": `a\`, "PIN_KEY": "0123", "SPACE_KEY": " ü ", "KEY_unencrypted": "hidden value", "sops_key": "x y",
	}
	var env strings.Builder
	for name, value := range values {
		env.WriteString(name + `="` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "\n", `\n`, "\r", `\r`).Replace(value) + "\"\n")
	}
	return values, env.String()
}

// TestImportedSecretsSurviveSOPS imports awkward values without the program sops. It then changes the files
// with the real sops, using each kind of key.
func TestImportedSecretsSurviveSOPS(t *testing.T) {
	program, home := rig.Tool(t, "sops"), t.TempDir()
	fleet := filepath.Join(home, "fleet")
	write := func(name string, data []byte) {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(home, name)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(home, name), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	read := func(name string) string { return string(rig.Must[[]byte](t)(os.ReadFile(filepath.Join(home, name)))) }
	run := func(env []string, program string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir, cmd.Env = fleet, slices.Concat(env, []string{"HOME=" + home, "PATH=" + os.Getenv("PATH")})
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s %q: %v: %s", program, args, err, out)
		}
		return string(out)
	}
	want, envFile := awkwardSecrets()
	const token, teamRules = "\x00\xff token\n", "# the team's rules\ncreation_rules:\n  # for Flux\n  - encrypted_regex: ^data$ # only data\n    pgp: ABCD\n"
	write("shop/.env", []byte(envFile))
	write("shop/token", []byte(token))
	write("shop/compose.yaml", []byte("services: {web: {image: web, env_file: .env, secrets: [token]}}\nsecrets: {token: {file: token}}\n"))
	write("fleet/trust.yaml", []byte("version: 1\n"))
	write("fleet/.sops.yaml", []byte(teamRules))

	person := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity())
	e, keys := &encrypter{recipients: []string{person.Recipient().String()}}, []string{"SOPS_AGE_KEY=" + person.String()}
	for _, kind := range []string{"ed25519", "rsa"} {
		run(nil, "ssh-keygen", "-q", "-t", kind, "-N", "", "-C", "alice at home", "-f", filepath.Join(home, kind))
		e.recipients, keys = append(e.recipients, read(kind+".pub")), append(keys, "SOPS_AGE_SSH_PRIVATE_KEY_FILE="+filepath.Join(home, kind))
	}
	result := rig.Must[*stackimport.Result](t)(stackimport.Import(t.Context(), stackimport.Options{
		Paths: []string{filepath.Join(home, "shop")}, Fleet: os.DirFS(fleet), Getenv: func(string) (string, bool) { return "", false }, Encrypt: e.encrypt,
	}))
	result.AddSOPSRules(os.DirFS(fleet), e.used)
	for name, file := range result.Files {
		write("fleet/"+name, file.Data)
	}

	key := rig.Must[*identity.UnitKey](t)(identity.ParseUnitKey(person.String()))
	decrypt := func(file *desired.EncryptedFile) *sops.Plaintext {
		return rig.Must[*sops.Plaintext](t)(agent.Decrypt(key, "shop", file))
	}
	verify := func(when string) (files []string) {
		t.Helper()
		d := rig.Must[*desired.Deployment](t)(desired.CompileWith(os.DirFS(fleet+"/deployments/shop"), "shop", "deployments/shop", desired.Options{Ungated: true}))
		c, got := &d.Services[0].Container, map[string]string{}
		for _, source := range c.SecretEnvironment {
			maps.Copy(got, rig.Must[map[string]string](t)(decrypt(&source.File).Variables()))
			files = append(files, source.File.Path)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatalf("%s (-want +got):\n%s", when, diff)
		}
		if got := rig.Must[[]byte](t)(decrypt(&c.Secrets[0].File).Bytes()); string(got) != token {
			t.Errorf("%s: token = %q", when, got)
		}
		if warnings := append(d.EncryptedDifferences(decrypt), d.Ignored...); slices.ContainsFunc(warnings, func(n desired.Note) bool { return n.Warning }) {
			t.Errorf("%s: warnings %v", when, warnings)
		}
		return append(files, c.Secrets[0].File.Path)
	}
	files := verify("after the import")
	const dotenv, yaml = "deployments/shop/secrets.sops.env", "deployments/shop/secrets.sops.yaml"
	for i, key := range keys {
		next, env := "edit-"+string(rune('1'+i)), []string{key}
		for _, file := range []string{dotenv, yaml} {
			run(append(env, "SOPS_EDITOR=sed -i s/edit-./"+next+"/"), program, "edit", file)
		}
		run(env, program, "set", dotenv, `["PIN_KEY"]`, `"`+next+`"`)
		run(env, program, "set", yaml, `["BOTH_KEY"]`, `"`+next+`"`)
		want["A_PASSWORD"], want["B_PASSWORD"], want["PIN_KEY"], want["BOTH_KEY"] = next, next+`\n`, next, next
		for _, file := range files {
			run(env, program, "rotate", "--in-place", file)
		}
		verify("after the changes with key " + next)
	}

	// A new file gets the same recipients, and the team's rule no longer exempts its values.
	write("fleet/deployments/shop/new.sops.env", []byte("NEW=sample\n"))
	created := run(nil, program, "encrypt", "deployments/shop/new.sops.env")
	if strings.Contains(created, "sample") || strings.Count(created, "map_recipient=") != len(keys) {
		t.Errorf("a new file is encrypted as:\n%s", created)
	}
	rules := read("fleet/.sops.yaml")
	if before, after, _ := strings.Cut(teamRules, "  # for"); !strings.HasPrefix(rules, before) || !strings.HasSuffix(rules, "  # for"+after) {
		t.Errorf("the existing rules changed:\n%s", rules)
	}
	delete(result.Files, stackimport.SOPSFile)
	if result.AddSOPSRules(os.DirFS(fleet), e.used); result.Files[stackimport.SOPSFile].Data != nil {
		t.Error("a second import adds the same rule again")
	}
}

func TestEncrypterRefusesUnusableKeys(t *testing.T) {
	private := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity()).String()
	for _, key := range []string{private, "", "age1typo", "ecdsa-sha2-nistp256 AAAA"} {
		_, err := (&encrypter{recipients: []string{key}}).encrypt(t.Context(), "shop", "token.sops.txt", []byte("x"))
		if err == nil || strings.Contains(err.Error(), private) {
			t.Errorf("key %.10q: error %v", key, err)
		}
	}
}

// plainPlugin is an age plugin whose stanza holds the file key in plaintext.
const plainPlugin = `#!/bin/sh
while read -r line && [ "$line" != "-> done" ]; do
  [ "$line" != "-> wrap-file-key" ] || read -r key
done
printf -- '-> recipient-stanza 0 plain\n%s\n-> done\n\n' "$key"
cat >/dev/null
`

// plainIdentity decrypts the files of plainPlugin.
type plainIdentity struct{}

func (plainIdentity) Unwrap(stanzas []*age.Stanza) ([]byte, error) { return stanzas[0].Body, nil }

func TestEncrypterRunsAgePlugin(t *testing.T) {
	bin := t.TempDir()
	t.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	node := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity())
	e := &encrypter{recipients: []string{plugin.EncodeRecipient("plain", []byte("public")), node.Recipient().String()}}
	_, err := e.encrypt(t.Context(), "shop", "token.sops.txt", []byte("secret"))
	wantParts(t, fmt.Sprint(err), "age-plugin-plain")

	check(t, os.WriteFile(filepath.Join(bin, "age-plugin-plain"), []byte(plainPlugin), 0o700))
	data := rig.Must[[]byte](t)(e.encrypt(t.Context(), "shop", "token.sops.txt", []byte("secret")))
	file := rig.Must[*sops.File](t)(sops.Parse("token.sops.txt", data))
	for i, reader := range []age.Identity{plainIdentity{}, node} {
		wrapped := rig.Must[io.Reader](t)(age.Decrypt(armor.NewReader(strings.NewReader(file.WrappedKeys()[i].Armored)), reader))
		plaintext := rig.Must[*sops.Plaintext](t)(file.Decrypt(rig.Must[[]byte](t)(io.ReadAll(wrapped))))
		if got := rig.Must[[]byte](t)(plaintext.Bytes()); string(got) != "secret" {
			t.Errorf("recipient %d decrypts %q", i, got)
		}
	}
}
