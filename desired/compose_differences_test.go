package desired

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// TestCorrectedResults checks each result that differs under Options.Legacy. CHANGELOG.md lists them.
func TestCorrectedResults(t *testing.T) {
	const routed = "routes: [{domain: shop.example.com, service: web, port: 80}]"
	web := func(d *Deployment) *Container { return &d.Service("web").Container }
	environment := func(d *Deployment) string { return fmt.Sprint(web(d).Environment) }
	for name, test := range map[string]struct {
		files           []string
		environment     string
		show            func(*Deployment) string
		legacy, current string // a part of the result or of the error
	}{
		"COMPOSE_FILE": {
			files: []string{"compose.yaml", service(""), "prod.yaml", "services: {web: {environment: [MODE=prod]}}", ".env", "COMPOSE_FILE=compose.yaml:prod.yaml"},
			show:  environment, legacy: "map[]", current: "map[MODE:prod]",
		},
		"one value in an environment": {
			files: []string{
				"compose.yaml", service("    env_file: .env\n    environment: {URL2: $URL, OPTS2: $OPTS}\n"),
				".env", "HOST=prod\nURL=//${HOST}\nOPTS=-h$HOST\n", "env/staging/.env", "HOST=staging\nOPTS=\"${OPTS} -b\"\n",
			},
			environment: "staging", show: environment,
			legacy: "URL://staging URL2://prod", current: "map[HOST:staging OPTS:-hstaging -b OPTS2:-hstaging -b URL://staging URL2://staging]",
		},
		"variables in a cycle": {
			files:       []string{"compose.yaml", service(""), ".env", "A=1\nB=$A\n", "env/staging/.env", "A=${B}x"},
			environment: "staging", show: environment, legacy: "map[]", current: "refer to each other in a cycle",
		},
		"reset variable": {
			files: []string{
				"compose.yaml", service("    environment: {A: 1}\n"), "b.yaml", "services: {web: {environment: {A: !reset null}}}",
				".env", "A=2", OverlayFile, "files: [compose.yaml, b.yaml]",
			},
			show: environment, legacy: "map[A:2]", current: "map[]",
		},
		"env_file of an included project": {
			files: []string{"compose.yaml", "include: [sub/c.yaml]", "sub/c.yaml", service("    env_file: a.env\n"), "sub/a.env", "A=${B:-none}", "sub/.env", "B=1"},
			show:  environment, legacy: "map[A:1]", current: "map[A:none]",
		},
		"log option": {
			files: []string{"compose.yaml", service("    logging: {options: {tag: shop}}\n")},
			show:  func(d *Deployment) string { return fmt.Sprintf("%+v", web(d).Logging) }, legacy: "Driver:json-file Options", current: "Driver: Options",
		},
		"proxy labels": {
			files: []string{"compose.yaml", service("    labels: [a=1, 'traefik.http.routers.r.rule=Host(`shop.example.com`)']\n"), OverlayFile, routed},
			show:  func(d *Deployment) string { return fmt.Sprint(web(d).Labels) }, legacy: "routers.r.rule", current: "map[a:1 traefik.enable:false]",
		},
		"links": {
			files: []string{"compose.yaml", service("    links: [db]\n  db: {image: db}\n  a: {image: a, links: [b]}\n  b: {image: b, links: [a]}\n")},
			show:  func(d *Deployment) string { return fmt.Sprint(d.Service("web").DependsOn, d.Service("web").Depth) }, legacy: "[] 0", current: "[{db service_started true false}] 1",
		},
		"optional dependency": {
			files: []string{"compose.yaml", service("    depends_on: {db: {condition: service_started, required: false}}\n  db: {image: db, profiles: [db]}\n")},
			show:  environment, legacy: "there is no service", current: "map[]",
		},
		"driver of an external network": {
			files: []string{"compose.yaml", service("    networks: [lan]\nnetworks: {lan: {external: true, driver: macvlan}}\n")},
			show:  environment, legacy: "cannot be set together with external", current: "map[]",
		},
		"host path from an unset variable": {
			files: []string{"compose.yaml", service("    volumes: ['${PWD}/etc:/app/etc']\n")},
			show:  func(d *Deployment) string { return web(d).Mounts[0].Source }, legacy: "/etc", current: "variable PWD is not set, so the path would start",
		},
		"secret replaced by an empty string": {
			files: []string{"compose.yaml", service("    env_file: a.sops.env\n    environment: {PASSWORD: $PASSWORD}\n"), "a.sops.env", encryptedEnv(t, "PASSWORD", "x")},
			show:  environment, legacy: "map[PASSWORD:]", current: "the secret PASSWORD would be empty",
		},
		"list of env files": {
			files: []string{"compose.yaml", service("    environment: [A]\n"), "a.env", "A=1", "b.env", "A=${A}2", OverlayFile, "environment: [a.env, b.env]"},
			show:  environment, legacy: needsUpgrade, current: "map[A:12]",
		},
		"device with a trailing slash": {
			files: []string{"compose.yaml", service("    devices: [/dev/dri/]\n")},
			show:  func(d *Deployment) string { return fmt.Sprint(web(d).Isolation.Devices) }, legacy: "not an absolute device path", current: "{/dev/dri /dev/dri rwm}",
		},
		"secret without a value": {
			files: []string{"compose.yaml", service("    environment: [DB_PASSWORD]\n"), "s.sops.env", encryptedEnv(t, "OTHER", "x"), OverlayFile, "environment: [s.sops.env]"},
			show:  environment, legacy: needsUpgrade, current: "add the secret to the encrypted file",
		},
		"replaces": {
			files: []string{"compose.yaml", service(""), OverlayFile, "replaces: old_shop"},
			show:  func(d *Deployment) string { return d.Replaces }, legacy: needsUpgrade, current: "old_shop",
		},
	} {
		for legacy, want := range map[bool]string{true: test.legacy, false: test.current} {
			d, err := CompileWith(files(test.files...), "shop", "deployments/shop", Options{Ungated: true, Legacy: legacy, Environment: test.environment})
			got := errText(err)
			if err == nil {
				got = test.show(d)
			}
			if !strings.Contains(got, want) {
				t.Errorf("%s, legacy %t: got %s, want %s", name, legacy, got, want)
			}
		}
	}
}

