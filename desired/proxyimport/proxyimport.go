// Package proxyimport suggests routes for jaco.yaml from the settings of other proxies.
//
// Traefik, caddy-docker-proxy and nginx-proxy read routes from labels and variables. JACO ignores
// those settings, and suggests the equivalent routes for jaco.yaml. A suggested route must never be
// less protected than the original. No route is therefore suggested if the original has any setting
// that is not known to be harmless.
package proxyimport

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/desired/yamlhint"
)

// Values of a route's tls field.
const (
	tlsInternal = "internal" // selects the cluster's CA
	tlsOff      = "off"
)

// maxProxyRoutes limits the alternatives of one rule, and the entries of one allow list.
const maxProxyRoutes = 200

// Deployment is the input of Suggest and Translate.
type Deployment struct {
	Services      []Service
	RoutedDomains []string // the domains that already have a route in jaco.yaml
	// HasDeployLabels is set if a service has deploy.labels, whose values the compiler has dropped.
	HasDeployLabels bool
	// Traefik is nil if the proxy's own configuration is unknown.
	Traefik *Traefik
	// Obstacle, if set, describes a setting that may restrict every route.
	Obstacle string
	// DomainObstacles describes, by domain, a setting that may restrict the routes of that domain.
	DomainObstacles map[string]string
	// DropMiddlewares names the middlewares of Traefik that the routes may lose.
	DropMiddlewares []string

	wholeHost bool // set by Translate: the services and the proxy's configuration are complete
}

// Service is the part of a service that another proxy reads.
type Service struct {
	Name, Image        string
	Stack              string            // set if the services belong to several deployments
	Aliases            []string          // further host names
	Arguments          []string          // the entrypoint and the command
	Labels             map[string]string // including label_file
	Environment        map[string]string
	EncryptedVariables []string // names only
	MountTargets       []string // of mounts and secrets
	LikelyPort         string   // the port on which the service most likely listens; "" means 80
	HTTPOnOneAddress   bool     // container port 80 or 443 is published on a single host address
	Reachable          bool     // the ingress can connect to the service
	// NetworkMode is network_mode of the compose file. Only Translate reads this field and the fields below.
	NetworkMode    string
	OnProxyNetwork bool   // the service shares a network with the proxy
	DefaultRule    string // the rule that Traefik gives to a router without one, or ""
}

// Rules describes the routes that jaco.yaml accepts, and the form of a note.
type Rules struct {
	// Domain returns the canonical form of a domain, or "" if it is invalid.
	Domain func(text string) string
	// IsPath reports whether a path has a valid length and valid characters.
	IsPath func(text string) bool
	// RefusedField returns the first refused field of a route, which is given as YAML, or "".
	RefusedField func(route string) string
	// Quote shortens and quotes a user's value for a note.
	Quote func(text string) string

	// MaxRoutes limits how many routes are examined, because every route is compared with every other route.
	MaxRoutes int

	MaxNoteBytes, MaxHeaderEdits, MaxRateLimit int
}

// Note is a message about a field of the compose file.
type Note struct {
	Field   []string // the path of the field, such as services, web, labels
	Message string
}

// proxyRoute is a route in the configuration of another proxy.
type proxyRoute struct {
	rules       *Rules
	proxy       string
	stack       string
	service     string // "" if the entry only restricts other routes
	field       string // the service field that the note refers to
	domain      string // "" if unknown; the route may then match any domain
	path        string // without a trailing slash; "" is all paths
	port        string
	https       bool // the service expects TLS
	endsInSlash bool // the original prefix matches only whole segments, as the ingress does
	complete    bool // the route is known to be written unless it has an obstacle
	strip       bool
	tls         string         // "", tlsInternal or tlsOff
	plainHTTP   bool           // the proxy is known to serve the route without TLS
	toHTTPS     bool           // the proxy redirects plain HTTP
	allow       []netip.Prefix // nil allows all clients
	mayRestrict bool           // see Promise.MayRestrict
	priority    int            // the proxy uses the matching route with the highest priority
	proxyOptions
	hostDetails
	loginText string // the result of login, which every pair of routes compares
	// obstacle names the first setting that cannot be translated. It never includes a label's
	// value, which may hold credentials.
	obstacle string
}

