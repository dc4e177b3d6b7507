package scheduler

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// newPathShop returns a converged deployment whose services may use host paths, and its revision.
func newPathShop(t *testing.T, services ...desired.Service) (*rollbackSim, signing.Hash) {
	m := &rollbackSim{sim: newPathSim(t), t: t}
	revision := m.ship(services...)
	m.wantConverged()
	return m, revision
}

func uploader(version string, replicas int, change ...func(*desired.Service)) desired.Service {
	return svc("web", version, replicas, append(change, writes("/srv/uploads"), stopFirst)...)
}

func monitoredForLong(s *desired.Service) {
	s.Update.Monitor = 5 * time.Minute
	s.Update.MonitorGiven = true
}

func TestRollbackKeepsDatabaseOnHostPath(t *testing.T) {
	for name, test := range map[string]struct {
		db    desired.Service
		rules signing.Rules
		want  string
	}{
		"new image":       {pathDB("v2"), signing.RulesNewest, "v1-web:1 v2-db:1"},
		"still monitored": {pathDB("v2", monitoredForLong), signing.RulesNewest, "v1-web:1 v2-db:1"},
		"renamed":         {svc("pg", "v2", 1, writes("/srv/db"), stopFirst), signing.RulesNewest, "v1-web:1 v2-pg:1"},
		"same image":      {pathDB("v2", sameImage), signing.RulesNewest, "v1-db:1 v1-web:1"},
		"release 0.8":     {pathDB("v2"), signing.RulesRelease8, "v1-web:1 v2-db:1"},
		"earlier rules":   {pathDB("v2"), signing.RulesRelease6, "v1-db:1 v1-web:1"},
	} {
		t.Run(name, func(t *testing.T) {
			m, _ := newPathShop(t, pathDB("v1"), uploader("v1", 1))
			m.fate["v2-web"] = crashes
			m.commit("", test.db, uploader("v2", 1))
			m.view.Deployments["shop"].Rules = test.rules
			m.run()
			m.wantRunning(test.want)
			if db := m.inPhase(test.db.SpecHash, cluster.Healthy); db != nil {
				m.report(db, cluster.Failed, "killed", 137)
				m.run()
				m.wantRunning(test.want)
				m.wantStarts("v1-db", 1)
				m.wantStatus(test.db.Name + " is not rolled back")
			}
		})
	}
}

// markOld makes the newest revision a revision that release 0.8 has accepted.
func (m *rollbackSim) markOld() { m.view.Deployments["shop"].Rules = signing.RulesRelease8 }

func TestBrieflyHealthyServiceOnHostPath(t *testing.T) {
	wanted := map[signing.Rules]string{signing.RulesRelease8: "v1-web:1", signing.RulesNewest: "v2-web:1"}
	for rules, want := range wanted {
		m, _ := newPathShop(t, uploader("v1", 1))
		m.commit("", uploader("v2", 1, monitoredForLong))
		m.view.Deployments["shop"].Rules = rules
		for range maxStarts {
			r := m.await("v2-web", cluster.Healthy)
			m.rounds(2)
			m.report(r, cluster.Failed, "panic", 2)
		}
		m.run()
		m.wantRunning(want)
	}
}

func TestOldUpdateOnHostPathFailsHalfway(t *testing.T) {
	for name, test := range map[string]struct {
		route  desired.Route
		isKept bool
	}{
		"clustered database": {desired.Route{Listen: 5432, Service: "web"}, true},
		"web service":        {desired.Route{Domain: "shop.example.com", Service: "web"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			m, _ := newPathShop(t, uploader("v1", 2))
			m.commit("", uploader("v2", 2))
			m.markOld()
			m.view.Deployments["shop"].Desired.Routes = []desired.Route{test.route}
			m.await("v2-web", cluster.Healthy)
			m.fate["v2-web"] = exitsAfterStart
			m.rounds(60)
			m.wantStatus("was rolled back")
			if isKept := m.inPhase("v2-web", cluster.Healthy) != nil; isKept != test.isKept {
				t.Errorf("running: %s", m.runs())
			}
		})
	}
}

func TestTagRollsBackOldRevisionOnHostPath(t *testing.T) {
	for _, next := range []desired.Service{uploader("v2", 1), uploader("v2", 1, monitoredForLong)} {
		m, first := newPathShop(t, uploader("v1", 1))
		m.commit("", next)
		m.markOld()
		m.rounds(60)
		m.wantRunning("v2-web:1")
		m.requestRollback("alice", first, 1)
		m.wantRunning("v1-web:1")
	}
}

func TestTagKeepsDatabaseOnHostPath(t *testing.T) {
	renamed := svc("pg", "v2", 1, writes("/srv/db"), stopFirst)
	for name, test := range map[string]struct {
		db   desired.Service
		want string
	}{
		"new image":       {pathDB("v2"), "v1-web:1 v2-db:1"},
		"still monitored": {pathDB("v2", monitoredForLong), "v1-web:1 v2-db:1"},
		"renamed":         {renamed, "v1-web:1 v2-pg:1"},
		"same image":      {pathDB("v2", sameImage), "v1-db:1 v1-web:1"},
	} {
		t.Run(name, func(t *testing.T) {
			m, first := newPathShop(t, pathDB("v1"), svc("web", "v1", 1))
			m.ship(test.db, svc("web", "v2", 1))
			m.requestRollback("alice", first, 1)
			m.wantRunning(test.want)
		})
	}
}

func TestDowngradeOnHostPath(t *testing.T) {
	m, first := newPathShop(t, pathDB("v1"), uploader("v1", 1))
	m.ship(pathDB("v2"), uploader("v2", 1))
	for a := m.view.Deployments["shop"]; a != nil; a = a.Previous {
		a.Desired.Routes = []desired.Route{{Domain: "shop.example.com", Service: "web"}}
	}
	m.pushTag(signing.ActionRollback, "", func(q *cluster.TagRequest) {
		q.Tag = "rollback/shop/downgrade/web/1"
		q.Revision = first
		q.Need = 1
		q.Eligible = []string{"alice"}
	})
	m.rounds(60)
	m.wantRunning("v1-web:1 v2-db:1")
}
