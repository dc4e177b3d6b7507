package composeedit

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/proxyimport"
)

// Hosts maps the domains of production, in lower case, to the domains of a new environment.
type Hosts map[string]string

// hostUse matches a host name with its context. The groups are the prefix, the scheme within it, the host and the port. The prefix
// is the start of a URL up to its host, or a character that shows a different use of the name.
var hostUse = regexp.MustCompile(`(?i)((?:([a-z][a-z0-9+]*):)?//(?:[^/@\s,?#"]*@)?|[/@]|\}\.?)?([\w*-]+(?:\.[\w-]+)+)(:\d+)?`)

// Replace replaces the whole host names in a text. It keeps e-mail addresses, file paths, and addresses with another protocol or
// port than a route's. For example, postgres://shop.example.com would still reach production's port under any name of the nodes.
func (h Hosts) Replace(text string) string {
	return hostUse.ReplaceAllStringFunc(text, func(use string) string {
		groups := hostUse.FindStringSubmatch(use)
		prefix, scheme, host, port := groups[1], groups[2], groups[3], groups[4]
		isHost := prefix == "" || strings.Contains(prefix, "//")
		isWeb := slices.Contains([]string{"", "http", "https", "ws", "wss"}, strings.ToLower(scheme)) && slices.Contains([]string{"", ":80", ":443"}, port)
		if replacement, found := h[strings.ToLower(host)]; found && isHost && isWeb {
			return prefix + replacement + port
		}
		return use
	})
}

// plainAssignment matches a line of an env file whose value ends on that line.
var plainAssignment = regexp.MustCompile(`(?m)^(?:export )?(\w+)=("[^"\\\r\n]*"|'[^'\r\n]*'|[^\s"']+)(?:[ \t]+#.*|[ \t]*\r?)$`)

// Assignments returns the assignments of an env file that name a domain of production, with the new domain. It omits the
// values that look like secrets.
func (h Hosts) Assignments(text []byte) (lines []string) {
	values := map[string]string{} // the last assignment wins
	for _, match := range plainAssignment.FindAllStringSubmatch(string(text), -1) {
		values[match[1]] = match[2]
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if value := h.Replace(values[name]); value != values[name] && !desired.LooksSecret(name, strings.Trim(value, `"'`)) {
			lines = append(lines, name+"="+value)
		}
	}
	return lines
}

// Mentions lists the mounted files and the routes of a new environment that name one of production's domains, or a host
// below it that the environment does not serve.
func Mentions(d *desired.Deployment, own, production []string) (places []string) {
	isProduction := func(host string) bool {
		isParent := func(domain string) bool { return strings.HasSuffix("."+host, "."+strings.TrimPrefix(domain, "*.")) }
		return !slices.Contains(own, host) && slices.ContainsFunc(production, isParent)
	}
	mentions := func(text string) bool { return slices.ContainsFunc(proxyimport.DomainsIn(text), isProduction) }
	for i := range d.Services {
		for _, m := range d.Services[i].Container.Mounts {
			if slices.ContainsFunc(m.Files, func(file desired.File) bool { return mentions(file.Data) }) {
				places = append(places, d.Services[i].Name+": "+m.Source)
			}
		}
	}
	for i := range d.Routes {
		if r := &d.Routes[i]; slices.ContainsFunc(optionValues(r), mentions) {
			places = append(places, "the route "+r.Key()+": a header or the login")
		}
	}
	return places
}

// optionValues returns the options of a route that can hold an address.
func optionValues(r *desired.Route) (values []string) {
	if r.Options != nil {
		for _, header := range slices.Concat(r.Options.Headers, r.Options.RequestHeaders) {
			values = append(values, header.Value)
		}
	}
	if r.Auth != nil && r.Auth.CORS != nil {
		values = append(values, r.Auth.CORS.Origins...)
	}
	if r.Auth != nil && r.Auth.Forward != nil {
		values = append(values, r.Auth.Forward.Path)
	}
	return values
}
