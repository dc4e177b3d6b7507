package adoption

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// The service vpn stands for a VPN client. It publishes the port of the service app, which joins its network namespace.
const (
	vpnFile = `services:
  vpn:
    image: jaco-stage/web:1
    restart: always
    container_name: vpn
    environment: {PORT: "9090", MESSAGE: "${WORD}"}
    ports: ["8081:8080", "8082:9090", "53:9090"]
    volumes: [data:/data]
volumes: {data: {}}
`
	joinedFile = `services:
  app:
    extends: {file: ../common.yaml, service: base}
    network_mode: container:vpn
    environment: {MESSAGE: "${WORD}"}
    volumes: [data:/data]
  store:
    extends: {file: ../common.yaml, service: base}
volumes: {data: {}}
`
)

// TestVPNHost imports a VPN container together with the stack that uses its network. A container from docker run keeps
// both on Compose until it is removed.
func TestVPNHost(t *testing.T) {
	h := newHost(t, stage.ClusterConfig{Nodes: 1})
	h.Write(map[string]string{
		"old/common.yaml":      "services: {base: {image: 'jaco-stage/web:1', restart: always}}\n",
		"old/vpn/compose.yaml": vpnFile, "old/vpn/.env": "WORD=yes\n",
		"old/app/compose.yaml": joinedFile, "old/app/.env": "WORD=off\n",
	})
	h.Run("for p in vpn app; do (cd ~/old/$p && docker compose up -d); done")
	wantAnswers := func(when string) {
		for port, word := range map[string]string{"8081": "off", "8082": "yes", "53": "yes"} {
			rig.Eventually(t, settleTime, "port "+port+" to answer "+when, func(ctx context.Context) (bool, string) {
				code, body := h.get(ctx, "http://node:"+port+"/")
				return code == http.StatusOK && strings.Contains(body, word), body
			})
		}
	}
	wantAnswers("under Compose")

	steps := importCommands(t)
	steps[0] = "nsenter --net=/run/netns/" + string(h.node.Node.NetNS) + " -- " + steps[0] // it reads the node's addresses
	h.Run("docker run -d --name manual --network container:vpn -e PORT=9091 jaco-stage/web:1")
	if out := h.Run(steps[0] + " 2>&1; test ! -e deployments/vpn"); !strings.Contains(out, "container manual is not imported") {
		t.Errorf("the import does not name the container that needs the VPN:\n%s", out)
	}
	h.Run("docker rm -f manual")

	for _, line := range steps {
		t.Logf("$ %s\n%s", line, h.Run(line))
	}
	wantAnswers("under JACO")
	t.Log(h.Run("cd deployments/vpn && tail -n +1 *.yaml && cmp ~/old/app/compose.yaml app/compose.yaml && cmp ~/old/common.yaml common.yaml"))
	if config := h.Run("cd deployments/vpn && docker compose -f compose.yaml -f compose.jaco.yaml config"); !strings.Contains(config, "service:vpn") {
		t.Errorf("Docker Compose cannot run the deployment in the VPN:\n%s", config)
	}
	for _, volume := range []string{"vpn_data", "app_data"} {
		if users := strings.Fields(h.Run("docker ps -q --filter label=sh.jaco.cluster --filter volume=" + volume)); len(users) != 1 {
			t.Errorf("volume %s is mounted by %v, want one container", volume, users)
		}
	}
	if old := h.Run("docker ps -aq --filter label=com.docker.compose.oneoff"); strings.TrimSpace(old) != "" {
		t.Errorf("containers of Compose remain: %s", old)
	}
}
