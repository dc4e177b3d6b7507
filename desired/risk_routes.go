package desired

import (
	"cmp"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired/proxyimport"
)

// restrictsClients reports whether the route has an allow list that excludes an address.
func (r *Route) restrictsClients() bool {
	isRange := func(p netip.Prefix) bool { return p.Bits() > 0 }
	return slices.ContainsFunc(r.Allow, isRange)
}

// isProtected reports whether the route leads to its service only for some clients.
func (r *Route) isProtected() bool {
	return r.RedirectTo() == "" && (r.Auth != nil || r.restrictsClients())
}

// routeAccess compares the protection of a deployment's routes with other routes.
type routeAccess struct{ *Deployment }

// isOpen reports whether a route admits every client, although no line of its file states that.
func (d routeAccess) isOpen(r *Route) bool {
	hasSetting := r.Auth != nil || r.Allow != nil || slices.Contains(d.PublicRoutes, r.Key())
	return !hasSetting && r.RedirectTo() == ""
}

// lacks reports whether a route omits the login or the allow list of another route, and no line accepts that.
func (d routeAccess) lacks(r, other *Route) bool {
	if r.RedirectTo() != "" || slices.Contains(d.PublicRoutes, r.Key()) {
		return false
	}
	lacksLogin := r.Auth == nil && other.Auth != nil
	lacksAllowList := r.Allow == nil && other.restrictsClients()
	return lacksLogin || lacksAllowList
}

func (r *Route) reference() RouteReference { return RouteReference{File: r.File, Key: r.Key()} }

// servicePath returns the shortest path that a route sends to its service. It may end with "*".
func (r *Route) servicePath() string {
	if r.StripPath {
		return "/"
	}
	return cmp.Or(r.Path, "/")
}

// requestPath returns the path that a client requests to reach a path of the route's service.
func (r *Route) requestPath(servicePath string) string {
	if r.StripPath {
		return path.Join(r.Path, servicePath)
	}
	return servicePath
}

// matches reports whether a route covers the path of a request. A TCP route covers all paths.
func (r *Route) matches(request string) bool {
	if prefix, isOpenEnded := strings.CutSuffix(r.Path, "*"); isOpenEnded {
		return strings.HasPrefix(request, prefix)
	}
	return strings.HasPrefix(request+"/", strings.TrimSuffix(r.Path, "/")+"/")
}

// routeTable holds routes by domain.
type routeTable map[string][]*Route

func newRouteTable(routes []Route) routeTable {
	table := routeTable{}
	for i := range routes {
		table[routes[i].Domain] = append(table[routes[i].Domain], &routes[i])
	}
	return table
}

// isOverruled reports whether a longer route of the same domain takes a route's requests for a path of its service.
func (t routeTable) isOverruled(r *Route, servicePath string) bool {
	request := r.requestPath(servicePath)
	return slices.ContainsFunc(t[r.Domain], func(other *Route) bool {
		return len(other.Path) > len(r.Path) && other.matches(request)
	})
}

// sharedPath returns the shortest path of a service that two routes both serve, or "". Each route has its own table.
func sharedPath(a *Route, ofA routeTable, b *Route, ofB routeTable) string {
	shared := a.servicePath()
	if len(b.servicePath()) > len(shared) {
		shared = b.servicePath()
	}
	if !a.matches(a.requestPath(shared)) || !b.matches(b.requestPath(shared)) {
		return ""
	}
	if ofA.isOverruled(a, shared) || ofB.isOverruled(b, shared) {
		return ""
	}
	return shared
}

// bypasses returns a risk for each open route that reaches a path which a route of owner protects.
func (d routeAccess) bypasses(owner *Deployment) (risks Risks) {
	own := newRouteTable(d.Routes)
	others := newRouteTable(owner.Routes)
	protected := slices.DeleteFunc(slices.Clone(owner.Routes), func(r Route) bool { return !r.isProtected() })
	for i := range d.Routes {
		r := &d.Routes[i]
		if !d.isOpen(r) {
			continue
		}
		for j := 0; j < len(protected) && len(risks) < maxRisks; j++ {
			guard := &protected[j]
			if guard.Service != r.Service || guard.Port != r.Port {
				continue
			}
			if shared := sharedPath(r, own, guard, others); shared != "" {
				risks = append(risks, d.bypass(r, shared, guard, owner))
			}
		}
	}
	return risks
}

