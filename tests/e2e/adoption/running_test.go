package adoption

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// The service quiet uses many fields that Compose, JACO and the engine write differently.
const blogFile = `x-base: &base {image: "busybox:test", stop_signal: SIGKILL, command: [sleep, "100000"]}
services:
  web:
    <<: *base
    command: [sh, -c, "/busybox mkdir /www; echo hello >/www/index.html; exec /busybox httpd -f -h /www"]
    volumes: [data:/data]
    ports: ["80"]
  quiet:
    <<: *base
    restart: unless-stopped
    hostname: quiet.example
    user: "1000:1000"
    working_dir: /app/
    environment: {EMPTY: "", UNSET: null, PROJECT: "${COMPOSE_PROJECT_NAME}"}
    labels: {team: ""}
    ports: ["127.0.0.1:9001:80", "9002-9003:81-82/udp"]
    volumes: ["./page:/page:ro", /anonymous, {type: tmpfs, target: /memory}]
    tmpfs: ["/scratch:size=1m"]
    configs: [settings]
    secrets: [key]
    healthcheck: {test: [CMD, /busybox, "true"], interval: 1s}
    cap_add: [CAP_CHOWN]
    cap_drop: [net_raw]
    security_opt: ["no-new-privileges:true"]
    ulimits: {nofile: 1024}
    sysctls: {net.core.somaxconn: 512}
    extra_hosts: ["db:192.0.2.1"]
    dns_search: [example.com]
    shm_size: 32m
    stop_grace_period: 3s
    logging: {options: {max-size: 1m}}
    networks: {default: {aliases: [silent]}}
  sidecar: {<<: *base, network_mode: "service:quiet"}
volumes: {data: {}}
configs: {settings: {content: text}}
secrets: {key: {file: key}}
`

// TestImportFollowsRunningContainers imports a host whose containers differ from their files.
func TestImportFollowsRunningContainers(t *testing.T) {
	busybox := rig.Image{Ref: "busybox:test", Binary: rig.Must[string](t)(exec.LookPath("busybox"))}
	busybox.Copies, _ = rig.SharedFiles(t.Context(), busybox.Binary) // none if it is static
	h := newHost(t, stage.ClusterConfig{Nodes: 1, Images: []rig.Image{busybox}})
	const sleeper = "services: {app: {image: 'busybox:test', stop_signal: SIGKILL, command: [sleep, '100000'], volumes: ['${HOME}/db:/data']}}\n"
	const proxy = "http://me:" + adminPassword + "@proxy.invalid:3128"
	h.Write(map[string]string{
		".docker/config.json":   `{"proxies": {"default": {"httpsProxy": "` + proxy + `"}}}`,
		"old/blog/compose.yaml": blogFile, "old/blog/page": "page", "old/blog/key": "key",
		"inside/7/compose.yaml": strings.Replace(sleeper, "busybox:test", "moving:1", 1), "db/rows": "",
	})
	h.Run("docker tag busybox:test moving:1 && cd ~/old/blog && docker compose up -d && cd ~/inside/7 && docker compose -p ledger up -d && mv ~/inside ~/volume")
	h.Run("docker update --cpu-shares 512 blog-web-1 && docker network create edge && docker network connect --alias front edge blog-web-1")
	h.Run("docker commit ledger-app-1 moving:1 && sed -i 's/command:/user: \"1\", &/' ~/volume/7/compose.yaml")
	hostname := h.Run("docker exec blog-web-1 /busybox hostname")

	const command = `jaco bootstrap import --age "$(cat ~/.ssh/id_ed25519.pub)" ~/old ~/volume`
	importAgain := func(remedy string) string {
		out := h.Run("git stash -q --include-untracked; " + command + " || true")
		line := regexp.MustCompile(remedy).FindString(strings.Join(strings.Fields(out), " "))
		if line == "" {
			t.Fatalf("want %q in:\n%s", remedy, out)
		}
		return line
	}
	h.Run(importAgain(`docker tag \w+ moving:1`))
	h.Run("cd ~/volume/7 && COMPOSE_PROJECT_NAME=ledger " + importAgain(`docker compose up -d --force-recreate app`))
	out := h.Run("git stash -q --include-untracked; " + command)
	t.Log(out, h.Run("cat deployments/*/compose.jaco.yaml"))
	h.wantNoSecret("the import", out+h.Run("cat deployments/*/*.*"))
	out = strings.Join(strings.Fields(out), " ")
	for _, want := range []string{"container blog-web-1 has random host ports", "lacks: /www/index.html;"} {
		if !strings.Contains(out, want) {
			t.Errorf("the import does not report %q", want)
		}
	}
	for _, not := range []string{"changes these settings", "container blog-quiet-1 has", "container blog-sidecar-1 has"} {
		if strings.Contains(out, not) {
			t.Errorf("the import reports %q", not)
		}
	}

	h.Run("git commit -qS -m privileges trust.yaml && git add deployments cluster.yaml && git commit -qS -m import && git push -q && sh cutover.sh")
	_, web := h.RunningContainer("blog", "web")
	_, quiet := h.RunningContainer("blog", "quiet")
	_, ledger := h.RunningContainer("ledger", "app")
	for line, want := range map[string]string{
		"docker exec " + quiet + " /busybox wget -qO- http://blog-web-1/": "hello",
		"docker exec " + web + " /busybox hostname":                       hostname,
		"docker exec " + web + " /busybox sh -c 'echo $HTTPS_PROXY'":      proxy,
		"docker inspect -f '{{.HostConfig.CPUShares}}' " + web:            "512",
		"docker exec " + ledger + " /busybox ls /data":                    "rows",
		"docker exec " + web + " /busybox wget -qO- http://front/":        "hello",
	} {
		if got := h.Run(line); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
