package scheduler

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// TestOldRevisionIsNotHeld accepts a revision of shop that today's rules hold. If an old release has accepted
// the revision, it must start, and restart after a crash.
func TestOldRevisionIsNotHeld(t *testing.T) {
	onPath := func(version, path string) desired.Service { return svc("db", version, 1, mountsAt(path, "/data")) }
	for name, test := range map[string]struct {
		rules  signing.Rules // the last rules without the check
		commit func(m *rollbackSim)
		hold   string
	}{
		"a mount is removed": {signing.RulesRelease5, func(m *rollbackSim) {
			m.ship(dbService("v1"))
			m.commit("", svc("db", "v2", 1))
		}, "would no longer find the data"},
		"a second writer": {signing.RulesRelease5, func(m *rollbackSim) {
			m.accept("blog", onPath("v1", "/srv/a"))
			m.settledReplicas()
			m.commit("", onPath("v2", "/srv/a"))
		}, "where blog/db keeps its data"},
		"other driver options": {signing.RulesRelease5, func(m *rollbackSim) {
			m.ship(dbService("v1"))
			m.commit("", dbService("v2"))
			m.options("shop", desired.Volume{Name: "data", Options: map[string]string{"type": "nfs"}})
		}, "cannot change the driver"},
		"a restore that was signed long ago": {signing.RulesRelease5, func(m *rollbackSim) {
			m.ship(dbService("v1"))
			m.commit("restored", dbService("v1"))
			a := m.view.Deployments["shop"]
			a.StaleRestores = []string{a.Desired.EngineVolume("data")}
		}, "more than a day after it was signed"},
		"a return to an earlier host path": {signing.RulesRelease6, func(m *rollbackSim) {
			m.ship(onPath("v1", "/srv/a"))
			m.ship(onPath("v2", "/srv/b"))
			m.commit("", onPath("v3", "/srv/a"))
		}, "in place of the data in host path /srv/b"},
	} {
		// start returns the cluster after the commit, and the reason for which the commit is held.
		start := func(t *testing.T, rules signing.Rules) (*rollbackSim, string) {
			m := &rollbackSim{sim: newPathSim(t, "n1/srv/a", "n1/srv/b"), t: t}
			test.commit(m)
			m.view.Deployments["shop"].Rules = rules
			in := m.input()
			reason := in.DataGate().Check("shop").String()
			m.settledReplicas()
			return m, reason
		}
		t.Run(name+"/newer rules", func(t *testing.T) {
			if _, reason := start(t, test.rules+1); !strings.Contains(reason, test.hold) {
				t.Errorf("the hold is %q, want %q", reason, test.hold)
			}
		})
		t.Run(name+"/old rules", func(t *testing.T) {
			m, reason := start(t, test.rules)
			a := m.view.Deployments["shop"]
			if in := m.input(); in.statusOf("shop").Converged != a.Revision {
				t.Fatalf("the revision has not converged: %s\n%s", reason, tail(m.log.String()))
			}
			crashed := m.get(t, "shop", "db", 1)
			m.report(crashed, cluster.Failed, "killed", 137)
			m.settledReplicas()
			if r := m.get(t, "shop", "db", 1); r.Phase != cluster.Healthy || r.SpecHash != crashed.SpecHash {
				t.Errorf("after a crash, the replica is %+v", r)
			}
		})
	}
}
