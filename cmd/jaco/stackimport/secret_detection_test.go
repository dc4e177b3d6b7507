package stackimport

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"filippo.io/age"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// secretCase is an import whose output must contain each text of want, and no text of not.
type secretCase struct {
	service   string // the fields of service app in shop/compose.yaml
	env       string // shop/.env
	files     map[string]string
	paths     []string
	options   Options
	want, not []string
}

// run returns the messages and the written files, except for the compose files.
func (c secretCase) run(t *testing.T) string {
	t.Helper()
	sops, dir := rig.Tool(t, "sops"), t.TempDir()
	recipient := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity()).Recipient().String()
	files := fstest.MapFS{"shop/.env": {Data: []byte(c.env)}}
	if c.service != "" {
		files["shop/compose.yaml"] = &fstest.MapFile{Data: []byte("services:\n  app:\n    image: app\n    " + strings.ReplaceAll(c.service, "\n", "\n    "))}
	}
	for name, content := range c.files {
		files[name] = &fstest.MapFile{Data: []byte(content)}
	}
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	o := c.options
	for _, name := range c.paths {
		o.Paths = append(o.Paths, filepath.Join(dir, name))
	}
	if o.Paths == nil {
		o.Paths = []string{dir}
	}
	o.Fleet, o.Getenv = fstest.MapFS{TrustFile: {Data: []byte("version: 1\n")}}, func(string) (string, bool) { return "", false }
	o.Encrypt = func(ctx context.Context, _, _ string, plaintext []byte) ([]byte, error) {
		cmd := exec.CommandContext(ctx, sops, "--encrypt", "--age", recipient, "--input-type=json", "--output-type=dotenv", "/dev/stdin")
		cmd.Stdin = bytes.NewReader(plaintext)
		return cmd.Output()
	}
	result, err := Import(t.Context(), o)
	if err != nil {
		return err.Error()
	}
	text := fmt.Sprintln(result.Grants, result.Todo)
	for _, s := range result.Stacks {
		text += s.Deployment + ": " + cmp.Or(strings.Join(s.Problems, "\n"), "imported") + "\n"
	}
	for name, file := range result.Files {
		for line := range strings.Lines(string(file.Data)) {
			if strings.HasSuffix(name, ".env") || strings.HasSuffix(name, overrideFile) {
				text += strings.Split(name, "/")[1] + "> " + line
			}
		}
	}
	return text
}

func (c secretCase) check(t *testing.T) string {
	t.Helper()
	text := c.run(t)
	for _, want := range c.want {
		if !strings.Contains(text, want) {
			t.Errorf("want %q in:\n%s", want, text)
		}
	}
	for _, not := range c.not {
		if strings.Contains(text, not) {
			t.Errorf("want no %q in:\n%s", not, text)
		}
	}
	return text
}

const imported = "shop: imported"

