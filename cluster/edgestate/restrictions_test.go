package edgestate

import (
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// One commit removes the logins, with their password file and auth service, and changes web.
func TestRemovedLoginEndsWithTheLastOldReplica(t *testing.T) {
	r := edgeRig(t)
	v := edgeView()
	shop := v.Deployments["shop"]
	shop.Revision = signing.Hash{2}
	shop.Desired.Routes = []desired.Route{routeTo("a.x", "/", "web", 80), routeTo("b.x", "/", "web", 80)}
	old := shop.Previous.Desired
	old.Services = []desired.Service{{Name: "cron", SpecHash: "spec-cron"}, {Name: "web", SpecHash: "before"}}
	old.Routes = slices.Clone(shop.Desired.Routes)
	old.Routes[0].Auth = &desired.RouteAuth{Basic: "users"}
	old.Routes[1].Auth = &desired.RouteAuth{Forward: &desired.ForwardAuth{Service: "cron", Port: 9091}}
	old.PasswordFiles = []desired.RouteSecret{{Name: "users"}}
	healthy := cluster.ReplicaReport{Phase: cluster.Running, NoHealthcheck: true, Addresses: "front=10.32.16.18"}
	running(t, r, "shop", "cron", 1, "node-2", healthy)
	id := oldSpec(t, r, "web", 1, "node-2", healthy)

	var cache Cache
	e, _ := cache.Build(r.State.Read(), v, "node-3", nil, nil)
	if e.Routes[0].Route.Auth == nil || len(e.PasswordFiles) != 1 {
		t.Errorf("during the rollout: route %+v, password files %v", e.Routes[0].Route, e.PasswordFiles)
	}
	if len(e.AuthPools) != 1 || !slices.ContainsFunc(e.AuthPools[0].Backends, Backend.TakesTraffic) {
		t.Errorf("during the rollout, the auth services are %+v", e.AuthPools)
	}

	r.Must(&cluster.ReportReplicas{Node: "node-2", Reports: []cluster.ReplicaReport{{ID: id, Phase: cluster.Failed}}})
	e, _ = cache.Build(r.State.Read(), v, "node-3", nil, &e)
	if e.Routes[0].Route.Auth != nil || len(e.PasswordFiles)+len(e.AuthPools) > 0 {
		t.Errorf("after the rollout: routes %+v, password files %v", e.Routes, e.PasswordFiles)
	}
}
