package stackexport

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/proxyimport"
)

// The environments of a deployment share their labels and service names. JACO keeps the environments apart, but Docker and
// other proxies would mix them. The code in this file restores the separation.

// environment returns the project's environment, or "" for the cluster's first.
func (p *project) environment() string {
	if p.base.Name == p.base.Folder {
		return ""
	}
	return p.base.Environment
}

func (p *project) routesDomain(domain string) bool {
	return slices.ContainsFunc(p.base.Routes, func(r desired.Route) bool { return r.Domain == domain })
}

// proxyClaims holds the domains and proxy rules of all projects.
type proxyClaims struct {
	routed map[string]bool // the domains that have a route
	first  map[string]bool // the rules of the first environment's proxy settings, and their domains
}

func findProxyClaims(projects []*project) proxyClaims {
	claims := proxyClaims{routed: map[string]bool{}, first: map[string]bool{}}
	for _, p := range projects {
		for i := range p.base.Routes {
			claims.routed[p.base.Routes[i].Domain] = true
		}
		for i := 0; p.environment() == "" && i < len(p.services); i++ {
			c := &p.services[i].Container
			for _, rule := range proxyimport.HostRules(c.Labels, c.Environment) {
				for _, text := range append(proxyimport.DomainsIn(rule), rule) {
					claims.first[text] = true
				}
			}
		}
	}
	return claims
}

// takesTraffic reports whether a proxy's rule would send a project the requests of another deployment.
func (claims proxyClaims) takesTraffic(p *project, rule string) bool {
	isFurther := p.environment() != ""
	isForeign := func(domain string) bool {
		return !p.routesDomain(domain) && (claims.routed[domain] || isFurther && claims.first[domain])
	}
	return slices.ContainsFunc(proxyimport.DomainsIn(rule), isForeign) || isFurther && claims.first[rule]
}

// separateProxySettings removes a container's proxy settings if they name another deployment's domain. It modifies c.Environment.
func (f *composeFile) separateProxySettings(service string, c *desired.Container) {
	rules := proxyimport.HostRules(c.Labels, c.Environment)
	if !slices.ContainsFunc(rules, func(rule string) bool { return f.claims.takesTraffic(f.project, rule) }) {
		if environment := f.environment(); environment != "" {
			c.Labels = renameTraefikObjects(c.Labels, f.traefikObjects(), "-"+environment)
		}
		return
	}
	f.addNote(service + " loses its settings for other proxies, because they name the domain of another deployment")
	labels := map[string]string{}
	for key, value := range c.Labels {
		if !proxyimport.IsLabel(key) {
			labels[key] = value
		}
	}
	labels[proxyimport.TraefikEnable], c.Labels = "false", labels
	for _, name := range proxyimport.HostVariables(c.Environment) {
		delete(c.Environment, name)
	}
}

// traefikObject splits a label into the text before the name of a router, service or middleware, its kind, the name, and the field.
var traefikObject = regexp.MustCompile(`(?i)^(traefik\.(?:http|tcp|udp)\.(router|service|middleware)s\.)([^.]+)(\..+)$`)

// objectName identifies a router, service or middleware of Traefik.
type objectName struct{ kind, name string }

// traefikObjects returns the objects that the project's labels define.
func (p *project) traefikObjects() map[objectName]bool {
	defined := map[objectName]bool{}
	for _, s := range p.services {
		for _, key := range slices.Concat(slices.Collect(maps.Keys(s.Container.Labels)), slices.Collect(maps.Keys(s.Container.SecretFields.Labels))) {
			if parts := traefikObject.FindStringSubmatch(strings.ToLower(key)); parts != nil {
				defined[objectName{parts[2], parts[3]}] = true
			}
		}
	}
	return defined
}

