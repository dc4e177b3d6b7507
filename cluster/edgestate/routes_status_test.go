package edgestate_test

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// TestStatusOfRoutes checks that status counts the backends that the edge is configured with.
func TestStatusOfRoutes(t *testing.T) {
	r, _ := edgestate.RoutesRig(t)
	clustertest.Golden(t, "status-routes.json", diagnosis.Build(diagnosis.Input{Snapshot: r.State.Read(), View: edgestate.RoutesView()}).Routes)
}

// A redirect needs no replica, and never leads to a replica, even on an edge that ignores its options.
func TestRedirectHasNoBackends(t *testing.T) {
	r, _ := edgestate.RoutesRig(t)
	view := edgestate.RoutesView()
	shop := view.Deployments["shop"].Desired
	redirect := shop.Routes[1]
	redirect.Domain, redirect.Options = "www.example.com", &desired.RouteOptions{RedirectTo: redirect.Domain}
	shop.Routes = append(shop.Routes, redirect)
	routes := diagnosis.Build(diagnosis.Input{Snapshot: r.State.Read(), View: view}).Routes
	if got := routes[len(routes)-1]; got.Domain != redirect.Domain || got.Endpoints != 0 || got.Code == status.CodeNoEndpoint {
		t.Errorf("got %+v", got)
	}
}
