package desired

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

// compileIn compiles the folder deployments/shop as the deployment with the given name.
func compileIn(folder fstest.MapFS, name, environment string) (*Deployment, error) {
	return CompileWith(folder, name, "deployments/shop", Options{Environment: environment, Ungated: true})
}

func mustCompileIn(t *testing.T, folder fstest.MapFS, name, environment string) *Deployment {
	t.Helper()
	d, err := compileIn(folder, name, environment)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// Any subset of a deployment's files can move into its first environment without a restart.
func TestMovingFilesIntoAnEnvironmentChangesNothing(t *testing.T) {
	before := files(
		"compose.yaml", `
services:
  web:
    image: "web:${WEB_TAG}"
    x-jaco-update: {tag: manual}
    environment: {HOST: "${HOST}", PROJECT: "${COMPOSE_PROJECT_NAME}"}
    env_file: [.env, db.sops.env]
    secrets: [all]
    configs: [site]
    volumes: [./conf:/conf:ro, .:/all:ro, ./uploads:/uploads, data:/data, old:/old, copy:/copy]
secrets: {all: {file: all.sops.yaml}}
configs: {site: {file: conf/site.conf}}
volumes:
  data: {}
  old: {x-jaco-from: store/data}
  copy: {x-jaco-restore: {backup: latest, volume: store/copy}}
`,
		".env", "HOST=shop.example.com\n", "images.env", "WEB_TAG=1.2\n",
		"jaco.yaml", "deployment: shop\nroutes: [{domain: shop.example.com, service: web, port: 80}]\n",
		"db.sops.env", sealedFile(t, "good/dotenv/db.sops.env"), "all.sops.yaml", sealedFile(t, "good/yaml/all.sops.yaml"),
		"conf/site.conf", "site", "conf/more/extra.conf", "extra")
	want := mustCompileIn(t, before, "shop", "")
	names := slices.Sorted(maps.Keys(before))
	for moved := range 1 << len(names) {
		after := files("env/prod/.gitkeep", "")
		for i, name := range names {
			if moved&(1<<i) != 0 {
				after[path.Join("env/prod", name)] = before[name]
			} else {
				after[name] = before[name]
			}
		}
		got := mustCompileIn(t, after, "shop", "prod")
		if got.Services[0].SpecHash != want.Services[0].SpecHash {
			t.Fatalf("the spec hash changed with the files %q:\n%s", slices.Sorted(maps.Keys(after)), cmp.Diff(want.Services[0].Container, got.Services[0].Container))
		}
		if diff := cmp.Diff(want.Volumes, got.Volumes); diff != "" || got.Name != "shop" || got.Routes[0].Key() != want.Routes[0].Key() {
			t.Fatalf("with the files %q: name %s, routes %v, volumes:\n%s", slices.Sorted(maps.Keys(after)), got.Name, got.Routes, diff)
		}
	}
}

func TestEnvironmentOverridesSharedFiles(t *testing.T) {
	secret := sealedFile(t, "good/two-recipients/db.sops.env")
	d := mustCompileIn(t, files(
		"compose.yaml", `
services:
  web:
    image: "web:${WEB_TAG}"
    x-jaco-update: {tag: manual}
    command: ["${A}", "${B}", "${C}"]
    env_file: [.env, app.env, env/prod/direct.env]
    volumes: [./conf:/conf:ro]
  db:
    image: "db:${DB_TAG}"
    x-jaco-update: {tag: manual}
    secrets: [db]
secrets: {db: {file: db.sops.env}}
`,
		".env", "A=shared\nB=shared\n", "env/prod/.env", "B=prod\nC=${A}-${B}\n",
		"images.env", "WEB_TAG=1\nDB_TAG=1\n", "env/prod/images.env", "WEB_TAG=2\n",
		"app.env", "SHARED=1\n", "env/prod/app.env", "OWN=1\n", "env/prod/direct.env", "DIRECT=1\n",
		"db.sops.env", sealedFile(t, "good/dotenv/db.sops.env"), "env/prod/db.sops.env", secret,
		"conf/a", "shared", "conf/b", "shared", "conf/d/e", "shared", "conf/f", "shared",
		"env/prod/conf/b", "prod", "env/prod/conf/c", "prod", "env/prod/conf/d", "prod", "env/prod/conf/f/g", "prod",
	), "shop", "prod")
	web, db := d.Service("web").Container, d.Service("db").Container
	var mounted []string
	for _, f := range web.Mounts[0].Files {
		mounted = append(mounted, f.Path+"="+f.Data)
	}
	got := fmt.Sprintln(web.Image, db.Image, web.Command, web.Environment, mounted)
	want := "web:2 db:1 [shared prod shared-prod] map[A:shared B:prod C:shared-prod DIRECT:1 OWN:1] [a=shared b=prod c=prod d=prod f/g=prod]\n"
	if got != want {
		t.Errorf("got  %swant %s", got, want)
	}
	if file := db.Secrets[0].File; file.Path != "deployments/shop/env/prod/db.sops.env" || file.Data != secret {
		t.Errorf("the secret is not the environment's file: %s", file.Path)
	}
	if d.Reference() != "shop@prod" || d.Path() != "deployments/shop" {
		t.Errorf("reference %s, path %s", d.Reference(), d.Path())
	}
}

func TestEnvironmentMergesJacoYAML(t *testing.T) {
	d := mustCompileIn(t, files(
		"compose.yaml", "services: {a: {image: a}, b: {image: b}, c: {image: c}, debug: {image: d, profiles: [debug]}}\n",
		"extra.yaml", "services: {a: {user: extra}}\n",
		"jaco.yaml", `
profiles: [debug]
services:
  - {name: a, replicas: 2, placement: hosts, hosts: [n1], rebalance: false}
  - {name: b, replicas: 2, placement: hosts, hosts: [n1], rebalance: false}
routes:
  - {domain: a.example.com, service: a, port: 80}
  - {domain: b.example.com, service: b, port: 80}
`,
		"env/prod/jaco.yaml", `
files: [compose.yaml, extra.yaml]
profiles: []
services:
  - {name: a, replicas: 5}
  - {name: b, placement: global, rebalance: true}
  - {name: c, replicas: 3}
routes:
  - {domain: b.example.com, service: b, port: 81}
  - {domain: c.example.com, service: c, port: 80}
`), "shop", "prod")
	var got []string
	for _, s := range d.Services {
		got = append(got, fmt.Sprintf("%s %s %d %v %t %s", s.Name, s.Mode, s.Replicas, s.Placement.Hosts, s.NoRebalance, s.Container.User))
	}
	for _, r := range d.Routes {
		got = append(got, fmt.Sprintf("%s %d %s:%d", r.Domain, r.Port, r.File, r.Line))
	}
	want := []string{
		"a replicated 5 [n1] true extra", "b global 0 [] false ", "c replicated 3 [] false ",
		"a.example.com 80 deployments/shop/jaco.yaml:7",
		"b.example.com 81 deployments/shop/env/prod/jaco.yaml:9",
		"c.example.com 80 deployments/shop/env/prod/jaco.yaml:10",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestEnvironmentProblemsNameTheRealFile(t *testing.T) {
	const compose = "services: {web: {image: \"web:${TAG:-1}\", x-jaco-update: {tag: manual}}}\n"
	const route = "routes: [{domain: shop.example.com, service: web, port: 80}]\n"
	for _, c := range []struct {
		files []string
		want  string
	}{
		{nil, "env/staging: no such folder"},
		{[]string{".env", "A=1\n", "env/staging/.env", "\nB='open\n"}, "env/staging/.env:2: "},
		{[]string{".env", "B='open\n", "env/staging/.env", "A=1\n"}, ".env:1: "},
		{[]string{"images.env", "TAG=1\n", "env/staging/images.env", "TAG=a b\n"}, "env/staging/images.env:1: "},
		{[]string{"images.env", "TAG=a b\n", "env/staging/images.env", "TAG=1\n"}, "images.env:1: "},
		{[]string{"env/staging/jaco.yml", ""}, "env/staging/jaco.yml: rename"},
		{[]string{"env/staging/compose.yaml", "services: {web: {imag: a}}\n"}, "env/staging/compose.yaml:1: "},
		{[]string{"jaco.yaml", "services: [{name: web, networks: [x]}]\n", "env/staging/jaco.yaml", "\nservices: [{name: web, replicas: 2}]\n"}, "jaco.yaml:1: services: the compose file has no network"},
		{[]string{"jaco.yaml", "deployment: shop\n", "env/staging/jaco.yaml", "\nservices: [{name: wbe}]\n"}, "env/staging/jaco.yaml:2: services: the compose file has no service"},
		{[]string{"jaco.yaml", "files: [gone.yaml]\n", "env/staging/jaco.yaml", route}, "jaco.yaml:1: files[0]"},
		{[]string{"jaco.yaml", "services: [{name: web, placement: global}]\n", "env/staging/jaco.yaml", "services: [{name: web, replicas: 2}]\n"}, "env/staging/jaco.yaml:1: services: replicas"},
		{[]string{"jaco.yaml", route, "env/staging/.gitkeep", ""}, "jaco.yaml:1: routes[0]: refused: this cluster runs several environments"},
	} {
		_, err := compileIn(files(append([]string{"compose.yaml", compose}, c.files...)...), "shop--staging", "staging")
		if err == nil || !strings.HasPrefix(err.Error(), "deployments/shop/"+c.want) {
			t.Errorf("%q:\ngot  %v\nwant deployments/shop/%s", c.files, err, c.want)
		}
	}
}

func TestEnvironmentAdviceCanBePasted(t *testing.T) {
	compose := "services: {web: {image: web, privileged: true, secrets: [db, key]}}\nsecrets: {db: {file: db.txt}, key: {file: key.sops.txt}}\n"
	folder := files("compose.yaml", compose, "env/staging/db.txt", "x", "env/staging/key.sops.txt", "x")
	_, err := CompileWith(folder, "shop--staging", "deployments/shop", Options{Environment: "staging"})
	for _, want := range []string{
		"- {deployment: shop, environments: [staging], privileges: [clear-secrets, privileged]}",
		"`jaco bootstrap secret deployments/shop/env/staging/key.sops.txt < ",
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("missing %s in:\n%v", want, err)
		}
	}
}

func TestVolumeReferencesStayInTheEnvironment(t *testing.T) {
	folder := files("env/staging/.gitkeep", "", "compose.yaml", `
services: {web: {image: web, volumes: [v1:/a, v2:/b, v3:/c, v4:/d, v5:/e]}}
volumes:
  v1: {x-jaco-from: store/data}
  v2: {x-jaco-from: shop/old}
  v3: {x-jaco-from: store--staging/other}
  v4: {x-jaco-restore: {backup: latest, volume: shop/data}}
  v5: {x-jaco-restore: {backup: latest, volume: store/data}}
`)
	d := mustCompileIn(t, folder, "shop--staging", "staging")
	got := []string{d.Volumes[0].Engine, d.Volumes[1].Engine, d.Volumes[2].Engine, d.Volumes[3].Restore.Volume, d.Volumes[4].Restore.Volume}
	want := []string{"jaco_store--staging_data", "jaco_shop--staging_old", "jaco_store--staging_other", "shop--staging/data", "store--staging/data"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