func TestSecretVariables(t *testing.T) {
	for name, test := range map[string]secretCase{
		"unset optional secret": {
			service: "environment: [DB_PASSWORD, SMTP_PASSWORD, LEVEL]", env: "DB_PASSWORD=h0rse",
			want: []string{imported, "SMTP_PASSWORD: !reset null", "gets no value for SMTP_PASSWORD;"}, not: []string{"LEVEL", "h0rse"},
		},
		"unset secret in other forms": {
			service: "environment: {DB_PASSWORD: , API_KEY: , A: $A_TOKEN}\ncommand: run --password $B_TOKEN", env: "DB_PASSWORD=h0rse",
			want: []string{imported, "API_KEY: !reset null", "B_TOKEN=\n"}, not: []string{"command-secrets"},
		},
		"unset secret hides an env_file": {
			service: "environment: [DB_PASSWORD, API_KEY]\nenv_file: a.env", env: "DB_PASSWORD=h0rse", files: map[string]string{"shop/a.env": "API_KEY=h0rse"},
			want: []string{imported, `API_KEY: ""`},
		},
		"unset secret without an encrypted file": {service: "environment: [API_KEY]", want: []string{imported}, not: []string{"!reset"}},
		"secret inside an ordinary variable": {
			service: "env_file: a.env", env: "DB_PASSWORD=h0rse", files: map[string]string{"shop/a.env": "DB_NAME=shop-${DB_PASSWORD}"},
			want: []string{imported}, not: []string{"h0rse"},
		},
		"command and label": {
			service: "command: [serve, --requirepass, '${CACHE_PASSWORD}']\nlabels: {dashboard.key: '${API_TOKEN}'}", env: "CACHE_PASSWORD=h0rse\nAPI_TOKEN=h0rse",
			want: []string{imported, "[{shop command-secrets}]"}, not: []string{"h0rse"},
		},
		"unusual names": {
			service: "command: [run, --notify, '${ALERT_URL}', $TZ]\nhealthcheck: {test: [CMD, ping-db, '${DBPASS}']}\nlabels: [a=$MAGIC]\nentrypoint: init $WORD",
			env:     "DBPASS=h0rse\nALERT_URL=https://chat.example.com/hooks/h0rse\nMAGIC=h0rse\nWORD=h0rse\nTZ=UTC",
			want:    []string{imported, "TZ=UTC"}, not: []string{"h0rse", "plaintext"},
		},
		"ordinary name after a password option": {
			service: "command: [run, --password, $DB]", env: "DB=h0rse", want: []string{imported}, not: []string{"h0rse"},
		},
		"label file": {
			service: "label_file: labels", env: "MAGIC=h0rse", files: map[string]string{"shop/labels": "a=$MAGIC", "shop/other.yaml": "services: {}"},
			options: Options{AllowPlaintext: true}, want: []string{imported, "MAGIC=ENC["},
		},
		"program": {
			service: "entrypoint: $INIT a\ncommand: [$RUN]\nhealthcheck: {test: [CMD, $PING]}", env: "INIT=init\nRUN=run\nPING=ping",
			want: []string{imported, "INIT=init", "RUN=run", "PING=ping"},
		},
		"labels of a kept proxy": {
			service: "labels:\n- traefik.http.routers.$ROUTER.rule=Host(`$SITE`)\n- traefik.http.middlewares.a.basicauth.users=$USERS",
			env:     "ROUTER=shop\nSITE=example.com\nUSERS=me:h0rse", want: []string{imported, "ROUTER=shop", "USERS=ENC["}, not: []string{"plaintext"},
		},
		"secret name of a path": {
			service: "volumes: ['${SSH_KEY}:/key:ro']\nworking_dir: $BASE", env: "SSH_KEY=/srv/key\nBASE=/srv",
			want: []string{imported, ".env has SSH_KEY in plaintext"},
		},
		"secret in a hook of an inactive service": {
			service: "environment: [DB_PASSWORD]", env: "DB_PASSWORD=h0rse",
			files: map[string]string{"shop/compose.override.yaml": "services: {b: {image: b, profiles: [b], post_start: [{command: a $DB_PASSWORD}]}}"},
			want:  []string{imported}, not: []string{"h0rse"},
		},
		"shared file": {
			env: "A_PASSWORD=h0rse\nB_PASSWORD=h0rse\nTZ=UTC", paths: []string{"shop/b.yaml"},
			files: map[string]string{
				"shop/a.yaml": "name: a\nservices: {a: {image: a, environment: [A_PASSWORD, TZ]}}", "shop/b.yaml": "name: b\nservices: {b: {image: b, environment: [B_PASSWORD]}}",
			},
			want: []string{"b> B_PASSWORD=ENC["}, not: []string{"A_PASSWORD", "TZ="},
		},
		"shared file as env_file": {
			service: "env_file: .env", env: "A_PASSWORD=h0rse", files: map[string]string{"shop/b.yaml": "services: {}"}, want: []string{"shop> A_PASSWORD=ENC["},
		},
		"overruled": {
			service: "environment: [API_KEY, TZ]\nenv_file: a.env", env: "API_KEY=public\nTZ=h0rse", files: map[string]string{"shop/a.env": "PORT=h0rse"},
			options: Options{Plain: []string{"API_KEY"}, Secret: []string{"TZ", "PORT"}},
			want:    []string{imported, "API_KEY=public"}, not: []string{"h0rse", "no effect"},
		},
		"--secret in a readable field": {
			service: "user: $NAME", env: "NAME=h0rse", options: Options{Secret: []string{"NAME"}}, want: []string{"remove it from --secret"}, not: []string{"h0rse"},
		},
		"--secret names a literal": {
			service: "environment: {MAGIC: h0rse}", options: Options{Secret: []string{"MAGIC"}}, want: []string{"move the value to .env"}, not: []string{"h0rse", imported},
		},
	} {
		t.Run(name, func(t *testing.T) { test.check(t) })
	}
}

// TestPlainRemedy imports again with the flag that a message names.
func TestPlainRemedy(t *testing.T) {
	leftOut := []string{imported, "h0rse"}
	for name, test := range map[string]secretCase{
		"doubtful variable":    {service: "post_start: [{command: init $MAGIC $API_KEY}]", env: "MAGIC=a\nAPI_KEY=b", want: []string{imported}},
		"password in a hook":   {service: "post_start: [{command: init --password $MAGIC}]", env: "MAGIC=h0rse", not: leftOut},
		"password in a URL":    {service: "annotations: {db: $URL}", env: "URL=pg://me:h0rse@db", not: leftOut},
		"literal variable":     {service: "environment: {SORT_KEY: h0rse, B: '${CACHE_KEY:-h0rse}'}", not: leftOut},
		"literal in a command": {service: "command: run --token h0rse\n# API_KEY: h0rse", not: leftOut},
	} {
		t.Run(name, func(t *testing.T) {
			flag := regexp.MustCompile(`--plain ([\w.,]+)`).FindStringSubmatch(test.check(t))
			if flag == nil {
				t.Fatal("no message names --plain")
			}
			test.options.Plain, test.want, test.not = strings.Split(flag[1], ","), []string{imported}, []string{"--plain", "plaintext"}
			test.check(t)
		})
	}
}
