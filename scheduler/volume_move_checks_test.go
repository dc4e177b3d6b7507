package scheduler

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/desired"
)

// moveData accepts the services with their volume on a node, and settles the cluster.
func (m *sim) moveData(t *testing.T, d *simData, node string, services ...desired.Service) {
	t.Helper()
	m.accept("shop", services...)
	m.options("shop", desired.Volume{Name: "data", Node: node})
	if err := m.settleData(d); err != nil {
		t.Fatal(err)
	}
}

// TestMoveWaitsForImageOfNetworkOwner checks a service that has no volume, but must follow the database.
func TestMoveWaitsForImageOfNetworkOwner(t *testing.T) {
	m, d := newDataSim(t, "n1", "n2")
	services := []desired.Service{svc("vpn", "v1", 1), svc("db", "v1", 1, volume("data"), needs("vpn", desired.Started), func(s *desired.Service) {
		s.Container.Networks, s.Container.Isolation.Network = nil, "service:vpn"
	})}
	m.moveData(t, d, "n1", services...)
	beat := &liveness.PrefetchStatus{Claim: 9, Here: []string{"db:v1"}, Missing: map[string]string{"vpn:v1": "no such image"}}
	m.images = map[string]*liveness.PrefetchStatus{"n1": {Claim: 9}, "n2": beat}
	created := len(m.created)
	m.moveData(t, d, "n2", services...)
	if why := m.reasonOf("shop/db"); !strings.Contains(why, "node n2 cannot pull image vpn:v1") || len(m.created) != created {
		t.Fatalf("the reason is %q, and the replicas are %v", why, m.places())
	}
	if code := m.services["shop/db"].Code(); !IsFault(code) {
		t.Errorf("a failed pull has the code %s, want a fault", code)
	}
	beat.Missing = map[string]string{"vpn:v1": ""}
	m.round()
	if db := m.services["shop/db"]; IsFault(db.Code()) || !strings.Contains(db.Reason, "node n2 is pulling image vpn:v1") {
		t.Errorf("a pull in progress has the code %s and the reason %q, want no fault", db.Code(), db.Reason)
	}
	beat.Here, beat.Missing = []string{"db:v1", "vpn:v1"}, nil
	if err := m.settleData(d); err != nil {
		t.Fatal(err)
	}
	m.wantPlacement(t, "db@n2 vpn@n2")
}

// TestReadyCopyIsCheckedAgainAfterACommit removes the last obstacle to a move in a commit that might also add a mount.
func TestReadyCopyIsCheckedAgainAfterACommit(t *testing.T) {
	m, d := newDataSim(t, "n1", "n2")
	m.moveData(t, d, "n1", svc("db", "v1", 1, volume("data")))
	m.moveData(t, d, "n2", svc("db", "v1", 1, volume("data"), constraint("node.hostname", false, "n2")))
	m.accept("shop", svc("db", "v1", 1, volume("data")))
	m.options("shop", desired.Volume{Name: "data", Node: "n2"})
	m.view.Deployments["shop"].ClaimIndex = m.index + 1
	m.round()
	if step := m.volumes.records[cluster.VolumeKey("n2", "jaco_shop_data")].Step; step != cluster.CopyRuns {
		t.Fatalf("the copy has step %q before its node has seen the revision", step)
	}
	if err := m.settleData(d); err != nil {
		t.Fatal(err)
	}
	m.wantPlacement(t, "db@n2")
}
