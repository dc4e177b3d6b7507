package verified

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// A route sends requests to the replicas of every revision. It therefore has the restrictions (the login and the allow
// list) of the revision that runs, of the newest revision, and of each revision that still has a replica.

// MayInheritRestrictions reports whether the routes of RunningView may depend on the replicas.
func (v *View) MayInheritRestrictions(statusOf func(deployment string) (cluster.DeploymentStatus, bool)) bool {
	for name, a := range v.Deployments {
		if status, _ := statusOf(name); mayInheritRestrictions(status, a) {
			return true
		}
	}
	return false
}

// mayInheritRestrictions reports whether the newest revision a has not converged, and it or a predecessor has a
// restricted route.
func mayInheritRestrictions(status cluster.DeploymentStatus, a *Accepted) bool {
	if a.Revision == status.Converged || a.Previous == nil {
		return false
	}
	for ; a != nil; a = a.Previous {
		if a.Desired != nil && slices.ContainsFunc(a.Desired.Routes, isRestricted) {
			return true
		}
	}
	return false
}

// routeSources holds the revisions and replicas that decide the restrictions of one deployment's routes.
type routeSources struct {
	running, newest *Accepted
	replicas        []cluster.Replica
}

// restricted returns the deployment of the running revision, with the restrictions of the revisions that may serve.
func (s routeSources) restricted() *desired.Deployment {
	serving := s.serving()
	d := s.running.Desired
	var newer []*Accepted
	isNewer := true
	for r := s.newest; r != nil; r = r.Previous {
		switch {
		case r.Revision == s.running.Revision:
			isNewer = false
		case !serving[r]:
		case isNewer:
			newer = append(newer, r)
		default:
			d = withEarlierRestrictions(d, r.Desired)
		}
	}
	for _, r := range slices.Backward(newer) {
		d = withNewerRestrictions(d, r.Desired, s.running.Kept)
	}
	return d
}

// serving returns the newest revision, and the revision of each replica that may serve. A replica belongs to the last
// revision with its spec, so a commit that changes only routes applies immediately.
func (s routeSources) serving() map[*Accepted]bool {
	serving := map[*Accepted]bool{s.newest: true}
	for i := range s.replicas {
		r := &s.replicas[i]
		owner := s.newest.WithSpec(r.Service, r.SpecHash)
		if owner == nil || r.Phase.Final() || owner.Desired.Service(r.Service).Job {
			continue
		}
		onlyChecksLogins := s.running.Desired.Service(r.Service) == nil && usesAuthService(owner.Desired, r.Service)
		if !onlyChecksLogins {
			serving[owner] = true
		}
	}
	return serving
}

// NeedsAuthService reports whether a service that revision a has removed must keep running, because it checks the
// logins for earlier replicas. It must not if another service may wait for its port or its data.
func NeedsAuthService(service string, a *Accepted, replicas func() []cluster.Replica) bool {
	declaring := a.WithService(service)
	if declaring == nil || a.Desired == nil || !usesAuthService(declaring.Desired, service) {
		return false
	}
	removed := declaring.Desired.Service(service)
	for i := range a.Desired.Services {
		s := &a.Desired.Services[i]
		if shareHostPort(removed, s) || shareData(declaring.Desired, removed, a.Desired, s) {
			return false
		}
	}
	return usesAuthService(routeSources{running: a, newest: a, replicas: replicas()}.restricted(), service)
}

// shareData reports whether two services of different revisions mount the same volume, or one succeeds the other on a
// host path.
func shareData(was *desired.Deployment, old *desired.Service, is *desired.Deployment, next *desired.Service) bool {
	for _, u := range VolumesOf(was, old) {
		for _, v := range VolumesOf(is, next) {
			if u.DockerName == v.DockerName {
				return true
			}
		}
	}
	return replacesPathOf(was, old, is, next)
}

// WithService returns the newest revision, among a and its predecessors, that declares a service, or nil.
func (a *Accepted) WithService(service string) *Accepted {
	for a != nil && (a.Desired == nil || a.Desired.Service(service) == nil) {
		a = a.Previous
	}
	return a
}

// withEarlierRestrictions returns d with the restrictions of an earlier revision, whose replicas are being replaced.
func withEarlierRestrictions(d, earlier *desired.Deployment) *desired.Deployment {
	out := *d
	out.PasswordFiles = mergeSecrets(d.PasswordFiles, earlier.PasswordFiles)
	always := func(desired.Route) bool { return true }
	out.Routes = mergeRoutes(d.Routes, earlier.Routes, always, func(route, old *desired.Route) {
		route.Allow = commonClients(route.Allow, old.Allow)
		addLogin(&out, route, earlier, old, commonLogin(old.Auth, route.Auth))
	})
	return &out
}

