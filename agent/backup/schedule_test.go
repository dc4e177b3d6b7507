package backup

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

var scheduleStart = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)

// dailyPlan has no scheduled time in the 12 hours after scheduleStart.
func dailyPlan() *desired.VolumeBackup {
	return &desired.VolumeBackup{Schedule: desired.Schedule{Cron: "0 0 * * *", Timezone: "UTC"}}
}

// scheduleInput returns the input of node n1, which holds the volume shop/data.
func scheduleInput() Input {
	shop := &desired.Deployment{Name: "shop", Volumes: []desired.Volume{{Name: "data"}}}
	return Input{
		Node: "n1", Now: scheduleStart, Last: func(cluster.DataName) cluster.Backup { return cluster.Backup{} },
		View: &verified.View{
			Cluster:     desired.Cluster{Backup: &desired.Backup{Targets: []desired.BackupTarget{{Name: "main"}}, Cluster: dailyPlan()}},
			Deployments: map[string]*verified.Accepted{"shop": {Desired: shop}},
		},
		Volumes: []cluster.Volume{{
			Node: "n1", DockerName: "jaco_shop_data", State: cluster.VolumePresent, HasData: true, CreatedAt: scheduleStart, Lineage: cluster.Lineage{Written: true, Branch: 1},
		}},
		HostPaths: []cluster.HostPath{{Node: "n1", Path: "/srv/wiki", Writers: make([]cluster.PathWriter, 1)}},
	}
}

func TestDataSwitchStartsStateBackup(t *testing.T) {
	const scheduled = 12 * time.Hour
	for name, test := range map[string]struct {
		change func(*Input)
		want   time.Duration // from the last backup to the next
	}{
		"nothing":               {func(*Input) {}, scheduled},
		"a restart":             {func(in *Input) { in.Volumes[0].UsedAt, in.Volumes[0].Size = in.Now, 9 }, scheduled},
		"a check of a path":     {func(in *Input) { in.HostPaths = append(in.HostPaths, cluster.HostPath{Node: "n2", Path: "/srv/wiki"}) }, scheduled},
		"a job's volume":        {func(in *Input) { in.Volumes = append(in.Volumes, in.Volumes[0]); in.Volumes[1].Target = "/tmp" }, scheduled},
		"another Docker volume": {func(in *Input) { in.View.Deployments["shop"].Desired.Volumes[0].Engine = "other" }, dataSwitchInterval},
		"a move":                {func(in *Input) { in.Volumes[0].Node = "n2" }, dataSwitchInterval},
		"a new generation":      {func(in *Input) { in.Volumes[0].Generation++ }, dataSwitchInterval},
		"a moved host path":     {func(in *Input) { in.HostPaths[0].Node = "n2" }, dataSwitchInterval},
	} {
		in := scheduleInput()
		in.HasFullState = true
		first, _ := Due(in)
		in.Last = func(cluster.DataName) cluster.Backup {
			return cluster.Backup{Saved: scheduleStart, Entries: []cluster.BackupEntry{{At: scheduleStart, Branch: first[0].Branch}}}
		}
		in.Now = scheduleStart.Add(time.Second)
		test.change(&in)
		if due, wake := Due(in); len(due) > 0 || wake.Sub(scheduleStart) != test.want {
			t.Errorf("after %s, %d backups are due and the next is in %s, want none and %s", name, len(due), wake.Sub(scheduleStart), test.want)
		}
	}
}

// TestNewCopyRepeatsFailedBackup checks that status does not keep a failure from before a restore until the next
// scheduled time.
func TestNewCopyRepeatsFailedBackup(t *testing.T) {
	for created, want := range map[time.Duration]int{-time.Minute: 1, -2 * time.Hour: 0} {
		in := scheduleInput()
		in.View.Deployments["shop"].Desired.Volumes[0].Backup, in.Volumes[0].CreatedAt = dailyPlan(), scheduleStart.Add(created)
		in.Last = func(cluster.DataName) cluster.Backup {
			return cluster.Backup{Saved: scheduleStart.Add(-time.Hour), Ended: scheduleStart.Add(-time.Hour), Problem: "deleting old backups failed"}
		}
		if due, _ := Due(in); len(due) != want {
			t.Errorf("with a copy from %s, %d backups are due, want %d", created, len(due), want)
		}
	}
}

func TestRevokedTokenStartsStateBackupImmediately(t *testing.T) {
	in := scheduleInput()
	in.HasFullState = true
	in.Tokens = []cluster.Token{{ID: "01"}}
	first, _ := Due(in)
	in.Last = func(cluster.DataName) cluster.Backup {
		saved := cluster.BackupEntry{At: scheduleStart, Branch: first[0].Branch}
		return cluster.Backup{Saved: scheduleStart, Entries: []cluster.BackupEntry{saved}}
	}
	in.Tokens[0].RevokeReason = "leaked"
	if due, _ := Due(in); len(due) != 1 {
		t.Errorf("%d backups are due, want 1", len(due))
	}
}
