package adoption

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const databaseFile = `services:
  db:
    image: postgres:test
    stop_signal: SIGINT
    environment: {POSTGRES_PASSWORD: "${DB_PASSWORD}"}
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 2s, retries: 60}
    volumes: [pgdata:/data]
volumes:
  pgdata:
`

const importCommand = "jaco bootstrap import"

// runImport runs an import, and then the printed commands.
func (h *host) runImport() string {
	out := h.pushImport()
	h.Run("sh cutover.sh")
	return out
}

// pushImport is runImport without the cutover. It returns the import's output.
func (h *host) pushImport() string {
	out := h.Run(importCommand)
	h.t.Log(out)
	_, rest, _ := strings.Cut(out, "run these commands there:\n")
	printed, _, _ := strings.Cut(rest, "  sh cutover.sh")
	for line := range strings.Lines(printed) {
		h.Run(strings.TrimSpace(line))
	}
	return out
}

// TestCutoverKeepsTheOldContainers covers the cases in which the cutover must not remove anything.
func TestCutoverKeepsTheOldContainers(t *testing.T) {
	stage.Full(t)
	h := newHost(t, stage.ClusterConfig{Nodes: 1, Images: []rig.Image{rig.Must[rig.Image](t)(stage.Postgres(t.Context(), "postgres:test"))}})
	file := strings.NewReplacer("pgdata:/data]", "/data, ./state:/state]", "volumes:\n  pgdata:\n", "").Replace(databaseFile)
	h.Write(map[string]string{"old/db/compose.yaml": file, "old/db/.env": "DB_PASSWORD=s3cr3t\n", "old/db/state": ""})
	h.Run("cd ~/old/db && git init -q && git add state && git -c user.name=a -c user.email=a@example.com commit -qm state && docker compose up -d --wait")

	h.Run(importCommand + " --offline")
	h.Run("git commit -qS -m grants trust.yaml && git add deployments && git commit -qS -m import && git push -q")
	rig.Eventually(t, settleTime, "the check to name the secret", func(context.Context) (bool, string) {
		out := h.Run("! jaco bootstrap import --check db")
		return strings.Contains(out, "not encrypted to the recipient"), out
	})

	h.Run("rm -r deployments/db")
	h.pushImport()
	for _, step := range [][2]string{{"stop", "remove its containers"}, {"down", "or run docker volume create"}} {
		h.Run("cd ~/old/db && docker compose " + step[0])
		rig.Eventually(t, settleTime, "the replica to wait after docker compose "+step[0], func(context.Context) (bool, string) {
			out := h.node.Jaco("status", "-o", "json")
			return strings.Contains(out, step[1]), out
		})
	}
	h.Run("cd ~/old/db && docker compose up -d --wait && " +
		"docker exec db-db-1 psql -h 127.0.0.1 -U postgres -c 'INSERT INTO rows VALUES (1)' && echo written >> state")
	if out := h.Run("! sh cutover.sh && docker exec db-db-1 psql -h 127.0.0.1 -U postgres -c 'SELECT 1'"); !strings.Contains(out, "has changed since the import") {
		t.Fatalf("the cutover printed:\n%s", out)
	}

	h.Run("rm -r deployments/db && echo '*.env' >> .git/info/exclude && git rm -rq --cached deployments/db")
	h.runImport()
	_, db := h.RunningContainer("db", "db")
	if rows, state := h.SQL("db", "SELECT count(*) FROM rows"), h.Run("docker cp "+db+":/state - | tar xO"); rows != "1" || !strings.Contains(state, "written") {
		t.Errorf("the database has %s rows, and the mounted file has %q", rows, state)
	}

	// Status reports a container that someone starts on the adopted volume, and its remedy ends the warning.
	h.Run("docker run -di --name forgotten --network none --volumes-from " + db + " --entrypoint /bin/sh postgres:test")
	var remedy string
	rig.Eventually(t, settleTime, "a warning about the second writer", func(context.Context) (found bool, out string) {
		out = h.node.Jaco("status", "-o", "json")
		_, remedy, found = strings.Cut(out, "Unless that is intended, run `")
		return found, out
	})
	remedy, _, _ = strings.Cut(remedy, "`")
	h.Run(remedy)
	rig.Eventually(t, settleTime, "the warning to end", func(context.Context) (bool, string) {
		out := h.node.Jaco("status", "-o", "json")
		return !strings.Contains(out, "forgotten"), out
	})
}

// TestAdoptedVolume moves, backs up and restores the volume of a project whose name was given with a flag.
func TestAdoptedVolume(t *testing.T) {
	stage.Full(t)
	h := newHost(t, stage.ClusterConfig{Nodes: 2, Images: []rig.Image{rig.Must[rig.Image](t)(stage.Postgres(t.Context(), "postgres:test"))}})
	h.Write(map[string]string{"old/db/compose.yaml": databaseFile, "old/db/prod.env": "DB_PASSWORD=s3cr3t\n"})
	h.Run("cd ~/old/db && docker compose -p crm_prod --env-file prod.env up -d --wait && " +
		"docker exec crm_prod-db-1 psql -h 127.0.0.1 -U postgres -c 'INSERT INTO rows VALUES (1)'")
	h.runImport()
	want := func(rows string, node stage.Member) {
		t.Helper()
		if on, _ := h.RunningContainer("crm-prod", "db"); on.Name != node.Name() || h.SQL("crm-prod", "SELECT count(*) FROM rows") != rows {
			t.Fatalf("the database runs on %s with %s rows, want %s rows on %s", on.Name, h.SQL("crm-prod", "SELECT count(*) FROM rows"), rows, node.Name())
		}
	}
	want("1", h.node)

	second, target := h.Member(1), filepath.Join(h.Rig.Dir, "backups")
	edit := func(script string) {
		t.Helper()
		h.Run(fmt.Sprintf("sed -i -E %q deployments/crm-prod/*jaco.yaml && git add -A && git commit -qS -m edit && git push -q && jaco status --wait", script))
	}
	h.Run(fmt.Sprintf("mkdir %[1]q && echo 'backup: {targets: {disk: {local: true, path: %[1]s}}}' >> cluster.yaml", target))
	h.Run(`echo "    {x-jaco-node: ` + second.Name() + `, x-jaco-backup: {schedule: '0 3 * * *', pause: true}}" >> deployments/crm-prod/compose.yaml`)
	edit("s/external: true, //; s/, x-jaco-home: [a-z0-9-]+//; /^services:$/{N;/name: db/{N;N;d}}")
	h.Run("git tag -s -m now backup/crm-prod/first && git push -q origin backup/crm-prod/first")
	rig.Eventually(t, settleTime, "the move and the first backup", func(context.Context) (bool, string) {
		backups := stage.DataBackups(h.node.Status())
		return len(second.Containers()) == 1 && len(backups) == 1 && len(backups[0].Entries) > 0 && backups[0].Entries[0].Verification.Passed(), h.node.Jaco("status", "backups")
	})
	h.Settle(settleTime)
	want("1", second)
	h.SQL("crm-prod", "INSERT INTO rows VALUES (2)")
	edit("s/name: crm_prod_pgdata/x-jaco-restore: latest/")
	want("1", second)
}
