package edgestate

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
)

// Versions before cluster.FormatRelease3 do not support `auth` on routes. An old edge process ignores
// the field, so it receives no backends for the affected routes. An old jacod refuses the file and
// keeps the previous revision's routes, so the other nodes' firewalls refuse its connections.

func hasLogin(r Route) bool { return r.Route.Auth != nil }

// needLogins returns the indexes of the routes that only an edge with logins may serve:
//   - all routes of a domain that has a login, because an ambiguous path may match another route;
//   - all HTTP routes to a service behind a login, because the service trusts identity headers.
func needLogins(routes []Route) map[int]bool {
	if !slices.ContainsFunc(routes, hasLogin) {
		return nil
	}
	domains, services := map[string]bool{}, map[cluster.ServiceKey]bool{}
	for i := range routes {
		if r := &routes[i]; r.Route.Auth != nil {
			domains[r.Route.Domain], services[r.serviceKey()] = true, true
		}
	}
	found := map[int]bool{}
	for i := range routes {
		if r := &routes[i]; r.Route.Domain != "" && (domains[r.Route.Domain] || services[r.serviceKey()]) {
			found[i] = true
		}
	}
	return found
}

func (r *Route) serviceKey() cluster.ServiceKey {
	return cluster.ServiceKey{Deployment: r.Deployment, Service: r.Route.Service}
}

// Stored is a State in the form in which the edge saves it. An older edge may read the file after a
// downgrade, and finds no backends for the routes that it would serve without their login.
type Stored struct {
	State
	// ProtectedBackends holds the backends of those routes, by the route's index.
	ProtectedBackends map[int][]Backend `json:"protected_backends,omitempty"`
}

// ForDisk returns the form in which the edge saves e. It does not modify e.
func (e *State) ForDisk() *Stored {
	stored := &Stored{State: *e}
	protected := needLogins(e.Routes)
	if len(protected) == 0 {
		return stored
	}
	stored.Routes, stored.ProtectedBackends = slices.Clone(e.Routes), map[int][]Backend{}
	for i := range protected {
		stored.Routes[i].Backends, stored.ProtectedBackends[i] = nil, e.Routes[i].Backends
	}
	return stored
}

// Restore returns the State from which s was made.
func (s *Stored) Restore() *State {
	e := s.State
	e.Routes = slices.Clone(s.Routes)
	for i := range e.Routes {
		if backends, found := s.ProtectedBackends[i]; found {
			e.Routes[i].Backends = backends
		}
	}
	return &e
}

// markOldIngress sets Node.OldIngress and Service.Protected while the cluster may have a member that
// cannot enforce logins. The state does not record a member's abilities, so every ingress node with
// another version than this node is treated as old.
func (b *builder) markOldIngress(e *State) {
	if b.snapshot.Format() >= cluster.FormatRelease3 {
		return
	}
	self, _ := b.snapshot.Node(b.node)
	mixed := false
	e.Nodes = slices.Clone(e.Nodes) // earlier States share the list
	for i := range e.Nodes {
		member, _ := b.snapshot.Node(e.Nodes[i].Name)
		e.Nodes[i].OldIngress = e.Nodes[i].Ingress && member.Version != self.Version
		mixed = mixed || e.Nodes[i].OldIngress
	}
	if !mixed {
		return
	}
	e.Services = slices.Clone(e.Services)
	for i := range e.Services {
		s := &e.Services[i]
		a := b.view.Deployments[s.Deployment]
		if a == nil || a.Desired == nil {
			continue
		}
		for j := range a.Desired.Routes {
			r := &a.Desired.Routes[j]
			s.Protected = s.Protected || r.Auth != nil && r.Service == s.Name
		}
	}
}
