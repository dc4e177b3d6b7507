package proxyimport

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Route is a route of another proxy, and its translation if it has one.
type Route struct {
	Stack, Service string // "" for a router in Traefik's own files
	Domain         string // "" if it is unknown
	Address        string // the domain and the path
	// YAML is the entry for `routes` in jaco.yaml. If it is "", Obstacle is the reason.
	YAML, Obstacle string
	// Passwords names the secret that the route's login needs, and Users holds its htpasswd lines.
	Passwords string
	Users     []string
}

// Translate translates the routes of several stacks that share their proxy. Unlike Suggest, it produces
// complete routes, so it leaves out a login whose users it cannot find.
func Translate(d *Deployment, rules *Rules) ([]Route, error) {
	routes := proxyRoutes(d, rules)
	if len(routes) > rules.MaxRoutes {
		return nil, fmt.Errorf("the services configure more than %d routes", rules.MaxRoutes)
	}
	routes = slices.DeleteFunc(routes, func(r proxyRoute) bool { return r.plainHTTP && r.toHTTPS }) // the ingress redirects too
	encrypted := map[string]bool{}                                                                  // by domain
	for i := range routes {
		r := &routes[i]
		r.complete = r.proxy == proxyTraefik && r.service != "" && r.redirectTo == ""
		if encrypted[r.domain] = encrypted[r.domain] || !r.plainHTTP; r.passwords != "" && len(r.users) == 0 {
			r.block("the list of users for basic auth")
		}
	}
	for i := range routes {
		if !encrypted[routes[i].domain] {
			routes[i].tls = tlsOff
		} else if d.Traefik != nil && d.Traefik.isSelfSigned() {
			routes[i].tls = tlsInternal
		}
	}
	chosen, refusals := chooseRoutes(routes, nil)
	var all []Route
	for i := range routes {
		switch r := &routes[i]; {
		case chosen[r.address()] != nil:
		case r.service == "":
			all = append(all, r.public("it is defined outside of a container's labels"))
		case r.obstacle == "" && refusals[r] != "":
			all = append(all, r.public(refusals[r]+" (in the old proxy, a prefix such as /admin also matches /admin.php); if nothing else needs protection, the route is "+r.yaml()))
		default:
			all = append(all, r.public(cmp.Or(refusals[r], "its rule names no domain")))
		}
	}
	for _, r := range foldRedirects(chosen) {
		all = append(all, r.public("it redirects to "+r.redirectTo+"; add it to redirect_from of that domain's route"))
	}
	for _, address := range slices.Sorted(maps.Keys(chosen)) {
		r := chosen[address].public("")
		r.YAML, r.Passwords, r.Users = chosen[address].yaml(), chosen[address].passwords, chosen[address].users
		all = append(all, r)
	}
	return slices.CompactFunc(all, func(a, b Route) bool { return a.Address == b.Address && a.Service == b.Service && a.YAML == b.YAML }), nil
}

func (r *proxyRoute) public(obstacle string) Route {
	return Route{Stack: r.stack, Service: r.service, Domain: r.domain, Address: r.address(), Obstacle: obstacle}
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