// withNewerRestrictions returns d with the restrictions of a newer revision, which is held or was rolled back. The
// parameter kept lists the services that are exempt from the rollback. They keep their new routes with a login.
func withNewerRestrictions(d, newer *desired.Deployment, kept map[string]signing.Hash) *desired.Deployment {
	out := *d
	out.PasswordFiles = mergeSecrets(newer.PasswordFiles, d.PasswordFiles)
	routes := slices.Clone(d.Routes)
	for _, r := range newer.Routes {
		if _, isKept := kept[r.Service]; isKept && r.Auth != nil && routeWithKey(routes, r.Key()) == nil {
			routes = append(routes, r)
			addCertificate(&out, newer, r.TLS)
		}
	}
	// A commit that only deletes a public route must not restrict that route after its rollback.
	isChanged := func(r desired.Route) bool {
		old := routeWithKey(d.Routes, r.Key())
		return old == nil || !old.Auth.Equal(r.Auth) || !slices.Equal(old.Allow, r.Allow)
	}
	out.Routes = mergeRoutes(routes, newer.Routes, isChanged, func(route, next *desired.Route) {
		route.Allow = commonClients(route.Allow, next.Allow)
		if next.Allow != nil && slices.Equal(route.Allow, noClients()) {
			route.Allow = next.Allow // a rollback lasts until the next commit, so it must not shut out all clients
		}
		addLogin(&out, route, newer, next, commonLogin(route.Auth, next.Auth))
	})
	return &out
}

// addLogin gives a route of d the login that it has in common with another route, which belongs to source. The route
// keeps its certificate, but never asks for credentials in plaintext if the other route has TLS. It keeps its own login
// if d does not run the other route's auth service.
func addLogin(d *desired.Deployment, route *desired.Route, source *desired.Deployment, other *desired.Route,
	common *desired.RouteAuth,
) {
	service := ownAuthService(other)
	isSuperseded := route.Auth != nil && service != "" && d.Service(service) == nil
	if route.Domain == "" || isSuperseded || common.Equal(route.Auth) {
		return
	}
	route.Auth = common
	if route.TLS.Mode == desired.TLSOff && other.TLS.Mode != "" {
		route.TLS = other.TLS
		addCertificate(d, source, other.TLS)
	}
}

// addCertificate adds the secret that a route of source names to d.
func addCertificate(d, source *desired.Deployment, tls desired.RouteTLS) {
	if secret := source.RouteSecret(tls.Secret); secret != nil {
		d.RouteSecrets = mergeSecrets(d.RouteSecrets, []desired.RouteSecret{*secret})
	}
}

// mergeSecrets returns the secrets of both lists, sorted by name. If both have a name, preferred wins.
func mergeSecrets(preferred, others []desired.RouteSecret) []desired.RouteSecret {
	all := slices.Concat(preferred, others)
	slices.SortStableFunc(all, func(a, b desired.RouteSecret) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(all, func(a, b desired.RouteSecret) bool { return a.Name == b.Name })
}

// commonClients returns the allow list of the clients that both lists allow. A nil list allows all clients.
func commonClients(a, b []netip.Prefix) []netip.Prefix {
	if a == nil {
		return b
	}
	if b == nil || slices.Equal(a, b) {
		return a
	}
	var common []netip.Prefix
	for _, p := range a {
		for _, q := range b {
			switch {
			case !p.Overlaps(q):
			case p.Bits() >= q.Bits():
				common = append(common, p)
			default:
				common = append(common, q)
			}
		}
	}
	if common == nil {
		return noClients()
	}
	slices.SortFunc(common, netip.Prefix.Compare)
	return slices.Compact(common)
}

// noClients returns an allow list that matches no client. An empty list would allow all.
func noClients() []netip.Prefix { return []netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 32)} }

func isRestricted(r desired.Route) bool { return r.Auth != nil || r.Allow != nil }

// ownAuthService returns the service of the route's own deployment that checks its logins, or "".
func ownAuthService(r *desired.Route) string {
	if r.Auth == nil || r.Auth.Forward == nil || r.Auth.Forward.Deployment != "" {
		return ""
	}
	return r.Auth.Forward.Service
}

func usesAuthService(d *desired.Deployment, service string) bool {
	return slices.ContainsFunc(d.Routes, func(r desired.Route) bool { return ownAuthService(&r) == service })
}
