package verified

import (
	"maps"
	"reflect"
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

// Networks holds the mesh networks that a view declares, keyed by their name on the engine.
// Declarations with the same engine name refer to the same network.
type Networks map[string]DeclaredNetwork

// DeclaredNetwork is a network and the deployment that declares it. Deployment is "" for a network
// from cluster.yaml.
type DeclaredNetwork struct {
	Deployment string
	Definition desired.Network
}

// Networks returns the networks declared by cluster.yaml, by the accepted revisions, and by the
// previous and the last good revision of each deployment, whose replicas may still be running.
//
// A declaration with external: true does not add a network to the mesh. A network that has only
// such declarations belongs to the host, and JACO neither creates nor isolates it.
//
// If a name is declared more than once, cluster.yaml takes precedence, then current revisions, then
// previous revisions. Ties go to the deployment whose name sorts first.
func (v *View) Networks() Networks {
	count := len(v.Cluster.Networks)
	for _, a := range v.Deployments {
		if a != nil && a.Desired != nil {
			count += max(1, len(a.Desired.Networks))
		}
	}
	all := make(Networks, count)
	for _, n := range v.Cluster.Networks {
		all[n.Name] = DeclaredNetwork{Definition: desired.Network{Name: n.Name, Internal: n.Internal}}
	}
	names := slices.Sorted(maps.Keys(v.Deployments))
	for _, name := range names {
		all.declare(v.Deployments[name])
	}
	for _, name := range names {
		all.declareEarlier(v.Deployments[name])
	}
	return all
}

// NetworkSources returns the revisions of a deployment that View.Networks reads. The receiver and the
// entries may be nil.
func (a *Accepted) NetworkSources() (sources [3]*desired.Deployment) {
	if a == nil {
		return sources
	}
	for i, r := range []*Accepted{a, a.RollsBackTo, a.Previous} {
		if r != nil {
			sources[i] = r.Desired
		}
	}
	return sources
}

func (n Networks) declareEarlier(a *Accepted) {
	n.declare(a.RollsBackTo)
	n.declare(a.Previous)
}

func (n Networks) declare(a *Accepted) {
	if a == nil || a.Desired == nil {
		return
	}
	seen := make([]string, 0, 8) // most services of a deployment use the same few networks
	for i := range a.Desired.Services {
		n.declareRouteNetwork(a, &a.Desired.Services[i])
		for _, at := range a.Desired.Services[i].Container.Networks {
			if slices.Contains(seen, at.Network) {
				continue
			}
			if len(seen) < cap(seen) {
				seen = append(seen, at.Network)
			}
			definition := networkOf(a.Desired, at.Network)
			engine := a.Desired.EngineNetwork(at.Network)
			if _, known := n[engine]; !known && !definition.External {
				n[engine] = DeclaredNetwork{Deployment: a.Name, Definition: definition}
			}
		}
	}
}

// networkOf returns a deployment's definition of a network, or the default definition if the
// deployment has none.
func networkOf(d *desired.Deployment, name string) desired.Network {
	for _, n := range d.Networks {
		if n.Name == name {
			return n
		}
	}
	return desired.Network{Name: name}
}

// Of returns the engine names of the mesh networks that a service of d is attached to, in
// attachment order. If the service has only networks that belong to the host, the result is its
// route network, or empty if it has no route.
func (n Networks) Of(d *desired.Deployment, spec *desired.Service) []string {
	var out []string
	if d == nil || spec == nil {
		return nil
	}
	for _, at := range spec.Container.Networks {
		engine := d.EngineNetwork(at.Network)
		if _, ours := n[engine]; ours && !slices.Contains(out, engine) {
			out = append(out, engine)
		}
	}
	if len(out) == 0 && mayNeedRouteNetwork(d, spec) {
		if _, declared := n[RouteNetworkName(d.Name, spec.Name)]; declared {
			out = append(out, RouteNetworkName(d.Name, spec.Name))
		}
	}
	return out
}

// NetworksAfter returns the result of v.Networks, given an earlier view and its networks. It returns
// those networks if the deployments that differ between the views declare the same networks in both.
// The earlier view may be nil.
func (v *View) NetworksAfter(earlier *View, networks Networks) Networks {
	if earlier == nil || len(v.Deployments) != len(earlier.Deployments) || !reflect.DeepEqual(v.Cluster.Networks, earlier.Cluster.Networks) {
		return v.Networks()
	}
	for name, a := range v.Deployments {
		if b := earlier.Deployments[name]; b == nil || !sameDeclarations(a, b) {
			return v.Networks()
		}
	}
	return networks
}

// sameDeclarations reports whether two revisions of a deployment contribute the same networks to
// View.Networks, with the same precedence.
func sameDeclarations(a, b *Accepted) bool {
	if a.NetworkSources() == b.NetworkSources() {
		return true
	}
	x, y := Networks{}, Networks{}
	x.declare(a)
	y.declare(b)
	if !reflect.DeepEqual(x, y) {
		return false
	}
	x.declareEarlier(a)
	y.declareEarlier(b)
	return reflect.DeepEqual(x, y)
}
