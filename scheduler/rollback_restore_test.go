package scheduler

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// migratedShop returns the services of a release with a migration.
func migratedShop(migration, web string) []desired.Service {
	return []desired.Service{
		dbService("v1"),
		svc("migrate", migration, 1, job, needs("db", desired.Healthy)),
		frontend(web, needs("migrate", desired.Completed)),
	}
}

// newDamagedShop returns a deployment whose second release has damaged the data, and that release.
func newDamagedShop(t *testing.T) (m *rollbackSim, bad signing.Hash) {
	m = newRollbackSim(t, "n1")
	for _, version := range []string{"good", "bad", "fixed"} {
		m.fate[version+"-migrate"] = succeedsF
	}
	m.ship(migratedShop("good", "good")...)
	bad = m.ship(migratedShop("bad", "bad")...)
	m.wantConverged()
	return m, bad
}

func (m *rollbackSim) offeredRollback() *status.Rollback {
	m.storeEdits()
	return diagnosis.Build(diagnosis.Input{Snapshot: m.state.Read(), View: m.view, Now: m.now}).Deployments[0].Rollback
}

func TestTagDoesNotCrossARestore(t *testing.T) {
	m, bad := newDamagedShop(t)
	restore := m.commit("restored", migratedShop("good", "good")...)
	m.run()
	if offered := m.offeredRollback(); offered.Revision != "" || offered.Code != status.CodeBeforeRestore {
		t.Errorf("status offers %+v", offered)
	}
	m.requestRollback("alice", bad, 1)
	if a := m.wantAction(status.TagFailed, "a volume was restored"); strings.Contains(a.Reason, "revert") {
		t.Errorf("the remedy would undo the restore: %s", a.Reason)
	}

	m.commit("restored", migratedShop("fixed", "fixed")...)
	m.run()
	m.wantRunning("fixed-web:1 v1-db@restored:1")
	m.requestRollback("alice", bad, 1)
	m.wantAction(status.TagFailed, "a volume was restored")
	m.requestRollback("alice", restore, 1)
	m.wantRunning("good-web:1 v1-db@restored:1")
	m.wantStarts("bad-migrate", 1)
}

func TestTagMayCrossTheRestoreOfAnOldRevision(t *testing.T) {
	m, bad := newDamagedShop(t)
	m.commit("restored", migratedShop("good", "good")...)
	m.markOld()
	m.run()
	if offered := m.offeredRollback(); offered.Revision != "" {
		t.Errorf("status offers %+v", offered)
	}
	m.requestRollback("alice", bad, 1)
	m.wantRunning("bad-web:1 v1-db@restored:1")
}

func TestAutomaticRollbackDoesNotRepeatTheUndoneRelease(t *testing.T) {
	for _, failing := range []string{"good-web", "good-migrate"} {
		t.Run(failing, func(t *testing.T) {
			m, _ := newDamagedShop(t)
			m.fate[failing] = crashes
			m.commit("restored", migratedShop("good", "good")...)
			m.run()
			m.wantStatus("was rolled back")
			m.wantStarts("bad-migrate", 1)
			m.wantStarts("bad-web", 1)

			m.commit("restored", migratedShop("fixed", "fixed")...)
			m.run()
			m.wantRunning("fixed-web:1 v1-db@restored:1")
		})
	}
}

func TestFailedRestoreReturnsToTheReleaseAndItsData(t *testing.T) {
	m, _ := newDamagedShop(t)
	m.fate["v1-db@restored"] = crashes
	m.commit("restored", migratedShop("good", "good")...)
	m.run()
	m.wantRunning("bad-web:1 v1-db:1")
}
