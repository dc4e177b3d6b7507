package adoption

import (
	"context"
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const apiFile = `services:
  api:
    image: jaco-stage/web:1
    restart: on-failure:3
    environment: {MESSAGE: hello}
    ports: ["8081:8080"]
    networks: {inner: {aliases: [backend], ipv4_address: 172.29.7.7}}
networks:
  inner: {ipam: {config: [{subnet: 172.29.7.0/24}]}}
`

// TestBrokenCutover applies each remedy that cutover.sh prints after a published port has stopped working.
func TestBrokenCutover(t *testing.T) {
	h := newHost(t, stage.ClusterConfig{Nodes: 1})
	h.Write(map[string]string{"old/api/compose.yaml": apiFile})
	h.Run("cd ~/old/api && docker compose up -d")
	const describe = "docker inspect api-api-1 --format '{{.Id}} {{.State.Running}} {{.HostConfig.RestartPolicy}} " +
		"{{range $name, $n := .NetworkSettings.Networks}}{{$name}} {{$n.IPAddress}} {{json $n.Aliases}}{{end}}' | tr '[],' '   ' | xargs -n 1 | sort -u"
	before := h.Run(describe)
	rig.Eventually(t, settleTime, "the port to respond", func(ctx context.Context) (bool, string) {
		_, body := h.get(ctx, "http://node:8081/")
		return strings.HasPrefix(body, "hello"), body
	})
	for _, line := range importCommands(t) {
		if line == "git add --all" {
			h.Run("sed -i s/8081:8080/8081:8089/ deployments/api/compose.yaml")
		}
		if !strings.Contains(line, "trust.yaml") && line != "sh cutover.sh" { // the stack needs no privilege
			h.Run(line)
		}
	}
	failAndFind := func(purpose string) (remedy string) {
		out, code := h.Try("sh cutover.sh")
		found := regexp.MustCompile(purpose + `.*: +(.*)`).FindStringSubmatch(out)
		if code == 0 || !strings.Contains(out, "tcp://:8081: 200 OK before, no answer now") || found == nil {
			t.Fatalf("the cutover exited with %d, and must print the difference and a remedy:\n%s", code, out)
		}
		if state := h.Run("docker inspect api-api-1 --format '{{.State.Status}} {{.HostConfig.RestartPolicy.Name}}'"); state != "exited no" {
			t.Errorf("the old container is %q, so a restart of Docker could start a second writer", state)
		}
		if out, code := h.Try("cd ~/old/api && docker compose up -d"); code == 0 || !strings.Contains(out, "JACO runs this") {
			t.Errorf("docker compose up exited with %d in the old folder:\n%s", code, out)
		}
		return found[1]
	}

	h.Run("docker run -d --name late --network api_inner jaco-stage/web:1")
	if out, code := h.Try("sh cutover.sh"); code == 0 || !strings.Contains(out, "late has joined network api_inner since the import, so nothing was stopped") {
		t.Fatalf("the cutover exited with %d beside another user of its network:\n%s", code, out)
	}
	h.Run("docker rm --force late")

	h.Run(failAndFind("To return"))
	if after := h.Run(describe); after != before {
		t.Errorf("the old container was\n%s\nand is now\n%s", before, after)
	}
	if folder := h.Run("cd ~/old/api && ls && cat compose.yaml"); folder != "compose.yaml\n"+strings.TrimSpace(apiFile) {
		t.Errorf("after the undo, the old folder has:\n%s", folder)
	}
	if left := h.Containers(); len(left) > 0 {
		t.Errorf("%d replicas run beside the old container", len(left))
	}

	h.Run(failAndFind("To accept"))
	if left := h.Run("docker ps -aq --filter name=api-api-1; docker volume ls -q; git status --short --ignored"); left != "" {
		t.Errorf("the cutover has left %s", left)
	}
	h.Run("jaco status --wait")
}
