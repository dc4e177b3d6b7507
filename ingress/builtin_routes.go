package ingress

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

// dashboardAddress stands for Options.Dashboard, which has no address. Nothing can have this one.
var dashboardAddress = netip.MustParseAddrPort("255.255.255.255:65535")

// addOwn adds the routes that lead to jacod on this node, and takes those of deployments out
// that have their domains. The error says which.
func (s *Server) addOwn(config *Config) error {
	in := desired.Ingress{WebhookDomain: config.WebhookDomain, Dashboard: config.Dashboard}
	var taken error
	domains := in.ClusterDomains()
	for _, domain := range slices.Sorted(maps.Keys(domains)) {
		var err error
		config.Routes, err = withoutDomain(config.Routes, domain, domains[domain])
		taken = errors.Join(taken, err)
	}
	if config.WebhookDomain != "" {
		config.Routes = append(config.Routes, s.webhook(config.WebhookDomain))
	}
	if d := config.Dashboard; d != nil {
		config.Routes = append(config.Routes, Route{
			Target: Target{Service: "dashboard", Allow: d.Allow, Backends: []Backend{{Replica: "jacod", Address: dashboardAddress, Local: true, Ready: true}}},
			Domain: d.Domain, Path: "/", TLS: d.TLS,
		})
	}
	return taken
}

// withoutDomain are the routes but those of a domain that is the cluster's, and why these
// are left out.
func withoutDomain(routes []Route, domain, field string) (others []Route, err error) {
	var errs []error
	others = make([]Route, 0, len(routes)+2)
	for i := range routes {
		if r := &routes[i]; r.Domain == domain {
			errs = append(errs, fmt.Errorf("the route %s%s of deployment %s is not served: cluster.yaml has that name as %s; give one of the two another name",
				r.Domain, r.Path, r.Deployment, field))
			continue
		}
		others = append(others, routes[i])
	}
	return others, errors.Join(errs...)
}

// webhook is the route by which the git host reaches jacod on this node.
func (s *Server) webhook(domain string) Route {
	return Route{
		Target: Target{Service: "webhook", Backends: []Backend{{Replica: "jacod", Address: s.options.Webhook, Local: true, Ready: true}}},
		Domain: domain, Path: webhookPath, TLS: desired.TLSAuto,
	}
}
