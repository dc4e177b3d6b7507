package proxyimport

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// literalHost matches a host name without a pattern.
var literalHost = regexp.MustCompile(`^[\pL0-9_.:-]+$`)

// maxHostLength is the length of the longest DNS name.
const maxHostLength = 253

// hostDetails holds the fields of a proxyRoute that matter only if all routes of the host are known.
type hostDetails struct {
	hostPattern    *regexp.Regexp // limits the domains of a route without a domain; nil matches all
	exact          bool           // the rule's only obstacle is that it matches one path, and no paths below
	conditional    bool           // the only obstacle is a matcher, so the route has no unknown protection
	selectsClients bool           // the rule sets allow, so other clients may match another route
	widened        bool           // the protection of an exact path now covers the paths below it
	unpublished    bool           // the route receives no requests from the host's ports 80 and 443
	dashboard      bool           // the route leads to the proxy itself
	copied         bool           // the route has no domain, and copyToDomains has replaced it
	reason         string         // if set, the whole explanation of the obstacle

	blockers        []Middleware // the middlewares that cannot be translated
	hasOwnObstacle  bool         // the route is blocked even without those middlewares
	dropped         []string     // the middlewares of Deployment.DropMiddlewares that the route had
	loginMiddleware string       // the middleware that adds the login
}

// refuse blocks the route for a reason other than an untranslatable setting.
func (r *proxyRoute) refuse(reason string) {
	if r.obstacle == "" {
		r.reason = reason
	}
	r.block(reason)
}

// blockLogin blocks the route because of its login.
func (r *proxyRoute) blockLogin(obstacle string) {
	r.conditional = false
	if r.loginMiddleware == "" {
		r.block(obstacle)
		return
	}
	r.obstacle, r.blockers = cmp.Or(r.obstacle, obstacle), append(slices.Clone(r.blockers), Middleware{r.loginMiddleware, obstacle})
}

// keepInvalidDomain blocks a route whose domain jaco.yaml refuses. The route keeps that name, because
// a route without a domain may match every domain.
func (r *proxyRoute) keepInvalidDomain(written string) {
	if r.domain == "" && len(written) <= maxHostLength && literalHost.MatchString(written) {
		r.domain = strings.TrimSuffix(written, ".")
		r.refuse("a route needs a domain that has only letters, digits, - and dots, and is no IP address")
	}
}

// serviceAt returns the service that the proxy reaches under a host name, or the zero value if that is ambiguous.
func (d *Deployment) serviceAt(host string) Service {
	named := slices.DeleteFunc(slices.Clone(d.Services), func(s Service) bool { return s.Name != host && !slices.Contains(s.Aliases, host) })
	if len(named) > 1 {
		named = slices.DeleteFunc(named, func(s Service) bool { return !s.OnProxyNetwork })
	}
	if len(named) != 1 || host == "" {
		return Service{}
	}
	return named[0]
}

// setURL leads the route to the service that a server's URL names.
func (r *proxyRoute) setURL(address string, d *Deployment) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.User != nil || strings.Trim(u.Path, "/") != "" {
		r.block("the URL of the server")
		return
	}
	target := d.serviceAt(u.Hostname())
	if !target.OnProxyNetwork {
		r.refuse("it leads to " + r.rules.Quote(u.Host) + ", and a route can lead only to an imported service")
		return
	}
	r.stack, r.service, r.https, r.port = target.Stack, target.Name, u.Scheme == "https", cmp.Or(number(u.Port()), "80")
	if r.https && u.Port() == "" {
		r.port = "443"
	}
}

// resolveTarget leads the route to the service that owns the network of its container. It blocks the route
// if the ingress cannot reach that service.
func (r *proxyRoute) resolveTarget(d *Deployment) {
	target := d.service(r.stack, r.service)
	if target.Name == "" || r.redirectTo != "" {
		return
	}
	if _, isProxy := IsProxy(target.Image); isProxy {
		r.dashboard = r.dashboard || r.obstacle == "" && r.proxy == proxyTraefik
		r.refuse("it leads to the proxy itself")
		return
	}
	owner := target
	switch kind, name, _ := strings.Cut(target.NetworkMode, ":"); kind {
	case "service":
		owner = d.service(target.Stack, name)
	case "container":
		owner = d.serviceAt(name)
	}
	switch {
	case owner.Reachable:
		r.stack, r.service = owner.Stack, owner.Name
	case owner.NetworkMode == "host":
		r.refuse("service " + owner.Name + " uses the host network, which a route cannot reach; move it to a Docker network")
	default:
		r.refuse("service " + target.Name + " has no network that a route can reach")
	}
}

// hasTargetOf reports whether two routes send requests to the same port of the same service.
func (r *proxyRoute) hasTargetOf(other *proxyRoute) bool {
	return r.stack == other.stack && r.service == other.service && r.port == other.port && r.https == other.https
}

