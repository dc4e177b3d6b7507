package stackimport

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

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

// translateRoutes replaces the host's proxy by routes. Only one program can listen on ports 80 and 443, so the
// proxy is either replaced for all stacks, or kept for all.
func (f *fleet) translateRoutes() {
	in := &proxyimport.Deployment{}
	var owner *deployment
	var proxies []types.ServiceConfig
	for _, d := range f.deployments {
		for _, service := range d.services() {
			in.Services = append(in.Services, d.proxied(&service))
			if _, isProxy := proxyimport.IsProxy(service.Image); isProxy {
				owner, proxies = d, append(proxies, service)
			}
		}
	}
	if len(proxies) == 1 {
		owner.describeProxy(&proxies[0], in)
	}
	rules := desired.ProxyRules()
	rules.MaxRoutes, rules.MaxNoteBytes = maxRoutes, desired.MaxFileBytes
	routes, err := proxyimport.Translate(in, rules)
	for _, r := range routes {
		if r.Domain != "" {
			f.addresses = append(f.addresses, r.Address)
		}
	}
	if why := f.reasonToKeepProxy(proxies, routes, err); why != "" {
		if len(routes) > 0 || err != nil {
			f.todo = append(f.todo, "no routes were written, and the containers keep their proxy labels, because "+why)
		}
		return
	}
	owner.replaceProxy(proxies[0].Name)
	for _, d := range f.deployments {
		d.addRoutes(routes)
	}
	for _, r := range routes {
		if r.YAML == "" && r.Service != proxies[0].Name {
			f.todo = append(f.todo, fmt.Sprintf("%s%s will be unreachable after the cutover: %s; write its route in %s, or import with --keep-proxy",
				strings.TrimPrefix(r.Stack+": ", ": "), r.Address, r.Obstacle, desired.OverlayFile))
		}
	}
	if in.Traefik != nil && in.Traefik.HasCertificateFiles() {
		f.todo = append(f.todo, "Traefik serves certificates from files, but the routes order their own; to keep a certificate, name it in `tls` (docs/network/certificates.md)")
	}
	if in.Traefik != nil && slices.ContainsFunc(slices.Collect(maps.Keys(in.Traefik.Static)), func(key string) bool { return strings.Contains(key, ".dnschallenge") }) {
		f.todo = append(f.todo, "Traefik gets certificates with the DNS challenge; if the domains are not public, configure it in cluster.yaml (docs/network/certificates.md)")
	}
}

// reasonToKeepProxy returns why the routes cannot replace the proxy, or "".
func (f *fleet) reasonToKeepProxy(proxies []types.ServiceConfig, routes []proxyimport.Route, failed error) string {
	for _, c := range f.staying() {
		if c.Environment["VIRTUAL_HOST"] != "" || c.Labels[proxyimport.TraefikEnable] != "false" && slices.ContainsFunc(slices.Collect(maps.Keys(c.Labels)), proxyimport.IsLabel) {
			return "container " + c.Name + " is not imported, and still needs the proxy"
		}
	}
	switch {
	case f.KeepProxy:
		return "of --keep-proxy"
	case len(proxies) == 0:
		return "the proxy is not among the imported stacks, so its own access rules are unknown"
	case len(proxies) > 1:
		return "the stacks have several proxies"
	case failed != nil:
		return failed.Error()
	case len(routes) == 0:
		return "no service has a route"
	case !slices.ContainsFunc(routes, func(r proxyimport.Route) bool { return r.YAML != "" }):
		return "none can be translated; for " + routes[0].Address + ": " + routes[0].Obstacle
	}
	return ""
}

// proxied returns the part of a service that a proxy reads.
func (d *deployment) proxied(service *types.ServiceConfig) proxyimport.Service {
	s := proxyimport.Service{
		Stack: d.name, Name: service.Name, Image: service.Image, Aliases: []string{service.ContainerName, d.project + "_" + service.Name},
		Arguments: slices.Concat(service.Entrypoint, service.Command), Labels: map[string]string{}, Environment: map[string]string{},
		Reachable: service.NetworkMode == "" || service.NetworkMode == "bridge", LikelyPort: d.containerOf(service.Name).LowestPort,
	}
	maps.Copy(s.Labels, service.Labels)
	if service.Deploy != nil {
		maps.Copy(s.Labels, service.Deploy.Labels)
	}
	for name, value := range service.Environment {
		if value != nil {
			s.Environment[name] = *value
		}
	}
	for _, v := range service.Volumes {
		s.MountTargets = append(s.MountTargets, v.Target)
	}
	for _, port := range service.Ports {
		s.LikelyPort = cmp.Or(s.LikelyPort, strconv.Itoa(int(port.Target)))
	}
	for _, port := range service.Expose {
		s.LikelyPort = cmp.Or(s.LikelyPort, strings.TrimSuffix(port, "/tcp"))
	}
	return s
}

