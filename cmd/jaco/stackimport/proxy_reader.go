package stackimport

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/jaco-sh/jaco/desired/proxyimport"
)

// proxyReader describes services as the host's proxy sees them. If the proxy is unknown, it is the zero value.
type proxyReader struct {
	networks []string             // the proxy's networks, by name on the engine
	traefik  *proxyimport.Traefik // nil for another proxy
	// knownMounts lists the paths of nginx-proxy whose content has been checked.
	knownMounts []string
}

// read adds the proxy's own configuration to the input of the translation.
func (p hostProxy) read(in *proxyimport.Deployment) *proxyReader {
	reader, files := &proxyReader{networks: networkNames(p.owner.stack, p.service)}, containerFiles{p.owner, p.service}
	var public []string
	for _, port := range p.service.Ports {
		if isPublicHTTP(port) {
			public = append(public, strconv.Itoa(int(port.Target)))
		}
	}
	if p.service.NetworkMode == "host" {
		public = []string{"80", "443"}
	}
	name, _ := proxyimport.IsProxy(p.service.Image)
	hasCaddyfile := slices.ContainsFunc(p.service.Volumes, func(v types.ServiceVolumeConfig) bool {
		return strings.Contains(strings.ToLower(v.Target), "caddyfile")
	})
	switch {
	case name == "traefik":
		in.Traefik = readTraefik(files, proxied(p.owner.stack, p.service))
		in.Traefik.PublicPorts, reader.traefik = public, in.Traefik
		if unsupportedTemplate(reader.defaultRule()) {
			in.Traefik.Unreadable = "the template in Traefik's defaultRule"
		}
	case len(public) == 0:
		in.Obstacle = "a proxy that does not publish port 80 or 443 on all addresses"
	case hasCaddyfile || p.service.Environment["CADDY_DOCKER_CADDYFILE_PATH"] != nil:
		in.Obstacle = "the proxy's own Caddyfile"
	case name == "nginx-proxy":
		reader.knownMounts = readNginxProxy(files, in)
	}
	return reader
}

func isPublicHTTP(port types.ServicePortConfig) bool {
	return (port.Published == "80" || port.Published == "443") && slices.Contains([]string{"", "0.0.0.0", "::"}, port.HostIP)
}

// networkNames returns the names on the engine of a service's networks.
func networkNames(s *stack, service *types.ServiceConfig) (names []string) {
	for key := range service.Networks {
		names = append(names, s.model.Networks[key].Name)
	}
	return names
}

// services returns the services of a stack.
func (r *proxyReader) services(s *stack) (services []proxyimport.Service) {
	for _, name := range s.model.ServiceNames() {
		service := s.model.Services[name]
		out := proxied(s, &service)
		out.MountTargets = slices.DeleteFunc(out.MountTargets, func(target string) bool {
			return slices.ContainsFunc(r.knownMounts, func(folder string) bool { return strings.HasPrefix(target+"/", folder+"/") })
		})
		r.complete(&out, networkNames(s, &service), s.projectOf(name), containerName(s, &service))
		services = append(services, out)
	}
	return services
}

// container returns a container that is not imported.
func (r *proxyReader) container(c *Container) proxyimport.Service {
	out := proxyimport.Service{Name: cmp.Or(c.Service, c.Name), Image: c.Image, Labels: c.Labels, Environment: c.Environment, LikelyPort: c.LowestPort}
	r.complete(&out, c.Networks, c.Project, c.Name)
	return out
}

func containerName(s *stack, service *types.ServiceConfig) string {
	return cmp.Or(s.containerOf(service.Name).Name, service.ContainerName, s.projectOf(service.Name)+"-"+service.Name+"-1")
}

// proxied returns the part of a service that any proxy reads.
func proxied(s *stack, service *types.ServiceConfig) proxyimport.Service {
	out := proxyimport.Service{
		Stack: s.name, Name: service.Name, Image: service.Image, Aliases: []string{containerName(s, service), s.projectOf(service.Name) + "_" + service.Name},
		Arguments: slices.Concat(service.Entrypoint, service.Command), Labels: map[string]string{}, Environment: map[string]string{},
		NetworkMode: service.NetworkMode, LikelyPort: s.containerOf(service.Name).LowestPort,
	}
	if slices.Contains(networkNames(s, service), "host") {
		out.NetworkMode = "host"
	}
	out.Reachable = out.NetworkMode == "" || out.NetworkMode == "bridge"
	for _, network := range service.Networks {
		if network != nil {
			out.Aliases = append(out.Aliases, network.Aliases...)
		}
	}
	maps.Copy(out.Labels, service.Labels)
	if service.Deploy != nil {
		maps.Copy(out.Labels, service.Deploy.Labels)
	}
	for name, value := range service.Environment {
		if value != nil {
			out.Environment[name] = *value
		}
	}
	for _, v := range service.Volumes {
		out.MountTargets = append(out.MountTargets, v.Target)
	}
	for _, port := range service.Ports {
		out.LikelyPort = cmp.Or(out.LikelyPort, strconv.Itoa(int(port.Target)))
	}
	for _, port := range service.Expose {
		out.LikelyPort = cmp.Or(out.LikelyPort, strings.TrimSuffix(port, "/tcp"))
	}
	return out
}