func (r *proxyRoute) block(obstacle string) {
	r.obstacle, r.hasOwnObstacle = cmp.Or(r.obstacle, obstacle), r.hasOwnObstacle || obstacle != ""
}

// setPath sets the route's path prefix. If jaco.yaml cannot express the prefix, it marks the route
// as untranslatable.
func (r *proxyRoute) setPath(prefix string) {
	prefix, r.endsInSlash = strings.CutSuffix(prefix, "/")
	if prefix != "" && (!path.IsAbs(prefix) || path.Clean(prefix) != prefix || !r.rules.IsPath(prefix)) {
		r.block("the path pattern")
		return
	}
	r.path = prefix
}

// restrict narrows the route's allowed clients to the given IP ranges. If the route already has an
// allow list, a client must be in both lists.
func (r *proxyRoute) restrict(ranges []string) {
	var prefixes []netip.Prefix
	for _, text := range ranges {
		prefix, err := netip.ParsePrefix(text)
		if address, errAddress := netip.ParseAddr(text); errAddress == nil && address.Zone() == "" {
			prefix, err = netip.PrefixFrom(address, address.BitLen()), nil
		}
		if err != nil || prefix.Addr().Is4In6() || len(ranges) > maxProxyRoutes {
			r.block("the IP allow list")
			r.mayRestrict = true
			return
		}
		prefixes = append(prefixes, prefix.Masked())
	}
	if r.allow != nil {
		prefixes = append(prefixesInside(prefixes, r.allow), prefixesInside(r.allow, prefixes)...)
	}
	if len(prefixes) == 0 {
		r.block("an IP allow list that allows no client")
	}
	slices.SortFunc(prefixes, netip.Prefix.Compare)
	r.allow = slices.Compact(prefixes)
}

// prefixesInside returns the prefixes in the first list that are contained in a prefix of the
// second list.
func prefixesInside(prefixes, outer []netip.Prefix) []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(prefixes), func(p netip.Prefix) bool {
		return !slices.ContainsFunc(outer, func(o netip.Prefix) bool { return o.Bits() <= p.Bits() && o.Contains(p.Addr()) })
	})
}

// exposes reports whether suggesting r could make a request reachable that the other route
// protects. Paths are compared as text, not by segment, because in the other proxies the prefix
// /admin also matches /admin.php.
func (r *proxyRoute) exposes(other *proxyRoute) bool {
	if r.redirectTo != "" || other.unpublished || !other.mayMatch(r.domain) {
		return false
	}
	stricter := other.isStricterThan(r)
	own, others := strings.ToLower(r.path), strings.ToLower(other.path)
	takesPrecedence := r.proxy == other.proxy && r.priority > other.priority
	if strings.HasPrefix(own, others) && !takesPrecedence { // the other proxy uses the other route
		return stricter || !r.hasGuardsOf(&other.proxyOptions)
	}
	if r.complete && other.domain == "" && r.shadows(other) {
		return false
	}
	// Translate writes a restricted path with a final *, unless the original matches whole segments.
	protectsItself := other.complete && other.obstacle == "" && other.domain == r.domain && (other.endsInSlash || own != others)
	return stricter && strings.HasPrefix(others, own) && !protectsItself
}

// isStricterThan reports whether r may refuse a request that the other route admits.
func (r *proxyRoute) isStricterThan(other *proxyRoute) bool {
	unknown := r.obstacle != "" && (!r.conditional || !r.hasTargetOf(other))
	fewerClients := r.allow != nil && (other.allow == nil || len(prefixesInside(other.allow, r.allow)) < len(other.allow))
	return unknown || fewerClients || r.loginText != "" && r.loginText != other.loginText || r.redirectTo != "" && r.redirectTo != other.redirectTo
}

// mayMatch reports whether the route can receive requests for a domain, which may be a wildcard.
func (r *proxyRoute) mayMatch(domain string) bool {
	matches := func(pattern, domain string) bool {
		return pattern == domain || strings.HasPrefix(pattern, "*.") && strings.HasSuffix(domain, pattern[1:])
	}
	if r.domain != "" {
		return matches(r.domain, domain) || matches(domain, r.domain)
	}
	return r.hostPattern == nil || strings.HasPrefix(domain, "*") || r.hostPattern.MatchString(domain)
}

// address returns the domain and path for a message.
func (r *proxyRoute) address() string { return cmp.Or(r.domain, "*") + r.path }

