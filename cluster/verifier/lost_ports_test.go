package verifier

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

func TestNoRollbackToPortOfAnotherEnvironment(t *testing.T) {
	publishing := func(environment string, port uint16) *verified.Accepted {
		service := desired.Service{Container: desired.Container{Ports: []desired.Port{{Host: port, Container: 80, Protocol: "tcp"}}}}
		return &verified.Accepted{Environment: environment, Desired: &desired.Deployment{Services: []desired.Service{service}}}
	}
	for newOwner, want := range map[string]string{"prod": "the environment prod now uses its port 5432", "staging": ""} {
		demo := publishing("staging", 5433)
		demo.Previous = publishing("staging", 5432)
		blockRollbacksToLostPorts(&verified.View{
			Environments: []string{"prod", "staging"},
			Deployments:  map[string]*verified.Accepted{"demo--staging": demo, "shop": publishing(newOwner, 5432)},
		})
		if demo.Previous.NoReturn != want {
			t.Errorf("%s has the port, and NoReturn is %q", newOwner, demo.Previous.NoReturn)
		}
	}
}
