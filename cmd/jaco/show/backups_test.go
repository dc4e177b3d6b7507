package show

import (
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/desired"
)

// TestRestoreLineSelectsItsBackup checks that each restore line selects exactly its own backup when
// several backups started in the same minute.
func TestRestoreLineSelectsItsBackup(t *testing.T) {
	minute := time.Date(2026, 12, 27, 5, 16, 0, 0, time.UTC)
	var entries []cluster.BackupEntry
	listed := []status.Backup{{Deployment: "shop", Volume: "data", Target: "main"}, {Deployment: cluster.StateBackup}}
	for _, ms := range []time.Duration{37_900, 37_100, 9_500, 0} {
		at := minute.Add(ms * time.Millisecond)
		entries = append(entries, cluster.BackupEntry{At: at})
		for i := range listed {
			listed[i].Entries = append(listed[i].Entries, status.BackupEntry{At: at})
		}
	}
	choose := func(line string) (int, string) {
		file := "services: {db: {image: \"db:1\", volumes: [\"data:/data\"]}}\nvolumes: {data: {" + line + "}}\n"
		d, err := desired.Compile(fstest.MapFS{"compose.yaml": {Data: []byte(file)}}, "shop", "deployments/shop")
		if err != nil {
			t.Fatal(err)
		}
		i, _ := cluster.ChooseRestore(entries, d.Volumes[0].Restore, "self", minute.Add(time.Hour))
		return i, d.EngineVolume("data")
	}
	volumes := map[string]bool{}
	for i, e := range withRestoreLines(listed)[0].Entries {
		got, volume := choose(e.Restore)
		if got != i || volumes[volume] {
			t.Errorf("%s selects backup %d, want %d, and needs a volume of its own: %s", e.Restore, got, i, volume)
		}
		volumes[volume] = true
	}
	for line, want := range map[string]int{
		`x-jaco-restore: "2026-12-27T05:16"`:                           0,
		`x-jaco-restore: "2026-12-27T05:16:09Z"`:                       2,
		`x-jaco-restore: "2026-12-27T05:16:20Z"`:                       0,
		`x-jaco-restore: {backup: "2026-12-27T05:16:20", exact: true}`: -1,
	} {
		if got, _ := choose(line); got != want {
			t.Errorf("%s selects backup %d, want %d", line, got, want)
		}
	}
	for i, e := range listed[1].Entries {
		before, err := cli.ParseBefore(strings.Fields(e.Restore)[4])
		if end := before.Add(time.Minute); err != nil || !e.At.Before(end) || i > 0 && entries[i-1].At.Before(end) {
			t.Errorf("%s admits the backups before %s: %v", e.Restore, end, err)
		}
	}
}

func TestIncompleteBackupListIsMarked(t *testing.T) {
	for listed, want := range map[bool]string{true: "", false: "The list may lack the newest backups of shop/data: JACO is reading the backup target.\n"} {
		var out strings.Builder
		printRestoreCommand(&out, &status.Cluster{}, &status.Backup{Deployment: "shop", Volume: "data", Lost: &status.LostVolume{Listed: listed, Advice: "JACO is reading the backup target"}})
		if out.String() != want {
			t.Errorf("listed %t: got %q", listed, out.String())
		}
	}
}

func TestBackedUpHostPathShowsItsPath(t *testing.T) {
	var out strings.Builder
	backups := []status.Backup{{Deployment: "shop", Volume: "host-srv-db", HostPath: "/srv/db", State: status.BackupOK}}
	if err := renderBackupSummary(&out, &status.Cluster{}, backups, nil, false); err != nil || strings.Count(out.String(), "shop:/srv/db ") != 1 {
		t.Errorf("want one row for the path, got %v and:\n%s", err, &out)
	}
}

func TestRestoreCommandSkipsAnAbandonedCopy(t *testing.T) {
	noon := time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)
	b := &status.Backup{Deployment: "shop", Volume: "data", Entries: []status.BackupEntry{
		{At: noon, OtherCopy: true},
		{At: noon.Add(-time.Hour)},
	}}
	const want = "jaco bootstrap restore volume shop/data --backup 2026-11-23T11:00:00"
	var out strings.Builder
	printRestoreCommand(&out, &status.Cluster{}, b)
	if !strings.Contains(out.String(), want) || !strings.Contains(out.String(), "of another copy") {
		t.Errorf("the output is %q, want the doubt and %q", &out, want)
	}
}
