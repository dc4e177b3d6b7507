package verified

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/desired"
)

// TestAdviceAfterRolledBackRestore loses a volume whose restore was rolled back after the restored copy's first backup.
// The newest revision still has the restore line.
func TestAdviceAfterRolledBackRestore(t *testing.T) {
	const original, restored = "jaco_shop_data", "jaco_shop_data.latest"
	at := func(hour int) time.Time { return clustertest.Start.Add(time.Duration(hour) * time.Hour) }
	v := desired.Volume{Name: "data", Engine: restored, Restore: &desired.VolumeRestore{}, Backup: &desired.VolumeBackup{}}
	shop := &Accepted{Desired: &desired.Deployment{Name: "shop", Volumes: []desired.Volume{v}}, RequestedAt: at(2)}
	record := cluster.Backup{Deployment: "shop", Volume: "data", Listing: cluster.BackupListing{At: at(7)}}
	record.Entries = []cluster.BackupEntry{
		{At: at(5), Branch: 1, DockerName: original},
		{At: at(3), Branch: 2, DockerName: restored},
		{At: at(1), Branch: 1, DockerName: original},
	}
	copyOf := func(name string, branch uint64, state cluster.BindingState) cluster.Volume {
		return cluster.Volume{
			Node: "n1", DockerName: name, State: cluster.VolumeMissing, UsedAt: at(4), CreateIndex: branch,
			Lineage: cluster.Lineage{Branch: branch, Written: true}, Binding: cluster.Binding{State: state, Since: at(4)},
		}
	}
	for _, era := range []cluster.Era{{Since: at(0)}, {Since: at(6), Recovered: true}} {
		w := &Witness{
			View: &View{Deployments: map[string]*Accepted{"shop": shop}}, Records: []cluster.Backup{record},
			Volumes: []cluster.Volume{copyOf(restored, 2, cluster.BindingOrphan), copyOf(original, 1, cluster.BindingCurrent)},
			Cluster: era, Now: at(8),
		}
		if got := w.RestoreAdvice("shop", "data").Backup.At; !got.Equal(at(5)) {
			t.Errorf("in era %+v, the advice restores the backup of %s, want %s", era, got, at(5))
		}
	}
}
