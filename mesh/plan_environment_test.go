package mesh

import (
	"slices"
	"testing"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/mesh/dns"
)

func TestDNSKnowsTheEnvironment(t *testing.T) {
	service := edgestate.Service{
		Deployment: "shop--staging", Name: "db", Environment: "staging", EnvironmentAliases: []string{"shop_db"},
		Endpoints: []edgestate.Endpoint{{Slot: 1, Node: "node-1", Addresses: "front=10.32.0.18"}},
	}
	var config dns.Config
	addService(&config, &service, "node-1", nil)
	if s := config.Services[0]; s.Environment != "staging" || !slices.Equal(s.EnvironmentAliases, service.EnvironmentAliases) {
		t.Errorf("the service is %+v", s)
	}
	if len(config.Clients) != 1 || config.Clients[0].Environment != "staging" {
		t.Errorf("the clients are %+v", config.Clients)
	}
}
