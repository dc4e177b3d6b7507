package verified

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/desired"
)

// TestAdviceOffersCopyFromBeforeRestore loses a restored volume before it has a backup of its own.
func TestAdviceOffersCopyFromBeforeRestore(t *testing.T) {
	at := func(hour int) time.Time {
		return clustertest.Start.Truncate(time.Hour).Add(time.Duration(hour) * time.Hour)
	}
	for restored, want := range map[cluster.Verification]string{
		cluster.VerificationFailed: "to return to jaco_shop_data on node n2, which has newer data than the last good backup, write `x-jaco-restore: none`",
		cluster.VerifiedReadBack:   "to restore the backup of " + at(2).Format(time.DateTime), // the later writes were unwanted
	} {
		v := desired.Volume{Name: "data", Backup: &desired.VolumeBackup{}, Restore: &desired.VolumeRestore{At: at(2)}}
		v.Engine = v.Restore.EngineAfter("jaco_shop_data")
		w := &Witness{
			View:    &View{Deployments: map[string]*Accepted{"shop": {Desired: &desired.Deployment{Name: "shop", Volumes: []desired.Volume{v}}}}},
			Cluster: cluster.Era{ID: "self", Since: at(0)}, Now: at(5), IsMember: func(string) bool { return true },
			Records: []cluster.Backup{{Deployment: "shop", Volume: "data", Listing: cluster.BackupListing{At: at(4)}, Entries: []cluster.BackupEntry{
				{At: at(2), Branch: 1, Verification: restored}, {At: at(1), Branch: 1, Verification: cluster.VerifiedReadBack},
			}}},
			Volumes: []cluster.Volume{
				{Node: "n2", DockerName: "jaco_shop_data", State: cluster.VolumePresent, HasData: true, Lineage: cluster.Lineage{Branch: 1}},
				{Node: "n3", DockerName: v.Engine, State: cluster.VolumeMissing, HasData: true, Lineage: cluster.Lineage{Branch: 2}},
			},
		}
		if got := w.LostAdvice(&w.Volumes[1]); !strings.HasPrefix(got, want) {
			t.Errorf("after the restore of a backup with the result %q, the advice is %q, want %q", restored, got, want)
		}
	}
}
