package backup

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// TestNewCopyIsBackedUpAtOnce checks that the newest backup does not stay on the previous copy until the next
// scheduled time.
func TestNewCopyIsBackedUpAtOnce(t *testing.T) {
	const scheduled, soon = 12 * time.Hour, time.Second + dataSwitchInterval
	for name, test := range map[string]struct {
		origin      cluster.Origin
		created     time.Duration // from the last backup to the creation of the record
		since       time.Duration // from the last backup to the end of the copying
		savedBranch uint64        // the live copy has branch 1
		isUnused    bool
		want        time.Duration // from the last backup to the next
	}{
		"a restore or failover": {cluster.OriginBackup, time.Second, time.Second, 2, false, soon},
		"a move":                {cluster.OriginMove, -time.Hour, time.Second, 1, false, soon},
		"a copied host path":    {cluster.OriginPath, time.Second, time.Second, 0, false, soon},
		"an undone restore":     {cluster.OriginEmpty, -time.Hour, -time.Hour, 2, false, dataSwitchInterval},
		"a saved restore":       {cluster.OriginBackup, -time.Hour, -time.Hour, 1, false, scheduled},
		"an unused restore":     {cluster.OriginBackup, time.Second, time.Second, 2, true, scheduled},
		"an empty volume":       {cluster.OriginEmpty, time.Second, time.Second, 2, false, scheduled},
		"a found volume":        {cluster.OriginFound, time.Second, time.Second, 2, false, scheduled},
		"an unknown copy":       {cluster.OriginEmpty, -time.Hour, -time.Hour, 0, false, scheduled},
		"a move next year":      {cluster.OriginMove, -time.Hour, 9000 * time.Hour, 1, false, scheduled},
	} {
		in := scheduleInput()
		in.Now = scheduleStart.Add(time.Second)
		in.View.Deployments["shop"].Desired.Volumes[0].Backup = dailyPlan()
		live := &in.Volumes[0]
		live.Origin = test.origin
		live.Written = !test.isUnused
		live.CreatedAt = scheduleStart.Add(test.created)
		live.Since = scheduleStart.Add(test.since)
		in.Last = func(cluster.DataName) cluster.Backup {
			newest := cluster.BackupEntry{At: scheduleStart, Branch: test.savedBranch}
			return cluster.Backup{Saved: scheduleStart, Entries: []cluster.BackupEntry{newest}}
		}
		if due, wake := Due(in); len(due) > 0 || wake.Sub(scheduleStart) != test.want {
			t.Errorf("with %s, %d backups are due and the next is in %s, want none and %s",
				name, len(due), wake.Sub(scheduleStart), test.want)
		}
		in.Now = scheduleStart.Add(test.want)
		isExtra := test.want != scheduled
		if due, _ := Due(in); len(due) != 1 || due[0].KeepUntil.After(in.Now) != isExtra {
			t.Errorf("with %s, %+v is due; want one backup, which retention ignores: %t", name, due, isExtra)
		}
	}
}
