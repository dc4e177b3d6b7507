package dryrun

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// backedUpDatabase returns a compose file whose volume has x-jaco-backup, and more settings.
func backedUpDatabase(settings ...string) string {
	return database(1, strings.Join(append(settings, `x-jaco-backup: {schedule: "0 3 * * *"}`), ", "))
}

func newWitnessCluster(t *testing.T) *realCluster {
	t.Helper()
	c := newRealCluster(t, backedUpDatabase())
	c.backUp()
	return c
}

// loseDisk removes the container and all volumes. A voter then lists the recorded backups.
func (c *realCluster) loseDisk() {
	c.t.Helper()
	for _, r := range c.state.Read().Replicas() {
		if r.Phase.Live() {
			c.apply(&cluster.ReportReplicas{Node: "n1", Reports: []cluster.ReplicaReport{{ID: r.ID, Phase: cluster.Failed}}})
		}
	}
	c.apply(&cluster.ReportVolumes{Node: "n1", Complete: true})
	c.settle()
	wantText(c.t, c.reason(), "JACO is reading the backup target")
	record, _ := c.state.Read().Backup("shop", "data")
	c.apply(&cluster.ReportBackupList{
		Node: "n1", Name: cluster.DataName{Deployment: "shop", Volume: "data"}, DockerName: shopData, Target: "main",
		Entries: record.Entries, Listing: cluster.BackupListing{At: c.now},
	})
	c.settle()
}

// printed returns the first line with the given key that status prints.
func (c *realCluster) printed(key string) string {
	c.t.Helper()
	line := regexp.MustCompile("`(" + key + ": [^`]*)`").FindStringSubmatch(c.reason())
	if line == nil {
		c.t.Fatalf("status prints no %s line: %s", key, c.reason())
	}
	return line[1]
}

// wantRestore pushes the printed restore line, and checks that it restores the backup of the given time.
func (c *realCluster) wantRestore(at time.Time) {
	c.t.Helper()
	plan := c.push(backedUpDatabase(c.printed("x-jaco-restore")))
	wantText(c.t, strings.Join(plan.Warnings, "\n"), "from the backup of "+at.UTC().Format(time.RFC3339))
	if c.running() == "" {
		c.t.Fatalf("the database is down: %s", c.reason())
	}
}

func (c *realCluster) newestBackup() time.Time {
	record, _ := c.state.Read().Backup("shop", "data")
	return record.Saved
}

func TestLostVolumeIsRestoredByPrintedLine(t *testing.T) {
	c := newWitnessCluster(t)
	for range 3 { // each time, the line for the same backup must be new
		c.loseDisk()
		c.wantRestore(c.newestBackup())
		c.apply(&cluster.ReportBackup{Node: "n1", DockerName: c.running(), Backup: withoutListing(c)})
	}
}

func withoutListing(c *realCluster) cluster.Backup {
	record, _ := c.state.Read().Backup("shop", "data")
	record.Listing = cluster.BackupListing{}
	return record
}

func TestGiveUpDoesNotRepeatRestore(t *testing.T) {
	c := newWitnessCluster(t)
	c.loseDisk()
	c.wantRestore(c.newestBackup())
	restored := c.running()
	c.backUp()
	c.apply(&cluster.ReportBackup{Node: "n1", DockerName: restored, Backup: withoutListing(c)})
	c.loseDisk()
	c.giveUp(restored)
	c.wantRunning("")
	wantText(t, c.reason(), "JACO uses each line only once")
	c.wantRestore(c.newestBackup())
}

func TestRevertToUsedRestoreLineKeepsLiveData(t *testing.T) {
	c := newWitnessCluster(t)
	var lines []string
	for range 2 {
		c.loseDisk()
		lines = append(lines, c.printed("x-jaco-restore"))
		c.wantRestore(c.newestBackup())
		c.backUp()
		c.apply(&cluster.ReportBackup{Node: "n1", DockerName: c.running(), Backup: withoutListing(c)})
	}
	live := c.running()
	plan := c.push(backedUpDatabase(lines[0]))
	c.wantRunning(live)
	warnings := strings.Join(plan.Warnings, "\n")
	wantText(t, warnings, "to continue with the data in "+live)
	c.push(backedUpDatabase(regexp.MustCompile("x-jaco-from: [^`]+").FindString(warnings)))
	c.wantRunning(live)
	if status := c.state.Read().DeploymentStatuses()[0]; len(status.Hold.Awaits) > 0 {
		t.Errorf("the deployment is still held: %s", status.Hold.Reason)
	}
}

func TestGiveUpDoesNotStartEmpty(t *testing.T) {
	c := newWitnessCluster(t)
	c.loseDisk()
	c.giveUp(shopData)
	c.wantRunning("")
	ignore := c.printed("x-jaco-ignore-backups")
	c.push(backedUpDatabase(ignore))
	c.wantRunning(shopData)
	wantText(t, c.volume(shopData).Reason, "started empty after commit")

	c.backUp() // the line does not cover a later backup
	c.apply(&cluster.ReportBackup{Node: "n1", DockerName: shopData, Backup: withoutListing(c)})
	c.loseDisk()
	c.giveUp(shopData)
	c.wantRunning("")
}

func TestGiveUpFromBeforeRecoveryIsIgnored(t *testing.T) {
	c := newRealCluster(t, database(1, ""))
	c.push(database(0, ""))
	signed := c.now
	c.now = c.now.Add(time.Hour)
	c.apply(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventRecovered}}})
	for _, step := range []struct {
		date    time.Time
		applies bool
	}{{signed, false}, {c.now, true}} {
		c.claim()
		c.view.GiveUps = []verified.GiveUp{{Node: "n1", Volume: shopData, Commit: [20]byte{1}, ClaimIndex: c.view.ClaimIndex, Date: step.date}}
		c.settle()
		if v := c.volume(shopData); (v.GivenUp != "") != step.applies {
			t.Errorf("after a Give-Up of %s: %+v", step.date, v)
		}
	}
}
