package backups

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestStagingCannotRestoreProduction lets a staging signer first declare a volume with the name that
// a restore of production's backup would get, and then request that restore.
func TestStagingCannotRestoreProduction(t *testing.T) {
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Transport: stage.HTTP})
	erin, id := c.NewKey("erin"), c.Any().Status().Cluster.ID
	c.Deploy(map[string]string{"trust.yaml": fmt.Sprintf(`version: 2
root: {signers: [alice]}
signers:
  alice: {keys: [%q]}
  erin: {keys: [%q]}
environments: [staging, prod]
clusters: {main: {id: %q, environments: [prod, staging]}}
rules:
  - {paths: ["deployments/**"], environments: [staging], signers: [erin]}
  - {paths: ["deployments/**"], environments: [prod], signers: [alice]}
`, strings.TrimSpace(c.Alice.Public), strings.TrimSpace(erin.Public), id)})
	compose := func(replicas int, volume, options string) string {
		return fmt.Sprintf("services:\n  web: {image: %q, pull_policy: never, volumes: [\"%s:/data\"], deploy: {replicas: %d, update_config: {monitor: 1s}}}\nvolumes:\n  %[2]s: {%[4]s}\n",
			stage.Image+":1", volume, replicas, options)
	}
	commit := c.Deploy(map[string]string{
		"cluster.yaml":                           fmt.Sprintf("backup: {targets: {nas: {local: true, path: %s}}}\n", filepath.Join(t.TempDir(), "nas")),
		"deployments/shop/env/prod/compose.yaml": compose(1, "data", `x-jaco-backup: {schedule: "0 0 29 2 *"}`),
	})
	c.Check(os.WriteFile(dataFile(t, c, "shop"), []byte("production's customers"), 0o600))
	rig.Must[string](t)(c.Repo.Tag(t.Context(), "backup/shop@prod/1", commit, rig.CommitOptions{Message: "Back up", Key: c.Alice}))
	c.Check(c.Repo.Push(t.Context(), "refs/tags/backup/shop@prod/1"))
	c.Converge()
	c.Eventually(settleTime, "a backup", func(st *status.Status) (bool, string) {
		return stage.HasVerifiedBackup(st), fmt.Sprintf("%+v", st.Backups)
	})

	const file = "deployments/shop/env/staging/compose.yaml"
	sum := sha256.Sum256([]byte(id + "/shop/data"))
	c.CommitAs(erin, map[string]string{file: compose(0, fmt.Sprintf("loot.latest-%x", sum[:4]), "")})
	c.Push()
	c.Converge()
	c.CommitAs(erin, map[string]string{file: compose(1, "loot", fmt.Sprintf("x-jaco-restore: {backup: latest, volume: shop/data, cluster: %q}", id))})
	c.Push()
	head := c.Head()
	var result status.Deployment
	c.Eventually(settleTime, "a verdict on the restore", func(st *status.Status) (bool, string) {
		result = *stage.Deployment(st, "shop--staging")
		return result.Sync == status.AxisInvalid || result.Revision == head, fmt.Sprintf("%+v", result)
	})
	if result.Sync != status.AxisInvalid || !strings.Contains(result.Reason, "needs the privilege restore:"+id+"/shop/data") {
		t.Errorf("the restore was not refused for lack of the privilege: %+v", result)
	}
	if started := c.Started("shop--staging"); len(started) > 0 {
		t.Errorf("staging runs %q", started)
	}
}