// bypass describes an open route that reaches a path which the route guard of owner protects.
func (d routeAccess) bypass(r *Route, shared string, guard *Route, owner *Deployment) Risk {
	name := guard.Key()
	protect := protectChoice(r, shared, guard)
	if owner != d.Deployment {
		name += " of " + owner.Reference()
		if guard.Auth != nil && guard.Auth.Basic != "" { // the environment needs its own password file
			protect.Edit = nil
		}
	}
	return routeRisk(r, "open "+r.Key()+" "+shared, protect,
		"route %s is open, but reaches %s:%d%s, which route %s protects", r.Key(), r.Service, r.Port, shared, name)
}

// protectChoice returns the choice that gives a path of a route's service the protection of guard.
func protectChoice(r *Route, servicePath string, guard *Route) RiskChoice {
	choice := RiskChoice{Purpose: "protect it", Step: "repeat `auth` and `allow` here", IsDefault: true}
	edit := ProtectRoute{Route: r.reference(), From: guard.reference()}
	if r.Listen != 0 {
		choice.Step = "add `allow`"
		if guard.restrictsClients() {
			choice.Edit = ProtectRoute{Route: r.reference(), Allow: guard.Allow}
		}
		return choice
	}
	if servicePath != r.servicePath() {
		edit.Path = r.requestPath(servicePath)
		choice.Step = "repeat `auth` and `allow` in a route for " + r.Domain + edit.Path
	}
	if edit.Path == "" || !r.StripPath { // a longer route would strip more of the path
		choice.Edit = edit
	}
	return choice
}

// routeRisk returns a risk of a route that is answered by protecting the route, or by accepting it as it is.
func routeRisk(r *Route, key string, protect RiskChoice, format string, args ...any) Risk {
	accept := RiskChoice{Purpose: "leave it open", Step: "write `auth: none`", Edit: OpenRoute{r.reference()}}
	if r.Auth != nil {
		accept.Purpose = "rely on its login"
		accept.Step = "write `allow: [0.0.0.0/0, \"::/0\"]`"
	} else if r.Allow != nil {
		accept.Purpose = "rely on its allow list"
	}
	problem := Problem{File: r.File, Line: r.Line, Field: "routes", Message: sanitize(fmt.Sprintf(format, args...))}
	return Risk{Problem: problem, Key: key, Choices: []RiskChoice{protect, accept}}
}

// Production holds a folder's deployment in the cluster's first environment, which may be nil.
type Production struct{ Deployment *Deployment }

// AddRisksTo returns a copy of another environment's deployment, which may be nil. The copy has a further risk for each
// path that production protects, and that the environment leaves open.
func (p Production) AddRisksTo(d *Deployment) *Deployment {
	first := p.Deployment
	if d == nil || first == nil || d.furtherEnvironment() == "" {
		return d
	}
	result := *d
	result.Risks = slices.Clone(d.Risks)
	for _, risk := range (routeAccess{cmp.Or(d.WhenOpen, d)}).bypasses(first) {
		if !result.Risks.Has(risk.Key) {
			result.Risks = append(result.Risks, risk)
		}
	}
	return &result
}

