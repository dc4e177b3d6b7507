package scheduler

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// requestRollback records a signer's rollback tag, which needs the given number of signers.
func (m *rollbackSim) requestRollback(signer string, to signing.Hash, need int) {
	m.pushTag(signing.ActionRollback, "", func(q *cluster.TagRequest) {
		q.Signer, q.Revision, q.Need, q.Eligible = signer, to, need, []string{"alice", "bob"}
	})
	m.rounds(30)
}

func TestRollbackByTag(t *testing.T) {
	m := newRollbackSim(t, "n1")
	m.commit("", svc("web", "v1", 1), dbService("v1"))
	m.run()
	second := m.commit("", svc("web", "v2", 1), dbService("v1"))
	m.run()
	m.commit("", svc("web", "v3", 1), dbService("v3"))
	m.run()

	m.requestRollback("alice", signing.Hash{0xff}, 1)
	m.wantAction(status.TagFailed, "the tag must point to an earlier release")
	for range 2 {
		m.requestRollback("alice", second, 2)
	}
	m.wantAction(status.TagPending, "1 of 2 approvals (alice); waiting for bob")
	m.wantRunning("v3-db:1 v3-web:1")

	m.requestRollback("bob", second, 2)
	m.wantAction(status.TagDone, "runs until a commit")
	m.wantRunning("v2-web:1 v3-db:1") // the database has written with its new image
	m.wantStatus("alice and bob requested it")
	if h := Health(m.input())[0]; h.State != status.HealthHealthy {
		t.Errorf("the deployment is %s", h.State)
	}

	m.pushTag(signing.ActionRetry, "")
	m.requestRollback("alice", second, 1)
	m.wantAction(status.TagFailed, "already rolled back")
	m.wantRunning("v2-web:1 v3-db:1")

	m.commit("", svc("web", "v4", 1), dbService("v3"))
	m.run()
	m.wantRunning("v3-db:1 v4-web:1")
}

func TestRollbackByTagIsRefused(t *testing.T) {
	for want, second := range map[string]func(*rollbackSim){
		"every changed service has used its data": func(m *rollbackSim) { m.commit("", svc("web", "v1", 1), dbService("v2")) },
		"may not run again: a floor": func(m *rollbackSim) {
			m.commit("", svc("web", "v2", 1), dbService("v1"))
			m.view.Deployments["shop"].Previous.NoReturn = "a floor"
		},
		"would use volume data again": func(m *rollbackSim) {
			m.accept("shop", svc("web", "v2", 1))
			m.view.Deployments["shop"].Previous.Desired.Volumes = []desired.Volume{{Name: "data", Prune: true}}
		},
	} {
		m := newRollbackSim(t, "n1")
		first := m.commit("", svc("web", "v1", 1), dbService("v1"))
		m.run()
		second(m)
		m.run()
		before := m.runs()
		m.requestRollback("alice", first, 1)
		if a := m.wantAction(status.TagFailed, want); !strings.Contains(a.Reason, "revert the commit instead") {
			t.Errorf("the reason has no remedy: %s", a.Reason)
		}
		m.wantRunning(before)
	}
}
