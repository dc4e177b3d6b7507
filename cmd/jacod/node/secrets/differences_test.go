package secrets

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// sopsFolder is the folder of the deployment shop, whose files the real sops encrypts.
type sopsFolder struct {
	t   *testing.T
	dir string
	key *identity.UnitKey
}

// newSOPSFolder writes a compose file whose only service has the given settings. The parameter rule holds further
// settings for the rule in .sops.yaml.
func newSOPSFolder(t *testing.T, settings, rule string) *sopsFolder {
	key := rig.Must[*identity.UnitKey](t)(identity.DeriveUnitKey(bytes.Repeat([]byte{1}, identity.UnitSecretBytes), "shop"))
	f := &sopsFolder{t: t, dir: t.TempDir(), key: key}
	f.write("compose.yaml", "services:\n  web:\n    image: web:1\n    "+settings+"\n")
	f.configure(rule)
	return f
}

func (f *sopsFolder) write(name, text string) {
	check(f.t, os.WriteFile(filepath.Join(f.dir, name), []byte(text), 0o600))
}

func (f *sopsFolder) configure(rule string) {
	f.write(".sops.yaml", "creation_rules:\n  - age: "+f.key.Recipient()+"\n    "+rule+"\n")
}

func (f *sopsFolder) sops(args ...string) {
	f.t.Helper()
	cmd := exec.CommandContext(f.t.Context(), rig.Tool(f.t, "sops"), args...)
	cmd.Dir, cmd.Env = f.dir, append(os.Environ(), "SOPS_AGE_KEY="+f.key.Secret(), "SOPS_EDITOR=cp edited")
	if out, err := cmd.CombinedOutput(); err != nil {
		f.t.Fatalf("sops %q: %v: %s", args, err, out)
	}
}

func (f *sopsFolder) encrypt(name, text string) {
	f.write(name, text)
	f.sops("encrypt", "--in-place", name)
}

// edit replaces the text of a file with `sops edit`.
func (f *sopsFolder) edit(name, text string) {
	f.write("edited", text)
	f.sops("edit", name)
}

func (f *sopsFolder) compile() (*desired.Deployment, error) {
	return desired.CompileWith(os.DirFS(f.dir), "shop", "deployments/shop", desired.Options{Ungated: true})
}

// differences returns the leader's warnings. It checks that a second request decrypts nothing.
func (f *sopsFolder) differences() []liveness.FileWarning {
	f.t.Helper()
	view := &verified.View{Deployments: map[string]*verified.Accepted{"shop": {Name: "shop", Desired: rig.Must[*desired.Deployment](f.t)(f.compile())}}}
	var finder DifferenceFinder
	snapshot := newSealedState(f.t).state.Read()
	finder.Find(snapshot, view, func(string) (*identity.UnitKey, error) { return nil, identity.ErrNoUnitSecret })
	finder.Find(snapshot, view, func(string) (*identity.UnitKey, error) { return f.key, nil })
	return finder.Find(snapshot, view, func(string) (*identity.UnitKey, error) {
		f.t.Error("an unchanged revision is decrypted again")
		return f.key, nil
	})["shop"]
}

func TestWarnsIfDeploymentIsNoReader(t *testing.T) {
	f := newSOPSFolder(t, "secrets: [token]\nsecrets: {token: {file: token.sops.txt}}", "")
	f.encrypt("token.sops.txt", "sample")
	f.wantDifferences("")
	f.key = rig.Must[*identity.UnitKey](t)(identity.DeriveUnitKey(bytes.Repeat([]byte{1}, identity.UnitSecretBytes), "blog"))
	warnings := f.differences()
	if len(warnings) != 1 ||
		!strings.Contains(warnings[0].Message, "new replicas may fail to start: the file is not encrypted to") {
		t.Errorf("warnings %q", warnings)
	}
}

func (f *sopsFolder) wantDifferences(names string) {
	f.t.Helper()
	warnings := f.differences()
	if names == "" && len(warnings) == 0 {
		return
	}
	if len(warnings) != 1 || warnings[0].Field != names || strings.Contains(fmt.Sprint(warnings), "sample") {
		f.t.Errorf("warnings %q, want one for %q, without values", warnings, names)
	}
}

