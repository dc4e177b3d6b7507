package verified

import (
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// RollbackTarget returns the deployment that replaces revision a in a rollback, or nil if the
// revision cannot be rolled back.
//
// The result is the last converged revision, except for the services in s.Kept. Each of those
// services is taken from its own, later revision, together with its volumes, its networks and the
// services that it requires. No spec is modified, and RevisionOf returns the revision that each
// spec was taken from.
func (a *Accepted) RollbackTarget(s cluster.DeploymentStatus) *Accepted {
	if !a.CanRollBack(s) {
		return nil
	}
	good := a.LastConverged(s)
	target := *good
	target.Previous = nil
	mix := newRevisionMix(good)
	var later []*Accepted
	for r := a; r != good; r = r.Previous {
		later = append(later, r)
	}
	for _, source := range slices.Backward(later) {
		for _, k := range s.Kept {
			if a.Runnable(k.Revision()) == source && source.Desired.Service(k.Service) != nil {
				mix.keep(k.Service, source)
			}
		}
	}
	for name, source := range mix.sources {
		if source != good {
			if target.Kept == nil {
				target.Kept = map[string]signing.Hash{}
			}
			target.Kept[name] = source.Revision
		}
	}
	volumeSource := func(string) *Accepted { return good }
	if len(target.Kept) > 0 {
		target.Desired, volumeSource = mix.deployment(later)
	}
	target.Desired = a.withoutOldPlacement(target.Desired, volumeSource)
	return &target
}

// AfterRollback returns the deployment that runs after a tag has returned from the newer revision to the older
// revision, if the given services stay on the newer revision.
func AfterRollback(newer, older *desired.Deployment, kept []string) *desired.Deployment {
	good := &Accepted{Revision: signing.Hash{1}, Desired: older}
	a := &Accepted{Revision: signing.Hash{2}, Desired: newer, Rules: signing.RulesNewest, Previous: good}
	s := cluster.DeploymentStatus{Converged: good.Revision}
	for _, service := range kept {
		s.Kept = append(s.Kept, cluster.KeptService{Service: service, Healthy: a.Revision})
	}
	return routeSources{running: a.RollbackTarget(s), newest: a}.restricted()
}

// revisionMix assembles a deployment from the services of several revisions.
type revisionMix struct {
	base    *Accepted
	sources map[string]*Accepted // by service
}

func newRevisionMix(base *Accepted) *revisionMix {
	m := &revisionMix{base: base, sources: map[string]*Accepted{}}
	for i := range base.Desired.Services {
		m.sources[base.Desired.Services[i].Name] = base
	}
	return m
}

// keep makes the mix use a service's spec from the revision source, which must be newer than all
// revisions used so far. Two kinds of other services are then taken from that revision too:
//   - required services that are not in the mix yet;
//   - services whose older spec conflicts with this service.
//
// A conflicting service is dropped if that revision no longer declares it.
func (m *revisionMix) keep(name string, source *Accepted) {
	before := m.sources[name]
	if before == source {
		return
	}
	spec := source.Desired.Service(name)
	if spec == nil {
		delete(m.sources, name)
	} else {
		m.sources[name] = source
		for _, needed := range requiredServices(spec) {
			if m.sources[needed] == nil {
				m.keep(needed, source)
			}
		}
	}
	for _, other := range slices.Sorted(maps.Keys(m.sources)) {
		if from := m.sources[other]; from != nil && from != source && conflicts(other, from, name, source, before == nil) {
			m.keep(other, source)
		}
	}
}

// requiredServices lists the services without which s does not start.
func requiredServices(s *desired.Service) []string {
	var names []string
	for _, d := range s.DependsOn {
		if d.Required {
			names = append(names, d.Service)
		}
	}
	if owner := s.Container.Isolation.Network.Service(); owner != "" {
		names = append(names, owner)
	}
	return names
}

// conflicts reports whether two services from different revisions cannot run together. The first
// service (name) is from the older revision, and the second (keptName) is from the newer revision.
// The parameter added is true if the second service is new to the deployment.
func conflicts(name string, older *Accepted, keptName string, newer *Accepted, added bool) bool {
	was, is := older.Desired, newer.Desired
	old, kept := was.Service(name), is.Service(keptName)
	if kept == nil {
		return slices.Contains(requiredServices(old), keptName)
	}
	if endangersRestore(old, older, kept, newer) {
		return true
	}
	renamed := added && is.Service(name) == nil
	if renamed && slices.Contains(predecessors(older, newer, kept), old) || replacesPathOf(was, old, is, kept) {
		return true
	}
	for _, u := range VolumesOf(was, old) {
		for _, k := range VolumesOf(is, kept) {
			if (u.Name == k.Name) != (u.DockerName == k.DockerName) || renamed && u.DockerName == k.DockerName {
				return true
			}
		}
	}
	for _, at := range old.Container.Networks {
		if usesNetwork(kept, at.Network) && !sameNetwork(networkOf(was, at.Network), networkOf(is, at.Network)) {
			return true
		}
	}
	disconnected := shareNetwork(old, was.Service(keptName)) && !shareNetwork(old, kept) && shareNetwork(is.Service(name), kept)
	return disconnected || shareHostPort(old, kept) && !shareHostPort(is.Service(name), kept)
}

func usesNetwork(s *desired.Service, network string) bool {
	return slices.ContainsFunc(s.Container.Networks, func(at desired.Attachment) bool { return at.Network == network })
}

func sameNetwork(a, b desired.Network) bool {
	return a.Engine == b.Engine && a.Internal == b.Internal && a.External == b.External && maps.Equal(a.Labels, b.Labels)
}

func shareNetwork(a, b *desired.Service) bool {
	return a != nil && b != nil && slices.ContainsFunc(a.Container.Networks, func(at desired.Attachment) bool { return usesNetwork(b, at.Network) })
}

func shareHostPort(a, b *desired.Service) bool {
	return a != nil && b != nil && slices.ContainsFunc(a.Container.Ports, func(p desired.Port) bool {
		return p.Host != 0 && slices.ContainsFunc(b.Container.Ports, func(q desired.Port) bool { return p.Host == q.Host && p.Protocol == q.Protocol })
	})
}

// deployment builds the mixed deployment. It also returns a function that maps each volume to the
// revision that defines it. The parameter later lists the revisions after m.base, newest first.
// Each volume and network is defined by the newest revision that contributes a service using it.
func (m *revisionMix) deployment(later []*Accepted) (*desired.Deployment, func(volume string) *Accepted) {
	d := *m.base.Desired
	d.Services, d.Volumes, d.Networks = nil, nil, nil
	d.Routes, d.PasswordFiles = m.routes()
	volumeSources, networks := map[string]*Accepted{}, map[string]bool{}
	for _, source := range append(slices.Clone(later), m.base) {
		if source.Desired == nil {
			continue
		}
		for _, s := range source.Desired.Services {
			if m.sources[s.Name] != source {
				continue
			}
			d.Services = append(d.Services, s)
			for _, v := range source.Desired.Volumes {
				if volumeSources[v.Name] == nil && slices.ContainsFunc(s.Container.Mounts, func(at desired.Mount) bool { return at.Volume == v.Name }) {
					d.Volumes, volumeSources[v.Name] = append(d.Volumes, v), source
				}
			}
			for _, n := range source.Desired.Networks {
				if !networks[n.Name] && usesNetwork(&s, n.Name) {
					d.Networks, networks[n.Name] = append(d.Networks, n), true
				}
			}
		}
	}
	slices.SortFunc(d.Services, func(a, b desired.Service) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(d.Volumes, func(a, b desired.Volume) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(d.Networks, func(a, b desired.Network) int { return strings.Compare(a.Name, b.Name) })
	return &d, func(volume string) *Accepted { return volumeSources[volume] }
}

// routes returns the routes of the base revision, and their password files. If a route's service is
// exempt from the rollback, the route is redirected to the service, port and scheme that it has in the
// later revision. It also gets that revision's login, on which the service may rely.
func (m *revisionMix) routes() (routes []desired.Route, passwordFiles []desired.RouteSecret) {
	files := map[string]desired.RouteSecret{}
	for _, file := range m.base.Desired.PasswordFiles {
		files[file.Name] = file
	}
	for _, route := range m.base.Desired.Routes {
		if m.sources[route.Service] != m.base {
			m.retarget(&route, files)
		}
		if m.sources[route.Service] != nil {
			routes = append(routes, route)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		passwordFiles = append(passwordFiles, files[name])
	}
	return routes, passwordFiles
}

func (m *revisionMix) retarget(route *desired.Route, passwordFiles map[string]desired.RouteSecret) {
	for _, name := range slices.Sorted(maps.Keys(m.sources)) {
		for _, newer := range m.sources[name].Desired.Routes {
			if newer.Service == name && newer.Key() == route.Key() && newer.RedirectTo() == route.RedirectTo() {
				route.Service, route.Port, route.HTTPS = newer.Service, newer.Port, newer.HTTPS
				if newer.Auth != nil {
					route.Auth = newer.Auth
					if file := m.sources[name].Desired.PasswordFile(newer.Auth.Basic); file != nil {
						passwordFiles[file.Name] = *file
					}
				}
				return
			}
		}
	}
}

// withoutOldPlacement returns d without outdated x-jaco-node and x-jaco-home settings, so that a
// rollback leaves the data where it is. An outdated setting would move the data back or switch to
// another copy.
//
// The function source returns the revision that a volume's definition was taken from. A setting is
// outdated if any later revision, up to and including revision a, changed it. If no setting is
// outdated, d itself is returned.
func (a *Accepted) withoutOldPlacement(d *desired.Deployment, source func(volume string) *Accepted) *desired.Deployment {
	if d == nil {
		return nil
	}
	result := d
	for i, v := range d.Volumes {
		if v.Node == "" && v.Home == "" || !a.placesDifferently(d.EngineVolume(v.Name), v, source(v.Name)) {
			continue
		}
		if result == d {
			changed := *d
			changed.Volumes = slices.Clone(d.Volumes)
			result = &changed
		}
		result.Volumes[i].Node, result.Volumes[i].Home = "", ""
	}
	return result
}

// placesDifferently reports whether a later revision sets x-jaco-node or x-jaco-home for the Docker
// volume differently from v. It checks revision a and its predecessors, and stops before the
// revision given in the parameter since.
func (a *Accepted) placesDifferently(engine string, v desired.Volume, since *Accepted) bool {
	for ; a != since; a = a.Previous {
		if a.Desired != nil && slices.ContainsFunc(a.Desired.Volumes, func(o desired.Volume) bool {
			return a.Desired.EngineVolume(o.Name) == engine && (o.Node != v.Node || o.Home != v.Home)
		}) {
			return true
		}
	}
	return false
}