// yaml returns the route as an entry of `routes` in jaco.yaml.
func (r *proxyRoute) yaml() string {
	text := "{domain: " + yamlhint.Word(r.domain)
	if r.path != "" {
		text += ", path: " + yamlhint.Word(r.path)
		if r.strip {
			text += ", strip_path: true"
		}
	}
	if r.tls != "" {
		text += ", tls: " + r.tls
	}
	text += fmt.Sprintf(", service: %s, port: %s", yamlhint.Word(r.service), r.port)
	if r.https {
		text += ", scheme: https"
	}
	if r.allow != nil {
		words := make([]string, len(r.allow))
		for i, prefix := range r.allow {
			words[i] = yamlhint.Word(prefix.String())
		}
		text += ", allow: [" + strings.Join(words, ", ") + "]"
	}
	return text + r.fields() + "}"
}

// proxyRoutes returns the routes that the deployment's services configure in other proxies.
func proxyRoutes(d *Deployment, rules *Rules) []proxyRoute {
	routes := slices.Concat(traefikRoutes(d, rules), caddyRoutes(d.Services, rules), nginxProxyRoutes(d.Services, rules))
	obstacles := map[string]string{}
	for _, proxy := range []string{proxyTraefik, proxyCaddy, proxyNginx} {
		obstacles[proxy] = listenerObstacle(d.Services, proxy)
	}
	// In Swarm mode these two proxies also read deploy.labels.
	if d.HasDeployLabels {
		obstacles[proxyTraefik], obstacles[proxyCaddy] = "deploy.labels", "deploy.labels"
	}
	for i := range routes {
		r := &routes[i]
		written := strings.ToLower(r.domain)
		r.domain = rules.Domain(r.domain)
		r.port = cmp.Or(r.port, d.service(r.stack, r.service).LikelyPort, "80")
		r.block(cmp.Or(obstacles[r.proxy], d.Obstacle, d.DomainObstacles[r.domain]))
		if d.wholeHost {
			r.keepInvalidDomain(written)
			r.resolveTarget(d)
		}
		r.checkForwardAuth(d)
		r.loginText = r.login()
		r.checkSyntax()
	}
	return routes
}

// service returns the service with the given name, or the zero value.
func (d *Deployment) service(stack, name string) Service {
	if i := slices.IndexFunc(d.Services, func(s Service) bool { return s.Stack == stack && s.Name == name }); i >= 0 {
		return d.Services[i]
	}
	return Service{}
}

// The supported proxies. Each value is a substring of the proxy's image name.
const (
	proxyTraefik = "traefik"
	proxyCaddy   = "caddy-docker-proxy"
	proxyNginx   = "nginx-proxy"
)

// listenerObstacle checks whether the deployment runs the given proxy and publishes its HTTP ports
// on only one host address. That restricts access, so no route can be suggested. It returns a
// description of the setting, or "".
func listenerObstacle(services []Service, proxy string) string {
	for _, s := range services {
		if strings.Contains(s.Image, proxy) && s.HTTPOnOneAddress {
			return "the host address in ports of service " + s.Name
		}
	}
	return ""
}

func suggestion(routes ...string) string {
	return "ignored: these configure another proxy; unless that proxy's own configuration restricts access, use in jaco.yaml: routes: [" +
		strings.Join(routes, ", ") + "]"
}

// Suggest returns a note for each route that is configured for another proxy, such as Traefik.
// The note gives either the equivalent route for jaco.yaml, or the reason why none can be
// suggested. Domains that already have a route in jaco.yaml are skipped.
func Suggest(d *Deployment, rules *Rules) (notes []Note) {
	routes := proxyRoutes(d, rules)
	if len(routes) > rules.MaxRoutes {
		message := fmt.Sprintf("no route is suggested: the services configure more than %d in other proxies", rules.MaxRoutes)
		return []Note{{[]string{"services"}, message}}
	}
	chosen, refusals := chooseRoutes(routes, d.RoutedDomains)
	for r, cause := range refusals {
		if chosen[r.address()] == nil {
			notes = append(notes, r.notef("ignored, and no route is suggested for %s: %s; keep the other proxy in front of the service",
				r.address(), r.refusal(cause)))
		}
	}
	for _, r := range foldRedirects(chosen) {
		notes = append(notes, r.notef("ignored, and no route is suggested for %s, which redirects to %s: add it to redirect_from of that domain's route",
			r.domain, r.redirectTo))
	}
	return append(notes, suggestionNotes(chosen, rules.MaxNoteBytes)...)
}

