package backup

import (
	"testing"
	"testing/fstest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

func TestVolumeIsBackedUpWhileItsRemovalWaits(t *testing.T) {
	const file = "services: {db: {image: 'db:1', volumes: ['data:/data']}}\nvolumes: {data: {x-jaco-backup: {schedule: '0 3 * * *'}}}\n"
	d, err := desired.Compile(fstest.MapFS{"compose.yaml": {Data: []byte(file)}}, "shop", "deployments/shop")
	if err != nil {
		t.Fatal(err)
	}
	running, now := &verified.Accepted{Name: "shop", Desired: d}, time.Date(2026, 3, 4, 12, 0, 0, 0, time.UTC)
	due, _ := Due(Input{
		Node: "n1", Now: now, Holds: map[string]*verified.BackupHold{"shop": {Running: running}},
		View: &verified.View{
			Cluster:     desired.Cluster{Backup: &desired.Backup{Targets: []desired.BackupTarget{{Name: "main"}}}},
			Deployments: map[string]*verified.Accepted{"shop": {Name: "shop", Desired: &desired.Deployment{Name: "shop"}, Previous: running}},
		},
		Volumes: []cluster.Volume{{Node: "n1", DockerName: "jaco_shop_data", State: cluster.VolumePresent, HasData: true, CreatedAt: now.AddDate(0, 0, -2)}},
		Last:    func(cluster.DataName) cluster.Backup { return cluster.Backup{} },
	})
	if len(due) != 1 || due[0].Accepted != running {
		t.Errorf("the backups that are due are %+v", due)
	}
}

// A node accepts a revision before the leader holds it. In between, the revision may select a volume with old data.
func TestOutdatedVolumeIsNotBackedUp(t *testing.T) {
	const file = "services: {db: {image: 'db:1', volumes: ['data:/data']}}\nvolumes: {data: {x-jaco-backup: {schedule: '0 3 * * *'}}}\n"
	d, err := desired.Compile(fstest.MapFS{"compose.yaml": {Data: []byte(file)}}, "shop", "deployments/shop")
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2026, 3, 4, 12, 0, 0, 0, time.UTC)
	for state, want := range map[cluster.BindingState]int{"": 1, cluster.BindingCurrent: 1, cluster.BindingReplaced: 0, cluster.BindingOrphan: 0} {
		volume := cluster.Volume{Node: "n1", DockerName: "jaco_shop_data", State: cluster.VolumePresent, HasData: true, CreatedAt: now.AddDate(0, 0, -2)}
		volume.Binding.State = state
		due, _ := Due(Input{
			Node: "n1", Now: now, Volumes: []cluster.Volume{volume},
			View: &verified.View{
				Cluster:     desired.Cluster{Backup: &desired.Backup{Targets: []desired.BackupTarget{{Name: "main"}}}},
				Deployments: map[string]*verified.Accepted{"shop": {Name: "shop", Desired: d}},
			},
			Last: func(cluster.DataName) cluster.Backup { return cluster.Backup{} },
		})
		if len(due) != want {
			t.Errorf("binding %q: %d backups are due, want %d", state, len(due), want)
		}
	}
}
