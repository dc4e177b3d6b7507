package stackimport

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/proxyimport"
)

// oldProxyProfile is the inactive profile that keeps a replaced proxy from running.
const oldProxyProfile = "old-proxy"

// maxRoutes limits the routes of all stacks together.
const maxRoutes = 2000

// proxyOverride holds the settings that turn the old proxy off, or hide a service from it.
type proxyOverride struct {
	Profiles *replace[[]string] `yaml:"profiles,omitempty"`
	Labels   map[string]string  `yaml:"labels,omitempty"`
}

// proxyRules returns the rules of the translation, with limits for a whole host.
func proxyRules() *proxyimport.Rules {
	rules := desired.ProxyRules()
	rules.MaxRoutes, rules.MaxNoteBytes = maxRoutes, desired.MaxFileBytes
	return rules
}

// hostProxy is a proxy among the imported services.
type hostProxy struct {
	owner   *deployment
	service *types.ServiceConfig
}

// translateRoutes replaces the host's proxy by routes. Only one program can listen on ports 80 and 443, so the
// proxy is either replaced for all stacks, or kept for all.
func (f *importedFleet) translateRoutes() {
	in := &proxyimport.Deployment{DropMiddlewares: f.DropMiddlewares}
	var proxies []hostProxy
	for _, d := range f.deployments {
		for _, service := range d.services() {
			if _, isProxy := proxyimport.IsProxy(service.Image); isProxy {
				proxies = append(proxies, hostProxy{d, &service})
			}
		}
	}
	reader := &proxyReader{}
	if len(proxies) == 1 {
		reader = proxies[0].read(in)
	}
	for _, d := range f.deployments {
		in.Services = append(in.Services, reader.services(d.stack)...)
	}
	rules := proxyRules()
	routes, err := proxyimport.Translate(in, rules)

	staying, user := f.stayingProxied(reader, proxies)
	everything := *in
	everything.Services = slices.Concat(in.Services, staying)
	f.addresses = proxyimport.Addresses(&everything, rules)

	why := f.reasonToKeepProxy(proxies, user, err)
	if why == "" && !slices.ContainsFunc(routes, func(r proxyimport.Route) bool { return r.YAML != "" }) {
		why = withoutTranslation(routes)
		for _, blocked := range blockingMiddlewares(routes) {
			f.todo = append(f.todo, blocked.Text)
		}
	}
	if why != "" {
		if len(proxies) > 0 || len(routes) > 0 || err != nil {
			f.todo = append(f.todo, "the proxy is kept, because "+why,
				"the kept proxy obeys any container's labels, so trust.yaml cannot protect its domains and logins from the signers of other deployments")
		}
		for _, d := range f.deployments {
			reader.fixDefaultRules(d)
			d.reportSwarmRoutes(in, rules)
		}
		if in.Traefik != nil && strings.Contains(in.Traefik.Static["providers.docker.constraints"], labelProject) {
			f.losses = append(f.losses, Loss{Domain: "*", Text: "Traefik's constraints read the label " + labelProject + ", which changes; use another label"})
		}
		return
	}
	proxies[0].owner.replaceProxy(proxies[0].service.Name)
	for _, d := range f.deployments {
		d.addRoutes(routes)
	}
	f.addresses = withoutDashboard(f.addresses, routes)
	f.losses = slices.Concat(f.losses, routeLosses(routes), proxies[0].losses(in.Traefik, routes))
	f.todo = slices.Concat(f.todo, traefikTodo(in.Traefik), unusedDrops(f.DropMiddlewares, routes))
	f.acme = proxies[0].acmeAccount(in)
}

// reportSwarmRoutes records the domains that a kept proxy finds only through Swarm services, which the cutover removes.
func (d *deployment) reportSwarmRoutes(host *proxyimport.Deployment, rules *proxyimport.Rules) {
	addressesOf := func(service types.ServiceConfig) []string {
		only := *host
		only.Services = []proxyimport.Service{proxied(d.stack, &service)}
		return proxyimport.Addresses(&only, rules)
	}
	for _, service := range d.services() {
		lost := addressesOf(service)
		if readsContainers(host.Traefik) {
			service.Deploy = nil
			kept := addressesOf(service)
			lost = slices.DeleteFunc(lost, func(address string) bool { return slices.Contains(kept, address) })
		}
		for _, address := range lost {
			d.losses = append(d.losses, Loss{Deployment: d.name, Domain: address, Text: fmt.Sprintf(
				"the kept proxy finds service %s only in Swarm; move its deploy.labels to labels and let the proxy read Docker's containers, "+
					"or import all stacks without --keep-proxy", service.Name)})
		}
	}
}

