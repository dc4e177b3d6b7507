package adoption

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const cacheFile = `x-base: &base {image: "busybox:test", stop_signal: SIGKILL, restart: always}
services:
  cache:
    <<: *base
    command: sh -c 'exec /busybox sleep 100000' --requirepass ${REDIS} '${DB_PASSWORD}'
    environment: [SMTP_PASSWORD]
  app:
    <<: *base
    entrypoint: [/busybox, sh, -c, exec /busybox sleep 100000, "${DB_PASSWORD}"]
    healthcheck: {test: [CMD, /busybox, test, -n, "${DB_PASSWORD}"], interval: 1s}
    labels: {dashboard.key: "${API_TOKEN}"}
`

// The service sick prints a secret in its healthcheck, and the service hidden takes its program from a secret.
const leakingServices = `  sick:
    <<: *base
    command: [sleep, "100000"]
    healthcheck: {test: [CMD, /busybox, cat, "${API_TOKEN}"], interval: 1s, retries: 1}
    deploy: &noRollback {update_config: {failure_action: pause}}
  hidden: {<<: *base, entrypoint: [], command: ["${API_TOKEN}"], deploy: *noRollback}
`

const scheduledJob = `jobs:
  report:
    image: busybox:test
    command: sh -c 'echo "length $${#0}"' ${API_TOKEN}
    triggers: {schedule: ["* * * * *"]}
`

// TestSecretsInCommands imports a stack with secrets in commands, a healthcheck and a label.
func TestSecretsInCommands(t *testing.T) {
	busybox := rig.Image{Ref: "busybox:test", Binary: rig.Must[string](t)(exec.LookPath("busybox"))}
	busybox.Copies, _ = rig.SharedFiles(t.Context(), busybox.Binary) // none if it is static
	h := newHost(t, stage.ClusterConfig{Nodes: 1, Images: []rig.Image{busybox}})
	h.Write(map[string]string{
		"old/shop/compose.yaml": cacheFile, "leaking": leakingServices, "job": scheduledJob,
		"old/shop/.env": "REDIS='s3cret \"two words\"'\nDB_PASSWORD='" + password + "'\nAPI_TOKEN=" + adminPassword + "\n",
	})
	describe := func(id string) string {
		return h.Run(`docker inspect -f '{{json .Path}} {{json .Args}} {{with index .Config "Healthcheck"}}{{json .Test}}{{end}} {{index .Config.Labels "dashboard.key"}}' ` + id)
	}
	running := func(service string) string {
		return h.Run("docker ps -q --no-trunc -f label=sh.jaco.service=" + service)
	}
	await := func(line, want string) {
		rig.Eventually(t, settleTime, want, func(context.Context) (bool, string) {
			out := h.Run(line + " || true")
			h.wantNoSecret(line, out)
			return strings.Contains(strings.Join(strings.Fields(out), " "), want), out
		})
	}
	h.Run("cd ~/old/shop && docker compose up -d")
	underCompose := map[string]string{"cache": describe("shop-cache-1"), "app": describe("shop-app-1")}

	h.wantNoSecret("the import", h.Run(`jaco bootstrap import --age "$(cat ~/.ssh/id_ed25519.pub)" ~/old`))
	h.Run("git commit -qS -m privileges trust.yaml && git add --all && git commit -qS -m import && git push -q && sh cutover.sh")
	for service, want := range underCompose {
		if got := describe(running(service)); got != want || !strings.Contains(got, "s3cr") {
			t.Errorf("service %s has %s, but under Compose it had %s", service, got, want)
		}
	}

	h.Run("docker kill " + running("app"))
	rig.Eventually(t, settleTime, "the restart of app", func(context.Context) (bool, string) { return running("app") != "", "" })
	app := running("app")
	if got := describe(app); got != underCompose["app"] {
		t.Errorf("after a restart, service app has %s", got)
	}

	h.Run(`cat ~/job >>deployments/shop/compose.yaml && sops set deployments/shop/secrets.sops.env '["REDIS"]' '"s3cret2"'`)
	h.Run("git commit -qaS -m change && git push -q && jaco status --wait")
	if got := describe(running("cache")); !strings.Contains(got, `"s3cret2"`) || running("app") != app {
		t.Errorf("only service cache must be replaced; it has %s", got)
	}
	await("jaco status logs shop/report", fmt.Sprint("length ", len(adminPassword)))

	h.Run("cat ~/old/shop/compose.yaml ~/leaking >deployments/shop/compose.yaml")
	h.wantNoSecret("the plan", h.Run("jaco status plan || true"))
	h.Run("git commit -qaS -m leak && git push -q")
	await("jaco status logs shop/sick", "the healthcheck contains an encrypted variable")
	await("jaco status -o json", "the variable would choose the program")
	for _, line := range []string{
		"git log -p", "jaco status shop || true", "jaco status plan --config shop", "jaco audit -o json",
		fmt.Sprintf("find %q -type f | xargs cat || true", h.node.DataDir),
	} {
		h.wantNoSecret(line, h.Run(line))
	}
	h.wantNoSecret("the log", h.node.ReadLog(h.node.T))
}
