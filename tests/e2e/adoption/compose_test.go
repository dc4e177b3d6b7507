package adoption

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const (
	password      = `s3cr$t "pass" #1`
	adminPassword = "open-sesame"
	settleTime    = 3 * time.Minute
)

const proxyFile = `services:
  traefik:
    image: traefik:3
    restart: always
    command:
      - --providers.docker.exposedbydefault=false
      - --providers.docker.network=proxy
      - --providers.file.filename=/dynamic.yml
      - --entrypoints.secure.address=:8443
      - --entrypoints.secure.http.tls=true
      - --global.checknewversion=false
    ports: ["443:8443"]
    volumes: ["${SOCKET}:/var/run/docker.sock:ro", "./dynamic.yml:/dynamic.yml:ro"]
    networks: [proxy]
networks:
  proxy: {external: true}
`

const shopFile = `services:
  db:
    image: postgres:test
    restart: always
    stop_signal: SIGINT
    environment: {POSTGRES_PASSWORD: "${DB_PASSWORD}"}
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 2s, retries: 60}
    volumes: [pgdata:/data]
    networks: [default, proxy]
  web:
    image: jaco-stage/web:${WEB_TAG}
    restart: always
    depends_on: {db: {condition: service_healthy}}
    environment:
      - MESSAGE=postgres://shop:${DB_PASSWORD}@db/shop
    labels:
      traefik.enable: "true"
      traefik.http.routers.shop.rule: Host(` + "`shop.test`" + `)
      traefik.http.routers.admin.rule: Host(` + "`shop.test`) && PathPrefix(`/admin/`" + `)
      traefik.http.routers.admin.middlewares: admins@file
      traefik.http.services.shop.loadbalancer.server.port: "8080"
    networks: [default, proxy]
volumes:
  pgdata:
networks:
  proxy: {external: true}
`

// The service writer is a client of the project shop. It inserts increasing numbers, and appends each that the
// database has acknowledged to a file in a host path.
const notesFile = `services:
  notes:
    image: jaco-stage/web:1
    restart: always
    env_file: notes.env
    volumes: ["./data:/data"]
    labels:
      - traefik.enable=true
      - traefik.http.routers.notes.rule=Host(` + "`notes.test`" + `)
      - traefik.http.routers.notes.middlewares=readers
      - traefik.http.middlewares.readers.basicauth.users=${READERS}
      - traefik.http.services.notes.loadbalancer.server.port=8080
    networks: [proxy]
  writer:
    image: postgres:test
    restart: always
    entrypoint:
      - /bin/sh
      - -c
      - |
        trap exit TERM
        while :; do
          psql -qAt -h db -U postgres -c 'INSERT INTO rows SELECT coalesce(max(n), 0) + 1 FROM rows RETURNING n' -c 'SELECT pg_sleep(0.3) OFFSET 1' >>/data/acknowledged || /bin/sleep 0.3
        done
    volumes: ["./data:/data"]
    networks: [proxy]
networks:
  proxy: {external: true}
`

