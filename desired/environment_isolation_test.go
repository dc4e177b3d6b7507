package desired

import (
	"slices"
	"strings"
	"testing"
)

func TestStagingCannotTakeProductionsNames(t *testing.T) {
	const prodRoutes = `routes:
  - {domain: shop.example.com, service: web, port: 80}
  - {domain: "*.shops.example.com", tls: internal, service: web, port: 80}
  - {listen: 5432/tcp, service: web, port: 80}
`
	const compose = `
services: {web: {image: web, container_name: front, ports: ["${PORT}:80"], volumes: [data:/data]}}
networks: {default: {name: "${NETWORK}"}}
volumes: {data: {name: "${VOLUME}"}}
`
	prod := mustCompileIn(t, files("compose.yaml", compose, "env/prod/jaco.yaml", prodRoutes, "env/prod/.env", "PORT=8080\nNETWORK=n1\nVOLUME=v1\n"), "shop", "prod")
	for _, c := range []struct{ env, route, privilege, want string }{
		{route: "domain: staging.example.com"},
		{env: "PORT=8080", want: "host port 8080/tcp belongs to deployment shop in another environment"},
		{env: "PORT=5432", want: "host port 5432/tcp belongs to the ingress"},
		{env: "NETWORK=n1", want: `the network "n1" belongs to deployment shop`},
		{env: "VOLUME=v1", want: `the volume "v1" belongs to deployment shop`},
		{route: "domain: shop.example.com", want: "belongs to deployment shop"},
		{route: "domain: shop.example.com, path: /pay", want: `- {deployment: shop, environments: [staging], privileges: ["domain:shop.example.com"]}`},
		{route: "domain: a.shops.example.com", want: "as part of *.shops.example.com"},
		{route: "domain: a.shops.example.com", privilege: "domain:a.shops.example.com"},
		{route: "listen: 5432/tcp", want: "belongs to deployment shop"},
		{route: "listen: 8080/tcp", want: "deployment shop publishes it"},
	} {
		folder := files("compose.yaml", compose, "env/staging/.env", "PORT=8081\nNETWORK=n2\nVOLUME=v2\n"+c.env)
		if c.route != "" {
			folder["env/staging/jaco.yaml"] = files("f", "routes: [{"+c.route+", service: web, port: 80}]\n")["f"]
		}
		staging := mustCompileIn(t, folder, "shop--staging", "staging")
		terms := Terms{Privileges: func(string) []string { return strings.Fields(c.privilege) }}
		refused := Conflicts(map[string]*Deployment{"shop": prod}, map[string]*Deployment{"shop--staging": staging}, terms)
		if got := refused["shop--staging"].Error(); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s%s: got %q, want %q", c.env, c.route, got, c.want)
		}
	}
}

// Production's privilege to share its domain with its own deployments does not extend to staging.
func TestProductionsDomainPrivilegeDoesNotAdmitStaging(t *testing.T) {
	compile := func(name, environment, path string) *Deployment {
		return mustCompileIn(t, files("compose.yaml", "services: {web: {image: web}}\n",
			EnvironmentPath(environment, OverlayFile), "routes: [{domain: shop.example.com, path: "+path+", service: web, port: 80}]\n"), name, environment)
	}
	active, next := map[string]*Deployment{"shop": compile("shop", "prod", "/")}, map[string]*Deployment{"shop--staging": compile("shop--staging", "staging", "/pay")}
	for holder, wantRefused := range map[string]bool{"shop": true, "shop--staging": false} {
		granted := map[string][]string{holder: {"domain:shop.example.com"}}
		if refused := Conflicts(active, next, Terms{Privileges: func(name string) []string { return granted[name] }}); (len(refused) > 0) != wantRefused {
			t.Errorf("with the privilege granted to %s: %v", holder, refused)
		}
	}
}

func TestFolderNamesResolveInAFurtherEnvironment(t *testing.T) {
	d := mustCompileIn(t, files("compose.yaml", "services: {db: {image: db}}\n", "env/staging/.gitkeep", ""), "shop--staging", "staging")
	if got := d.Services[0].Container.Networks[0].Aliases; !slices.Equal(got, []string{"db.shop", "shop_db"}) {
		t.Errorf("aliases %q", got)
	}
}

func TestEnvironmentOverridesSharedVolumeHistory(t *testing.T) {
	folder := files(
		"compose.yaml", "services: {db: {image: db, volumes: [data:/data]}}\nvolumes: {data: {x-jaco-from: store/data, x-jaco-restore: latest}}\n",
		"env/prod/.gitkeep", "", "env/staging/jaco.yaml", "files: [compose.yaml, override.yaml]\n",
		"env/staging/override.yaml", "volumes: {data: {x-jaco-from: none, x-jaco-restore: !reset null}}\n")
	if prod := mustCompileIn(t, folder, "shop", "prod"); len(prod.Ignored) != 1 || !strings.Contains(prod.Ignored[0].Message, "applies to every environment") {
		t.Errorf("notes of production: %v", prod.Ignored)
	}
	staging := mustCompileIn(t, folder, "shop--staging", "staging")
	if got := staging.EngineVolume("data"); got != "jaco_shop--staging_data" || len(staging.Ignored) > 0 {
		t.Errorf("staging has the volume %s and the notes %v", got, staging.Ignored)
	}
	for from, want := range map[string]string{
		"other/data": "jaco_other--staging_data", "shop--qa/data": "jaco_shop--qa_data", "shop--/data": "jaco_shop_data",
	} {
		folder["env/staging/override.yaml"].Data = []byte("volumes: {data: {x-jaco-restore: !reset null, x-jaco-from: " + from + "}}\n")
		staging = mustCompileIn(t, folder, "shop--staging", "staging")
		if got := staging.EngineVolume("data"); got != want || staging.Needs[1].Privilege != "volume:"+want {
			t.Errorf("%s: volume %s with the needs %v, want %s", from, got, staging.Needs, want)
		}
		if line := staging.TakeOverLine(want); from != "other/data" && line != "x-jaco-from: "+from {
			t.Errorf("the line for %s is %s", want, line)
		}
	}
}

func TestOverrideOfRestore(t *testing.T) {
	const timed = `{backup: "2026-12-19T03:15", from: far}`
	for _, c := range []struct{ shared, own, want, target string }{
		{"latest", timed, "2026-12-19T03:15Z", "far"},
		{"latest", "{from: far}", "latest", "far"},
		{timed, "latest", "latest", ""},
		{timed, "none", "none", ""},
		{timed, "{backup: latest}", "latest", "far"},
		{timed, "!override {backup: latest}", "latest", ""},
		{timed, "null", "2026-12-19T03:15Z", "far"},
	} {
		d := mustCompileIn(t, files(
			"compose.yaml", "services: {db: {image: db, volumes: [data:/data]}}\nvolumes: {data: {x-jaco-restore: "+c.shared+"}}\n",
			"env/prod/jaco.yaml", "files: [compose.yaml, override.yaml]\n",
			"env/prod/override.yaml", "volumes: {data: {x-jaco-restore: "+c.own+"}}\n"), "shop", "prod")
		if r := d.Volumes[0].Restore; r.String() != c.want || r.Target != c.target {
			t.Errorf("%s over %s: got %s from %q", c.own, c.shared, r, r.Target)
		}
	}
}
