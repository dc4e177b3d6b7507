package stackimport

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"filippo.io/age"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const (
	password = "c0rrect-h0rse"
	traefik  = `services:
  traefik:
    image: traefik:3
    command: [--providers.docker, "--entrypoints.web.address=:80", --providers.file.filename=/dynamic.yaml]
    ports: ["80:80"]
    volumes: [./dynamic.yaml:/dynamic.yaml:ro]
    labels: [traefik.http.middlewares.office.ipallowlist.sourcerange=192.0.2.0/24]
`
	dynamic = `http:
  middlewares:
    login: {basicAuth: {users: ["alice:$2y$05$` + password + `"]}}
    plugin: {plugin: {geoblock: {countries: [DE]}}}
`
)

// routed returns a compose file whose service has a router with the given middlewares.
func routed(middlewares string) string {
	return "services:\n  web:\n    image: web\n    labels:\n" +
		"      traefik.http.routers.shop.rule: Host(`shop.example.com`)\n" +
		"      traefik.http.routers.shop.middlewares: " + middlewares + "\n" +
		"      traefik.http.services.shop.loadbalancer.server.port: 8080\n"
}

// encrypter returns a value for Options.Encrypt that runs sops with a new key.
func encrypter(t *testing.T) func(context.Context, string, string, []byte) ([]byte, error) {
	sops := rig.Tool(t, "sops")
	recipient := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity()).Recipient().String()
	return func(ctx context.Context, _, file string, plaintext []byte) ([]byte, error) {
		types := []string{"--input-type=binary", "--output-type=binary", "/dev/stdin"}
		if output := map[string]string{".env": "dotenv", ".yaml": "yaml", ".json": "json"}[filepath.Ext(file)]; output != "" {
			types[0], types[1] = "--input-type=json", "--output-type="+output
		}
		cmd := exec.CommandContext(ctx, sops, append([]string{"--encrypt", "--age", recipient}, types...)...)
		cmd.Stdin = bytes.NewReader(plaintext)
		return cmd.Output()
	}
}

// importFiles imports the stacks in the given files. It returns the written files and all messages as one text.
func importFiles(t *testing.T, files map[string]string) (*Result, string) {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	result := rig.Must[*Result](t)(Import(t.Context(), Options{
		Paths: []string{dir}, Fleet: fstest.MapFS{TrustFile: {Data: []byte("version: 1\n")}},
		Getenv:  func(string) (string, bool) { return "", false },
		Encrypt: encrypter(t),
	}))
	text := fmt.Sprintln(result.Stacks, result.Grants, result.Todo, result.Losses)
	for name, file := range result.Files {
		text += fmt.Sprintf("== %s\n%s", name, file.Data)
	}
	return result, strings.ReplaceAll(text, dir, "")
}