// findRouteRisks records the ways around the logins and allow lists of the routes.
func (b riskFinder) findRouteRisks() {
	for _, r := range b.overlay.routes {
		if r.isPublic {
			b.d.PublicRoutes = append(b.d.PublicRoutes, r.Key())
		}
	}
	access := routeAccess{b.d}
	for _, risk := range access.bypasses(b.d) {
		b.add(risk)
	}
	for i := range b.d.Routes {
		r := &b.d.Routes[i]
		b.checkPublishedPorts(r)
		if shared := b.overlay.replacedRoutes[r.Key()]; shared != nil && access.lacks(r, shared) {
			b.add(routeRisk(r, "replaces "+r.Key(), protectChoice(r, r.servicePath(), shared),
				"route %s replaces the route of the shared %s, and loses its `auth` or `allow`", r.Key(), OverlayFile))
		}
	}
}

// checkPublishedPorts finds a host port without an address that leads to the port of a protected route.
func (b riskFinder) checkPublishedPorts(r *Route) {
	s := b.d.Service(r.Service)
	if s == nil || !r.isProtected() {
		return
	}
	for _, p := range s.Container.Ports {
		isOpen := p.Container == r.Port && p.Protocol == "tcp" && p.HostIP == ""
		if !isOpen {
			continue
		}
		bind := func(purpose, address string) RiskChoice {
			step := "give the port the host address " + address
			return RiskChoice{Purpose: purpose, Step: step, Edit: BindPort{s.Name, p.Container, address}}
		}
		local := bind("admit only the node itself", "127.0.0.1")
		local.IsDefault = true
		b.addf([]string{"services", s.Name, "ports"}, Risk{
			Key:     fmt.Sprintf("published %s %d:%d", s.Name, p.Host, p.Container),
			Choices: []RiskChoice{local, bind("leave it open", "0.0.0.0")},
		}, "container port %d is published on all addresses, which bypasses the protection of route %s", r.Port, r.Key())
	}
}

// findProxyRisks finds the routes that lack a restriction which the settings for another proxy promise.
func (b riskFinder) findProxyRisks(promises []proxyimport.Promise) {
	promised := make([]Route, len(promises))
	for i, p := range promises {
		promised[i] = Route{Domain: p.Domain, Path: cmp.Or(p.Path, "/"), Allow: p.Allow}
		if p.Login {
			promised[i].Auth = &RouteAuth{}
		}
	}
	access := routeAccess{b.d}
	own := newRouteTable(b.d.Routes)
	theirs := newRouteTable(promised)
	for _, r := range b.d.Routes {
		if r.Listen != 0 || len(b.d.Risks) >= maxRisks {
			continue
		}
		for i, p := range promises {
			isBroken := access.lacks(&r, &promised[i]) || p.MayRestrict && access.isOpen(&r)
			hasOtherDomain := p.Service == r.Service && (p.Domain == "" || theirs[r.Domain] == nil)
			if isBroken && (p.Domain == r.Domain || hasOtherDomain) {
				b.checkPromise(r, own, p, &promised[i], theirs)
			}
		}
	}
}

// checkPromise records a risk if a route serves the path of a promise that it does not keep.
func (b riskFinder) checkPromise(r Route, own routeTable, p proxyimport.Promise, promised *Route, theirs routeTable) {
	unstripped := r // a proxy's rule matches the client's path
	unstripped.StripPath = false
	shared := sharedPath(&unstripped, own, promised, theirs)
	if shared == "" {
		return
	}
	protect := RiskChoice{Purpose: "protect it", Step: "add `auth` or `allow` for " + r.Domain + shared}
	edit := ProtectRoute{Route: r.reference(), Allow: p.Allow}
	if shared != r.Path {
		edit.Path = shared
	}
	isOnlyAllowList := !p.Login && !p.MayRestrict
	if isOnlyAllowList && (edit.Path == "" || !r.StripPath) {
		protect.Step = "add that `allow` list for " + r.Domain + shared
		protect.Edit = edit
		protect.IsDefault = true
	}
	key := fmt.Sprint("promised ", r.Key(), " ", shared, " ", p.Login, p.Allow != nil)
	b.add(routeRisk(&r, key, protect, "the settings of service %s restrict access in %s, but JACO ignores them, "+
		"and route %s lacks that restriction", cmp.Or(p.Service, r.Service), p.Proxy, r.Key()))
}