// wantValues checks some of the variables that the service gets from its encrypted env files.
func (f *sopsFolder) wantValues(want map[string]string) {
	f.t.Helper()
	got := map[string]string{}
	for _, source := range rig.Must[*desired.Deployment](f.t)(f.compile()).Services[0].Container.SecretEnvironment {
		values := rig.Must[map[string]string](f.t)(rig.Must[*sops.Plaintext](f.t)(agent.Decrypt(f.key, "shop", &source.File)).Variables())
		for _, name := range source.Names {
			got[name] = values[name]
		}
	}
	for name := range want {
		if got[name] != want[name] {
			f.t.Errorf("%s = %q, want %q", name, got[name], want[name])
		}
	}
}

func TestEnvFileDifferences(t *testing.T) {
	f := newSOPSFolder(t, "env_file: [app.sops.env, {path: app.sops.yaml, required: false}]\n    environment: {OVERRIDDEN: x}", "")
	const same = "BARE=sample#1\nSINGLE='sample $1 # x'\nLINES=\"sample\\nsample\"\nEMPTY=\nOVERRIDDEN=sample # x\n"
	f.encrypt("app.sops.env", same+`COMMENTED=sample # changed in May
QUOTED="sample" # changed in May
DOUBLED=sample$$
REFERRING=postgres://shop:${COMMENTED}@db/shop
ACCOUNT='{"pem":"sample\nsample"}'
ESCAPED="sample\"s"
SPACED= sample
MULTILINE="sample
sample=="
UNCLOSED='sample
`+"CRLF=sample\r\n")
	f.wantDifferences("COMMENTED, QUOTED, DOUBLED, REFERRING, ACCOUNT, ESCAPED, SPACED, MULTILINE, UNCLOSED, CRLF")
	f.wantValues(map[string]string{"COMMENTED": "sample # changed in May", "DOUBLED": "sample$$", "CRLF": "sample\r"})

	// The printed remedy.
	f.edit("app.sops.env", same+"COMMENTED='sample'\nDOUBLED='sample$$'\nESCAPED='sample\"s'\nSPACED=' sample'\nCRLF='sample'\n")
	f.encrypt("app.sops.yaml", "ACCOUNT: '{\"pem\":\"sample\\nsample\"}'\nMULTILINE: |-\n  sample\n  sample==\nUNCLOSED: \"'sample'\"\n")
	f.wantDifferences("")
	f.wantValues(map[string]string{
		"COMMENTED": "sample", "DOUBLED": "sample$$", "ESCAPED": `sample"s`, "SPACED": " sample", "CRLF": "sample",
		"ACCOUNT": `{"pem":"sample\nsample"}`, "MULTILINE": "sample\nsample==", "UNCLOSED": "'sample'",
	})
}

func TestEncryptedVariableDifferences(t *testing.T) {
	f := newSOPSFolder(t, "environment: {URL: 'db://${USED}'}", "")
	f.write("jaco.yaml", "environment: [app.sops.env]\n")
	f.encrypt("app.sops.env", "USED=sample # x\nUNUSED=sample # x\n")
	f.wantDifferences("USED")
}

func TestMountedFileDifferences(t *testing.T) {
	for file, test := range map[string]struct{ text, names, fixed string }{
		"app.sops.yaml": {
			text:  "port: 5432\nratio: 0.5\ndb: {password: 0123}\nversion: 1.0\ndays: [2024-01-01, 2024-01-02]\n",
			names: "db.password, version, days",
			fixed: "port: 5432\nratio: 0.5\ndb: {password: '0123'}\nversion: '1.0'\ndays: ['2024-01-01']\n",
		},
		"app.sops.json": {text: `{"port": 5432, "id": 1234567890123456789}`, names: "id", fixed: `{"port": 5432, "id": "1234567890123456789"}`},
	} {
		f := newSOPSFolder(t, "secrets: [app]\nsecrets: {app: {file: "+file+"}}", "")
		f.encrypt(file, test.text)
		f.wantDifferences(test.names)
		f.edit(file, test.fixed)
		f.wantDifferences("")
	}
}