// readsContainers reports whether a proxy reads container labels, instead of only Swarm service labels. The proxy may be nil.
func readsContainers(proxy *proxyimport.Traefik) bool {
	if proxy == nil {
		return true
	}
	uses := func(provider string) bool {
		return slices.ContainsFunc(slices.Collect(maps.Keys(proxy.Static)), func(key string) bool { return strings.HasPrefix(key, "providers."+provider) })
	}
	return proxy.Static["providers.docker.swarmmode"] != "true" && (uses("docker") || !uses("swarm"))
}

// reasonToKeepProxy returns why routes must not replace the proxy, or "". The parameter user names a container
// or stack that is not imported and needs the proxy, or is "".
func (f *importedFleet) reasonToKeepProxy(proxies []hostProxy, user string, failed error) string {
	switch {
	case f.KeepProxy:
		return "of --keep-proxy"
	case len(proxies) == 0:
		return "it is not among the imported stacks, so its own access rules are unknown"
	case len(proxies) > 1:
		return "the stacks have several proxies"
	case user != "":
		return user + " is not part of this import, and still needs the proxy"
	case failed != nil:
		return failed.Error()
	}
	return ""
}

// withoutTranslation explains why none of the routes is translated.
func withoutTranslation(routes []proxyimport.Route) string {
	for _, r := range routes {
		if r.Outcome == proxyimport.Unreachable {
			return "no route can be translated; for " + r.Address + ": " + r.Obstacle
		}
	}
	return "no service has a route"
}

// proxySetting matches a label or variable of a proxy in the text of a compose file.
var proxySetting = regexp.MustCompile(`(?im)^[^#\n]*(traefik\.(enable|http|tcp|udp)|\bcaddy(_\d+)?(\.reverse_proxy|=)|VIRTUAL_HOST)`)

// stayingProxied returns the containers and services that are not imported, but have settings for a proxy. It also
// names the first of them. If the proxy does not run on this machine, the files of the left-out stacks show what runs.
func (f *importedFleet) stayingProxied(reader *proxyReader, proxies []hostProxy) (services []proxyimport.Service, first string) {
	add := func(s proxyimport.Service, name string) {
		hasLabels := s.Labels[proxyimport.TraefikEnable] != "false" && slices.ContainsFunc(slices.Collect(maps.Keys(s.Labels)), proxyimport.IsLabel)
		if hasLabels || s.Environment["VIRTUAL_HOST"] != "" || s.DefaultRule != "" {
			services, first = append(services, s), cmp.Or(first, name)
		}
	}
	for _, c := range f.staying() {
		add(reader.container(&c), "container "+c.Name)
	}
	if len(proxies) > 0 {
		for _, s := range deployedServices(f.Fleet) {
			add(s, "deployment "+s.Stack)
		}
	}
	if slices.ContainsFunc(proxies, func(p hostProxy) bool { return p.owner.containerOf(p.service.Name).Running }) {
		return services, first
	}
	for _, s := range f.leftOut {
		if s.model != nil {
			for _, service := range reader.services(s) {
				add(service, "stack "+s.name)
			}
		} else if s.sources != nil && slices.ContainsFunc(slices.Collect(maps.Values(s.sources.compose)), proxySetting.Match) {
			first = cmp.Or(first, "stack "+s.name)
		}
	}
	return services, first
}

