package desired

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

// encryptedEnv returns a file that has the form of SOPS's output. The compiler never decrypts, so each
// pair is a name and a stand-in for its ciphertext.
func encryptedEnv(t *testing.T, pairs ...string) string {
	text := strings.Join(regexp.MustCompile(`(?m)^sops_.*\n`).FindAllString(sealedFile(t, "good/dotenv/db.sops.env"), -1), "")
	for i := 0; i < len(pairs); i += 2 {
		text += fmt.Sprintf("%s=ENC[AES256_GCM,data:%s,iv:%[2]s,tag:AA==,type:str]\n", pairs[i], pairs[i+1])
	}
	return text
}

// variableFolder returns a folder with the encrypted variables DB and MAIL.
func variableFolder(t *testing.T, compose string, more ...string) fstest.MapFS {
	return files(append([]string{
		"compose.yaml", compose, OverlayFile, "environment: [.env, secrets.sops.env]\n", ".env", "USER=shop\nURL=pg://${USER}:${DB}@db\n",
		"secrets.sops.env", encryptedEnv(t, "DB", "one", "MAIL", "two"),
	}, more...)...)
}

func compileUngated(folder fstest.MapFS) (*Deployment, error) {
	return CompileWith(folder, "shop", "deployments/shop", Options{Ungated: true})
}

func TestEncryptedVariables(t *testing.T) {
	const value = "$USER ${MAIL} {{.Task.Slot}} \"\n'"
	for text, want := range map[string][2]string{ // the results for that value, and for an empty value
		"${DB}":                   {value, ""},
		"${URL}/$$":               {"pg://shop:" + value + "@db/$", "pg://shop:@db/$"},
		"${DB:-${USER}-$MAIL}":    {value, "shop-m"},
		"${DB-x}${DB+set}":        {value + "set", "set"},
		"a${DB:+:${DB}}":          {"a:" + value, "a"},
		"${NONE:-${DB:?missing}}": {value, "${DB} is required, but its encrypted value is empty"},
	} {
		d, err := compileUngated(variableFolder(t, service(fmt.Sprintf("    environment: {V: %q, PLAIN: $USER}\n", text))))
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		c := d.Services[0].Container
		for i, secret := range []string{value, ""} {
			got, err := c.SecretValues["V"].Resolve(map[string]string{"DB": secret, "MAIL": "m"})
			if got += errText(err); strings.TrimSpace(got) != want[i] {
				t.Errorf("%s with %q: got %q, want %q", text, secret, got, want[i])
			}
		}
		if diff := cmp.Diff(map[string]string{"PLAIN": "shop"}, c.Environment); diff != "" || len(d.EncryptedFiles()) != 1 {
			t.Errorf("%s: %d encrypted files, environment (-want +got):\n%s", text, len(d.EncryptedFiles()), diff)
		}
		wantProblem(t, d.Gate(Options{}), "needs the privilege env-secrets")
	}
}

func TestEncryptedVariableAsSecretNeedsNoPrivilege(t *testing.T) {
	d, err := Compile(variableFolder(t, service("    secrets: [url]\nsecrets: {url: {environment: URL}}\n")), "shop", "deployments/shop")
	if err != nil {
		t.Fatal(err)
	}
	if c := d.Services[0].Container; len(c.Mounts) > 0 || c.Secrets[0].Value.String() != "pg://shop:${DB}@db" || c.SecretSources[0].Names[0] != "DB" {
		t.Errorf("container %+v", c)
	}
}

