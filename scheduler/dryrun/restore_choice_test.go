package dryrun

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
)

// TestPlanAdmitsBackupInProgress restores by a minute in which a backup that is not recorded yet may have started.
func TestPlanAdmitsBackupInProgress(t *testing.T) {
	for name, test := range map[string]struct {
		line   string
		later  bool // a backup from after that minute is recorded
		unsure bool
	}{
		"a minute":              {line: `"2026-12-20T13:00"`, unsure: true},
		"a second":              {line: `"2026-12-20T13:00:00"`},
		"before a later backup": {line: `"2026-12-20T13:00"`, later: true},
	} {
		h := newHistory(t, database(1, ""))
		h.backUp(cluster.VerifiedChecked)
		first := h.backups[0]
		if test.later {
			h.backUp(cluster.VerifiedChecked)
		}
		warnings := strings.Join(h.push(database(1, "x-jaco-restore: "+test.line)).Warnings, "\n")
		if strings.Contains(warnings, "also matches later backups") != test.unsure {
			t.Errorf("%s: the warnings are %s", name, warnings)
		}
		if !test.unsure {
			continue
		}
		line := strings.Trim(advisedLine.FindString(warnings), "`")
		entries := []cluster.BackupEntry{{At: first.At.Add(55 * time.Second)}, first}
		if i, err := cluster.ChooseRestore(entries, mustCompile(t, "shop", database(1, line)).Volumes[0].Restore, "self", h.world.now); i != 1 {
			t.Errorf("%s selects backup %d (%v), want the backup that the plan named", line, i, err)
		}
	}
}

// TestUsedLatestIsReported restores another volume's latest backup, removes the deployment, and adds it again after a
// newer backup.
func TestUsedLatestIsReported(t *testing.T) {
	const line = "x-jaco-restore: {backup: latest, volume: shop/files}"
	for remedy, keeps := range []bool{false, true} {
		c := newRealCluster(t, one)
		backUp := func() {
			c.apply(&cluster.ReportBackupList{
				Node: "n1", Name: cluster.DataName{Deployment: "shop", Volume: "files"}, DockerName: "jaco_shop_files", Target: "main",
				Entries: []cluster.BackupEntry{{At: c.now}}, Listing: cluster.BackupListing{At: c.now},
			})
		}
		warnings := func() string {
			return strings.Join(diagnosis.Build(diagnosis.Input{Snapshot: c.state.Read(), View: c.view, Now: c.now}).Cluster.Warnings, "\n")
		}
		backUp()
		c.push(database(1, line))
		first := c.running()
		backUp()
		if all := strings.Join(c.push(database(1, line)+"# a comment\n").Warnings, "\n") + warnings(); strings.Contains(all, "used before") {
			t.Errorf("a deployment that has kept its volume gets the warnings %s", all)
		}
		delete(c.view.Deployments, "shop")
		c.settle()
		c.tree = fileTree(t, "trust.yaml", trust1)
		wantText(t, strings.Join(c.push(database(1, line)).Warnings, "\n"), "`latest` was used before")
		c.wantRunning(first)
		remedies := strings.Split(warnings(), "; to keep the existing data")
		if len(remedies) != 2 {
			t.Fatalf("status has the warnings %s, want two remedies", warnings())
		}
		lines := strings.ReplaceAll(strings.Join(advisedLine.FindAllString(remedies[remedy], -1), ", "), "`", "")
		c.push(database(1, lines))
		if now := c.running(); now == "" || (now == first) != keeps || strings.Contains(warnings(), "used before") {
			t.Errorf("after %s, the service runs on %q with the warnings %s", lines, now, warnings())
		}
	}
}
