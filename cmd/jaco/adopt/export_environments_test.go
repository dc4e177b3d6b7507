package adopt

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// deployWithStaging runs the shop in the environments prod and staging.
func (f *exportFixture) deployWithStaging(files map[string]string) {
	f.t.Helper()
	f.environment = "prod"
	staging := *f.deploy(files)
	options := desired.Options{Ungated: true, Environment: "staging"}
	d := rig.Must[*desired.Deployment](f.t)(desired.CompileWith(os.DirFS(filepath.Join(f.clone, "deployments/shop")), "shop--staging", "deployments/shop", options))
	staging.Name, staging.Environment, staging.Services = d.Name, d.Environment, nil
	for _, s := range d.Services {
		replica := status.Replica{Slot: 1, Node: "node-1", Phase: cluster.Healthy, Revision: staging.Revision, SpecHash: s.SpecHash, StartedAt: &noon}
		staging.Services = append(staging.Services, status.Service{Name: s.Name, Desired: 1, Healthy: 1, Running: 1, Replicas: []status.Replica{replica}})
	}
	f.status.Cluster.Environments = []string{"prod", "staging"}
	f.status.Deployments = append(f.status.Deployments, staging)
}

// exportedWeb is the service web in the output of `docker compose config`.
type exportedWeb struct {
	Labels, Environment map[string]string
	ExternalLinks       []string `json:"external_links"`
	Networks            map[string]struct{ Aliases []string }
}

func (f *exportFixture) loadWeb(folder string) exportedWeb {
	f.t.Helper()
	dir, _ := f.export()
	var model struct{ Services map[string]exportedWeb }
	out := f.run(rig.Tool(f.t, "docker-compose"), "--project-directory", filepath.Join(dir, folder), "config", "--format", "json")
	check(f.t, json.Unmarshal([]byte(out), &model))
	name := strings.Replace(folder, "shop", "web", 1) // Compose would give staging's service web the alias web on the shared network
	web, found := model.Services[name]
	if !found {
		f.t.Fatalf("%s has no service %s: %+v", folder, name, model)
	}
	return web
}

func TestExportKeepsEnvironmentsApart(t *testing.T) {
	const compose = `services:
  web:
    image: web:1
    environment: {VIRTUAL_HOST: "${DOMAIN}"}
    container_name: shop-web-1
    labels:
      traefik.http.routers.shop.rule: Host(` + "`${DOMAIN}`" + `)
      traefik.http.routers.shop.service: shop
      traefik.http.routers.shop.middlewares: zip,login@file
      traefik.http.middlewares.zip.compress: "true"
      traefik.http.services.shop.loadbalancer.server.port: "80"
      team: sales
networks: {default: {external: true, name: proxy}}
`
	f := newExportFixture(t)
	f.deployWithStaging(map[string]string{
		"compose.yaml": compose, ".env": "DOMAIN=shop.example.com\n",
		"env/prod/jaco.yaml":    "routes: [{domain: shop.example.com, service: web, port: 80}]\n",
		"env/staging/jaco.yaml": "routes: [{domain: staging.example.com, service: web, port: 80}]\n",
	})
	production, staging := f.loadWeb("shop"), f.loadWeb("shop--staging")
	if production.Labels["traefik.http.routers.shop.rule"] != "Host(`shop.example.com`)" || production.Environment["VIRTUAL_HOST"] == "" {
		t.Errorf("production has lost its domain: %+v", production)
	}
	if want := map[string]string{"traefik.enable": "false", "team": "sales"}; !maps.Equal(staging.Labels, want) || len(staging.Environment) > 0 {
		t.Errorf("staging has production's domain: %+v", staging)
	}
	if slices.Contains(staging.Networks["default"].Aliases, "web.shop") || !slices.Contains(staging.ExternalLinks, "web.shop--staging:web.shop") ||
		!slices.Contains(production.ExternalLinks, "web.shop:web") {
		t.Errorf("the names are not kept apart: production has %+v, and staging %+v", production, staging)
	}

	if slices.Contains(staging.Networks["default"].Aliases, "shop-web-1") || !slices.Contains(staging.ExternalLinks, "web.shop--staging:shop-web-1") {
		t.Errorf("staging shares the name of production's container: %+v", staging)
	}
	if _, result := f.export(); strings.Contains(result.Report, "ambiguous") {
		t.Errorf("the links leave no name ambiguous, but the export prints:\n%s", result.Report)
	}

	f.deployWithStaging(map[string]string{"env/staging/.env": "DOMAIN=staging.example.com\n"})
	want := map[string]string{
		"traefik.http.routers.shop-staging.rule":                      "Host(`staging.example.com`)",
		"traefik.http.routers.shop-staging.service":                   "shop-staging",
		"traefik.http.routers.shop-staging.middlewares":               "zip-staging,login@file",
		"traefik.http.middlewares.zip-staging.compress":               "true",
		"traefik.http.services.shop-staging.loadbalancer.server.port": "80",
		"team": "sales",
	}
	if got := f.loadWeb("shop--staging").Labels; !maps.Equal(got, want) {
		t.Errorf("with its own domain, staging has the labels %v, want %v", got, want)
	}
}

func TestExportKeepsFoldersWritable(t *testing.T) {
	f := newExportFixture(t)
	f.deploy(map[string]string{"compose.yaml": "services: {web: {image: 'web:1', user: '1000:1000', volumes: ['./site:/site']}}", "site/cache/a": "a"})
	dir, _ := f.export()
	script := string(rig.Must[[]byte](t)(os.ReadFile(filepath.Join(dir, "leave.sh"))))
	for _, row := range []string{"/site '1000:1000' 755", "/site/cache '1000:1000' 755", "/site/cache/a '1000:1000' 644"} {
		if !strings.Contains(script, row+"\n") {
			t.Errorf("leave.sh does not set %s:\n%s", row, script)
		}
	}
}