// TestWarningsAndTheirRemedies checks that each difference is a warning, which its advice ends.
func TestWarningsAndTheirRemedies(t *testing.T) {
	const host = "    labels: ['traefik.http.routers.r.rule=Host(`shop.example.com`)']\n"
	for want, test := range map[string]struct{ files, remedy []string }{
		"although docker compose merges it": {
			[]string{"compose.yaml", service(""), "compose.override.yaml", "services: {}"}, []string{OverlayFile, "files: [compose.yaml]"},
		},
		"docker compose looks in \"docker\"": {
			[]string{"docker/compose.yaml", service("    volumes: [./conf:/conf:ro]\n"), "docker/conf/a", "", OverlayFile, "files: [docker/compose.yaml]"},
			[]string{OverlayFile, "{}", "compose.yaml", "include: [{path: [docker/compose.yaml]}]"},
		},
		"is mounted instead and starts empty": {[]string{"compose.yaml", service("    volumes: [./tls.pem:/tls.pem]\n")}, []string{"tls.pem", "x"}},
		"declare folder-certs under volumes": {
			[]string{"compose.yaml", service("    volumes: [./certs:/certs:ro]\n")},
			[]string{"compose.yaml", service("    volumes: [./certs:/certs:ro]\nvolumes: {folder-certs: {}}\n")},
		},
		"is lost when it is replaced": {
			[]string{"compose.yaml", service("    volumes: [./data:/data]\n"), "data/README.md", ""}, []string{"compose.yaml", service("    volumes: [./data:/data:ro]\n")},
		},
		"never build it": {
			[]string{"compose.yaml", service("    build: .\n")},
			[]string{"b.yaml", "services: {web: {build: !reset null}}", OverlayFile, "files: [compose.yaml, b.yaml]"},
		},
		"a setting of Uncloud":            {[]string{"compose.yaml", service("    x-machines: [a]\n")}, []string{"compose.yaml", service("")}},
		"variable DB_PASSWORD is not set": {[]string{"compose.yaml", service("    environment: [A=$DB_PASSWORD]\n")}, []string{".env", "DB_PASSWORD="}},
		"removes the secret PASSWORD": {
			[]string{"compose.yaml", service("    env_file: a.sops.env\n    environment: [PASSWORD]\n"), "a.sops.env", encryptedEnv(t, "PASSWORD", "x")},
			[]string{OverlayFile, "environment: a.sops.env"},
		},
		"may hold secrets in plaintext (API_KEY, URL)": {
			[]string{"compose.yaml", service(""), ".env", "API_KEY=abc\nKEYCLOAK_HOST=a\nPASSWORD_FILE=/x\nURL=pg://a:b@c\n"}, []string{".env", "KEYCLOAK_HOST=a"},
		},
		"may hold secrets in plaintext (DB_PASSWORD)": {
			[]string{"compose.yaml", service("    env_file: .env.secrets\n"), ".env.secrets", "DB_PASSWORD=Zq7hK2mw9xPa41\n"},
			[]string{".env.secrets", "DB_HOST=db"},
		},
		"may hold secrets in plaintext (MAPS_KEY)": {
			[]string{"compose.yaml", service(""), ".env", "MAPS_KEY=pk1\n"},
			[]string{".env", "# jaco:public\nMAPS_KEY=pk1\n"},
		},
		"COMPOSE_ENV_FILES is ignored": {[]string{"compose.yaml", service(""), ".env", "COMPOSE_ENV_FILES=a.env"}, []string{".env", ""}},
		"but docker compose uses \"old\"": {
			[]string{"compose.yaml", service("    hostname: $COMPOSE_PROJECT_NAME\n"), ".env", "COMPOSE_PROJECT_NAME=old"}, []string{"compose.yaml", service("    hostname: old\n")},
		},
		"keeps its settings for another proxy": {
			[]string{"compose.yaml", service(host)}, []string{OverlayFile, "routes: [{domain: shop.example.com, service: web, port: 80}]"},
		},
	} {
		warnings := func(pairs []string) (messages []string) {
			d, err := compileUngated(files(pairs...))
			if err != nil {
				t.Fatalf("%s: %v", want, err)
			}
			for _, n := range d.Ignored {
				if n.Warning {
					messages = append(messages, n.Message)
				}
			}
			return messages
		}
		if before, after := warnings(test.files), warnings(slices.Concat(test.files, test.remedy)); !strings.Contains(fmt.Sprint(before), want) || len(after) > 0 {
			t.Errorf("want a warning with %q, got %q; after the remedy: %q", want, before, after)
		}
	}
}
