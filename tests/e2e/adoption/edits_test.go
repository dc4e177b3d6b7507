package adoption

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestBackupAndRestoreAfterTheImport adds backups to the user's own compose file, and restores the volume as status advises.
func TestBackupAndRestoreAfterTheImport(t *testing.T) {
	stage.Full(t)
	h := newHost(t, stage.ClusterConfig{Nodes: 1, Images: []rig.Image{rig.Must[rig.Image](t)(stage.Postgres(t.Context(), "postgres:test"))}})
	file := strings.NewReplacer("pgdata:/data]", "pgdata:/data, ./uploads:/uploads, ./init.sql:/init.sql:ro]", "  pgdata:\n", "  pgdata:\n    driver: local\n").Replace(databaseFile)
	h.Write(map[string]string{"old/db/compose.yaml": file, "old/db/.env": "DB_PASSWORD=s3cr3t\n", "old/db/uploads/photo": "x", "old/db/init.sql": "SELECT 1;\n"})
	h.Run("cd ~/old/db && chmod 644 init.sql && docker compose up -d --wait && " +
		"docker exec db-db-1 psql -h 127.0.0.1 -U postgres -c 'INSERT INTO rows VALUES (1)'")
	h.runImport()
	h.Run("cmp deployments/db/compose.yaml ~/old/db/compose.yaml && cmp deployments/db/init.sql ~/old/db/init.sql && ! grep -F '!override' deployments/db/compose.jaco.yaml")
	// Docker Compose accepts the override file too, which the return to Compose relies on.
	h.Run("cd deployments/db && DB_PASSWORD=x docker compose -f compose.yaml -f compose.jaco.yaml config -q")
	const push = "git add -A && git commit -qS -m edit && git push -q && jaco status --wait"

	const backup = "x-jaco-backup: {schedule: '0 3 * * *', pause: true}"
	h.Run(fmt.Sprintf("mkdir %[1]q && echo 'backup: {targets: {disk: {local: true, path: %[1]s}}}' >> cluster.yaml", filepath.Join(h.Rig.Dir, "backups")))
	h.Run(fmt.Sprintf(`sed -i "%s" deployments/db/compose.yaml`,
		`s|driver: local|&\n    `+backup+"|; s|./uploads:/uploads|{type: bind, source: ./uploads, target: /uploads, "+backup+"}|"))
	if plan := h.Run("jaco status plan"); strings.Contains(plan, "no effect") {
		t.Errorf("the plan warns of effective edits:\n%s", plan)
	}
	h.Run(push)
	rig.Eventually(t, settleTime, "verified backups of the volume and the folder", func(context.Context) (bool, string) {
		verified := 0
		for _, b := range h.node.Status().Backups {
			if b.Deployment == "db" && len(b.Entries) > 0 && b.Entries[0].Verification.Passed() {
				verified++
			}
		}
		return verified == 2, h.node.Jaco("status", "backups")
	})
	h.SQL("db", "INSERT INTO rows VALUES (2)")

	// The volume keeps its Docker name, and its only backup is stored under the former name.
	h.Run(`sed -i -E 's/(^ +|\[)pgdata:/\1database:/' deployments/db/compose.yaml deployments/db/compose.jaco.yaml`)
	h.Run(push)

	out := h.Run("jaco status backups db")
	command := regexp.MustCompile(`jaco bootstrap restore volume db/database .*`).FindString(out)
	if command == "" {
		t.Fatalf("status has no command for a restore:\n%s", out)
	}
	t.Log(h.Run(command + " && git diff && jaco status plan"))
	h.Run(push)
	if rows := h.SQL("db", "SELECT count(*) FROM rows"); rows != "1" {
		t.Errorf("the restored database has %s rows, want 1", rows)
	}
}
