package verifier

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// blockRollbacksToLostPorts forbids a rollback if the older revision has a host port that another environment has taken
// since. The older revision could otherwise receive that environment's traffic.
func blockRollbacksToLostPorts(view *verified.View) {
	if len(view.Environments) < 2 {
		return
	}
	type use struct {
		port        desired.Port
		environment string
	}
	used := map[use]bool{}
	for _, a := range view.Deployments {
		for _, port := range hostPorts(a.Desired) {
			used[use{port, cmp.Or(a.Environment, view.Environments[0])}] = true
		}
	}
	for _, a := range view.Deployments {
		for before := a.Previous; before != nil; before = before.Previous {
			for _, port := range hostPorts(before.Desired) {
				for _, environment := range view.Environments {
					if before.NoReturn == "" && used[use{port, environment}] && !used[use{port, cmp.Or(a.Environment, view.Environments[0])}] {
						before.NoReturn = fmt.Sprintf("the environment %s now uses its port %d", environment, port.Host)
					}
				}
			}
		}
	}
}

// hostPorts returns the published ports and the ports of the TCP routes of a revision, which may be nil. Only their
// fields Host and Protocol are set.
func hostPorts(d *desired.Deployment) (ports []desired.Port) {
	if d == nil {
		return nil
	}
	for i := range d.Services {
		for _, p := range d.Services[i].Container.Ports {
			ports = append(ports, desired.Port{Host: p.Host, Protocol: p.Protocol})
		}
	}
	for i := range d.Routes {
		ports = append(ports, desired.Port{Host: d.Routes[i].Listen, Protocol: "tcp"})
	}
	return slices.DeleteFunc(ports, func(p desired.Port) bool { return p.Host == 0 })
}
