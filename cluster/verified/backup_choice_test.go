package verified

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/desired"
)

func TestChooseRestore(t *testing.T) {
	at := func(hour int) time.Time { return clustertest.Start.Add(time.Duration(hour) * time.Hour) }
	own := cluster.BackupEntry{At: at(1).Add(7 * time.Second)}
	failed := cluster.BackupEntry{At: at(2), Verification: cluster.VerificationFailed}
	staging, third := cluster.BackupEntry{At: at(0), Cluster: "staging"}, cluster.BackupEntry{At: at(3), Cluster: "third"}
	future := cluster.BackupEntry{At: at(20)}
	for name, tt := range map[string]struct {
		entries []cluster.BackupEntry
		restore desired.VolumeRestore
		want    int
		problem string
	}{
		"latest skips failed, foreign and future backups": {[]cluster.BackupEntry{future, third, failed, own}, desired.VolumeRestore{}, 3, ""},
		"only a future one":          {[]cluster.BackupEntry{future}, desired.VolumeRestore{}, 0, ""},
		"only a failed one":          {[]cluster.BackupEntry{failed}, desired.VolumeRestore{}, -1, "1 failed verification"},
		"within the minute":          {[]cluster.BackupEntry{failed, own}, desired.VolumeRestore{At: at(1)}, 1, ""},
		"a time skips a failed one":  {[]cluster.BackupEntry{failed, own}, desired.VolumeRestore{At: at(5)}, 1, ""},
		"a failed one by its minute": {[]cluster.BackupEntry{failed, own}, desired.VolumeRestore{At: at(2)}, 0, ""},
		"a good one in that minute":  {[]cluster.BackupEntry{{At: at(1).Add(30 * time.Second), Verification: cluster.VerificationPending}, own}, desired.VolumeRestore{At: at(1)}, 1, ""},
		"too early for this cluster": {[]cluster.BackupEntry{own, staging}, desired.VolumeRestore{At: at(0)}, -1, "one of staging"},
		"another cluster by name":    {[]cluster.BackupEntry{own, staging}, desired.VolumeRestore{Cluster: "staging"}, 1, ""},
		"this cluster by name":       {[]cluster.BackupEntry{staging}, desired.VolumeRestore{Cluster: "self"}, -1, "none of the volume's 0 backups"},
		"a rebuilt cluster":          {[]cluster.BackupEntry{staging}, desired.VolumeRestore{}, 0, ""},
		"two other clusters qualify": {[]cluster.BackupEntry{third, staging}, desired.VolumeRestore{}, -1, "add `cluster: ID`"},
	} {
		got, err := cluster.ChooseRestore(tt.entries, &tt.restore, "self", at(10))
		if got != tt.want || (err != nil) != (tt.problem != "") || err != nil && !strings.Contains(err.Error(), tt.problem) {
			t.Errorf("%s: got %d, %v; want %d, %q", name, got, err, tt.want, tt.problem)
		}
	}
}

func TestChooseFailover(t *testing.T) {
	lost := &cluster.Volume{Lineage: cluster.Lineage{Origin: cluster.OriginBackup, AsOf: clustertest.Start, Branch: 7}}
	later := clustertest.Start.Add(time.Hour)
	for name, tt := range map[string]struct {
		entry cluster.BackupEntry
		want  bool
	}{
		"the same branch":                  {cluster.BackupEntry{At: later, Branch: 7}, true},
		"the backup it was restored from":  {cluster.BackupEntry{At: clustertest.Start, Branch: 3}, true},
		"another branch":                   {cluster.BackupEntry{At: later, Branch: 3}, false},
		"another cluster":                  {cluster.BackupEntry{At: later, Branch: 7, Cluster: "staging"}, false},
		"failed verification":              {cluster.BackupEntry{At: later, Branch: 7, Verification: cluster.VerificationFailed}, false},
		"no branch":                        {cluster.BackupEntry{At: later}, true},
		"no branch, older than the volume": {cluster.BackupEntry{At: clustertest.Start.Add(-time.Hour)}, false},
	} {
		if got := ChooseFailover([]cluster.BackupEntry{tt.entry}, lost, clustertest.Start, later) == 0; got != tt.want {
			t.Errorf("%s: chosen is %t", name, got)
		}
	}
}

func TestBackupsFollowRenames(t *testing.T) {
	declare := func(name, engine string) *Accepted {
		return &Accepted{Name: name, Desired: &desired.Deployment{Name: name, Volumes: []desired.Volume{{Name: "data", Engine: engine}}}}
	}
	view := &View{Deployments: map[string]*Accepted{"market": declare("market", "jaco_shop_data.latest")}}
	records := []cluster.Backup{
		{Deployment: "blog", Volume: "data", DockerName: "jaco_blog_data", Saved: clustertest.Start.Add(time.Hour)},
		{Deployment: "store", Volume: "data", DockerName: "jaco_shop_data", Saved: clustertest.Start},
	}
	want := []cluster.DataName{{Deployment: "market", Volume: "data"}, {Deployment: "store", Volume: "data"}, {Deployment: "shop", Volume: "data"}}
	if diff := cmp.Diff(want, view.BackupNames(records, "market", "data")); diff != "" {
		t.Errorf("after two renames (-want +got):\n%s", diff)
	}
	if got := view.BackupsOf(records, want[0]); got.Deployment != "store" {
		t.Errorf("the record is that of %q", got.Deployment)
	}
	view.Deployments["shop"] = declare("shop", "")
	if diff := cmp.Diff(want[:2], view.BackupNames(records, "market", "data")); diff != "" {
		t.Errorf("while shop declares the name (-want +got):\n%s", diff)
	}
}
