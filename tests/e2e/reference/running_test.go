package reference

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

//rig:program udpecho ./tests/e2e/reference/udpecho

// serviceScript serves the service's name over HTTP, and logs its start and its end. The higher a service is in the chain
// of dependencies, the longer it takes to stop, so a simultaneous stop has the opposite order.
const serviceScript = `stop() { /busybox sleep $STOP; echo "stop $WHO" >>/log/order; exit; }
trap stop TERM
/busybox sleep ${START:-0}
echo "start $WHO" >>/log/order
/busybox mkdir /www && echo "$WHO" >/www/index.html && /busybox httpd -h /www
while :; do /busybox sleep 0.2; done
`

const runningShop = `x-base: &base
  image: busybox:test
  command: [sh, /service.sh]
  volumes: ["./service.sh:/service.sh:ro", "${LOG}:/log"]
  healthcheck: {test: [CMD, /busybox, test, -e, /www/index.html], interval: 1s, retries: 60}
services:
  db:
    <<: *base
    container_name: postgres
    environment: {WHO: db, START: 1, STOP: 0}
    networks: {back: {aliases: [database]}}
  api:
    <<: *base
    environment: {WHO: api, START: 0.5, STOP: 1}
    depends_on: {db: {condition: service_healthy}}
    networks: [default, back]
  web:
    <<: *base
    env_file: .env
    environment: {WHO: web, STOP: 2, MODE: development, URL: "http://${HOST}/$$x"}
    working_dir: /tmp
    depends_on: {api: {condition: service_healthy}}
    networks: [default, shared]
networks:
  back:
  shared: {external: true, driver: bridge}
`

const runningInfra = `services:
  cache:
    image: busybox:test
    command: [sh, -c, "/busybox mkdir /www; echo cache >/www/index.html; exec /busybox httpd -f -h /www"]
    stop_signal: SIGKILL
    networks: [shared]
networks:
  shared: {external: true}
`

// behaviour is what the containers of the project shop observe.
type behaviour struct {
	Order     []string          // of starts and stops
	Answers   map[string]string // the service that answers, by "CLIENT → NAME"
	Processes map[string]string // the variables and directory of a process, by service
}

// TestRunsAsCompose runs two projects with Docker Compose and then with JACO, and compares their behaviour.
func TestRunsAsCompose(t *testing.T) {
	compose := composeProgram(t)
	busybox := rig.Image{Ref: "busybox:test", Binary: rig.Must[string](t)(exec.LookPath("busybox"))}
	busybox.Copies, _ = rig.SharedFiles(t.Context(), busybox.Binary) // none if it is static
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Images: []rig.Image{busybox}})
	node, dir, log := c.Rig.Node(), t.TempDir(), filepath.Join(c.Rig.Dir, "log")
	files := map[string]string{
		"deployments/shop/compose.yaml": runningShop, "deployments/shop/prod.yaml": "services: {web: {environment: {MODE: production}}}",
		"deployments/shop/service.sh": serviceScript, "deployments/infra/compose.yaml": runningInfra,
		"deployments/shop/.env": "COMPOSE_FILE=compose.yaml:prod.yaml\nHOST='api' # the service\nLOG=" + log + "\n",
	}
	writeFiles(t, dir, files)
	run := func(project string, args ...string) {
		cmd := exec.CommandContext(t.Context(), compose, args...)
		cmd.Dir, cmd.Env = filepath.Join(dir, "deployments", project), []string{"DOCKER_HOST=" + node.Engine.Host(), "HOME=" + dir}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("docker compose %v: %v\n%s", args, err, out)
		}
	}
	c.Check(node.Engine.Do(t.Context(), "POST", "/networks/create", map[string]string{"Name": "shared"}, nil))
	run("infra", "up", "-d")
	run("shop", "up", "-d", "--wait")
	theirs := observe(t, node, "com.docker.compose.service", log, func() { run("shop", "down") })
	run("infra", "down")
	c.Check(node.Engine.Do(t.Context(), "DELETE", "/networks/shared", nil, nil))

	c.Commit(map[string]string{"trust.yaml": strings.Replace(stage.TrustFile, "version: 1", "version: 2", 1) +
		fmt.Sprintf("allow: [{deployment: '*', privileges: ['network:shared', 'bind:%s']}]\n", log)})
	files["cluster.yaml"] = "networks: {shared: {}}\n"
	c.Deploy(files)
	ours := observe(t, node, "sh.jaco.service", log, func() {
		c.Check(c.Repo.Remove("deployments/shop"))
		c.Deploy(nil)
		c.Settle(time.Minute)
	})
	if diff := gocmp.Diff(theirs, ours); diff != "" || theirs.Answers["web → cache"] != "cache" || len(theirs.Order) != 6 {
		t.Errorf("(-compose +ours):\n%s\nCompose: %+v", diff, theirs)
	}
}

// observe examines the running services of shop, removes them with down, and reads their log.
func observe(t *testing.T, node *rig.Node, serviceLabel, log string, down func()) behaviour {
	b := behaviour{Answers: map[string]string{}, Processes: map[string]string{}}
	for _, service := range []string{"db", "api", "web"} {
		id := rig.Must[[]rig.Container](t)(node.Engine.Containers(t.Context(), serviceLabel+"="+service))[0].ID
		for _, name := range []string{"db", "database", "postgres", "api", "web", "cache", "CACHE"} {
			answer, _ := node.Engine.Exec(t.Context(), id, "/busybox", "timeout", "3", "/busybox", "wget", "-qO-", "http://"+name) // "" if it fails
			b.Answers[service+" → "+name] = strings.TrimSpace(answer)
		}
		lines := strings.Split(rig.Must[string](t)(node.Engine.Exec(t.Context(), id, "/busybox", "sh", "-c", "HOSTNAME= /busybox env; /busybox id")), "\n")
		b.Processes[service] = strings.Join(slices.Sorted(slices.Values(lines)), "\n")
	}
	down()
	b.Order = strings.Split(strings.TrimSpace(string(rig.Must[[]byte](t)(os.ReadFile(log+"/order")))), "\n")
	if err := os.Remove(log + "/order"); err != nil {
		t.Fatal(err)
	}
	return b
}

// TestUDPClientSurvivesUpdate sends from one socket while the service behind a published port is replaced.
func TestUDPClientSurvivesUpdate(t *testing.T) {
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Images: []rig.Image{{Ref: "udp:1", Binary: rig.Must[string](t)(rig.Bin("udpecho"))}}})
	conn := rig.Must[net.Conn](t)(c.Rig.LAN.NetNS.DialContext(t.Context(), "udp", c.Rig.Node().Address.String()+":9100"))
	var answer atomic.Pointer[string]
	ctx, cancel := context.WithCancel(t.Context())
	var client sync.WaitGroup
	defer client.Wait()
	defer cancel()
	client.Go(func() {
		defer conn.Close()
		for ticker, data := time.NewTicker(10*time.Millisecond), make([]byte, 16); ctx.Err() == nil; <-ticker.C {
			_, _ = conn.Write([]byte("?")) // refused while no container runs
			_ = conn.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
			if n, err := conn.Read(data); err == nil {
				answer.Store(new(string(data[:n])))
			}
		}
	})
	for _, release := range []string{"1", "2"} {
		c.Deploy(map[string]string{stage.Path("syslog"): "services: {logs: {image: 'udp:1', ports: ['9100:9000/udp'], environment: {RELEASE: " + release + "}}}"})
		rig.Eventually(t, time.Minute, "an answer of release "+release, func(context.Context) (bool, string) {
			last := answer.Load()
			return last != nil && *last == release, "the client has no such answer"
		})
	}
}