// renameTraefikObjects appends a suffix to the names of the defined objects. Traefik merges the services of all containers that
// have the same name, and drops routers whose name has two definitions.
func renameTraefikObjects(labels map[string]string, defined map[objectName]bool, suffix string) map[string]string {
	renamed := make(map[string]string, len(labels))
	for key, value := range labels {
		parts := traefikObject.FindStringSubmatch(key)
		if parts == nil {
			renamed[key] = value
			continue
		}
		field := strings.ToLower(parts[4][strings.LastIndexByte(parts[4], '.')+1:])
		if field == "service" || field == "middlewares" {
			references := strings.Split(value, ",")
			for i, reference := range references {
				name := strings.TrimSuffix(strings.TrimSpace(reference), "@docker")
				if defined[objectName{strings.TrimSuffix(field, "s"), strings.ToLower(name)}] {
					references[i] = name + suffix
				}
			}
			value = strings.Join(references, ",")
		}
		renamed[parts[1]+parts[3]+suffix+parts[4]] = value
	}
	return renamed
}

// composeName returns a service's key in the compose file. Compose makes that key an alias on every network, so a further
// environment on a shared network must not use production's key.
func (f *composeFile) composeName(s *service) string {
	isAmbiguous := f.environment() != "" && joinsSharedNetwork(s) && namesOnSharedNetworks(f.projects, f.project, s)[s.Name]
	if !isAmbiguous || s.isManual() {
		return s.Name
	}
	return s.Name + "--" + f.environment()
}

// environmentLinks returns the value of external_links for a service. A link takes precedence over the aliases of a network,
// so it keeps a name in the service's environment if other environments are on the same network.
func (f *composeFile) environmentLinks(s *service) (links []string) {
	if !joinsSharedNetwork(s) {
		return nil
	}
	isTaken := map[string]bool{}
	for _, p := range slices.Concat([]*project{f.project}, f.projects) { // the service's own project has the first claim to a name
		if p.environment() != f.environment() {
			continue
		}
		for _, target := range p.services {
			if !sharesNetwork(s, target, p == f.project) {
				continue
			}
			ambiguous := namesOnSharedNetworks(f.projects, p, target)
			for _, name := range p.namesOf(target) {
				isLinked := ambiguous[name] && (p.environment() != "" || name == target.Name) // the first environment keeps its aliases
				if isLinked && !isTaken[name] {
					links = append(links, target.Name+"."+p.name+":"+name)
				}
				isTaken[name] = true
			}
		}
	}
	return links
}

// namesOf returns the names of a service that do not depend on its environment.
func (p *project) namesOf(s *service) []string {
	names := append([]string{s.Name, "tasks." + s.Name}, desired.FolderAliases(path.Base(p.base.Path()), s.Name)...)
	for _, at := range s.Container.Networks {
		names = append(names, at.Aliases...)
	}
	return sortedSet(names)
}

// namesOnSharedNetworks returns the names that the counterparts of a service in other environments have. It is empty unless one of these
// services is on a shared network.
func namesOnSharedNetworks(projects []*project, own *project, s *service) map[string]bool {
	names := map[string]bool{}
	for _, p := range projects {
		for _, other := range p.services {
			isCounterpart := p != own && p.base.Path() == own.base.Path() && other.Name == s.Name
			if !isCounterpart || !joinsSharedNetwork(other) && !joinsSharedNetwork(s) {
				continue
			}
			for _, name := range p.namesOf(other) {
				names[name] = true
			}
		}
	}
	return names
}

func joinsSharedNetwork(s *service) bool {
	return slices.ContainsFunc(s.networks(), func(n desired.Network) bool { return n.Engine != "" })
}

// sharesNetwork reports whether two services are on the same network.
func sharesNetwork(a, b *service, sameProject bool) bool {
	return slices.ContainsFunc(a.networks(), func(n desired.Network) bool {
		return slices.ContainsFunc(b.networks(), func(other desired.Network) bool {
			return n.Engine != "" && n.Engine == other.Engine || sameProject && n.Name == other.Name
		})
	})
}

// aliasesOn returns the given names, and a service's own aliases on a network. On a shared network, a further environment omits the
// names that other environments have too, such as db.shop, because production's clients would get that address.
func (f *composeFile) aliasesOn(s *service, at desired.Attachment, names []string) []string {
	names = sortedSet(slices.Concat(names, at.Aliases))
	isShared := slices.ContainsFunc(s.networks(), func(n desired.Network) bool { return n.Name == at.Network && n.Engine != "" })
	if !isShared || f.environment() == "" {
		return names
	}
	ambiguous := namesOnSharedNetworks(f.projects, f.project, s)
	return slices.DeleteFunc(names, func(name string) bool { return ambiguous[name] })
}
