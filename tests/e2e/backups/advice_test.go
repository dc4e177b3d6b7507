package backups

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// adviceCluster is a cluster whose operator follows the printed advice.
type adviceCluster struct {
	*stage.Cluster
	t       *testing.T
	version int
}

func withVolume(options string) string {
	return fmt.Sprintf("services:\n  web: {image: %q, pull_policy: never, volumes: [data:/data], deploy: {update_config: {monitor: 1s}}}\nvolumes:\n  data: {%s}\n", stage.Image+":1", options)
}

// onDemand is a backup that only a tag starts.
const onDemand = `x-jaco-backup: {schedule: "0 0 29 2 *"}`

func (c *adviceCluster) target() string {
	return fmt.Sprintf("backup: {targets: {nas: {local: true, path: %s}}}\n", filepath.Join(c.t.TempDir(), "nas"))
}

// trust pushes a new trust.yaml, which ends with the given text.
func (c *adviceCluster) trust(more string) {
	c.t.Helper()
	c.version++
	c.Commit(map[string]string{"trust.yaml": fmt.Sprintf("version: %d\nroot: {signers: [alice]}\nsigners: {alice: {keys: [%q]}}\nrules: [{paths: [\"deployments/**\"]}]\n%s",
		c.version+1, strings.TrimSpace(c.Alice.Public), more)})
	c.push()
}

// push returns once all running nodes have accepted the head commit.
func (c *adviceCluster) push() {
	c.t.Helper()
	c.Push()
	c.Deliver(c.Leader())
	head := c.Head()
	c.Eventually(settleTime, "the commit to be accepted", func(st *status.Status) (bool, string) { return st.Sync.Accepted == head, stage.Summary(st) })
}

func (c *adviceCluster) tag(name string) {
	c.t.Helper()
	rig.Must[string](c.t)(c.Repo.Tag(c.t.Context(), name, c.Head(), rig.CommitOptions{Message: "Tag", Key: c.Alice}))
	c.Check(c.Repo.Push(c.t.Context(), "refs/tags/"+name))
	c.Deliver(c.Leader())
}

func (c *adviceCluster) plan() (plan dryrun.Plan) {
	c.t.Helper()
	c.Check(json.Unmarshal([]byte(c.Leader().Jaco("status", "plan", c.Repo.Dir, "-o", "json")), &plan))
	return plan
}

// find returns the first group of a pattern in a message.
func (c *adviceCluster) find(pattern, message string) string {
	c.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(message)
	if match == nil {
		c.t.Fatalf("no %s in: %s", pattern, message)
	}
	return match[1]
}

// awaitReason returns a deployment's reason once it contains a text.
func (c *adviceCluster) awaitReason(deployment, text string) (reason string) {
	c.t.Helper()
	c.Eventually(settleTime, "the status of "+deployment+" to contain "+text, func(st *status.Status) (bool, string) {
		reason = ""
		if d := stage.Deployment(st, deployment); d != nil && len(d.Services) > 0 {
			reason = d.Services[0].Reason
		}
		return strings.Contains(reason, text), reason + "\n" + stage.Summary(st)
	}, c.Leader())
	return reason
}

func (c *adviceCluster) wantData(deployment, want string) {
	c.t.Helper()
	if got, err := os.ReadFile(dataFile(c.t, c.Cluster, deployment)); string(got) != want {
		c.t.Fatalf("%s has the data %q (%v), want %q", deployment, got, err, want)
	}
}

func TestRenamedEnvironment(t *testing.T) {
	c := &adviceCluster{t: t, Cluster: stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Transport: stage.HTTP})}
	environments := fmt.Sprintf("environments: [prod, staging, qa]\nclusters: {main: {id: %q, environments: [prod, staging, qa]}}\n", c.Any().Status().Cluster.ID)
	c.trust(environments)
	c.Deploy(map[string]string{
		stage.Path("notes"): withVolume("x-jaco-prune: true"), "deployments/notes/env/prod/.gitkeep": "", "deployments/notes/env/staging/.gitkeep": "",
	})
	for _, name := range []string{"notes", "notes--staging"} {
		c.Check(os.WriteFile(dataFile(t, c.Cluster, name), []byte(name), 0o600))
	}

	rig.Must[string](t)(c.Repo.Git(t.Context(), "mv", "deployments/notes/env/staging", "deployments/notes/env/qa"))
	for _, v := range c.plan().Volumes {
		if v.Action == dryrun.VolumePrune {
			t.Errorf("the plan deletes %s", v.Engine)
		}
	}
	c.Commit(nil)
	c.push()
	c.tag("approve/notes@staging/1")
	c.Eventually(settleTime, "the removal of staging", func(st *status.Status) (bool, string) {
		return stage.Deployment(st, "notes--staging") == nil, stage.Summary(st)
	})
	c.tag("approve/notes@qa/1")
	advice := c.awaitReason("notes--qa", "- {deployment") // the node has seen the new file
	c.trust(environments + "allow:\n  " + c.find(`(- \{deployment.*\]\})`, advice) + "\n")
	c.Deploy(map[string]string{
		c.find(`under volumes.data in (\S+)`, advice): "volumes: {data: {" + c.find("`(x-jaco-from[^`]+)`", advice) + "}}\n",
		c.find("` in ([^)]+jaco.yaml)", advice):       c.find("`(files: [^`]+)`", advice) + "\n",
	})
	c.wantData("notes--qa", "notes--staging")
	c.wantData("notes", "notes")
}

