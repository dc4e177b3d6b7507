package proxyimport

import (
	"cmp"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"
)

// Traefik is the configuration of the Traefik that serves the routes. Keys are in lower case and joined
// with dots, as in labels, and lists are joined with commas.
type Traefik struct {
	Static  map[string]string // from its flags, variables and configuration file
	Dynamic map[string]string // from its file provider
	// PublicPorts lists the ports of its container that the host publishes as port 80 or 443 on all addresses.
	PublicPorts []string
	// ReadFile returns a file of its container.
	ReadFile func(path string) (string, bool)
	// Unreadable names a part of the configuration that could not be read, or is "".
	Unreadable string
}

// fileProvider ends the names of the objects in Traefik.Dynamic.
const fileProvider = "@file"

var (
	traefikEntryPointOption  = regexp.MustCompile(`^entrypoints\.([^.]+)\.(.+)$`)
	traefikProvider          = regexp.MustCompile(`^providers\.([^.]+)`)
	traefikHarmlessTransport = regexp.MustCompile(`^(insecureskipverify|disablehttp2|maxidleconnsperhost|forwardingtimeouts\..*)$`)
)

// entryPoints returns the options of each entry point.
func (t *Traefik) entryPoints() traefikObjects {
	all := traefikObjects{}
	for key, value := range t.Static {
		if m := traefikEntryPointOption.FindStringSubmatch(key); m != nil {
			all.add(m[1], m[2], value)
		}
	}
	if len(all) == 0 {
		all.add("http", "address", ":80")
	}
	return all
}

// obstacle names a setting that may restrict every route, or returns "".
func (t *Traefik) obstacle() string {
	for _, key := range slices.Sorted(maps.Keys(t.Static)) {
		m := traefikProvider.FindStringSubmatch(key)
		if m != nil && (!slices.Contains([]string{"docker", "swarm", "file", "providersthrottleduration"}, m[1]) || strings.HasSuffix(key, ".constraints")) {
			return "Traefik's setting " + key
		}
	}
	if t.requiresClientCertificate("default") {
		return "the client certificates of Traefik's default TLS options"
	}
	return t.Unreadable
}

// requiresClientCertificate reports whether the named TLS options ask for a client certificate, or are unknown.
func (t *Traefik) requiresClientCertificate(options string) bool {
	prefix, known := "tls.options."+strings.TrimSuffix(strings.ToLower(options), fileProvider)+".", options == "default"
	for key := range t.Dynamic {
		if option, found := strings.CutPrefix(key, prefix); found && strings.HasPrefix(option, "clientauth") {
			return true
		} else if found {
			known = true
		}
	}
	return !known
}

// isSelfSigned reports whether Traefik has neither a certificate resolver nor certificate files.
func (t *Traefik) isSelfSigned() bool {
	return !hasSection(t.Static, "certificatesresolvers") && !t.HasCertificateFiles()
}

// HasCertificateFiles reports whether Traefik serves certificates from files.
func (t *Traefik) HasCertificateFiles() bool {
	return hasSection(t.Dynamic, "tls.certificates") || hasSection(t.Dynamic, "tls.stores.default.defaultcertificate")
}

// ExposesByDefault reports whether Traefik reads the routers of a container that has no label traefik.enable.
func (t *Traefik) ExposesByDefault() bool {
	return t == nil || !slices.ContainsFunc([]string{"docker", "swarm"}, func(provider string) bool {
		return strings.EqualFold(t.Static["providers."+provider+".exposedbydefault"], "false")
	})
}

// isHarmlessTransport reports whether a servers transport exists, and neither verifies nor presents a certificate.
func (t *Traefik) isHarmlessTransport(name string) bool {
	prefix := "http.serverstransports." + strings.TrimSuffix(strings.ToLower(name), fileProvider) + "."
	for key := range t.Dynamic {
		if option, found := strings.CutPrefix(key, prefix); found && !traefikHarmlessTransport.MatchString(option) {
			return false
		}
	}
	return t.Dynamic[prefix+"insecureskipverify"] == "true"
}

// fileObjects adds the middlewares of the file provider to the given map, and returns its routers and services.
func (t *Traefik) fileObjects(middlewares traefikObjects) traefikLabels {
	routers, services := traefikObjects{}, traefikObjects{}
	for key, value := range t.Dynamic {
		m := traefikObject.FindStringSubmatch("traefik." + key)
		if m == nil {
			continue
		}
		if m[3] == "chain.middlewares" || m[3] == "middlewares" || m[3] == "service" { // a name without a provider belongs to this provider
			names := commaList(value)
			for i, name := range names {
				if !strings.Contains(name, "@") {
					names[i] += fileProvider
				}
			}
			value = strings.Join(names, ",")
		}
		switch m[1] {
		case "middlewares":
			middlewares.add(m[2]+fileProvider, m[3], value)
		case "routers":
			routers.add(m[2], m[3], value)
		case "services":
			services.add(m[2]+fileProvider, m[3], value)
		}
	}
	return traefikLabels{routers: routers, services: services}
}

// applyEntryPoints applies the settings of the entry points on which a router listens. The route is
// translated only if the host's port 80 or 443 leads to one of them.
func (r *proxyRoute) applyEntryPoints(d *Deployment, router map[string]string, middlewares traefikObjects) {
	t := d.Traefik
	all, names := t.entryPoints(), commaList(strings.ToLower(router["entrypoints"]))
	if len(names) == 0 {
		names = slices.Sorted(maps.Keys(all))
		if defaults := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return all[name]["asdefault"] != "true" }); len(defaults) > 0 {
			names = defaults
		}
	}
	var inherited []string
	public, encrypted := false, hasSection(router, "tls")
	for _, name := range names {
		options := all[name]
		host, port, _ := net.SplitHostPort(strings.TrimSuffix(options["address"], "/tcp"))
		if !slices.Contains(t.PublicPorts, port) || !slices.Contains([]string{"", "0.0.0.0", "::"}, host) {
			continue
		}
		public, encrypted = true, encrypted || hasSection(options, "http.tls")
		r.toHTTPS = r.toHTTPS || hasSection(options, "http.redirections")
		inherited = append(inherited, commaList(options["http.middlewares"])...)
		if tls := cmp.Or(router["tls.options"], options["http.tls.options"]); tls != "" && t.requiresClientCertificate(tls) {
			r.block("the TLS options " + r.rules.Quote(tls))
		}
	}
	r.block(t.obstacle())
	if r.unpublished = !public; r.unpublished {
		r.refuse("the host does not publish its entry point as port 80 or 443 on all addresses")
	}
	r.plainHTTP = !encrypted
	r.applyTraefikMiddlewares(slices.Compact(slices.Sorted(slices.Values(inherited))), middlewares, d)
}

// hasSection reports whether the options enable the given section.
func hasSection(options map[string]string, section string) bool {
	for name, value := range options {
		if name == section && value != "false" || strings.HasPrefix(name, section+".") {
			return true
		}
	}
	return false
}