// TestComposeHost moves three projects into JACO, and back to Docker Compose.
func TestComposeHost(t *testing.T) {
	postgres := rig.Must[rig.Image](t)(stage.Postgres(t.Context(), "postgres:test"))
	for name, file := range rig.Must[map[string]string](t)(rig.SharedFiles(t.Context(), "/bin/sleep")) {
		postgres.Copies[filepath.Clean(name)] = file
	}
	loader := rig.Must[map[string]string](t)(rig.SharedFiles(t.Context(), "/bin/sh")) // Traefik needs the dynamic loader
	traefik := rig.Image{Ref: "traefik:3", Binary: rig.Tool(t, "traefik"), Copies: loader}
	h := newHost(t, stage.ClusterConfig{Nodes: 1, Images: []rig.Image{postgres}})
	rig.Must[string](t)(h.node.Node.Engine.Build(t.Context(), traefik))
	user := "ada:" + string(rig.Must[[]byte](t)(bcrypt.GenerateFromPassword([]byte(adminPassword), bcrypt.MinCost)))
	h.Write(map[string]string{
		"old/proxy/compose.yaml": proxyFile, "old/proxy/.env": "SOCKET=" + h.node.Node.Engine.Socket(),
		"old/proxy/dynamic.yml": "http:\n  middlewares:\n    admins:\n      basicAuth:\n        users: ['" + user + "']\n",
		"old/shop/compose.yaml": shopFile, "old/shop/.env": "WEB_TAG=1\nDB_PASSWORD='" + password + "'\n",
		"old/notes/compose.yaml": notesFile, "old/notes/.env": "TZ=UTC\nREADERS='" + user + "'\n",
		"old/notes/notes.env": "MESSAGE_FILE=/data/note\nAPI_TOKEN=" + adminPassword + "\n", "old/notes/data/note": "a note",
	})
	h.Run("docker network create proxy && for p in proxy shop notes; do (cd ~/old/$p && docker compose up -d); done")
	h.awaitService("under Compose")

	steps := importCommands(t)
	stop := h.watchSite()
	for _, line := range steps {
		if strings.Contains(line, "cutover") {
			h.wantWaiting()
			h.wantNoSecret("cutover.sh", h.Run("cat cutover.sh"))
		}
		out := h.Run(line)
		t.Logf("$ %s\n%s", line, out)
		h.wantNoSecret(line, out)
	}
	h.awaitService("under JACO")
	t.Logf("the move took the site down for %s", stop())
	h.Run("cmp ~/old/shop/compose.yaml deployments/shop/compose.yaml && cmp ~/old/notes/compose.yaml deployments/notes/compose.yaml")
	for _, line := range []string{
		"git log -p", "jaco status -o json", "jaco status plan --config shop", "jaco audit -o json",
		fmt.Sprintf("find %q -type f | xargs cat", h.node.DataDir),
	} {
		h.wantNoSecret(line, h.Run(line))
	}
	h.wantNoSecret("the log", h.node.ReadLog(h.node.T))
	if labels := h.Run("docker ps --format '{{.Labels}}'"); strings.Contains(labels, "traefik.http") {
		t.Errorf("a container still has Traefik's labels: %s", labels)
	}

	h.changeOneSecret()

	stop = h.watchSite()
	h.leave()
	h.awaitService("after leaving")
	t.Logf("leaving took the site down for %s", stop())
}

// wantWaiting checks that the pushed deployments wait for the cutover, while the old containers serve.
func (h *host) wantWaiting() {
	rig.Eventually(h.t, settleTime, "the replicas to wait for the cutover", func(context.Context) (bool, string) {
		out := h.node.Jaco("status", "-o", "wide")
		return strings.Contains(out, "waiting for the cutover"), out
	})
	if started := h.Containers(); len(started) > 0 {
		h.t.Errorf("JACO has created %d containers beside the old ones", len(started))
	}
	h.awaitService("before the cutover")
}

func (h *host) wantNoSecret(source, text string) {
	h.t.Helper()
	for _, secret := range []string{"s3cr", adminPassword, "$2a$"} {
		if strings.Contains(text, secret) {
			h.t.Errorf("%s has the secret %s", source, secret)
		}
	}
}

