package proxyimport

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Outcome is the result of translating a route.
type Outcome int

// The outcomes.
const (
	Translated  Outcome = iota
	Unreachable         // no route serves the address
	Merged              // another route serves the address, with its own settings
	Dashboard           // the route leads to the proxy itself
)

// Route is a route of another proxy, and its translation if it has one.
type Route struct {
	Stack, Service string // "" if the route leads to no service
	Domain         string // "" if it is unknown
	Address        string // the domain and the path
	Outcome        Outcome
	// YAML is the entry for `routes` in jaco.yaml. If it is "", Obstacle is the reason.
	YAML, Obstacle string
	// Blockers lists the middlewares that prevent the translation, and Dropped the middlewares that it leaves out.
	Blockers []Middleware
	Dropped  []string
	// Widened is set if the original protects only its exact path, and the translation also the paths below.
	Widened bool
	// Passwords names the secret that the route's login needs, and Users holds its htpasswd lines.
	Passwords string
	Users     []string
}

// Middleware is a middleware of Traefik that cannot be translated.
type Middleware struct {
	Name     string // as DropMiddlewares accepts it
	Obstacle string
}

// hostRoutes returns the routes of several stacks that share their proxy.
func hostRoutes(d *Deployment, rules *Rules) []proxyRoute {
	host := *d
	host.wholeHost = true
	return proxyRoutes(&host, rules)
}

// Addresses returns the domains, each with its path, that the proxy serves. It leaves out wildcards.
func Addresses(d *Deployment, rules *Rules) (addresses []string) {
	for _, r := range hostRoutes(d, rules) {
		switch {
		case r.domain == "" || strings.HasPrefix(r.domain, "*"):
		case r.path != "" && r.endsInSlash: // the proxy does not match the path without the slash
			addresses = append(addresses, r.address()+"/")
		default:
			addresses = append(addresses, r.address())
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(addresses)))
}

// Translate translates the routes of several stacks that share their proxy. Unlike Suggest, it produces
// complete routes, so it leaves out a login whose users it cannot find.
func Translate(d *Deployment, rules *Rules) ([]Route, error) {
	routes := hostRoutes(d, rules)
	routes = slices.DeleteFunc(routes, func(r proxyRoute) bool { return r.plainHTTP && r.toHTTPS }) // the ingress redirects too
	if len(routes) <= rules.MaxRoutes {
		routes = append(routes, copyToDomains(routes, d)...)
	}
	if len(routes) > rules.MaxRoutes {
		return nil, fmt.Errorf("the services configure more than %d routes", rules.MaxRoutes)
	}
	for i := range routes {
		r := &routes[i]
		r.complete = r.proxy == proxyTraefik && r.service != "" && r.redirectTo == ""
		if r.passwords != "" && len(r.users) == 0 {
			r.blockLogin("the list of users for basic auth")
		}
	}
	dropClientExceptions(routes)
	widenExactPaths(routes)
	chooseTLS(routes, d)
	chosen, refusals := chooseCompleteRoutes(routes)
	var all []Route
	for i := range routes {
		r := &routes[i]
		if outranked := refusals[r] == nil && r.service != "" && r.domain != ""; !outranked && !r.copied {
			all = append(all, r.untranslated(refusals[r], chosen))
		}
	}
	for _, r := range foldRedirects(chosen) {
		all = append(all, r.public(Unreachable, "it redirects to "+r.redirectTo+"; add it to redirect_from of that domain's route"))
	}
	for _, address := range slices.Sorted(maps.Keys(chosen)) {
		for _, entry := range chosen[address].entries(routes) {
			r := chosen[address].public(Translated, "")
			r.YAML, r.Passwords, r.Users, r.Dropped = entry.yaml(), entry.passwords, entry.users, entry.dropped
			r.Widened = entry.widened
			all = append(all, r)
		}
	}
	return all, nil
}

