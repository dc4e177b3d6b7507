package adoption

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// traefikFile has placeholders for the published ports. Routers without a rule get the domain SERVICE-PROJECT.test.
const traefikFile = `services:
  traefik:
    image: traefik:3
    restart: always
    command:
      - --providers.docker.exposedbydefault=false
      - --providers.docker.network=edge
      - --providers.docker.defaultrule=Host(` + "`{{ normalize .Name }}.test`" + `)
      - --entrypoints.web.address=:8000
      - --global.checknewversion=false
    ports: [%s]
    volumes: ["%s:/var/run/docker.sock:ro"]
    networks: [edge]
networks:
  edge: {external: true}
`

// The image declares no port. The service db is private, and the project wiki has another db on the network edge.
const siteFile = `services:
  site:
    image: jaco-stage/web:1
    restart: always
    expose: [8080]
    healthcheck: {test: [CMD, /web, -probe, "http://127.0.0.1:8080/healthz"], interval: 8s}
    labels:
      traefik.enable: "true"
      traefik.http.routers.site.rule: Host(` + "`site.test`" + `)
    networks: [edge]
  app:
    image: jaco-stage/web:1
    restart: always
    expose: [8080]
    labels: {traefik.enable: "true"}
    networks: [default, edge]
  db:
    image: jaco-stage/web:1
    restart: always
    environment: {PORT: 8001}
networks:
  edge: {external: true}
`

const wikiFile = `services:
  wiki:
    image: jaco-stage/web:1
    restart: always
    environment: {MESSAGE: wiki}
    ports: ["8090:8080"]
    networks: {default: {aliases: [old-wiki]}}
  db:
    image: jaco-stage/web:1
    restart: always
    environment: {PORT: 8002}
networks:
  default: {external: true, name: edge}
`

// TestHalfMove imports a host whose Traefik and Docker network must stay, because a container is not imported.
func TestHalfMove(t *testing.T) {
	loader := rig.Must[map[string]string](t)(rig.SharedFiles(t.Context(), "/bin/sh")) // Traefik needs the dynamic loader
	h := newHost(t, stage.ClusterConfig{Nodes: 2})
	rig.Must[string](t)(h.node.Node.Engine.Build(t.Context(), rig.Image{Ref: "traefik:3", Binary: rig.Tool(t, "traefik"), Copies: loader}))
	socket := h.node.Node.Engine.Socket()
	h.Write(map[string]string{
		"old/proxy/compose.yaml": fmt.Sprintf(traefikFile, `"80:8000", "443:8443"`, socket), "stays/compose.yaml": fmt.Sprintf(traefikFile, `"8081:8000"`, socket),
		"old/shop/compose.yaml": siteFile, "old/wiki/compose.yaml": wikiFile,
	})
	h.Run("docker network create edge && for p in proxy shop wiki; do (cd ~/old/$p && docker compose up -d); done")
	h.Run("docker run -d --name manual --network edge -l traefik.enable=true -l traefik.http.services.manual.loadbalancer.server.port=8080 jaco-stage/web:1")
	sites := []string{"http://site.test:80/", "http://app-shop.test:80/", "http://manual.test:80/"}
	h.awaitPages("under Compose", "hello", sites...)

	h.runImport()
	h.awaitPages("through the imported Traefik", "hello", sites...)
	h.Run("cd ~/stays && docker compose up -d")
	h.awaitPages("through a Traefik under Compose", "hello", "http://site.test:8081/", "http://app-shop.test:8081/")
	h.checkNodeNetworkNames()

	before := h.Run("docker ps -q --filter label=sh.jaco.cluster | sort")
	h.Run("cd ~/old/shop && docker compose -f *.before-jaco down --remove-orphans")
	h.routeOnNodeNetworks()
	if after := h.Run("docker ps -q --filter label=sh.jaco.cluster | sort"); after != before {
		t.Errorf("docker compose down and a new route must keep the containers:\n%s\nbut now there are:\n%s", before, after)
	}
	h.awaitPages("beside the ingress", "hello", sites...)
	h.awaitPages("on the published port", "wiki", "http://wiki.test:8090/")
	h.checkNodeNetworkNames()

	h.wantRouteDuring("sed -i 's/^  site:$/&\\n    deploy: {replicas: 2}/' deployments/shop/compose.yaml")
	h.wantRouteDuring("sed -i 's/web:1/web:2/' deployments/shop/compose.yaml")
	h.awaitPages("after the update", "hello\nversion 2", "http://site.test:80/", "http://app-shop.test:80/")
}

// awaitPages waits until the first node answers each URL with a page that starts with the given text.
func (h *host) awaitPages(when, text string, urls ...string) {
	h.t.Helper()
	rig.Eventually(h.t, settleTime, "the sites to answer "+when, func(ctx context.Context) (bool, string) {
		for _, url := range urls {
			if status, body := h.get(ctx, url); status != http.StatusOK || !strings.HasPrefix(body, text) {
				return false, fmt.Sprintf("%s: %d %s\n%s", url, status, body, h.Run("docker ps -a; jaco status || true"))
			}
		}
		return true, ""
	})
}