// deployedServices returns the services of the fleet's existing deployments that have no route. An earlier
// import may have left them behind the proxy.
func deployedServices(files fs.FS) (services []proxyimport.Service) {
	entries, _ := fs.ReadDir(files, "deployments") // a new fleet has no such folder
	for _, entry := range entries {
		dir := path.Join("deployments", entry.Name())
		folder, err := fs.Sub(files, dir)
		if err != nil {
			continue
		}
		compiled, err := fleet.NewDraft(folder, entry.Name(), entry.Name(), "").Compile()
		if err != nil { // the plan reports it
			continue
		}
		for _, s := range compiled.Services {
			if !slices.ContainsFunc(compiled.Routes, func(r desired.Route) bool { return r.Service == s.Name }) {
				services = append(services, proxyimport.Service{Stack: entry.Name(), Name: s.Name, Labels: s.Container.Labels, Environment: s.Container.Environment})
			}
		}
	}
	return services
}

// replaceProxy leaves out the proxy, and the helper that gets certificates for nginx-proxy.
func (d *deployment) replaceProxy(proxy string) {
	for _, service := range d.services() {
		if service.Name == proxy || isACMECompanion(service.Image) {
			d.replaced = append(d.replaced, service.Name)
			d.override.service(service.Name).Profiles = &replace[[]string]{[]string{oldProxyProfile}}
		}
	}
}

func isACMECompanion(image string) bool {
	return strings.Contains(image, "acme-companion") || strings.Contains(image, "letsencrypt-nginx-proxy-companion")
}

var bcryptUser = regexp.MustCompile(`^[^:]+:\$2[abxy]\$`)

// reportUnusableLogins reports the password hashes that the ingress does not accept. A route without any user fails.
func (d *deployment) reportUnusableLogins(r *proxyimport.Route) {
	unusable := slices.DeleteFunc(slices.Clone(r.Users), bcryptUser.MatchString)
	if len(unusable) == 0 {
		return
	}
	loss := Loss{Deployment: d.name, Text: fmt.Sprintf(
		"%d of %d users cannot log in to %s, because JACO accepts only bcrypt; replace their lines with the output of htpasswd -nB: sops edit deployments/%s/%s",
		len(unusable), len(r.Users), r.Address, d.name, d.override.Secrets[r.Passwords].value.File)}
	if len(unusable) == len(r.Users) {
		loss.Domain = r.Address
	}
	d.losses = append(d.losses, loss)
}

// addRoutes adds the deployment's routes. A service that keeps some of its Traefik labels is hidden from Traefik.
func (d *deployment) addRoutes(all []proxyimport.Route) {
	routed, remaining := map[string]bool{}, map[string]bool{}
	for _, r := range all {
		if r.Stack != d.name || slices.Contains(d.replaced, r.Service) {
			continue
		}
		if r.YAML == "" {
			remaining[r.Service] = true
			continue
		}
		routed[r.Service], d.settings.routes = true, append(d.settings.routes, r.YAML)
		if slices.ContainsFunc(all, func(other proxyimport.Route) bool {
			return other.YAML != "" && other.Domain == r.Domain && other.Stack != r.Stack
		}) {
			d.privileges = append(d.privileges, "domain:"+r.Domain)
		}
		if _, done := d.override.Secrets[r.Passwords]; r.Passwords == "" || done {
			continue
		}
		d.addSecret(r.Passwords, []byte(strings.Join(r.Users, "\n")+"\n"))
		d.reportUnusableLogins(&r)
	}
	for _, service := range d.services() {
		s := proxied(d.stack, &service)
		if s.HasTraefikStreams() {
			d.lossf("the TCP or UDP routers of service %s are removed; publish its ports, or write a TCP route (docs/network/ingress.md)", s.Name)
		} else if !routed[s.Name] && !remaining[s.Name] && s.Labels[proxyimport.TraefikEnable] == "true" && s.NetworkMode == "" {
			d.todof("service %s has no valid router with a domain, so it gets no route", s.Name)
		}
		usesTraefik := slices.ContainsFunc(slices.Collect(maps.Keys(service.Labels)), func(key string) bool { return strings.HasPrefix(key, "traefik.") })
		if usesTraefik && s.Labels[proxyimport.TraefikEnable] != "false" && (!routed[s.Name] || remaining[s.Name] || s.HasTraefikStreams()) {
			d.override.service(s.Name).Labels = map[string]string{proxyimport.TraefikEnable: "false"}
		}
	}
}
