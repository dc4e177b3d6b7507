package recover

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestAllLost powers off every node, and follows "All nodes are lost" in docs/operate/disaster-recovery.md on two new
// machines. The first new machine has the name of an old node but a different address. The restore uses a recovery key, and no
// stored password.
func TestAllLost(t *testing.T) {
	c := stage.NewCluster(t, stage.ClusterConfig{
		Transport: stage.HTTP, Images: []rig.Image{rig.Must[rig.Image](t)(stage.Postgres(t.Context(), "postgres:1"))},
		Daemon: func(node *rig.Node, config *rig.DaemonConfig) {
			if node.Name == "n4" {
				config.Settings["name"] = "n1"
			}
		},
	})
	f := &fleet{targets: newTargets(t, c), t: t}
	f.runUntilStateBackup()
	s3, ssh := f.file("s3"), f.file("ssh")
	stateBackup := time.Now().UTC().Format("2006-01-02T15:04:05") // the later changes of data start further backups
	f.runAfterStateBackup()
	first, second := c.AddDaemon(), c.AddDaemon()
	for _, m := range c.Members()[:3] {
		c.Check(m.Node.PowerOff(t.Context()))
	}

	if said := second.JacoFails(1, "bootstrap", "restore", "--target", s3); !strings.Contains(said, "only of n1, n2, n3") {
		t.Errorf("restore on a node with another name = %s, want an error that lists n1, n2, n3", said)
	}
	said := first.JacoFails(1, "bootstrap", "restore", "--target", ssh)
	if !strings.Contains(said, "Found a backup of cluster stage") || !strings.Contains(said, "nothing was changed") {
		t.Errorf("restore did not find the backup on the SSH server, or did not require confirmation:\n%s", said)
	}
	f.restoreWithRecoveryKey(first, stateBackup)
	second.Jaco(stage.JoinArgs(first.Server(), first.Token())...)
	c.Eventually(2*patience, "web to run, and the services with data to wait", func(st *status.Status) (bool, string) {
		web := stage.FindService(st, "web", "web")
		return web != nil && web.Running == 2 && st.Cluster.Ready == 2 && st.Cluster.Nodes == 2 &&
			advisesRestore(st, "late") && advisesRestore(st, "shop"), stage.Summary(st)
	}, first, second)
	t.Logf("$ jaco status\n%s", first.Jaco("status"))

	before := c.Head()
	said = first.Jaco("bootstrap", "restore", "volumes", c.Repo.Dir)
	t.Logf("$ jaco bootstrap restore volumes\n%s", said)
	for _, placed := range c.Containers() {
		if deployment := placed.Labels["sh.jaco.deployment"]; deployment != "" && deployment != "web" {
			t.Errorf("%s has a container before its data was restored: %v", deployment, placed.Names)
		}
	}
	command := stage.SignCommand(t, said)
	t.Logf("$ %s\n%s", command, first.Obey(c.Repo, command))
	f.checkData()
	if commits := rig.Must[string](t)(c.Repo.Git(t.Context(), "rev-list", "--count", before+"..HEAD")); commits != "1" {
		t.Errorf("the recovery took %s commits, want 1", commits)
	}
	if said := first.Jaco("bootstrap", "restore", "volumes", c.Repo.Dir); !strings.Contains(said, "No volume is lost") {
		t.Errorf("after the restore:\n%s", said)
	}
	checkTagsRunOnce(f, first)
	t.Logf("$ jaco audit verify\n%s", first.Jaco("audit", "verify", "--anchor", c.Anchor))
	comeBack(t, c, first)
}

// restoreWithRecoveryKey runs the guide's command for the last backup up to a time.
func (f *fleet) restoreWithRecoveryKey(on stage.Member, before string) {
	f.t.Helper()
	command := stage.SectionCommands(f.t, "docs/operate/disaster-recovery.md", "All nodes are lost")[0]
	alice := f.NewShell(f.t, on, f.Alice, f.Repo)
	alice.Write(map[string]string{"target.yaml": f.location("ssh")})
	out, _ := alice.Try("echo no | " + command)
	if !strings.Contains(out, f.Anchor) || !strings.Contains(out, "forge") || !strings.Contains(out, "nothing was changed") {
		f.t.Errorf("the restore does not ask to confirm the anchor %s:\n%s", f.Anchor, out)
	}
	alice.Write(map[string]string{"target.yaml": f.location("s3")})
	out = alice.Run("echo restore | " + command + " --before " + before)
	if f.t.Logf("$ %s\n%s", command, out); !strings.Contains(out, "jaco bootstrap restore volumes") {
		f.t.Error("restore does not name the next command")
	}
}

// advisesRestore reports whether status shows the line that restores a volume of a deployment.
func advisesRestore(st *status.Status, deployment string) bool {
	d := stage.Deployment(st, deployment)
	return d != nil && strings.Contains(d.Reason, "write `x-jaco-restore: ")
}

// checkTagsRunOnce checks that no tag from before the loss took effect again, while a new tag does.
func checkTagsRunOnce(f *fleet, on stage.Member) {
	f.t.Helper()
	f.request("run/late/charge/january")
	st := on.Status()
	if len(st.Jobs) != 1 || len(st.Jobs[0].Runs) != 1 || len(st.Jobs[0].Waiting) > 0 {
		f.t.Errorf("want only the run for the new tag, got %+v", st.Jobs)
	}
	if slices.ContainsFunc(st.BackupRequests, func(r status.BackupRequest) bool { return strings.HasSuffix(r.Tag, "/last") }) {
		f.t.Errorf("a backup tag took effect again: %+v", st.BackupRequests)
	}
}

// awaitStateBackups waits until each node's cluster state has a backup that started after the given time.
func awaitStateBackups(c *stage.Cluster, since time.Time) {
	c.T.Helper()
	c.EventuallyAny(2*patience, "a backup of each node's state", func(st *status.Status) (bool, string) {
		saved := slices.DeleteFunc(slices.Clone(st.Backups), func(b status.Backup) bool {
			return b.Deployment != "cluster" || b.State != status.BackupOK || b.SavedAt == nil || b.SavedAt.Before(since)
		})
		return len(saved) == 3, fmt.Sprintf("%+v", st.Backups)
	})
}

// comeBack powers the old nodes on again. Although they are a majority of the old membership, they
// must learn of the recovery, stay without quorum, and not disturb the restored cluster.
func comeBack(t *testing.T, c *stage.Cluster, first stage.Member) {
	t.Helper()
	lost := c.Members()[:3]
	for _, m := range lost {
		c.Check(m.Node.PowerOn(t.Context()))
		c.Start(m)
	}
	c.Eventually(patience, "the lost nodes to learn that they are cut off", func(st *status.Status) (bool, string) {
		said := strings.Join(st.Cluster.Warnings, "\n")
		return !st.Cluster.Quorum && strings.Contains(said, "was recovered on node n1"), said
	}, lost...)
	if st := first.Status(); st.Cluster.Leader != "n1" || st.Cluster.Nodes != 2 {
		t.Errorf("the restored cluster was disturbed:\n%s", stage.Summary(st))
	}
}