// chooseTLS sets the tls field, on which the routes of a domain must agree.
func chooseTLS(routes []proxyRoute, d *Deployment) {
	encrypted := map[string]bool{} // by domain
	for i := range routes {
		encrypted[routes[i].domain] = encrypted[routes[i].domain] || !routes[i].plainHTTP
	}
	for i := range routes {
		if !encrypted[routes[i].domain] {
			routes[i].tls = tlsOff
		} else if d.Traefik != nil && d.Traefik.isSelfSigned() {
			routes[i].tls = tlsInternal
		}
	}
}

// chooseCompleteRoutes is like chooseRoutes. A refused route cannot protect its own path, so the choice is
// repeated until it relies on no refused route.
func chooseCompleteRoutes(routes []proxyRoute) (chosen map[string]*proxyRoute, refusals map[*proxyRoute]*proxyRoute) {
	for changed := true; changed; {
		changed = false
		chosen, refusals = chooseRoutes(routes, nil)
		for r := range refusals {
			if r.complete && r.obstacle == "" && chosen[r.address()] == nil {
				r.complete, changed = false, true
			}
		}
	}
	return chosen, refusals
}

// untranslated describes a route that is not written. The cause is nil, or as in refusal.
func (r *proxyRoute) untranslated(cause *proxyRoute, chosen map[string]*proxyRoute) Route {
	out := r.public(Unreachable, "")
	if r.obstacle != "" { // chooseRoutes skips a route without a service
		cause = r
	}
	switch {
	case r.dashboard:
		out.Outcome = Dashboard
		return out
	case cause != nil:
		if out.Obstacle = r.refusal(cause); !cause.hasOwnObstacle && cause.domain != "" {
			out.Blockers = cause.blockers
		}
	case r.service == "":
		out.Obstacle = "it leads to no service"
	default:
		out.Obstacle = "its rule names no domain"
	}
	for _, other := range chosen {
		sameAccess := r.conditional && other.covers(r) && other.hasTargetOf(r) && !other.isStricterThan(r)
		if other.domain == r.domain && (other.path == r.path || sameAccess) {
			out.Outcome = Merged
		}
	}
	return out
}

func (r *proxyRoute) public(outcome Outcome, obstacle string) Route {
	return Route{Stack: r.stack, Service: r.service, Domain: r.domain, Address: r.address(), Outcome: outcome, Obstacle: obstacle}
}

// TraefikEnable is the label that turns Traefik on or off for a container.
const TraefikEnable = "traefik.enable"

// IsLabel reports whether a label configures Traefik or caddy-docker-proxy.
func IsLabel(key string) bool {
	return strings.HasPrefix(strings.ToLower(key), "traefik.") || caddyLabel.MatchString(key)
}

// IsProxy reports whether an image is one of the supported proxies, and returns the proxy's name.
func IsProxy(image string) (name string, ok bool) {
	image, _, _ = strings.Cut(image[strings.LastIndexByte(image, '/')+1:], ":")
	image, _, _ = strings.Cut(image, "@")
	return image, slices.Contains([]string{proxyTraefik, proxyCaddy, proxyNginx}, image)
}

// StillProxied returns the services to which another proxy would send requests that no route in jaco.yaml
// covers, and the services for which another proxy has any route.
func StillProxied(d *Deployment, rules *Rules) (uncovered, proxied map[string]bool) {
	uncovered, proxied = map[string]bool{}, map[string]bool{}
	routes := proxyRoutes(d, rules)
	for i := range routes {
		r := &routes[i]
		proxied[r.service] = true
		if len(routes) > rules.MaxRoutes || !slices.Contains(d.RoutedDomains, r.domain) && (r.domain != "" || !r.toHTTPS) {
			uncovered[r.service] = true
		}
	}
	for i := range d.Services {
		if s := &d.Services[i]; s.HasTraefikStreams() {
			uncovered[s.Name], proxied[s.Name] = true, true
		}
	}
	return uncovered, proxied
}

// HasTraefikStreams reports whether Traefik routes TCP or UDP to the service.
func (s *Service) HasTraefikStreams() bool {
	for key := range s.Labels {
		if key = strings.ToLower(key); strings.HasPrefix(key, "traefik.tcp.routers.") || strings.HasPrefix(key, "traefik.udp.routers.") {
			return !strings.EqualFold(s.Labels[TraefikEnable], "false")
		}
	}
	return false
}
