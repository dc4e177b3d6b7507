package folders

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

//rig:program database ./tests/e2e/data/database

func TestMain(m *testing.M) { rig.Main(m, "folders") }

const settleTime = 90 * time.Second

// nginxConf serves /version from the configuration itself, which shows which configuration is
// loaded.
const nginxConf = `daemon off;
user root root;
error_log stderr;
pid /tmp/nginx.pid;
events {}
http {
  access_log off;
  client_body_temp_path /tmp/body;
  proxy_temp_path /tmp/proxy;
  fastcgi_temp_path /tmp/fastcgi;
  uwsgi_temp_path /tmp/uwsgi;
  scgi_temp_path /tmp/scgi;
  server {
    listen 80;
    root /usr/share/nginx/html;
    location = /version { return 200 "VERSION"; }
  }
}
`

// site returns a typical compose stack. It has a web server with its configuration and pages, a
// database with an init script and a relative data directory, and an application that depends on a
// one-off task. A second web server shares the application's network namespace.
func site(version string) map[string]string {
	app := stage.Compose(
		stage.Service{Name: "app", Tag: "1", Replicas: 1, Extra: "    configs: [motd]\n    depends_on: {prepare: {condition: service_completed_successfully}}\n"},
		stage.Service{Name: "prepare", Tag: "1", Replicas: 1, Extra: "    environment: {EXIT_AFTER: 1, EXIT_CODE: 0}\n"},
		stage.Service{Name: "debug", Tag: "1", Replicas: 1, Extra: "    profiles: [dev]\n"},
	)
	return map[string]string{
		stage.Path("site"): app + `  web:
    image: nginx:1
    pull_policy: never
    entrypoint: [/usr/sbin/nginx, -e, stderr]
    volumes:
      - ./nginx.conf:/etc/nginx/nginx.conf:ro
      - ./pages/:/usr/share/nginx/html
    x-jaco-leave-data: [/usr/share/nginx/html]
    tmpfs: /tmp
    healthcheck: {test: [CMD, /web, -probe, "http://127.0.0.1/version"], interval: 5s}
    deploy: {replicas: 3, update_config: {monitor: 1s}}
  side: # healthy when it reaches the application on its own loopback
    image: nginx:1
    pull_policy: never
    entrypoint: [/usr/sbin/nginx, -e, stderr]
    network_mode: service:app
    volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]
    tmpfs: /tmp
    healthcheck: {test: [CMD, /web, -probe, "http://127.0.0.1:8080/healthz"], interval: 5s}
    deploy: {update_config: {monitor: 1s}}
  db:
    image: postgres:1
    pull_policy: never
    volumes:
      - ./init.sql:/docker-entrypoint-initdb.d/init.sql:ro
      - ./data/db:/data
    deploy: {update_config: {monitor: 1s}}
configs:
  motd: {content: "welcome to ${PLACE}"}
`,
		"deployments/site/.env":             "PLACE=shop\n",
		"deployments/site/nginx.conf":       strings.Replace(nginxConf, "VERSION", version, 1),
		"deployments/site/pages/index.html": "<p>welcome\n",
		"deployments/site/pages/a/b.html":   "<b>deep\n",
		"deployments/site/init.sql":         "CREATE TABLE orders (item text);\nINSERT INTO orders VALUES ('first');\n",
	}
}

// nginx returns an image with the host's nginx and the program that the healthchecks run.
func nginx(t *testing.T) rig.Image {
	files := rig.Must[map[string]string](t)(rig.SharedFiles(t.Context(), "/usr/sbin/nginx"))
	return rig.Image{
		Ref: "nginx:1", Binary: rig.Must[string](t)(rig.Bin("web")), Copies: files,
		Files: map[string]string{"/etc/passwd": "root:x:0:0::/:\n", "/etc/group": "root:x:0:\n", "/etc/nginx/mime.types": "types {}\n"},
	}
}

// replica is a running container.
type replica struct {
	root    string // host path of the container's root file system
	address string
	node    *rig.Node
}

// replicas returns the running containers of a service by ID, and checks that their number equals
// want.
func replicas(t *testing.T, c *stage.Cluster, service string, want int) map[string]replica {
	t.Helper()
	found := map[string]replica{}
	for _, placed := range c.Containers() {
		if placed.Labels["sh.jaco.service"] != service || placed.State != "running" {
			continue
		}
		for _, node := range c.Rig.Nodes {
			if node.Name != placed.Node {
				continue
			}
			details := rig.Must[rig.Details](t)(node.Engine.Inspect(t.Context(), placed.ID))
			r := replica{root: fmt.Sprintf("/proc/%d/root", details.State.Pid), node: node}
			for _, network := range details.NetworkSettings.Networks {
				r.address = network.IPAddress
			}
			found[placed.ID] = r
		}
	}
	if len(found) != want {
		t.Errorf("%s has %d containers, want %d", service, len(found), want)
	}
	return found
}

