package upgrade

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// backupTime allows for a backup that is due every minute.
const backupTime = 4 * time.Minute

// TestBackupsSurviveUpgrade backs up a volume with the release that has log format 8, in a mixed
// cluster, and after the upgrade. It then restores the first of those backups. The volume is on a
// non-voter, which does not get the password of the old backups.
func TestBackupsSurviveUpgrade(t *testing.T) {
	old := buildRelease(t, rig.SecondRelease)
	present := presentRelease(t)
	compose := func(restore string) string {
		return fmt.Sprintf(`services:
  web: {image: "%s:1", pull_policy: never, volumes: ["data:/data"], deploy: {placement: {constraints: ["node.hostname == n2"]}, update_config: {monitor: 1s}}}
volumes:
  data: {%sx-jaco-backup: {schedule: "* * * * *", keep: {last: 20}}}
`, stage.Image, restore)
	}
	f := newRolling(t, old, 2)
	f.Deploy(map[string]string{
		"cluster.yaml":     fmt.Sprintf("backup: {targets: {nas: {path: %s}}}\n", filepath.Join(t.TempDir(), "nas")),
		stage.Path("shop"): compose(""),
	})
	f.Settle(settleTime)
	running := f.Started("shop")
	first := f.backUp("written by the old release")

	f.upgrade(f.Named(first.Node), present)
	f.backUp("written in a mixed cluster")
	for _, m := range f.Members() {
		if m.Name() != first.Node {
			f.upgrade(m, present)
		}
	}
	f.Eventually(settleTime, "the volume to get a lineage", func(st *status.Status) (bool, string) {
		return len(st.Volumes) == 1 && st.Volumes[0].Live && st.Volumes[0].Written, fmt.Sprintf("%+v", st.Volumes)
	})
	if last := f.backUp("written after the upgrade"); len(last.Warnings) > 0 || !slices.ContainsFunc(last.Kept, first.ProvedAt.Equal) {
		t.Errorf("after the upgrade the first backup is not listed, or there are warnings: %+v", last)
	}
	f.Named(first.Node).JacoFails(1, "bootstrap", "backup", "key")
	if now := f.Started("shop"); !maps.Equal(now, running) {
		t.Errorf("the upgrade replaced containers: %q became %q", running, now)
	}

	f.Deploy(map[string]string{stage.Path("shop"): compose(fmt.Sprintf("x-jaco-restore: %q, ", first.ProvedAt.UTC().Format("2006-01-02T15:04")))})
	f.Settle(settleTime)
	if got, err := os.ReadFile(f.dataFile()); string(got) != "written by the old release" {
		t.Errorf("restored file = %q, %v; want \"written by the old release\"", got, err)
	}
}

// backUp writes a file into the volume, and waits for a verified backup that contains it.
func (f *rolling) backUp(content string) (backup status.Backup) {
	f.t.Helper()
	f.Check(os.WriteFile(f.dataFile(), []byte(content), 0o600))
	written := time.Now()
	f.Eventually(backupTime, "a backup of the file "+content, func(st *status.Status) (bool, string) {
		if len(st.Backups) == 1 {
			backup = st.Backups[0]
		}
		return backup.State == status.BackupOK && backup.ProvedAt != nil && backup.ProvedAt.After(written), fmt.Sprintf("%+v", st.Backups)
	})
	return backup
}

// dataFile returns the path of a file in the volume of the running replica.
func (f *rolling) dataFile() string {
	f.t.Helper()
	for _, c := range f.Containers() {
		if c.Labels["sh.jaco.service"] == "web" && c.State == "running" {
			details := rig.Must[rig.Details](f.t)(f.Named(c.Node).Node.Engine.Inspect(f.t.Context(), c.ID))
			return fmt.Sprintf("/proc/%d/root/data/file", details.State.Pid)
		}
	}
	f.t.Fatal("the service is not running")
	return ""
}