func TestImport(t *testing.T) {
	const usesPassword = "services: {db: {image: db, environment: ['URL=pg://me:${DB_PASSWORD}@db']}}\n"
	withProxy := func(shop string) map[string]string {
		return map[string]string{
			"proxy/compose.yaml": traefik, "proxy/dynamic.yaml": dynamic, "shop/compose.yaml": shop,
			"blog/compose.yaml": strings.ReplaceAll(routed("''"), "shop", "blog"),
		}
	}
	for name, test := range map[string]struct {
		files     map[string]string
		want, not string
	}{
		"variable": {
			files: map[string]string{"shop/compose.yaml": usesPassword, "shop/.env": "# was " + password + "\nTZ=UTC\nDB_PASSWORD=" + password},
			want:  "environment: [.env, secrets.sops.env]",
		},
		"env_file with an unknown name": {
			files: map[string]string{"shop/compose.yaml": "services: {db: {image: db, env_file: db.env}}", "shop/db.env": "MAGIC=" + password},
			want:  "MAGIC=ENC[",
		},
		"secret file": {
			files: map[string]string{"shop/compose.yaml": "services: {db: {image: db, secrets: [key]}}\nsecrets: {key: {file: key}}", "shop/key": password},
			want:  "== deployments/shop/key.sops.txt",
		},
		"password in the compose file": {
			files: map[string]string{"shop/compose.yaml": "services: {db: {image: db, environment: {PASSWORD: " + password + "}}}"},
			want:  "may have a secret in services.db.environment.PASSWORD", not: "== deployments",
		},
		"secret in a command": {
			files: map[string]string{"shop/compose.yaml": "services: {db: {image: db, command: 'db -p ${PASSWORD}'}}", "shop/.env": "PASSWORD=" + password},
			want:  "{shop command-secrets}",
		},
		"variable in a password option": {
			files: map[string]string{"shop/compose.yaml": "services: {db: {image: db, command: 'db --requirepass ${REDIS}'}}", "shop/.env": "REDIS=" + password},
			want:  "{shop command-secrets}",
		},
		"logins under ordinary names": {
			files: map[string]string{"shop/compose.yaml": "services: {db: {image: db}}", "shop/.env": "SMTP_HOST=me:" + password + "@mail\nADMIN_USER=me:" + password},
			want:  "SMTP_HOST=ENC[",
		},
		"client certificates of nginx-proxy": {
			files: map[string]string{
				"proxy/compose.yaml": "services: {proxy: {image: nginxproxy/nginx-proxy, ports: ['80:80'], volumes: ['./certs:/etc/nginx/certs:ro']}}",
				"shop/compose.yaml":  "services: {web: {image: web, environment: {VIRTUAL_HOST: shop.example.com}}}", "proxy/certs/shop.example.com.ca.crt": "",
			},
			want: "the client certificates", not: "routes:",
		},
		"data folder": {
			files: map[string]string{"shop/compose.yaml": "services: {db: {image: db, volumes: [./data:/data/]}}", "shop/data/rows": password},
			want:  "{shop bind:/shop/data}",
		},
		"middleware of another stack": {files: withProxy(routed("office@docker")), want: `allow: ["192.0.2.0/24"]`},
		"middleware in a file":        {files: withProxy(routed("login@file")), want: "auth: {basic: "},
		"unknown plugin":              {files: withProxy(routed("plugin@file")), want: "shop.example.com will be unreachable", not: "domain: shop.example.com"},
		"missing middleware":          {files: withProxy(routed("gone")), want: "shop.example.com will be unreachable", not: "domain: shop.example.com"},
		"proxy is not imported":       {files: map[string]string{"shop/compose.yaml": routed("''")}, want: "own access rules are unknown", not: "routes:"},
	} {
		t.Run(name, func(t *testing.T) {
			result, text := importFiles(t, test.files)
			if !strings.Contains(text, test.want) || test.not != "" && strings.Contains(text, test.not) || strings.Contains(text, password) {
				t.Errorf("want %q, without %q and the password, in:\n%s", test.want, test.not, text)
			}
			if copied, ok := result.Files["deployments/shop/compose.yaml"]; ok && string(copied.Data) != test.files["shop/compose.yaml"] {
				t.Errorf("the compose file was changed:\n%s", copied.Data)
			}
		})
	}
}

func TestSecretsInComposeFiles(t *testing.T) {
	for field, want := range map[string]bool{
		"environment: {DB_PASSWORD: '${DB_PASSWORD:-abc}'}": true, "environment: {NEO4J_AUTH: neo4j/abc}": true, "environment: [ERLANG_COOKIE=abc]": true,
		"healthcheck: {test: mysqladmin ping -uroot -pabc}": true, "healthcheck: {test: redis-cli -a abc ping}": true, "# POSTGRES_PASSWORD: abc": true,
		"environment: {DB_PASSWORD: '${DB_PASSWORD:-}'}": false, "environment: {RUN_USER: '1000:1000', AUTH: 'https://a/b'}": false,
		"healthcheck: {test: mysqladmin ping -p$$PASSWORD}": false, "command: serve -p 80 -a b": false, "# password: see the vault": false,
	} {
		s := newSources(nil)
		if err := s.add("compose.yaml", ".", []byte("services:\n  db:\n    image: db\n    "+field+"\n")); err != nil {
			t.Fatal(err)
		}
		if found := s.literals["compose.yaml"]; len(found) > 0 != want {
			t.Errorf("%s: found secrets in %q", field, found)
		}
	}
}

func TestOnlyCommittedContentIsCopied(t *testing.T) {
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `mkdir -p shop/pub/up; cd shop; touch same hidden pub/up/.gitkeep
		echo 'services: {web: {image: web, volumes: ["./same:/a:ro", "./hidden:/b:ro", "./pub:/c:ro"]}, gen: {image: gen, volumes: ["./pub/up:/up"]}}' > compose.yaml
		git init -q; git add .; git -c user.name=a -c user.email=a@example.com commit -qm all
		git update-index --assume-unchanged hidden; echo secret > hidden`)
	cmd.Dir = dir
	rig.Must[[]byte](t)(cmd.CombinedOutput())
	result := rig.Must[*Result](t)(Import(t.Context(), Options{
		Paths: []string{dir}, Fleet: fstest.MapFS{TrustFile: {Data: []byte("version: 1\n")}}, Getenv: func(string) (string, bool) { return "", false },
	}))
	for name, want := range map[string]bool{"same": true, "hidden": false, "pub/up/.gitkeep": false} {
		if _, copied := result.Files["deployments/shop/"+name]; copied != want {
			t.Errorf("%s: copied is %t; stacks %+v", name, copied, result.Stacks)
		}
	}
}