// covers reports whether the other route's path is the path of r, or is below it.
func (r *proxyRoute) covers(other *proxyRoute) bool {
	return strings.HasPrefix(other.path+"/", r.path+"/")
}

// shadows reports whether the proxy prefers r for all requests to the domain of r that the other route matches.
func (r *proxyRoute) shadows(other *proxyRoute) bool {
	return r.proxy == other.proxy && r.priority > other.priority && r.covers(other) && (!r.plainHTTP || other.plainHTTP)
}

// copyToDomains translates the Traefik routers that serve one path on all domains, such as the callback of
// an auth service. It returns a copy for each domain on which the router takes precedence.
func copyToDomains(routes []proxyRoute, d *Deployment) (copies []proxyRoute) {
	byDomain := map[string][]*proxyRoute{}
	var domains []string
	for i := range routes {
		if r := &routes[i]; r.domain != "" && r.rules.Domain(r.domain) != "" && !r.dashboard {
			byDomain[r.domain], domains = append(byDomain[r.domain], r), append(domains, r.domain)
		}
	}
	domains = slices.Compact(slices.Sorted(slices.Values(domains)))
	for i := range routes {
		r := &routes[i]
		if d.Traefik == nil || r.proxy != proxyTraefik || r.domain != "" || r.path == "" || r.obstacle != "" || r.service == "" {
			continue
		}
		for _, domain := range domains {
			isServed := slices.ContainsFunc(byDomain[domain], func(other *proxyRoute) bool { return other.obstacle == "" && other.redirectTo == "" })
			isShadowed := slices.ContainsFunc(byDomain[domain], func(other *proxyRoute) bool { return other.shadows(r) })
			if !isServed || isShadowed || strings.HasPrefix(domain, "*") || !r.mayMatch(domain) {
				continue
			}
			copied := *r
			copied.domain, copied.copied, r.copied = domain, false, true
			copied.checkSyntax()
			copies = append(copies, copied)
		}
	}
	return copies
}

// dropClientExceptions blocks the routers that exempt some clients from the login of another router with the same
// address. That router can then be translated, and applies to all clients.
func dropClientExceptions(routes []proxyRoute) {
	for i := range routes {
		r := &routes[i]
		isGeneral := func(other proxyRoute) bool {
			return other.address() == r.address() && other.allow == nil && other.loginText != "" && other.hasTargetOf(r)
		}
		if r.selectsClients && r.obstacle == "" && r.loginText == "" && slices.ContainsFunc(routes, isGeneral) {
			r.block(`the matcher "ClientIP" beside a login`)
			r.allow, r.conditional = nil, true
		}
	}
}

// widenExactPaths translates the matcher Path as a prefix. That is safe if the paths below it go to the same
// service already, and are not protected more.
func widenExactPaths(routes []proxyRoute) {
	for i := range routes {
		r := &routes[i]
		if !r.exact || !r.conditional {
			continue
		}
		var below *proxyRoute // the route that serves the paths below
		for j := range routes {
			other := &routes[j]
			mayServe := !other.exact && !other.unpublished && other.mayMatch(r.domain) && other.covers(r)
			if mayServe && (below == nil || other.priority > below.priority) {
				below = other
			}
		}
		if below == nil || below.domain != r.domain || below.obstacle != "" || below.strip != r.strip {
			continue
		}
		if below.hasTargetOf(r) && !below.isStricterThan(r) && r.hasGuardsOf(&below.proxyOptions) {
			r.obstacle, r.hasOwnObstacle, r.conditional, r.endsInSlash = "", false, false, true
			r.widened = r.isStricterThan(below)
			r.checkSyntax()
		}
	}
}

// entries returns the entries of jaco.yaml for a chosen route. In Traefik, a restricted prefix such as /admin
// also covers /admin.php. If a shorter path would serve that request, the entry's path gets a final *.
func (r *proxyRoute) entries(routes []proxyRoute) []*proxyRoute {
	restrictsLongerNames := slices.ContainsFunc(routes, func(other proxyRoute) bool {
		isRestricted := other.allow != nil || other.loginText != ""
		return other.address() == r.address() && other.complete && !other.endsInSlash && isRestricted
	})
	hasShorterPath := slices.ContainsFunc(routes, func(other proxyRoute) bool {
		return other.domain == r.domain && other.path != r.path && strings.HasPrefix(strings.ToLower(r.path), strings.ToLower(other.path))
	})
	if !restrictsLongerNames || !hasShorterPath {
		return []*proxyRoute{r}
	}
	openEnded := *r
	openEnded.path, openEnded.strip = r.path+"*", false
	if r.strip { // the ingress strips only whole segments
		return []*proxyRoute{r, &openEnded}
	}
	return []*proxyRoute{&openEnded}
}