func TestEncryptedVariableReplacesOnlyItsUsers(t *testing.T) {
	const compose = `services:
  api: {image: a, environment: [MAIL, "URL=${URL}"]}
  db: {image: a, environment: {PASSWORD: "${DB}"}}
  mail: {image: a, secrets: [mail]}
secrets: {mail: {environment: MAIL}}`
	before, err := compileUngated(variableFolder(t, compose))
	if err != nil {
		t.Fatal(err)
	}
	after, err := compileUngated(variableFolder(t, compose, "secrets.sops.env", encryptedEnv(t, "NEW", "zero", "DB", "one", "MAIL", "three")))
	if err != nil {
		t.Fatal(err)
	}
	want := []Change{{"api", Replaced, []string{"environment.MAIL"}}, {"mail", Replaced, []string{"secrets.mail"}}}
	if diff := cmp.Diff(want, Diff(before, after)); diff != "" || before.Service("db").SpecHash != after.Service("db").SpecHash {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestEncryptedVariablesAreRefusedElsewhere(t *testing.T) {
	const only = "DB is encrypted, but this field must be readable in git"
	var doubling strings.Builder
	for i := range 40 {
		fmt.Fprintf(&doubling, "V%d=${DB:-${V%d}${V%[2]d}}\n", i+1, i)
	}
	for _, test := range []struct {
		fields string
		more   []string
		want   string
	}{
		{fields: "    user: $DB\n", want: only},
		{fields: "    ports: [$DB]\n", want: only},
		{fields: "    privileged: $DB\n", want: only},
		{fields: "    profiles: [$DB]\n", want: only},
		{fields: "    volumes: ['${DB:-/srv}:/data']\n", want: only},
		{fields: "    labels: [prometheus.io/path=$URL]\n", want: only},
		{fields: "    labels: [com.docker.compose.project=$DB]\n", want: only},
		{fields: "    labels: [caddy=$DB]\n", want: only},
		{fields: "    labels: [sh.jaco.service=$DB]\n", want: "reserved for JACO"},
		{fields: "    labels: [$DB]\n", want: "the name \"${DB}\" contains an encrypted variable"},
		{fields: "    labels: $DB\n", want: "labels"},
		{fields: "    labels: {traefik.x: $DB}\n", want: only},
		{fields: "    label_file: labels\n", more: []string{"labels", "traefik.enable=$DB"}, want: only},
		{fields: "    entrypoint: /bin/$DB run\n", want: "the name of the program"},
		{fields: "    healthcheck: {test: [CMD, $DB]}\n", want: "the name of the program"},
		{fields: "    healthcheck: {test: [$DB, a]}\n", want: "test"},
		{fields: "    healthcheck: {test: ping, interval: $DB}\n", want: only},
		{fields: "    healthcheck: {test: ping, disable: $DB}\n", want: only},
		{fields: "    healthcheck: $DB\n", want: "healthcheck"},
		{fields: "    post_start: [{command: a, environment: [DB]}]\n", want: only},
		{fields: "    configs: [c]\nconfigs: {c: {environment: DB}}\n", want: only},
		{fields: "    configs: [c]\nconfigs: {c: {content: $DB}}\n", want: only},
		{fields: "    environment: [$DB=1]\n", want: "contains an encrypted variable"},
		{fields: "    environment: {A: \"\\0\"}\n", want: "cannot contain a NUL"},
		{fields: "    environment: {A: $MISSING}\n", want: "variable MISSING is not set"},
		{more: []string{".env", "DB=plain"}, want: "DB is also in deployments/shop/secrets.sops.env"},
		{more: []string{"secrets.sops.env", "DB=plain"}, want: "not encrypted with SOPS"},
		{more: []string{"secrets.sops.env", encryptedEnv(t, "COMPOSE_FILE", "x")}, want: "COMPOSE_FILE cannot be encrypted"},
		{more: []string{OverlayFile, "environment: [gone.sops.env]"}, want: "no such file"},
		{fields: "    environment: [V40]\n", more: []string{".env", "V0=$DB\n" + doubling.String()}, want: "limit"},
	} {
		_, err := compileUngated(variableFolder(t, service(test.fields), test.more...))
		if !strings.Contains(errText(err), test.want) {
			t.Errorf("%q with %q: error %v, want %q", test.fields, test.more, err, test.want)
		}
	}
}