// TestComposeHost takes over the volume of a Compose project, restores it, and tries to remove the only
// node.
func TestComposeHost(t *testing.T) {
	c := &adviceCluster{t: t, Cluster: stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Transport: stage.HTTP})}
	node, settings := c.Any(), c.target()
	var created struct{ Mountpoint string }
	c.Check(node.Node.Engine.Do(t.Context(), http.MethodPost, "/volumes/create", map[string]string{"Name": "crm_data"}, &created))
	c.Check(os.WriteFile(filepath.Join(created.Mountpoint, "file"), []byte("customers"), 0o600))
	c.Deploy(map[string]string{"cluster.yaml": settings})

	c.Check(c.Repo.Write(map[string]string{stage.Path("crm"): withVolume("")}))
	rig.Must[string](t)(c.Repo.Git(t.Context(), "add", "-A"))
	advice := strings.Join(c.plan().Warnings, "\n")
	rig.Must[string](t)(c.Repo.Git(t.Context(), "reset", "--hard"))
	c.trust("allow:\n  " + c.find(`(- \{deployment.*\]\})`, advice) + "\n")
	lines := c.find("`(external[^`]+)`", advice) + ", " + c.find("`(name: [^`]+)`", advice)
	c.Commit(map[string]string{stage.Path("crm"): withVolume(lines + ", x-jaco-home: " + node.Name() + ", " + onDemand)})
	if p := c.plan(); len(p.Warnings) > 0 || len(p.Volumes) != 1 || len(p.Volumes[0].Data) != 1 {
		t.Errorf("the plan of the takeover has the warnings %q and the volumes %+v", p.Warnings, p.Volumes)
	}
	c.Push()
	c.Converge()
	c.wantData("crm", "customers")

	c.tag("backup/crm/1")
	c.Eventually(settleTime, "a backup", func(st *status.Status) (bool, string) {
		return stage.HasVerifiedBackup(st), fmt.Sprintf("%+v", st.Backups)
	})
	c.Check(os.WriteFile(dataFile(t, c.Cluster, "crm"), []byte("a mistake"), 0o600))
	command := strings.Fields(c.find(`jaco (bootstrap restore volume .*)`, node.Jaco("status", "backups", "crm")))
	c.find("(external, name, x-jaco-home)", node.Jaco(append(command, c.Repo.Dir)...))
	c.Commit(map[string]string{stage.Path("crm"): string(rig.Must[[]byte](t)(os.ReadFile(filepath.Join(c.Repo.Dir, stage.Path("crm")))))})
	c.find("(will be restored into)", strings.Join(c.plan().Warnings, "\n"))
	c.Push()
	c.Converge()
	c.wantData("crm", "customers")

	running := c.Started("crm")
	c.Commit(map[string]string{"cluster.yaml": settings + "nodes: {" + node.Name() + ": {availability: removed}}\n"})
	c.find("(last node)", node.JacoFails(4, "status", "plan", c.Repo.Dir))
	c.push()
	c.find("(last node)", strings.Join(node.Status().Cluster.Warnings, "\n"))
	c.Deploy(map[string]string{stage.Path("blog"): withVolume("")})
	c.Deploy(map[string]string{"cluster.yaml": settings})
	if now := c.Started("crm"); fmt.Sprint(now) != fmt.Sprint(running) {
		t.Errorf("the containers changed from %v to %v", running, now)
	}

	hash := c.find(`compare (\w+) with`, node.Jaco("audit", "verify", "-o", "json"))
	if out := node.Jaco("audit", "verify", "-o", "json", "--ca-hash", hash); strings.Contains(out, "--ca-hash") {
		t.Errorf("audit verify still asks for the hash: %s", out)
	}
	node.JacoFails(4, "audit", "verify", "--ca-hash", strings.Repeat("0", len(hash)))
}

// TestMoveFromAFullDisk checks that the reserve lets a node with a full disk give up its volume.
func TestMoveFromAFullDisk(t *testing.T) {
	c := &adviceCluster{t: t, Cluster: stage.NewCluster(t, stage.ClusterConfig{
		Transport: stage.HTTP, Daemon: func(_ *rig.Node, config *rig.DaemonConfig) { config.DataSize = 48 << 20 },
	})}
	full, target := c.Follower(), c.Leader()
	c.Deploy(map[string]string{"cluster.yaml": c.target(), stage.Path("full"): withVolume(onDemand + ", x-jaco-node: " + full.Name())})
	c.Check(os.WriteFile(dataFile(t, c.Cluster, "full"), []byte("rows"), 0o600))
	c.Check(full.FillDisk(t.Context()))
	c.Commit(map[string]string{stage.Path("full"): withVolume(onDemand + ", x-jaco-node: " + target.Name())})
	c.Push()
	c.Deliver(target)
	target.Converge()
	c.wantData("full", "rows")
	if replicas := stage.FindService(target.Status(), "full", "web").Replicas; len(replicas) != 1 || replicas[0].Node != target.Name() {
		t.Errorf("the replicas are %+v, want one on %s", replicas, target.Name())
	}
}