// get requests path from the replica, connecting from the replica's own node, and returns the body.
func (r *replica) get(t *testing.T, path string) string {
	t.Helper()
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: r.node.NetNS.DialContext}}
	request := rig.Must[*http.Request](t)(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+r.address+path, nil))
	var body []byte
	rig.Eventually(t, settleTime, "the web server to answer", func(context.Context) (bool, string) {
		response, err := client.Do(request)
		if err != nil {
			return false, err.Error()
		}
		defer response.Body.Close()
		body, err = io.ReadAll(response.Body)
		return err == nil, fmt.Sprint(err)
	})
	return string(body)
}

// orders inserts item into the orders table, unless item is "", and returns all items.
func (r *replica) orders(t *testing.T, item string) string {
	t.Helper()
	config := rig.Must[*pgx.ConnConfig](t)(pgx.ParseConfig("host=127.0.0.1 user=postgres database=postgres sslmode=disable"))
	config.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) {
		return r.node.NetNS.DialContext(ctx, "tcp", net.JoinHostPort(r.address, "5432"))
	}
	var conn *pgx.Conn
	rig.Eventually(t, settleTime, "the database to answer", func(ctx context.Context) (bool, string) {
		var err error
		conn, err = pgx.ConnectConfig(ctx, config)
		return err == nil, fmt.Sprint(err)
	})
	defer conn.Close(context.WithoutCancel(t.Context()))
	if item != "" {
		if _, err := conn.Exec(t.Context(), "INSERT INTO orders VALUES ($1)", item); err != nil {
			t.Fatal(err)
		}
	}
	var all string
	if err := conn.QueryRow(t.Context(), "SELECT string_agg(item, ' ') FROM orders").Scan(&all); err != nil {
		t.Fatal(err)
	}
	return all
}

// TestFolders deploys the stack with one push, changes nginx.conf, and then power-cycles each node
// in turn.
func TestFolders(t *testing.T) {
	c := stage.NewCluster(t, stage.ClusterConfig{Images: []rig.Image{nginx(t), rig.Must[rig.Image](t)(stage.Postgres(t.Context(), "postgres:1"))}})
	c.Deploy(site("first"))
	c.Settle(settleTime)
	web, database := replicas(t, c, "web", 3), replicas(t, c, "db", 1)
	for _, r := range web {
		if version, page, deep := r.get(t, "/version"), r.get(t, "/"), r.get(t, "/a/b.html"); version != "first" || page != "<p>welcome\n" || deep != "<b>deep\n" {
			t.Errorf("web server returned %q, %q and %q; want the first version of each file", version, page, deep)
		}
	}
	for _, r := range replicas(t, c, "app", 1) {
		if data, err := os.ReadFile(filepath.Join(r.root, "motd")); err != nil || string(data) != "welcome to shop" {
			t.Errorf("motd = %q, %v; want \"welcome to shop\"", data, err)
		}
	}
	replicas(t, c, "debug", 0) // its profile is not active
	for _, r := range database {
		if got := r.orders(t, "second"); got != "first second" {
			t.Errorf("orders = %q, want \"first second\"", got)
		}
	}
	for _, r := range web {
		if err := os.WriteFile(filepath.Join(r.root, "etc/nginx/nginx.conf"), []byte("changed"), 0o600); err == nil {
			t.Error("write to a read-only mount succeeded")
		}
		c.Check(os.WriteFile(filepath.Join(r.root, "usr/share/nginx/html/index.html"), []byte("own"), 0o644))
		break
	}

	c.Deploy(site("next"))
	c.Settle(settleTime)
	for id, r := range replicas(t, c, "web", 3) {
		if version, page := r.get(t, "/version"), r.get(t, "/"); version != "next" || page != "<p>welcome\n" || web[id].root != "" {
			t.Errorf("after a change of nginx.conf the web server returned %q and %q; want a new container that serves \"next\" and the same page", version, page)
		}
	}
	for id := range replicas(t, c, "db", 1) {
		if database[id].root == "" {
			t.Error("the database was replaced although its files did not change")
		}
	}

	for _, m := range c.Members() {
		c.Check(m.Node.PowerOff(t.Context()))
		c.Check(m.Node.PowerOn(t.Context()))
		c.Check(m.Start(t.Context()))
		c.Settle(settleTime)
		for _, r := range replicas(t, c, "web", 3) {
			if version := r.get(t, "/version"); version != "next" {
				t.Errorf("version after %s lost power = %q, want \"next\"", m.Name(), version)
			}
		}
		replicas(t, c, "side", 1)
		for _, r := range replicas(t, c, "db", 1) {
			if got := r.orders(t, ""); got != "first second" {
				t.Errorf("orders after %s lost power = %q, want \"first second\"", m.Name(), got)
			}
		}
	}
	nothingLeft(t, c)
}

// nothingLeft checks that nodes keep no mounted files for replicas that no longer exist.
func nothingLeft(t *testing.T, c *stage.Cluster) {
	for _, m := range c.Members() {
		kept := rig.Must[[]string](t)(filepath.Glob(filepath.Join(m.DataDir, "files", "*")))
		running := 0
		for _, placed := range c.Containers() {
			if service := placed.Labels["sh.jaco.service"]; placed.Node == m.Name() && placed.State == "running" && service != "prepare" {
				running++
			}
		}
		if len(kept) != running {
			t.Errorf("%s keeps files for %d replicas, want %d: %v", m.Name(), len(kept), running, kept)
		}
	}
}
