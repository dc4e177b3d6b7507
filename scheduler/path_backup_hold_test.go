package scheduler

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// TestUpdateWaitsForBackupOfHostPath adds before_update in the commit that it must hold.
func TestUpdateWaitsForBackupOfHostPath(t *testing.T) {
	m := newConversionSim(t)
	old := m.get(t, "shop", "db", 1).ID
	revision := m.accept("shop", svc("db", "v2", 1, onDataPath, stopFirst, func(s *desired.Service) {
		s.PathBackups = []desired.Volume{{
			Name: "host-srv-db", Backup: &desired.VolumeBackup{BeforeUpdate: true}, HostPath: &desired.BackedUpPath{Path: "/srv/db", Service: "db"},
		}}
	}))
	m.wantPlacement(t, "db@n2")
	if hold := BackupHolds(m.input())["shop"]; hold == nil || hold.Pending[0].Node != "n2" || m.get(t, "shop", "db", 1).ID != old {
		t.Fatalf("the hold is %+v\n%s", hold, m.log.String())
	}
	m.results = []cluster.BackupResult{{
		DataName: cluster.DataName{Deployment: "shop", Volume: "host-srv-db"}, BackupCause: cluster.BackupCause{Revision: revision}, Saved: m.now,
	}}
	m.wantPlacement(t, "db@n2")
	if m.get(t, "shop", "db", 1).ID == old {
		t.Errorf("the update still waits\n%s", m.log.String())
	}
}