// describeProxy adds the proxy's own configuration to the input of the translation.
func (d *deployment) describeProxy(proxy *types.ServiceConfig, in *proxyimport.Deployment) {
	var public []string
	for _, port := range proxy.Ports {
		if (port.Published == "80" || port.Published == "443") && slices.Contains([]string{"", "0.0.0.0", "::"}, port.HostIP) {
			public = append(public, strconv.Itoa(int(port.Target)))
		}
	}
	if proxy.NetworkMode == "host" {
		public = []string{"80", "443"}
	}
	name, _ := proxyimport.IsProxy(proxy.Image)
	if name == "traefik" {
		in.Traefik = readTraefik(containerFiles{d, proxy}, d.proxied(proxy))
		in.Traefik.PublicPorts = public
		return
	}
	if len(public) == 0 {
		in.Obstacle = "a proxy that does not publish port 80 or 443 on all addresses"
	}
	if slices.ContainsFunc(proxy.Volumes, func(v types.ServiceVolumeConfig) bool {
		return strings.Contains(strings.ToLower(v.Target), "caddyfile")
	}) ||
		proxy.Environment["CADDY_DOCKER_CADDYFILE_PATH"] != nil {
		in.Obstacle = "the proxy's own Caddyfile"
	}
	if name == "nginx-proxy" && (containerFiles{d, proxy}).mayHoldAuthority(nginxCertificates) {
		in.Obstacle = "the client certificates that a file *ca.crt in " + nginxCertificates + " may require"
	}
}

// nginxCertificates is the folder in which nginx-proxy looks for ca.crt and DOMAIN.ca.crt.
const nginxCertificates = "/etc/nginx/certs"

// mayHoldAuthority reports whether a folder has a CA certificate, or cannot be read.
func (c containerFiles) mayHoldAuthority(folder string) bool {
	isAuthority := func(name string) bool { return strings.HasSuffix(name, "ca.crt") }
	if slices.ContainsFunc(c.service.Volumes, func(v types.ServiceVolumeConfig) bool { return isAuthority(v.Target) && path.Dir(v.Target) == folder }) {
		return true
	}
	var entries []fs.DirEntry
	dir, err := c.locate(folder)
	if err == nil {
		entries, err = os.ReadDir(dir)
	}
	return err != nil && !errors.Is(err, fs.ErrNotExist) || slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return isAuthority(e.Name()) })
}

// replaceProxy leaves out the proxy, and the helper that gets certificates for nginx-proxy.
func (d *deployment) replaceProxy(proxy string) {
	for _, service := range d.services() {
		if service.Name == proxy || strings.Contains(service.Image, "acme-companion") {
			d.replaced = append(d.replaced, service.Name)
			d.override.service(service.Name).Profiles = &replace[[]string]{[]string{oldProxyProfile}}
		}
	}
}

var bcryptUser = regexp.MustCompile(`^[^:]+:\$2[abxy]\$`)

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
		if slices.ContainsFunc(r.Users, func(user string) bool { return !bcryptUser.MatchString(user) }) {
			d.todof("some users cannot log in to %s, because JACO accepts only bcrypt; replace their lines with the output of htpasswd -nB: sops edit deployments/%s/%s",
				r.Address, d.name, d.override.Secrets[r.Passwords].value.File)
		}
	}
	for _, service := range d.services() {
		s := d.proxied(&service)
		if s.HasTraefikStreams() {
			d.todof("the TCP or UDP routers of service %s will be gone after the cutover; publish its ports, or write a TCP route (docs/network/ingress.md)", s.Name)
		} else if !routed[s.Name] && !remaining[s.Name] && s.Labels[proxyimport.TraefikEnable] == "true" {
			d.todof("service %s has no router with a domain, so it gets no route", s.Name)
		}
		usesTraefik := slices.ContainsFunc(slices.Collect(maps.Keys(service.Labels)), func(key string) bool { return strings.HasPrefix(key, "traefik.") })
		if usesTraefik && s.Labels[proxyimport.TraefikEnable] != "false" && (!routed[s.Name] || remaining[s.Name] || s.HasTraefikStreams()) {
			d.override.service(s.Name).Labels = map[string]string{proxyimport.TraefikEnable: "false"}
		}
	}
}
