package scheduler

import (
	"fmt"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// nameOrders lists every way to assign three names to three services.
var nameOrders = [][3]string{{"a", "b", "c"}, {"a", "c", "b"}, {"b", "a", "c"}, {"b", "c", "a"}, {"c", "a", "b"}, {"c", "b", "a"}}

// TestNamesDoNotMatter checks that related services start, update and become healthy in every
// alphabetical order.
func TestNamesDoNotMatter(t *testing.T) {
	onLastNode := constraint("node.hostname", true, "n3")
	for title, services := range map[string]func(x, y, z, version string) []desired.Service{
		"shared network": func(x, y, z, v string) []desired.Service {
			return []desired.Service{svc(x, v, 1), svc(y, v, 1, joins(x)), svc(z, v, 1, joins(x), needs(y, desired.Healthy))}
		},
		"shared network and volume": func(x, y, z, v string) []desired.Service {
			return []desired.Service{svc(x, v, 1), svc(y, v, 1, joins(x), volume("data")), svc(z, v, 1, volume("data"), onLastNode)}
		},
		"chain of volumes": func(x, y, z, v string) []desired.Service {
			return []desired.Service{svc(x, v, 1, volume("one")), svc(y, v, 1, volume("one"), volume("two")), svc(z, v, 1, volume("two"))}
		},
		"chain of volumes with a constraint": func(x, y, z, v string) []desired.Service {
			return []desired.Service{svc(x, v, 1, volume("one")), svc(y, v, 1, volume("one"), volume("two")), svc(z, v, 1, volume("two"), onLastNode)}
		},
		"chain of dependencies": func(x, y, z, v string) []desired.Service {
			return []desired.Service{svc(x, v, 2), svc(y, v, 2, needs(x, desired.Healthy)), svc(z, v, 2, needs(y, desired.Started))}
		},
	} {
		for _, names := range nameOrders {
			t.Run(fmt.Sprint(title, names), func(t *testing.T) {
				m := newSim(t, "n1", "n2", "n3")
				for _, version := range []string{"v1", "v2"} {
					revision := m.accept("shop", services(names[0], names[1], names[2], version)...)
					m.settled(t)
					if h := Health(m.input())[0]; h.State != status.HealthHealthy || m.statuses["shop"].Converged != revision {
						t.Fatalf("%s is %s: %s\n%s", version, h.State, h.Reason, tail(m.log.String()))
					}
				}
			})
		}
	}
}

// TestSharedVolumeFollowsNamedNode checks that x-jaco-node on one volume of a service also decides
// the node of a second service, which shares another volume with the first.
func TestSharedVolumeFollowsNamedNode(t *testing.T) {
	for _, name := range []string{"a", "z"} {
		m := newSim(t, "n1", "n2", "n3")
		m.accept("shop", svc(name, "v1", 1, volume("one")), svc("db", "v1", 1, volume("one"), volume("two")))
		m.options("shop", desired.Volume{Name: "two", Node: "n3"})
		m.settled(t)
		if h := Health(m.input())[0]; h.State != status.HealthHealthy || m.get(t, "shop", name, 1).Node != "n3" {
			t.Errorf("with the name %s, the deployment is %s: %s\n%s", name, h.State, h.Reason, tail(m.log.String()))
		}
	}
}
