package adoption

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// In this file, ' stands for a backquote.
const pathLoginsFile = `services:
  web:
    image: jaco-stage/web:1
    restart: always
    labels:
      traefik.enable: "true"
      traefik.http.routers.site.rule: Host('site.test')
      traefik.http.routers.internal.rule: Host('site.test') && PathPrefix('/internal')
      traefik.http.routers.internal.middlewares: admins@file
      traefik.http.routers.report.rule: Host('site.test') && Path('/report')
      traefik.http.routers.report.middlewares: admins@file
      traefik.http.routers.app.rule: Host('app.test')
      traefik.http.routers.app.middlewares: admins@file
      traefik.http.routers.api.rule: Host('app.test') && (Path('/api') || PathPrefix('/api/'))
      traefik.http.services.site.loadbalancer.server.port: "8080"
    networks: [proxy]
networks:
  proxy: {external: true}
`

// TestLoginsOnPaths checks that the routes require a login for the same requests as Traefik did.
func TestLoginsOnPaths(t *testing.T) {
	loader := rig.Must[map[string]string](t)(rig.SharedFiles(t.Context(), "/bin/sh")) // Traefik needs the dynamic loader
	h := newHost(t, stage.ClusterConfig{Nodes: 1})
	rig.Must[string](t)(h.node.Node.Engine.Build(t.Context(), rig.Image{Ref: "traefik:3", Binary: rig.Tool(t, "traefik"), Copies: loader}))
	user := "ada:" + string(rig.Must[[]byte](t)(bcrypt.GenerateFromPassword([]byte(adminPassword), bcrypt.MinCost)))
	h.Write(map[string]string{
		"old/proxy/compose.yaml": proxyFile, "old/proxy/.env": "SOCKET=" + h.node.Node.Engine.Socket(),
		"old/proxy/dynamic.yml": "http: {middlewares: {admins: {basicAuth: {users: ['" + user + "']}}}}\n",
		"old/site/compose.yaml": strings.ReplaceAll(pathLoginsFile, "'", "`"),
	})
	check := func(proxy string) {
		const open, closed = http.StatusOK, http.StatusUnauthorized
		rig.Eventually(t, settleTime, "the responses of "+proxy, func(ctx context.Context) (bool, string) {
			for address, want := range map[string]int{
				"site.test/": open, "site.test/intern": open, "site.test/reports": open, "ada:" + adminPassword + "@site.test/internal.php": open,
				"site.test/internal": closed, "site.test/internal/x": closed, "site.test/internal.php": closed, "site.test/report": closed,
				"app.test/api": open, "app.test/api/x": open, "app.test/": closed, "app.test/apis": closed,
			} {
				if got, body := h.get(ctx, "https://"+address); got != want {
					return false, fmt.Sprintf("%s: status %d, want %d: %s", address, got, want, body)
				}
			}
			return true, ""
		})
	}
	h.Run("docker network create proxy && for p in proxy site; do (cd ~/old/$p && docker compose up -d); done")
	check("Traefik")
	h.runImport()
	if running := h.Run("docker ps --format '{{.Image}}'"); strings.Contains(running, "traefik") {
		t.Fatalf("Traefik still runs:\n%s", running)
	}
	check("the ingress")
}