// TestCompilerReportsEncryptedFiles covers the problems that need no key. Each case then applies the printed remedy.
func TestCompilerReportsEncryptedFiles(t *testing.T) {
	const env, yaml = "app.sops.env", "app.sops.yaml"
	editTo := func(file, text string) func(*sopsFolder) { return func(f *sopsFolder) { f.edit(file, text) } }
	settingsTo := func(text string) func(*sopsFolder) {
		return func(f *sopsFolder) { f.write("compose.yaml", "services:\n  web:\n    image: web:1\n    "+text+"\n") }
	}
	fixEnv := editTo(env, "A=sample\n")
	for name, test := range map[string]struct {
		file, text, settings, rule string
		warning, refusal           string
		fix                        func(*sopsFolder)
	}{
		"export":    {file: env, text: "export A=sample\n", refusal: "without `export` and spaces", fix: fixEnv},
		"spaces":    {file: env, text: "A = sample\n", refusal: "without `export` and spaces", fix: fixEnv},
		"duplicate": {file: env, text: "A=sample\nA=sample2\n", refusal: `variable "A" is set twice`, fix: fixEnv},
		"lines":     {file: env, text: "A=\"x\nsample+/==\"\n", refusal: "on one line", fix: fixEnv},
		"number":    {file: yaml, text: "A: 0123\n", refusal: `the value of "A" is not a string`, fix: editTo(yaml, "A: '0123'\n")},
		"suffix":    {file: env, text: "A_unencrypted=sample\n", warning: "not encrypted (A_unencrypted)", fix: fixEnv},
		"regex": {
			file: env, text: "A=sample\nEMPTY=\n", rule: "encrypted_regex: ^(data|stringData)$", warning: "not encrypted (A), because of the SOPS setting encrypted_regex",
			fix: func(f *sopsFolder) {
				f.configure("")
				f.sops("decrypt", "--in-place", env)
				f.sops("encrypt", "--in-place", env)
			},
		},
		"raw": {file: env, text: "A=sample\n", settings: "env_file: [{path: app.sops.env, format: raw}]", warning: "format: raw has no effect", fix: settingsTo("env_file: " + env)},
		"config": {
			file: yaml, text: "A: sample\n", settings: "configs: [app]\nconfigs: {app: {file: app.sops.yaml}}", warning: "still encrypted",
			fix: settingsTo("secrets: [app]\nsecrets: {app: {file: app.sops.yaml}}"),
		},
	} {
		t.Run(name, func(t *testing.T) {
			if test.settings == "" {
				test.settings = "env_file: " + test.file
			}
			f := newSOPSFolder(t, test.settings, test.rule)
			f.encrypt(test.file, test.text)
			d, err := f.compile()
			if (err != nil) != (test.refusal != "") {
				t.Fatalf("error %v, want %q", err, test.refusal)
			}
			message := fmt.Sprint(err)
			if err == nil && len(d.Ignored) == 1 && d.Ignored[0].Warning {
				message = d.Ignored[0].String()
			}
			if !strings.Contains(message, test.warning+test.refusal) || strings.Contains(message, "sample") {
				t.Errorf("got %q, want %q without the value", message, test.warning+test.refusal)
			}
			test.fix(f)
			if d = rig.Must[*desired.Deployment](t)(f.compile()); len(d.Ignored) > 0 {
				t.Errorf("after the remedy: %v", d.Ignored)
			}
		})
	}
}

// The status of one deployment calls Find, so its cost must not depend on the other deployments.
func TestUnchangedFleetIsNotSearchedAgain(t *testing.T) {
	view := &verified.View{Deployments: map[string]*verified.Accepted{"shop": {Desired: new(desired.Deployment)}}}
	snapshot := newSealedState(t).state.Read()
	var finder DifferenceFinder
	if allocations := testing.AllocsPerRun(1, func() { finder.Find(snapshot, view, nil) }); allocations > 0 {
		t.Errorf("a repeated search made %v allocations", allocations)
	}
}