// notef returns a note about the field that configures the route.
func (r *proxyRoute) notef(format string, args ...any) Note {
	return Note{[]string{"services", r.service, r.field}, fmt.Sprintf(format, args...)}
}

// refusal returns why r is not translated. The cause is r itself, or a route that r would expose.
func (r *proxyRoute) refusal(cause *proxyRoute) string {
	if cause != r {
		return "cannot translate the protection of " + cause.address() + ", which this route would bypass"
	}
	return cmp.Or(r.reason, "cannot translate "+r.obstacle+", which may restrict access")
}

// chooseRoutes returns one route for each address that can be translated. It maps each route that cannot be
// translated to the cause; see refusal.
func chooseRoutes(routes []proxyRoute, routedDomains []string) (chosen map[string]*proxyRoute, refusals map[*proxyRoute]*proxyRoute) {
	chosen, refusals = map[string]*proxyRoute{}, map[*proxyRoute]*proxyRoute{}
	for i := range routes {
		r := &routes[i]
		exposed := slices.IndexFunc(routes, func(other proxyRoute) bool { return r.exposes(&other) })
		switch rival := chosen[r.address()]; {
		case r.service == "" || r.domain != "" && slices.Contains(routedDomains, r.domain):
		case r.obstacle != "":
			refusals[r] = r
		case r.domain == "":
		case exposed >= 0:
			refusals[r] = &routes[exposed]
		case rival == nil || cmp.Or(cmp.Compare(r.priority, rival.priority), cmp.Compare(len(r.yaml()), len(rival.yaml()))) > 0:
			chosen[r.address()] = r
		}
	}
	return chosen, refusals
}

// foldRedirects removes the redirects from chosen, and adds each to redirect_from of its target. It
// returns the redirects for which that is not possible.
func foldRedirects(chosen map[string]*proxyRoute) (left []*proxyRoute) {
	addresses := slices.Sorted(maps.Keys(chosen))
	for _, address := range addresses {
		r := chosen[address]
		if r.redirectTo == "" {
			continue
		}
		delete(chosen, address)
		// The routes of a domain must agree on its certificate, which a redirect takes from its target.
		hasPaths := slices.ContainsFunc(addresses, func(other string) bool { return strings.HasPrefix(other, address+"/") })
		if target := chosen[r.redirectTo]; target != nil && target.redirectTo == "" && !hasPaths {
			extended := *target
			extended.redirectFrom = append(slices.Clone(target.redirectFrom), r.domain)
			if extended.checkSyntax(); extended.obstacle == "" && extended.tls == target.tls {
				*target = extended
				continue
			}
		}
		left = append(left, r)
	}
	return left
}

// suggestionNotes returns the notes that list the routes, and the secrets that they need.
func suggestionNotes(routes map[string]*proxyRoute, maxBytes int) (notes []Note) {
	type place struct{ service, field string }
	suggested, secrets := map[place][]string{}, map[string]bool{}
	for _, address := range slices.Sorted(maps.Keys(routes)) {
		r := routes[address]
		at := place{r.service, r.field}
		suggested[at] = append(suggested[at], r.yaml())
		if r.passwords != "" && !secrets[r.passwords] {
			secrets[r.passwords] = true
			notes = append(notes, r.notef("the suggested login for %s needs the secret %s: an encrypted htpasswd file with the same users, "+
				"as htpasswd -nB prints them", address, r.passwords))
		}
	}
	for at, lines := range suggested {
		for len(lines) > 0 {
			n := 1
			for n < len(lines) && len(suggestion(lines[:n+1]...)) <= maxBytes {
				n++
			}
			notes = append(notes, Note{[]string{"services", at.service, at.field}, suggestion(lines[:n]...)})
			lines = lines[n:]
		}
	}
	return notes
}

// number returns text if it is a port number, and "" otherwise.
func number(text string) string {
	if n, err := strconv.ParseUint(text, 10, 16); err != nil || n == 0 {
		return ""
	}
	return text
}

// commaList splits a comma-separated list and drops spaces and empty entries.
func commaList(text string) []string {
	return strings.Fields(strings.ReplaceAll(text, ",", " "))
}
