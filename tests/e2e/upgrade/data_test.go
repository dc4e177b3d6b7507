package upgrade

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// backupTime allows for a backup that is due every minute.
const backupTime = 4 * time.Minute

// TestBackupsSurviveUpgrade backs up a volume and the cluster's state with an earlier release, and again
// after the upgrade. It then restores the earlier release's backup of the volume, and finally its backup
// of the state on a new machine. The volume is on a non-voter, which does not get the password of the
// old backups.
func TestBackupsSurviveUpgrade(t *testing.T) {
	stage.Full(t)
	for _, commit := range []string{rig.SecondRelease, rig.PreviousRelease} {
		t.Run(commit, func(t *testing.T) { checkBackupsOfRelease(t, buildRelease(t, commit), presentRelease(t)) })
	}
}

func checkBackupsOfRelease(t *testing.T, old, present release) {
	compose := func(restore string) string {
		return fmt.Sprintf(`services:
  web: {image: "%s:1", pull_policy: never, volumes: ["data:/data"], deploy: {placement: {constraints: ["node.hostname == n2"]}, update_config: {monitor: 1s}}}
volumes:
  data: {%sx-jaco-backup: {schedule: "* * * * *", keep: {last: 20}}}
`, stage.Image, restore)
	}
	f := newRolling(t, old, 2)
	target := filepath.Join(rig.MountedDir(t), "nas") // release 0.8.0 refuses the field local
	f.Deploy(map[string]string{
		"cluster.yaml": fmt.Sprintf(`backup:
  targets: {nas: {path: %s}}
  cluster: {schedule: "* * * * *", keep: {last: 20}}
`, target),
		stage.Path("shop"): compose(""),
	})
	f.Settle(settleTime)
	running := f.Started("shop")
	first := f.backUp("written by the old release")
	f.Eventually(backupTime, "a backup of the state", func(st *status.Status) (bool, string) {
		isSavedState := func(b status.Backup) bool { return b.Deployment != "shop" && b.ProvedAt != nil }
		return slices.ContainsFunc(st.Backups, isSavedState), fmt.Sprintf("%+v", st.Backups)
	})
	password := strings.TrimSpace(f.Named("n1").Jaco("bootstrap", "backup", "key", "nas"))
	accepted := f.Head()
	f.StopAll()
	oldTarget := filepath.Join(t.TempDir(), "nas")
	f.Check(os.CopyFS(oldTarget, os.DirFS(target)))

	f.startAll(present)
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

	f.restoreState(oldTarget, password, accepted)
}

// restoreState deletes the cluster's data, and restores the state on n1 from a target directory. The
// restored cluster must have the given accepted commit.
func (f *rolling) restoreState(target, password, accepted string) {
	f.t.Helper()
	n1 := f.Named("n1")
	f.StopAll()
	f.Check(n1.StopEdge(f.t.Context()))
	f.Check(os.RemoveAll(n1.DataDir))
	rig.Must[*rig.Proc](f.t)(n1.StartEdge(f.t.Context()))
	f.Start(n1)
	file := filepath.Join(f.t.TempDir(), "target.yaml")
	f.Check(os.WriteFile(file, fmt.Appendf(nil, "path: %s\npassword: %q\n", target, password), 0o600))
	n1.Jaco("bootstrap", "restore", "--target", file, "--yes")
	f.Eventually(settleTime, "the restored cluster to be ready", func(st *status.Status) (bool, string) {
		return st.Sync.Accepted == accepted && st.Cluster.Ready == 1, stage.Summary(st)
	}, n1)
	n1.Jaco("audit", "verify", "--anchor", f.Anchor)
	f.StopAll() // no backup may be written while the test removes the target
}

// backUp writes a file into the volume, and waits for a verified backup that contains it.
func (f *rolling) backUp(content string) (backup status.Backup) {
	f.t.Helper()
	f.Check(os.WriteFile(f.dataFile(), []byte(content), 0o600))
	written := time.Now()
	f.Eventually(backupTime, "a backup of the file "+content, func(st *status.Status) (bool, string) {
		if i := slices.IndexFunc(st.Backups, func(b status.Backup) bool { return b.Deployment == "shop" }); i >= 0 {
			backup = st.Backups[i]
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
