package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/desired"
)

func TestChooseRestore(t *testing.T) {
	at := func(hour int) time.Time { return start.Add(time.Duration(hour) * time.Hour) }
	own := BackupEntry{At: at(1).Add(7 * time.Second)}
	failed := BackupEntry{At: at(2), Verification: VerificationFailed}
	staging, third := BackupEntry{At: at(0), Cluster: "staging"}, BackupEntry{At: at(3), Cluster: "third"}
	future := BackupEntry{At: at(20)}
	for name, tt := range map[string]struct {
		entries []BackupEntry
		restore desired.VolumeRestore
		want    int
		problem string
	}{
		"latest skips failed, foreign and future backups": {[]BackupEntry{future, third, failed, own}, desired.VolumeRestore{}, 3, ""},
		"only a future one":          {[]BackupEntry{future}, desired.VolumeRestore{}, 0, ""},
		"only a failed one":          {[]BackupEntry{failed}, desired.VolumeRestore{}, -1, "1 failed verification"},
		"within the minute":          {[]BackupEntry{failed, own}, desired.VolumeRestore{At: at(1)}, 1, ""},
		"a time skips a failed one":  {[]BackupEntry{failed, own}, desired.VolumeRestore{At: at(5)}, 1, ""},
		"a failed one by its minute": {[]BackupEntry{failed, own}, desired.VolumeRestore{At: at(2)}, 0, ""},
		"a good one in that minute":  {[]BackupEntry{{At: at(1).Add(30 * time.Second), Verification: VerificationPending}, own}, desired.VolumeRestore{At: at(1)}, 1, ""},
		"too early for this cluster": {[]BackupEntry{own, staging}, desired.VolumeRestore{At: at(0)}, -1, "one of staging"},
		"another cluster by name":    {[]BackupEntry{own, staging}, desired.VolumeRestore{Cluster: "staging"}, 1, ""},
		"this cluster by name":       {[]BackupEntry{staging}, desired.VolumeRestore{Cluster: "self"}, -1, "none of the volume's 0 backups"},
		"a rebuilt cluster":          {[]BackupEntry{staging}, desired.VolumeRestore{}, 0, ""},
		"two other clusters qualify": {[]BackupEntry{third, staging}, desired.VolumeRestore{}, -1, "add `cluster: ID`"},
	} {
		got, err := ChooseRestore(tt.entries, &tt.restore, "self", at(10))
		if got != tt.want || (err != nil) != (tt.problem != "") || err != nil && !strings.Contains(err.Error(), tt.problem) {
			t.Errorf("%s: got %d, %v; want %d, %q", name, got, err, tt.want, tt.problem)
		}
	}
}

func TestChooseFailover(t *testing.T) {
	lost := &Volume{Lineage: Lineage{Origin: OriginBackup, AsOf: start, Branch: 7}}
	later := start.Add(time.Hour)
	for name, tt := range map[string]struct {
		entry BackupEntry
		want  bool
	}{
		"the same branch":                  {BackupEntry{At: later, Branch: 7}, true},
		"the backup it was restored from":  {BackupEntry{At: start, Branch: 3}, true},
		"another branch":                   {BackupEntry{At: later, Branch: 3}, false},
		"another cluster":                  {BackupEntry{At: later, Branch: 7, Cluster: "staging"}, false},
		"failed verification":              {BackupEntry{At: later, Branch: 7, Verification: VerificationFailed}, false},
		"no branch":                        {BackupEntry{At: later}, true},
		"no branch, older than the volume": {BackupEntry{At: start.Add(-time.Hour)}, false},
	} {
		if got := ChooseFailover([]BackupEntry{tt.entry}, lost, start, later) == 0; got != tt.want {
			t.Errorf("%s: chosen is %t", name, got)
		}
	}
}

func TestBackupsFollowRenames(t *testing.T) {
	declare := func(name, engine string) *Accepted {
		return &Accepted{Name: name, Desired: &desired.Deployment{Name: name, Volumes: []desired.Volume{{Name: "data", Engine: engine}}}}
	}
	view := &View{Deployments: map[string]*Accepted{"market": declare("market", "jaco_shop_data.latest")}}
	records := []Backup{
		{Deployment: "blog", Volume: "data", DockerName: "jaco_blog_data", Saved: start.Add(time.Hour)},
		{Deployment: "store", Volume: "data", DockerName: "jaco_shop_data", Saved: start},
	}
	want := []DataName{{"market", "data"}, {"store", "data"}, {"shop", "data"}}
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
