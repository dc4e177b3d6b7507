package desired

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/desired/proxyimport"
)

// maxProxyRoutes is the limit for the routes of other proxies in one deployment.
const maxProxyRoutes = 200

// maxProxySettings limits the bytes from which routes are suggested, because variables can expand to many megabytes.
const maxProxySettings = 1 << 20

// ProxyRules returns the rules under which the routes of other proxies are translated.
func ProxyRules() *proxyimport.Rules {
	return &proxyimport.Rules{
		Domain: func(text string) string {
			domain, _ := parseDomain(text)
			return domain
		},
		IsPath: func(text string) bool {
			return len(text) <= maxRoutePath && strings.Trim(text, routePathCharacters) == ""
		},
		RefusedField: refusedRouteField, Quote: quoted,
		MaxRoutes: maxProxyRoutes, MaxNoteBytes: maxMessage, MaxHeaderEdits: maxHeaderEdits, MaxRateLimit: maxRateLimit,
	}
}

// replaceOtherProxies handles the routes that are configured for another proxy, such as Traefik. It suggests
// a route for each. If jaco.yaml has routes for all domains of a service, it removes the service's proxy
// labels, so that a proxy that still runs does not send requests to the container.
func (b *builder) replaceOtherProxies(d *Deployment) {
	in := &proxyimport.Deployment{
		HasDeployLabels: slices.ContainsFunc(*b.rep.notes, func(n Note) bool { return strings.HasSuffix(n.Field, ".deploy.labels") }),
	}
	runsProxy := false
	for i := range d.Services {
		in.Services = append(in.Services, b.proxiedService(d, &d.Services[i]))
		_, isProxy := proxyimport.IsProxy(d.Services[i].Container.Image)
		runsProxy = runsProxy || isProxy
	}
	for i := range d.Routes {
		in.RoutedDomains = append(in.RoutedDomains, d.Routes[i].Domain)
	}
	if len(d.Routes) > 0 {
		riskFinder{b, d}.findProxyRisks(proxyimport.Promises(in, ProxyRules()))
	}
	uncovered, proxied := proxyimport.StillProxied(in, ProxyRules())
	switch {
	case len(proxied) == 0:
	case settingsSize(in.Services) > maxProxySettings:
		b.notef([]string{"services"}, "no route is suggested: the labels, variables and commands have more than %d bytes", maxProxySettings)
	default:
		for _, note := range proxyimport.Suggest(in, ProxyRules()) {
			b.notef(note.Field, "%s", note.Message)
		}
	}
	for i := range d.Services {
		s := &d.Services[i]
		joinsOthers := slices.ContainsFunc(d.Networks, func(n Network) bool {
			return n.Engine != "" && slices.ContainsFunc(s.Container.Networks, func(a Attachment) bool { return a.Network == n.Name })
		})
		switch {
		case b.legacy, b.keepProxyLabels:
		case uncovered[s.Name] && !runsProxy && !joinsOthers:
			b.warnf([]string{"services", s.Name}, "the container keeps its settings for another proxy; if that proxy runs on the node, "+
				"it may send requests to the container and fail; add routes for all of the service's domains, or remove those settings")
		case !uncovered[s.Name]:
			removeProxyLabels(s.Container.Labels, proxied[s.Name])
		}
	}
}

// settingsSize returns the size of the values that another proxy may read.
func settingsSize(services []proxyimport.Service) (size int) {
	for i := range services {
		s := &services[i]
		for _, value := range slices.Concat(s.Arguments, slices.Collect(maps.Values(s.Labels)), slices.Collect(maps.Values(s.Environment))) {
			size += len(value)
		}
	}
	return size
}

// removeProxyLabels removes the labels of other proxies. If all is false, no proxy has a route to the container,
// so only labels with encrypted variables are removed, and only if Traefik ignores the container.
func removeProxyLabels(labels map[string]string, all bool) {
	disabled := labels[proxyimport.TraefikEnable] == "false"
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		if !proxyimport.IsLabel(key) || !all && (!disabled || !hasPlaceholder(labels[key])) {
			continue
		}
		if delete(labels, key); !strings.HasPrefix(key, "caddy") {
			labels[proxyimport.TraefikEnable] = "false"
		}
	}
}

// proxiedService returns the part of a service that another proxy reads.
func (b *builder) proxiedService(d *Deployment, s *Service) proxyimport.Service {
	c, reach := &s.Container, newReport(OverlayFile)
	checkReachable(d, s.Name, place{}, reach)
	out := proxyimport.Service{
		Name: s.Name, Image: c.Image, Arguments: slices.Concat(c.Entrypoint, c.Command), Labels: c.Labels, Environment: c.Environment,
		Reachable: !reach.failed(),
		HTTPOnOneAddress: slices.ContainsFunc(c.Ports, func(p Port) bool {
			return (p.Container == 80 || p.Container == 443) && p.HostIP != "" && p.HostIP != "0.0.0.0" && p.HostIP != "::"
		}),
	}
	if ports := b.project.Services[s.Name].Ports; len(ports) > 0 {
		out.LikelyPort = strconv.Itoa(int(ports[0].Target))
	}
	for _, file := range c.SecretEnvironment {
		out.EncryptedVariables = append(out.EncryptedVariables, file.Names...)
	}
	out.EncryptedVariables = slices.AppendSeq(out.EncryptedVariables, maps.Keys(c.SecretValues))
	slices.Sort(out.EncryptedVariables)
	for _, m := range c.Mounts {
		out.MountTargets = append(out.MountTargets, m.Target)
	}
	for _, secret := range c.Secrets {
		out.MountTargets = append(out.MountTargets, secret.Target)
	}
	return out
}

// refusedRouteField returns the first field of a route that jaco.yaml refuses, or "".
func refusedRouteField(route string) string {
	rep := newReport(OverlayFile)
	if tree := parseDocument([]byte("routes: ["+route+"]"), rep); tree != nil {
		new(overlay).read(tree, "", rep)
	}
	if !rep.failed() {
		return ""
	}
	_, field, _ := strings.Cut((*rep.problems)[0].Field, ".")
	return cmp.Or(field, "routes")
}
