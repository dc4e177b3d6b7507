package desired

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/desired/proxyimport"
)

// suggestRoutes adds a note for each route that is configured for another proxy, such as Traefik.
func (b *builder) suggestRoutes(d *Deployment) {
	in := &proxyimport.Deployment{
		HasDeployLabels: slices.ContainsFunc(*b.rep.notes, func(n Note) bool { return strings.HasSuffix(n.Field, ".deploy.labels") }),
	}
	for i := range d.Services {
		in.Services = append(in.Services, b.proxiedService(d, &d.Services[i]))
	}
	for i := range d.Routes {
		in.RoutedDomains = append(in.RoutedDomains, d.Routes[i].Domain)
	}
	rules := &proxyimport.Rules{
		Domain: func(text string) string {
			domain, _ := parseDomain(text)
			return domain
		},
		IsPath: func(text string) bool {
			return len(text) <= maxRoutePath && strings.Trim(text, routePathCharacters) == ""
		},
		RefusedField: refusedRouteField, Quote: quoted,
		MaxNoteBytes: maxMessage, MaxHeaderEdits: maxHeaderEdits, MaxRateLimit: maxRateLimit,
	}
	for _, note := range proxyimport.Suggest(in, rules) {
		b.notef(note.Field, "%s", note.Message)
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
