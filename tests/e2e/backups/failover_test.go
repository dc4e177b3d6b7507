package backups

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const failingOver = `services:
  db:
    image: postgres:1
    pull_policy: never
    volumes: ["data:/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres], interval: 5s}
volumes:
  data:
    x-jaco-backup:
      schedule: "* * * * *"
      dump: {command: [pg_dump, -h, 127.0.0.1, -U, postgres, -Fc, postgres]}
      verify: {restore: [pg_restore, -h, 127.0.0.1, -U, postgres, -d, postgres, --clean, --if-exists, --exit-on-error]}
    x-jaco-failover: {max_age: 10m}
`

// TestFailover isolates a database's node from the network. That node must stop the database before
// another node restores the latest backup, and its copy of the volume must be kept. When it returns,
// the chat's message must lead to the rows that the backup lacked.
func TestFailover(t *testing.T) {
	stage.Full(t)
	t.Parallel()
	c := stage.NewCluster(t, stage.ClusterConfig{Transport: stage.HTTP, Images: []rig.Image{rig.Must[rig.Image](t)(stage.Postgres(t.Context(), "postgres:1"))}})
	chat := c.NewChat(t)
	c.Deploy(map[string]string{
		"cluster.yaml":     fmt.Sprintf("backup: {targets: {nas: {local: true, path: %s}}}\n", filepath.Join(t.TempDir(), "nas")) + notifying(chat),
		stage.Path("shop"): failingOver,
	})
	c.Settle(settleTime)
	client := startClient(t, c.Rig.Nodes)
	var backup status.Backup
	rows := time.Now()
	c.EventuallyAny(settleTime, "a backup that contains rows", func(st *status.Status) (bool, string) {
		if all := stage.DataBackups(st); len(all) == 1 {
			backup = all[0]
		}
		return backup.SavedAt != nil && backup.SavedAt.After(rows.Add(time.Second)) && backup.State == status.BackupOK, fmt.Sprintf("%+v", st.Backups)
	})
	lost := c.Named(backup.Node)

	cut := time.Now()
	c.Check(c.Rig.Isolate(t.Context(), lost.Node))
	rig.Eventually(t, 2*desired.FenceAfter, "the database's node to fence it", func(context.Context) (bool, string) {
		at := databases(t, c)
		return len(at) == 0, fmt.Sprint(at)
	}, c)
	t.Logf("%s stopped the database %s after it was cut off", backup.Node, time.Since(cut).Round(time.Second))
	rig.Eventually(t, settleTime, "the database to fail over to another node", func(context.Context) (bool, string) {
		at := databases(t, c)
		if len(at) > 1 || slices.Contains(at, backup.Node) {
			t.Fatalf("the database runs on %v, want at most one node, and not the one that was cut off", at)
		}
		wrote, why := client.writes(cut.Add(desired.FenceAfter + 10*time.Second))
		return len(at) == 1 && wrote, why
	}, c)
	missing, of, err := client.missing(t.Context(), *backup.SavedAt)
	if err != nil || missing > 0 || of == 0 {
		t.Errorf("of %d rows written before the last backup, %d are missing (error: %v)", of, missing, err)
	}
	t.Logf("the database accepts rows on %v %s after its node was cut off, and has all %d rows from before the backup", databases(t, c), time.Since(cut).Round(time.Second), of)

	c.Check(c.Rig.Heal(t.Context()))
	c.Eventually(settleTime, "every node to report the old volume as kept, and the deployment as healthy", func(st *status.Status) (bool, string) {
		kept := slices.ContainsFunc(st.Volumes, func(v status.Volume) bool {
			return v.Node == backup.Node && v.State == cluster.VolumeSuperseded && v.RestoredFrom != nil
		})
		return kept && st.Cluster.Ready == st.Cluster.Nodes && st.Deployments[0].Health == status.HealthHealthy, fmt.Sprintf("%+v", st.Volumes)
	})
	if at := databases(t, c); len(at) != 1 || at[0] == backup.Node {
		t.Errorf("after all nodes returned the database runs on %v, want only its new node", at)
	}
	said := c.Any().Jaco("status")
	if !strings.Contains(said, "was restored from the backup of") {
		t.Error("jaco status does not name the restored backup")
	}
	t.Log("\n" + said + "\n" + c.Any().Jaco("status", "volumes") + "\n" + c.Any().Jaco("audit", "--type", "failed-over"))
	recoverHiddenRows(t, c, chat, client, lost)
}

// databases returns the nodes that run a database container.
func databases(t *testing.T, c *stage.Cluster) (at []string) {
	t.Helper()
	for _, one := range c.Containers() {
		if one.Labels["sh.jaco.service"] == "db" && one.State == "running" {
			at = append(at, one.Node)
		}
	}
	return at
}
