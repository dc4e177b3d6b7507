package rollouts

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const nextPeerImage = "jaco-stage/peer:2"

// shopWithData returns a deployment with three services: db, which has a volume, the migration gate
// migrate, and web. migrate probes db and exits, or never exits if hangs is set.
func shopWithData(dbImage string, version int, hangs bool, web string) map[string]string {
	entrypoint := `[/peer, -probe, "http://db:8080/healthz"]`
	if hangs {
		entrypoint = "[/peer]"
	}
	db := fmt.Sprintf(`    volumes: ["data:/data"]
  migrate:
    image: %s
    pull_policy: never
    restart: "no"
    entrypoint: %s
    environment: {VERSION: "%d"}
    networks: [back]
    depends_on: {db: {condition: service_healthy}}
`, stage.PeerImage, entrypoint, version)
	web += fmt.Sprintf("    labels: {version: \"%d\"}\n    depends_on: {migrate: {condition: service_completed_successfully}}\n", version)
	return map[string]string{stage.Path("shop"): stage.PeerCompose(
		stage.Peers{Name: "db", Image: dbImage, Replicas: 1, Networks: []string{"back"}, Check: time.Second, Extra: db},
		stage.Peers{Name: "web", Replicas: 1, Networks: []string{"back"}, Check: time.Second, Extra: web},
	) + "volumes:\n  data: {}\n"}
}

// TestRollbackRespectsData upgrades the database in a revision whose web service fails, and then
// pushes a commit while a migration hangs. It is the only test of the suite that runs with -short.
func TestRollbackRespectsData(t *testing.T) {
	next := stage.NewPeerImage(t)
	next.Ref, next.Env = nextPeerImage, map[string]string{"RELEASE": "next"}
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Images: []rig.Image{stage.NewPeerImage(t), next}})
	c.Deploy(shopWithData(stage.PeerImage, 1, false, ""))
	t.Run("the database stays", func(t *testing.T) { databaseStays(t, c) })
	t.Run("a migration hangs", func(t *testing.T) { migrationHangs(t, c) })
}

func databaseStays(t *testing.T, c *stage.Cluster) {
	c.In(t)
	held := c.Commit(shopWithData(nextPeerImage, 2, false, "    entrypoint: [/peer, -wrong]\n"))
	c.Push()
	kept := "db is not rolled back and stays at " + held[:12]
	out := c.Any().JacoFails(3, "status", "--wait", "--timeout", failTime.String())
	t.Log("\n" + out)
	if !strings.Contains(out, kept) || !strings.Contains(out, "the migration migrate of revision "+held[:12]+" has run") {
		t.Errorf("status --wait does not name both the database and the migration:\n%s", out)
	}
	rig.Eventually(t, settleTime, "the rollback event", func(ctx context.Context) (bool, string) {
		out, err := c.Any().Run(ctx, "audit", "-o", "json", "--type", string(cluster.EventRolledBack))
		return err == nil && strings.Contains(out, kept), fmt.Sprint(out, err)
	}, c)
	c.Quiet(settleTime)
	if jobs := c.Any().Status().Jobs; len(jobs) != 1 || len(jobs[0].Runs) != 2 || jobs[0].Runs[1].Revision != held {
		t.Errorf("status jobs lacks the run of the held revision, or the older version's run after it: %+v", jobs)
	}

	// The agent must accept a new replica of the spec that was not rolled back, and `jaco audit
	// trace` must lead to the held revision.
	old := stage.PeersOf(c.Endpoints(), "shop", "db")[0]
	c.Check(old.Node.Engine.Remove(t.Context(), old.ID))
	var container string
	c.Eventually(settleTime, "db to restart on the new image", func(st *status.Status) (bool, string) {
		db := stage.Deployment(st, "shop").Services[0]
		for _, r := range db.Replicas {
			if r.Phase == cluster.Healthy && r.ContainerID != old.ID && r.Revision == held && db.Image == nextPeerImage {
				container = r.ContainerID
			}
		}
		return container != "", stage.Summary(st)
	})
	if trace := c.Any().Jaco("audit", "trace", container[:12]); !strings.Contains(trace, held[:12]) {
		t.Errorf("audit trace does not name the held revision:\n%s", trace)
	}
}

func migrationHangs(t *testing.T, c *stage.Cluster) {
	c.In(t)
	c.Commit(shopWithData(nextPeerImage, 3, true, ""))
	c.Push()
	c.Eventually(settleTime, "the migration to run", func(st *status.Status) (bool, string) {
		return st.Jobs[0].Runs[0].Phase == cluster.Running, stage.Summary(st)
	})
	c.Commit(shopWithData(nextPeerImage, 4, false, ""))
	c.Push()
	advice := regexp.MustCompile(`waiting for the migration migrate .* run docker stop (\w+)`)
	var match []string
	c.Eventually(settleTime, "status to name the migration", func(st *status.Status) (bool, string) {
		match = advice.FindStringSubmatch(stage.Deployment(st, "shop").Reason)
		return match != nil, stage.Summary(st)
	})
	c.Quiet(settleTime)
	run := stage.PeersOf(c.Endpoints(), "shop", "migrate")
	if len(run) != 1 || !strings.HasPrefix(run[0].ID, match[1]) {
		t.Fatalf("container %s of the migration no longer runs", match[1])
	}
	c.Check(run[0].Node.Engine.Do(t.Context(), http.MethodPost, "/containers/"+match[1]+"/stop", nil, nil))
	c.Converge()
}
