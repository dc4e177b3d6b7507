package ingress

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

// Placeholders for the Unix sockets Options.Dashboard and Options.TrustedDashboard. No replica can
// have these addresses.
var (
	dashboardAddress        = netip.MustParseAddrPort("255.255.255.255:65535")
	trustedDashboardAddress = netip.MustParseAddrPort("255.255.255.255:65534")
)

// readAPIPath is the path prefix of the gRPC calls that jacod serves on the dashboard's domain.
const readAPIPath = "/jaco.v1.Control"

// addBuiltinRoutes adds the webhook and dashboard routes, which lead to the local jacod. If a
// deployment has routes for the same domains, those routes are removed and listed in the returned
// error.
func (s *Server) addBuiltinRoutes(config *Config) error {
	in := desired.Ingress{WebhookDomain: config.WebhookDomain, Dashboard: config.Dashboard}
	var conflicts error
	domains := in.ClusterDomains()
	for _, domain := range slices.Sorted(maps.Keys(domains)) {
		var err error
		config.Routes, err = withoutDomain(config.Routes, domain, domains[domain])
		conflicts = errors.Join(conflicts, err)
	}
	if config.WebhookDomain != "" {
		config.Routes = append(config.Routes, s.webhook(config.WebhookDomain))
	}
	if d := config.Dashboard; d != nil {
		config.Routes = append(config.Routes, dashboardRoutes(d)...)
	}
	return conflicts
}

// dashboardRoutes returns the routes of the dashboard's domain. With an OIDC login, the pages come from
// a second socket. Unlike a header, the socket proves the login to jacod, because a client cannot
// choose it. The read API stays on the first socket, where jacod checks a token.
func dashboardRoutes(d *desired.Dashboard) []Route {
	to := func(path string, address netip.AddrPort, auth *desired.RouteAuth) Route {
		return Route{
			Target: Target{Service: "dashboard", Allow: d.Allow, Backends: []Backend{{Replica: "jacod", Address: address, Local: true, Ready: true}}},
			Domain: d.Domain, Path: path, TLS: d.TLS, Auth: auth,
		}
	}
	if d.Login != desired.LoginOIDC {
		return []Route{to("/", dashboardAddress, nil)}
	}
	return []Route{to("/", trustedDashboardAddress, &desired.RouteAuth{OIDC: &d.Users}), to(readAPIPath, dashboardAddress, nil)}
}

// withoutDomain filters out the routes for a reserved domain, and returns an error that names each
// removed route. The parameter field names the cluster.yaml field that reserves the domain.
func withoutDomain(routes []Route, domain, field string) (others []Route, err error) {
	var errs []error
	others = make([]Route, 0, len(routes)+2)
	for i := range routes {
		if r := &routes[i]; r.Domain == domain {
			errs = append(errs, fmt.Errorf("the route %s%s of deployment %s is not served: cluster.yaml reserves that domain as %s; change one of the two domains",
				r.Domain, r.Path, r.Deployment, field))
			continue
		}
		others = append(others, routes[i])
	}
	return others, errors.Join(errs...)
}

// webhook returns the route through which the git host reaches the local jacod.
func (s *Server) webhook(domain string) Route {
	return Route{
		Target: Target{Service: "webhook", Backends: []Backend{{Replica: "jacod", Address: s.options.Webhook, Local: true, Ready: true}}},
		Domain: domain, Path: webhookPath, TLS: desired.TLSAuto,
	}
}
