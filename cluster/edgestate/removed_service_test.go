package edgestate

import (
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// TestRemovedServiceReleasesItsName checks that a service of the previous revision leaves the state with its last
// replica. Its name would otherwise hide the service of another deployment that has taken its place.
func TestRemovedServiceReleasesItsName(t *testing.T) {
	r, v := edgeRig(t), edgeView()
	shop := v.Deployments["shop"]
	shop.Revision = signing.Hash{2}
	var previous *State
	hasCron := func() bool {
		t.Helper()
		e, ok := Build(r.State.Read(), v, "node-1", nil, previous)
		if !ok {
			t.Fatal("Build cannot determine the configuration")
		}
		previous = &e
		return slices.ContainsFunc(e.Services, func(s Service) bool { return s.Deployment == "shop" && s.Name == "cron" })
	}

	id := running(t, r, "shop", "cron", 1, "node-1", cluster.ReplicaReport{Phase: cluster.Running, NoHealthcheck: true, Addresses: "jaco_shop_old=10.32.0.50"})
	if !hasCron() {
		t.Error("the removed service has lost its name while its replica runs")
	}
	r.Must(&cluster.ReportReplicas{Node: "node-1", Reports: []cluster.ReplicaReport{{ID: id, Phase: cluster.Failed}}})
	if hasCron() {
		t.Error("the removed service keeps its name without a replica")
	}
	r.Must(&cluster.ApplyPlan{Deployments: []cluster.DeploymentStatus{{Name: "shop", Converged: shop.Previous.Revision, RolledBack: shop.Revision}}})
	if !hasCron() {
		t.Error("after a rollback, the service has no name until a replica runs")
	}
}
