package adoption

import (
	"context"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const stackFile = `version: "3.8"
services:
  db:
    image: postgres:test
    stop_signal: SIGINT
    environment: {POSTGRES_PASSWORD: "s3cr$$t", NAME: "{{.Service.Name}}"}
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 2s, retries: 60}
    volumes: ["pgdata:/data"]
    secrets: [{source: token, mode: 0400}]
    configs: [{source: motd, target: /etc/motd}]
    networks: [outside]
    deploy: {endpoint_mode: dnsrr, resources: {limits: {memory: 300M}}}
volumes:
  pgdata:
networks:
  outside: {external: true, name: host}
secrets:
  token: {file: token}
configs:
  motd: {file: motd}
`

// TestSwarmStack imports a running stack without its file.
func TestSwarmStack(t *testing.T) {
	stage.Full(t)
	h := newHost(t, stage.ClusterConfig{
		Nodes: 1, Images: []rig.Image{rig.Must[rig.Image](t)(stage.Postgres(t.Context(), "postgres:test"))},
		Engine: func(_ int, config *rig.EngineConfig) { config.NoLiveRestore = true },
	})
	h.Write(map[string]string{"old/stack.yaml": stackFile, "old/token": "s3cr3t 'token'\n", "old/motd": "costs $5\nbye"})
	h.Run("docker swarm init --advertise-addr " + h.node.Node.Address.String() + " && cd ~/old && docker stack deploy --resolve-image never -c stack.yaml crm && rm *")
	rig.Eventually(t, settleTime, "the task to be healthy", func(context.Context) (bool, string) {
		return h.Run("docker ps -q --filter health=healthy") != "", h.Run("docker service ps --no-trunc crm_db")
	})
	const show = `docker exec $(docker ps -q) /bin/sh -c 'for f in /run/secrets/token /etc/motd; do while IFS= read -r l || [ -n "$l" ]; do echo "$l"; done <$f; done; ` +
		`echo "$POSTGRES_PASSWORD $NAME"; psql -At -h 127.0.0.1 -U postgres -c "SELECT id FROM identity"'`
	before := h.Run(show)
	h.wantNoSecret("the output", h.runImport())
	h.wantNoSecret("the repository", h.Run("git log -p"))
	if after := h.Run(show); after != before || len(h.Containers()) != 1 || !strings.Contains(after, "s3cr$t crm_db") {
		t.Errorf("under Swarm the container had:\n%s\nunder JACO it has:\n%s", before, after)
	}
}