// ruleTemplate matches the supported templates of Traefik's defaultRule: a name or a label, which may be normalized.
var ruleTemplate = regexp.MustCompile(`\{\{\s*(normalize\s+)?(?:\.(Name|ContainerName)|\(?index\s+\.Labels\s+"([^"]+)"\)?)\s*(\|\s*normalize\s*)?\}\}`)

var notAlphanumeric = regexp.MustCompile(`[^\pL\pN]+`)

func unsupportedTemplate(rule string) bool {
	return strings.Contains(ruleTemplate.ReplaceAllString(rule, ""), "{{")
}

// defaultRule returns Traefik's configured defaultRule, or "". The built-in rule names no real domain.
func (r *proxyReader) defaultRule() string {
	if r.traefik == nil {
		return ""
	}
	return r.traefik.Static["providers.docker.defaultrule"]
}

// complete sets the fields of a service that depend on the proxy.
func (r *proxyReader) complete(s *proxyimport.Service, networks []string, project, container string) {
	s.OnProxyNetwork = slices.ContainsFunc(networks, func(name string) bool { return slices.Contains(r.networks, name) })
	enabled, err := strconv.ParseBool(s.Labels[proxyimport.TraefikEnable])
	if err != nil { // a route must not expose a service that Traefik cannot reach
		_, isProxy := proxyimport.IsProxy(s.Image)
		hasPort := s.LikelyPort != "" || slices.ContainsFunc(slices.Collect(maps.Keys(s.Labels)), proxyimport.IsLabel)
		enabled = r.traefik.ExposesByDefault() && s.OnProxyNetwork && hasPort && !isProxy
	}
	if !enabled {
		return
	}
	values := map[string]string{"Name": s.Name, "ContainerName": container}
	if project != "" {
		values["Name"] += "_" + project
	}
	labels := map[string]string{labelProject: project, labelService: s.Name}
	maps.Copy(labels, s.Labels)
	s.DefaultRule = ruleTemplate.ReplaceAllStringFunc(r.defaultRule(), func(template string) string {
		m := ruleTemplate.FindStringSubmatch(template)
		value := cmp.Or(values[m[2]], labels[m[3]])
		if m[1] != "" || m[4] != "" || m[2] == "Name" {
			value = normalize(value)
		}
		return value
	})
}

var routerLabel = regexp.MustCompile(`(?i)^(traefik\.http\.routers\.[^.]+)\.(.+)$`)

// fixDefaultRules keeps the domains that a kept Traefik derives from a container's name or project, which both
// change. It writes each resulting rule into a label.
func (r *proxyReader) fixDefaultRules(d *deployment) {
	if rule := r.defaultRule(); !strings.Contains(rule, ".ContainerName") && !strings.Contains(rule, labelProject) {
		return
	}
	for _, s := range r.services(d.stack) {
		hasRule := map[string]bool{} // by the prefix of a router's labels
		for key := range s.Labels {
			if m := routerLabel.FindStringSubmatch(key); m != nil {
				hasRule[m[1]] = hasRule[m[1]] || strings.EqualFold(m[2], "rule")
			}
		}
		if len(hasRule) == 0 && !s.HasTraefikStreams() {
			hasRule["traefik.http.routers."+normalize(s.Name+"_"+d.projectOf(s.Name))] = false
		}
		labels := map[string]string{}
		for router, has := range hasRule {
			if !has && s.DefaultRule != "" {
				labels[router+".rule"] = s.DefaultRule
			}
		}
		if len(labels) > 0 {
			d.override.service(s.Name).Labels = labels
		}
	}
}

// normalize is the function of that name in Traefik's templates.
func normalize(name string) string {
	return strings.Trim(notAlphanumeric.ReplaceAllString(name, "-"), "-")
}
