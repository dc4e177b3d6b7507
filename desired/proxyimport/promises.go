package proxyimport

import (
	"net/netip"
	"regexp"
	"strings"
)

// These patterns decide which revisions are refused, so they change only with a new version of signing.Rules.
var (
	// restrictingOption matches the options of Traefik's middlewares that may refuse a client.
	restrictingOption = regexp.MustCompile(`^((basic|digest|forward)auth|ip(allow|white)list|plugin)\.`)
	// harmlessName matches the usual names of middlewares that refuse no client.
	harmlessName = regexp.MustCompile(`redirect|https|compress|gzip|header|hsts|cors|strip|limit|retry`)
	// restrictingName overrules harmlessName, as in https-auth.
	restrictingName = regexp.MustCompile(`auth|login|sso|allow|white|local|private|internal|vpn`)
	// restrictingDirective matches the directives of Caddy that may refuse a client.
	restrictingDirective = regexp.MustCompile(`basic_?auth|forward_auth|authorize|client_auth|import|abort|` +
		`(respond|error) .*\b40[13]\b`)
	// restrictingLabel matches the restrictions of Traefik 1, and the client certificates of nginx-proxy.
	restrictingLabel = regexp.MustCompile(`(?i)^traefik\.(.+\.)?frontend\.(auth|whitelist)|\.ssl_verify_client$`)
)

// Promise is a route of another proxy, with the restrictions that it would have there.
type Promise struct {
	Proxy   string
	Service string // "" if the restriction applies to all services of the domain
	Domain  string // "" if it is unknown
	Path    string // "" for all paths
	Login   bool
	Allow   []netip.Prefix
	// MayRestrict is set if a setting that cannot be translated seems to restrict access.
	MayRestrict bool
}

// Promises returns the routes that the services configure in other proxies, including the open routes.
func Promises(d *Deployment, rules *Rules) (promises []Promise) {
	routes := proxyRoutes(d, rules)
	for i := range routes[:min(len(routes), rules.MaxRoutes)] {
		r := &routes[i]
		promises = append(promises, Promise{
			Proxy: r.proxy, Service: r.service, Domain: r.domain, Path: r.path,
			Login: r.passwords != "" || r.forward != nil, Allow: r.allow, MayRestrict: r.mayRestrict,
		})
	}
	for i := range d.Services {
		if s := &d.Services[i]; s.hasRestrictingLabel() {
			promises = append(promises, Promise{Proxy: "another proxy", Service: s.Name, MayRestrict: true})
		}
	}
	return promises
}

func (s *Service) hasRestrictingLabel() bool {
	for key := range s.Labels {
		if len(key) <= maxHostLength && restrictingLabel.MatchString(key) {
			return !strings.EqualFold(s.Labels[TraefikEnable], "false")
		}
	}
	return false
}

// mayRestrictByName guesses whether a middleware that is defined elsewhere restricts access.
func mayRestrictByName(name string) bool {
	return len(name) > maxHostLength || restrictingName.MatchString(name) || !harmlessName.MatchString(name)
}