// checkNodeNetworkNames checks the names on the network edge. Each db listens on its own port.
func (h *host) checkNodeNetworkNames() {
	h.t.Helper()
	_, app := h.RunningContainer("shop", "app")
	_, site := h.RunningContainer("shop", "site")
	_, wiki := h.RunningContainer("wiki", "wiki")
	for client, addresses := range map[string][]string{
		app:      {"db:8001", "db.shop:8001", "db.wiki:8002", "site:8080", "wiki:8080", "manual:8080"},
		site:     {"app:8080", "db:8002", "old-wiki:8080", "manual:8080"},
		wiki:     {"db:8002", "site:8080", "site.shop:8080"},
		"manual": {"db:8002", "site:8080", "old-wiki:8080", "shop_app:8080", "shop-site-1:8080"},
	} {
		for _, address := range addresses {
			h.Run(fmt.Sprintf("docker exec %s /web -probe http://%s/", client, address))
		}
	}
	_, db := h.RunningContainer("shop", "db")
	private := h.Run("docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' " + db)
	h.Run(fmt.Sprintf("! docker exec %s /web -probe http://%s:8001/", wiki, strings.TrimSpace(private)))
}

// routeOnNodeNetworks serves routes from the second node: to a running container on the network edge, and to a new
// container on the default bridge.
func (h *host) routeOnNodeNetworks() {
	h.t.Helper()
	ingress := h.Member(1)
	h.Write(map[string]string{
		"new/plain/compose.yaml": "services:\n  web: {image: 'jaco-stage/web:1', environment: {MESSAGE: plain}}\nnetworks:\n  default: {external: true, name: bridge}\n",
		"new/plain/jaco.yaml": "services:\n  - {name: web, placement: hosts, hosts: [" + ingress.Name() + "]}\n" +
			"routes:\n  - {domain: plain.test, service: web, port: 8080, tls: 'off'}\n",
	})
	h.Run(`sed -i 's/^allow:$/&\n  - {deployment: plain, privileges: ["network:bridge"]}/' trust.yaml && ` +
		"sed -i 's/^version: 2$/version: 3/' trust.yaml && git commit -qaS -m grant")
	h.Run(`printf 'nodes:\n  ` + ingress.Name() + `: {ingress: true}\n' >> cluster.yaml && git add cluster.yaml && git commit -qaS -m ingress && git push -q`)
	h.Run(`printf 'routes:\n  - {domain: wiki.test, service: wiki, port: 8080, tls: "off"}\n' >> deployments/wiki/jaco.yaml && ` +
		"cp -r ~/new/plain deployments && git add deployments && git commit -qS -m routes && git push -q && jaco status --wait")
	second := *h
	second.node = ingress
	second.awaitPages("through the ingress of another node", "wiki", "http://wiki.test:80/")
	second.awaitPages("on the default bridge", "plain", "http://plain.test:80/")

	_, site := h.RunningContainer("shop", "site")
	_, wiki := h.RunningContainer("wiki", "wiki")
	routed := h.Run(`docker inspect -f '{{(index .NetworkSettings.Networks "zz-jaco_wiki_wiki_routes").IPAddress}}' ` + wiki)
	h.Run(fmt.Sprintf("! docker exec %s /web -probe http://%s:8080/", site, strings.TrimSpace(routed)))
	h.Run(fmt.Sprintf("docker exec %s /web -probe http://%s:8090/", wiki, h.node.Node.Address)) // the default route has not moved
}

// wantRouteDuring commits an edit, and checks that Traefik keeps the route of site.test until the rollout has ended. Traefik
// responds with 404 or 503 without it. A 502 is not counted, because Traefik learns of a stop only afterwards.
func (h *host) wantRouteDuring(edit string) {
	h.t.Helper()
	ctx, cancel := context.WithCancel(h.t.Context())
	defer cancel()
	answers := map[int]int{}
	var running sync.WaitGroup
	running.Go(func() {
		ticker := time.NewTicker(100 * time.Millisecond)
		defer ticker.Stop()
		for ; ctx.Err() == nil; <-ticker.C {
			attempt, done := context.WithTimeout(ctx, time.Second)
			status, _ := h.get(attempt, "http://site.test:80/")
			done()
			answers[status]++
		}
	})
	h.Run(edit + " && git commit -qaS -m edit && git push -q && jaco status --wait")
	rig.Eventually(h.t, settleTime, "both replicas to answer", func(ctx context.Context) (bool, string) {
		_, first := h.get(ctx, "http://site.test:80/")
		_, second := h.get(ctx, "http://site.test:80/")
		return first != second && strings.HasPrefix(first, "hello") && strings.HasPrefix(second, "hello"), first + second
	})
	cancel()
	running.Wait()
	h.t.Logf("%s: responses by status: %v", edit, answers)
	if answers[http.StatusNotFound]+answers[http.StatusServiceUnavailable] > 0 {
		h.t.Errorf("Traefik has lost the route during: %s", edit)
	}
}