// awaitService waits until the routes serve the secrets and the data, and the writer has made progress. It
// then checks that the database has every acknowledged row.
func (h *host) awaitService(when string) {
	h.t.Helper()
	acknowledged := func() []string {
		data, _ := os.ReadFile(filepath.Join(h.Home, "old/notes/data/acknowledged")) // missing before the first write
		return strings.Fields(string(data))
	}
	before := len(acknowledged())
	rig.Eventually(h.t, settleTime, "the services to work "+when, func(ctx context.Context) (bool, string) {
		for _, want := range []struct {
			url    string
			status int
			body   string
		}{
			{"https://shop.test/", http.StatusOK, "postgres://shop:" + password + "@db/shop\n"},
			{"https://shop.test/admin/users", http.StatusUnauthorized, ""}, {"https://ada:" + adminPassword + "@shop.test/admin/users", http.StatusOK, "postgres:"},
			{"https://notes.test/", http.StatusUnauthorized, ""}, {"https://ada:" + adminPassword + "@notes.test/", http.StatusOK, "a note"},
		} {
			if status, body := h.get(ctx, want.url); status != want.status || !strings.HasPrefix(body, want.body) {
				return false, fmt.Sprintf("%s: %d %s\n%s", want.url, status, body, h.Run("docker ps -a; docker logs --tail 3 proxy-traefik-1; jaco status || true"))
			}
		}
		return len(acknowledged()) > before+1, "the writer has no answer from the database"
	})
	rows, last := acknowledged(), 0
	for _, row := range rows { // a lost row would be inserted again
		n := rig.Must[int](h.t)(strconv.Atoi(row))
		if n <= last {
			h.t.Fatalf("%s: row %d follows row %d, so the database has lost writes", when, n, last)
		}
		last = n
	}
	h.t.Logf("%s: %d acknowledged rows, none lost", when, len(rows))
}

// watchSite requests a page until the returned function is called, which returns the longest time without an answer.
func (h *host) watchSite() (stop func() time.Duration) {
	ctx, cancel := context.WithCancel(h.t.Context())
	var longest time.Duration
	var running sync.WaitGroup
	running.Go(func() {
		ticker, last := time.NewTicker(100*time.Millisecond), time.Now()
		defer ticker.Stop()
		for ; ctx.Err() == nil; <-ticker.C {
			attempt, done := context.WithTimeout(ctx, time.Second)
			status, _ := h.get(attempt, "https://shop.test/")
			done()
			if longest = max(longest, time.Since(last)); status == http.StatusOK {
				last = time.Now()
			}
		}
	})
	return func() time.Duration {
		cancel()
		running.Wait()
		return longest.Round(100 * time.Millisecond)
	}
}

// changeOneSecret checks that sops can change an encrypted variable, and that only its users restart.
func (h *host) changeOneSecret() {
	set := func(value string) (db, web string) {
		h.Run(`sops set deployments/shop/secrets.sops.env '["MAIL_PASSWORD"]' '"` + value + `"' && git commit -qaS -m mail && git push -q && jaco status --wait`)
		_, db = h.RunningContainer("shop", "db")
		_, web = h.RunningContainer("shop", "web")
		return db, web
	}
	h.Run(`sed -i 's/^      - MESSAGE=.*/&\n      - MAIL=${MAIL_PASSWORD}/' deployments/shop/compose.yaml`)
	db, web := set("first")
	newDB, newWeb := set("second")
	if env := h.Run("docker inspect -f '{{.Config.Env}}' " + newWeb); db != newDB || web == newWeb || !strings.Contains(env, "MAIL=second") {
		h.t.Errorf("a new mail password must replace only web: db %s → %s, web %s → %s with %s", db, newDB, web, newWeb, env)
	}
}

// leave follows the guide. The rig has no systemd, so it stops the daemons itself.
func (h *host) leave() {
	ctx := h.t.Context()
	h.Write(map[string]string{"bin/systemctl": "#!/bin/sh\nexit 3\n"})
	for _, line := range stage.GuideCommands(h.t, "operate/leave.md") {
		switch {
		case strings.HasPrefix(line, "scp "): // there is only one machine, so it unpacks its own archives
		case strings.HasPrefix(line, "jaco "):
			h.wantNoSecret(line, h.Run(line))
		case line == "systemctl disable --now jacod":
			h.Check(h.node.Stop(ctx))
		case line == "systemctl disable --now jacod-edge":
			h.Check(h.node.StopEdge(ctx))
		case line == "jacod edge cleanup":
			rig.Must[string](h.t)(h.node.CleanUpEdge(ctx))
		case strings.Contains(line, "/shop"):
			h.Run(line)
			h.Run(strings.ReplaceAll(line, "/shop", "/notes"))
		default:
			h.Run(strings.ReplaceAll(line, "node-1", h.node.Name()))
		}
	}
	h.Run("cd ~/old/proxy && docker compose -f *.before-jaco up -d")
}
