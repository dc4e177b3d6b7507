package stackimport

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired/proxyimport"
)

// routeLosses returns the addresses and middlewares that the routes lose.
func routeLosses(routes []proxyimport.Route) []Loss {
	losses := blockingMiddlewares(routes) // first, because the summary shows only a few losses
	reported, dropped := map[string]bool{}, map[string][]string{}
	for _, r := range routes {
		for _, name := range r.Dropped {
			dropped[name] = append(dropped[name], r.Address)
		}
		if r.Widened {
			losses = append(losses, Loss{Deployment: r.Stack, Text: "the protection of " + r.Address + " also covers the paths below it; add a route for each path that must stay open"})
		}
		if reported[r.Address] || r.Outcome != proxyimport.Unreachable && r.Outcome != proxyimport.Merged {
			continue
		}
		reported[r.Address] = true
		loss := Loss{Deployment: r.Stack, Domain: r.Address}
		switch {
		case r.Outcome == proxyimport.Merged:
			loss.Domain, loss.Text = "", fmt.Sprintf("a router for %s is lost, and its requests go to the domain's route: %s", r.Address, r.Obstacle)
		case len(r.Blockers) > 0:
			loss.Text = r.Address + " will be unreachable: it uses a middleware that cannot be translated"
		default:
			loss.Text = fmt.Sprintf("%s will be unreachable: %s; to keep it, import with --keep-proxy", r.Address, r.Obstacle)
		}
		losses = append(losses, loss)
	}
	for _, name := range slices.Sorted(maps.Keys(dropped)) {
		losses = append(losses, Loss{Text: fmt.Sprintf("middleware %s is dropped from %s", name, countRoutes(dropped[name]))})
	}
	return losses
}

// blockingMiddlewares returns one loss for each middleware that prevents a translation. Its Domain is the first blocked address.
func blockingMiddlewares(routes []proxyimport.Route) (losses []Loss) {
	addresses, obstacles := map[string][]string{}, map[string]string{}
	for _, r := range routes {
		for _, m := range r.Blockers {
			if r.Outcome == proxyimport.Unreachable {
				addresses[m.Name], obstacles[m.Name] = append(addresses[m.Name], r.Address), m.Obstacle
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(addresses)) {
		text := fmt.Sprintf("middleware %s blocks %s: cannot translate %s; to serve without its protection, import with --drop-middleware %s",
			name, countRoutes(addresses[name]), obstacles[name], status.ShellQuote(name))
		losses = append(losses, Loss{Domain: addresses[name][0], Text: text})
	}
	return losses
}

func countRoutes(addresses []string) string {
	n := len(slices.Compact(slices.Sorted(slices.Values(addresses))))
	return fmt.Sprint(n, " ", cluster.OneOrMany(n, "route", "routes"))
}

// unusedDrops returns a note for each name of --drop-middleware that had no effect.
func unusedDrops(names []string, routes []proxyimport.Route) (notes []string) {
	for _, name := range names {
		if !slices.ContainsFunc(routes, func(r proxyimport.Route) bool { return slices.Contains(r.Dropped, proxyimport.TraefikName(name)) }) {
			notes = append(notes, "--drop-middleware "+status.ShellQuote(name)+" has no effect: none of the written routes has that middleware")
		}
	}
	return notes
}

// withoutDashboard removes the addresses at which only the replaced proxy itself responds.
func withoutDashboard(addresses []string, routes []proxyimport.Route) []string {
	isDashboard := map[string]bool{}
	for _, r := range routes {
		only, known := isDashboard[r.Address]
		isDashboard[r.Address] = r.Outcome == proxyimport.Dashboard && (only || !known)
	}
	return slices.DeleteFunc(addresses, func(address string) bool { return isDashboard[strings.TrimSuffix(address, "/")] })
}

// losses returns the proxy's own functions that no route replaces. The parameter traefik is nil for another proxy.
func (p hostProxy) losses(traefik *proxyimport.Traefik, routes []proxyimport.Route) (losses []Loss) {
	add := func(format string, items []string) {
		if items = slices.Compact(slices.Sorted(slices.Values(items))); len(items) > 0 {
			losses = append(losses, Loss{Deployment: p.owner.name, Text: fmt.Sprintf(format, strings.Join(items, ", "))})
		}
	}
	var dashboards, ports, streams []string
	for _, r := range routes {
		if r.Outcome == proxyimport.Dashboard {
			dashboards = append(dashboards, r.Address)
		}
	}
	for _, port := range p.service.Ports {
		if port.Published != "" && port.Published != "80" && port.Published != "443" {
			ports = append(ports, port.Published)
		}
	}
	if traefik != nil {
		if traefik.Static["api.insecure"] == "true" {
			dashboards = append(dashboards, "container port 8080")
		}
		for key := range traefik.Dynamic {
			if steps := strings.Split(key, "."); len(steps) > 2 && steps[0] != "http" && steps[1] == "routers" {
				streams = append(streams, steps[2]+"@file")
			}
		}
	}
	if s := proxied(p.owner.stack, p.service); s.HasTraefikStreams() {
		streams = append(streams, "labels of service "+s.Name)
	}
	add("the proxy's dashboard is removed (%s); use jaco status routes instead", dashboards)
	add("the proxy's other published ports are closed: %s", ports)
	add("the proxy's TCP or UDP routers are removed (%s); publish the ports, or write TCP routes (docs/network/ingress.md)", streams)
	return losses
}

// traefikTodo returns the settings of a replaced Traefik that the user may have to repeat. Traefik may be nil.
func traefikTodo(t *proxyimport.Traefik) (todo []string) {
	if t == nil {
		return nil
	}
	hasSetting := func(part string) bool {
		return slices.ContainsFunc(slices.Collect(maps.Keys(t.Static)), func(key string) bool { return strings.Contains(key, part) })
	}
	if t.HasCertificateFiles() {
		todo = append(todo, "Traefik serves certificates from files, but the routes order their own; to keep a certificate, name it in `tls` (docs/network/certificates.md)")
	}
	if hasSetting(".dnschallenge") {
		todo = append(todo, "Traefik gets certificates with the DNS challenge; if the domains are not public, configure it in cluster.yaml (docs/network/certificates.md)")
	}
	if hasSetting(".forwardedheaders.") || hasSetting(".proxyprotocol.") {
		todo = append(todo, "Traefik trusts a proxy in front of it; list that proxy in ingress.trusted_proxies or ingress.proxy_protocol_from of cluster.yaml (docs/network/ingress.md)")
	}
	return todo
}
