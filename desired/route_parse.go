package desired

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/jaco-sh/jaco/desired/yamlschema"
)

// The bounds of a route's fields.
const (
	maxRoutePath    = 256
	minRouteTimeout = 10 * time.Millisecond
	maxRouteTimeout = 24 * time.Hour
	maxRouteBody    = 1 << 40
)

// reservedPortOwner returns the component that a port is reserved for, or "" if routes may listen
// on the port.
func reservedPortOwner(port int) string {
	switch port {
	case 80, 443:
		return "the ingress itself, which serves routes with a domain there"
	case 7000:
		return "jacod"
	case 7080:
		return "jacod's HTTP server"
	}
	return ""
}

// overlayRoute is a route as parsed from jaco.yaml.
type overlayRoute struct {
	Route
	name  string         // "routes[0]"
	lines map[string]int // the line of each field that is set
	valid bool           // the route passed the checks of its own fields
	// isPublic is set by `auth: none`.
	isPublic bool
	// options becomes Route.Options once the environment's files are known.
	options overlayOptions
}

// readRoutes reads the routes section of jaco.yaml.
func (o *overlay) readRoutes(v *value, name string, rep *report) {
	rep.expect(name, yamlschema.Of(yamlschema.Array))
	if v.shape != list {
		rep.addf(v.line, name, "must be a list")
		return
	}
	for i, item := range v.items {
		r := &overlayRoute{name: fmt.Sprintf("%s[%d]", name, i), lines: map[string]int{}}
		r.File, r.Line = rep.file, item.line
		before := len(*rep.problems)
		if rep.fields(item, r.name, r.readers(rep)) {
			r.checkFields(rep)
		}
		r.valid = len(*rep.problems) == before
		o.routes = append(o.routes, r)
	}
}

// readers returns the reader of each route field.
func (r *overlayRoute) readers(rep *report) map[string]func(entry, string) {
	readers := map[string]func(entry, string){
		"domain":  func(e entry, name string) { r.Domain = readDomain(e.value, name, rep) },
		"path":    func(e entry, name string) { r.Path = readPath(e.value, name, rep) },
		"tls":     func(e entry, name string) { r.TLS = readTLS(e.value, name, rep) },
		"listen":  func(e entry, name string) { r.Listen = readListen(e.value, name, rep) },
		"service": func(e entry, name string) { r.Service, _ = rep.text(e.value, name) },
		"port": func(e entry, name string) {
			port, _ := rep.integer(e.value, name, 1, 65535)
			r.Port = uint16(port)
		},
		"scheme":       func(e entry, name string) { r.HTTPS = readScheme(e.value, name, rep) },
		"timeout":      func(e entry, name string) { r.Timeout = readTimeout(e.value, name, rep) },
		"idle_timeout": func(e entry, name string) { r.IdleTimeout = readTimeout(e.value, name, rep) },
		"max_body":     func(e entry, name string) { r.MaxBody = readMaxBody(e.value, name, rep) },
		"allow":        func(e entry, name string) { r.Allow = readAllow(e.value, name, rep) },
		"auth":         func(e entry, name string) { r.readAuth(e.value, name, rep) },
	}
	for name, flag := range map[string]*bool{"strip_path": &r.StripPath, "proxy_protocol": &r.ProxyProtocol, "local_first": &r.LocalFirst} {
		readers[name] = func(e entry, name string) { *flag = rep.boolean(e.value, name) }
	}
	r.options.addReaders(readers, rep)
	for name, read := range readers {
		readers[name] = func(e entry, here string) {
			r.lines[name] = e.line
			read(e, here)
		}
	}
	return readers
}

// checkFields reports missing and contradictory fields of one route, and fills in defaults.
func (r *overlayRoute) checkFields(rep *report) {
	domain, listen := r.has("domain"), r.has("listen")
	switch {
	case domain && listen:
		rep.addf(r.lines["listen"], join(r.name, "listen"), "a route has either domain (HTTP) or listen (TCP); split it into two routes")
	case !domain && !listen:
		rep.addf(r.Line, r.name, "either domain (HTTP) or listen (TCP) must be set")
	case listen:
		r.refuseFields(rep, "only allowed with a domain", "path", "strip_path", "tls", "scheme", "timeout", "max_body")
		if !r.isPublic {
			r.refuseFields(rep, "only allowed with a domain", "auth")
		}
		r.refuseFields(rep, "only allowed with a domain", optionFields...)
	default:
		r.refuseFields(rep, "only allowed with listen", "idle_timeout", "proxy_protocol")
		if !r.has("path") {
			r.Path = "/"
		}
		if !r.has("tls") {
			r.TLS.Mode = TLSAuto
		}
		if r.StripPath && r.Path == "/" {
			rep.addf(r.lines["strip_path"], join(r.name, "strip_path"), "there is nothing to strip: the route has no path")
		}
		if r.StripPath && strings.HasSuffix(r.Path, "*") {
			rep.addf(r.lines["strip_path"], join(r.name, "strip_path"), "only whole segments can be stripped; remove the * from the path")
		}
		r.checkACMEDomain(rep)
		r.checkOIDC(rep)
		r.checkRedirects(rep)
		r.checkRequestHeaders(rep)
	}
	for _, name := range []string{"service", "port"} {
		rep.expectRequired(r.name, name)
		if !r.has(name) {
			rep.addf(r.Line, r.name, "a %s is missing", name)
		}
	}
}

func (r *overlayRoute) has(field string) bool { return r.lines[field] != 0 }

func (r *overlayRoute) refuseFields(rep *report, why string, names ...string) {
	for _, name := range names {
		if r.has(name) {
			rep.addf(r.lines[name], join(r.name, name), "%s", why)
		}
	}
}

// checkACMEDomain refuses `tls: auto` for non-public domains, for which the ingress cannot obtain a
// certificate.
func (r *overlayRoute) checkACMEDomain(rep *report) {
	if r.TLS.Mode != TLSAuto || r.Domain == "" {
		return
	}
	line := cmp.Or(r.lines["tls"], r.lines["domain"])
	if !strings.Contains(r.Domain, ".") || strings.HasSuffix(r.Domain, ".localhost") {
		rep.addf(line, join(r.name, "tls"), "auto cannot obtain a certificate for %s, which is not a public domain; write tls: internal", quoted(r.Domain))
	}
}

// readDomain reads a domain and normalizes it to the form of Route.Domain.
func readDomain(v *value, name string, rep *report) string {
	text, ok := rep.text(v, name)
	if !ok {
		return ""
	}
	domain, problem := parseDomain(text)
	if problem != "" {
		rep.addf(v.line, name, "%s %s", quoted(text), problem)
	}
	return domain
}

// parseDomain returns text in the form of Route.Domain, or the reason why it is invalid.
func parseDomain(text string) (domain, problem string) {
	switch {
	case strings.Contains(text, "://"):
		return "", "is a URL; write only the domain, without scheme or path"
	case strings.Contains(text, "/"):
		return "", "contains a path; use the path field for it"
	case strings.ContainsFunc(text, func(r rune) bool { return r >= 0x80 }):
		return "", "is not in ASCII; write it in its xn-- form"
	case strings.Contains(text, "${"):
		return "", "contains a variable; variables are not expanded in " + OverlayFile
	}
	if _, err := netip.ParseAddr(strings.Trim(text, "[]")); err == nil {
		return "", "is an IP address; use a domain, or use listen for TCP"
	}
	switch {
	case strings.Contains(text, ":"):
		return "", "contains a port; domains are served on ports 80 and 443"
	case strings.HasSuffix(text, "."):
		return "", "ends with a dot; remove the dot"
	case len(text) > maxDomain:
		return "", fmt.Sprintf("is longer than %d characters", maxDomain)
	}
	domain = strings.ToLower(text)
	labels := strings.Split(domain, ".")
	rest := labels
	if labels[0] == "*" {
		if rest = labels[1:]; len(rest) < 2 {
			return "", "is too broad; a wildcard needs at least two labels after the *, as in *.example.com"
		}
	}
	for _, label := range rest {
		if problem := labelProblem(label); problem != "" {
			return "", problem
		}
	}
	if strings.Trim(rest[len(rest)-1], "0123456789") == "" {
		return "", "has a numeric top-level domain"
	}
	return domain, ""
}

// labelProblem returns the reason why a DNS label is invalid, or "" if it is valid.
func labelProblem(label string) string {
	switch {
	case label == "":
		return "has an empty label"
	case len(label) > maxLabel:
		return fmt.Sprintf("has a label of more than %d characters", maxLabel)
	case strings.Contains(label, "*"):
		return "has a * that is not the whole first label"
	case strings.Trim(label, "abcdefghijklmnopqrstuvwxyz0123456789-") != "":
		return "is not a valid domain: labels may contain only letters, digits and -"
	case label[0] == '-' || label[len(label)-1] == '-':
		return "has a label that begins or ends with -"
	}
	return ""
}

// routePathCharacters are the characters that need no escaping in a path (RFC 3986, section 3.3).
// "*" is excluded because it marks the open end of a path.
const routePathCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~!$&'()+,;=:@/"

// readPath reads a path and normalizes it to the form of Route.Path.
func readPath(v *value, name string, rep *report) string {
	text, ok := rep.text(v, name)
	if !ok {
		return ""
	}
	problem := ""
	start, openEnded := strings.CutSuffix(text, "*")
	switch {
	case text[0] != '/':
		problem = "does not begin with /"
	case len(text) > maxRoutePath:
		problem = fmt.Sprintf("is longer than %d characters", maxRoutePath)
	case strings.Contains(start, "*"), openEnded && strings.HasSuffix(start, "/"):
		problem = "contains a *; remove it, because a path already matches everything below it"
	case strings.ContainsAny(text, "?#"):
		problem = "contains a query or fragment; routes match only the path"
	case strings.Contains(text, "%"):
		problem = "contains a percent-encoded character, which is not supported"
	case strings.Trim(start, routePathCharacters) != "":
		problem = "contains a character that is not allowed in a path"
	}
	if openEnded {
		rep.refuseIfLegacy(v.line, name)
	}
	path := strings.TrimSuffix(text, "/")
	for segment := range strings.SplitSeq(strings.TrimPrefix(path, "/"), "/") {
		if problem == "" && path != "" && (segment == "" || segment == "." || segment == "..") {
			problem = "contains a segment that is empty, . or .."
		}
	}
	if problem != "" {
		rep.addf(v.line, name, "%s %s", quoted(text), problem)
		return ""
	}
	return cmp.Or(path, "/")
}

// readTLS reads a route's tls field. routeSecret later checks that a named secret exists.
func readTLS(v *value, name string, rep *report) RouteTLS {
	if _, isBool := v.scalar.(bool); isBool {
		rep.addf(v.line, name, "must be auto, internal, off or the name of a secret")
		return RouteTLS{}
	}
	text, _ := rep.text(v, name)
	switch text {
	case "", string(TLSAuto), string(TLSInternal), string(TLSOff):
		return RouteTLS{Mode: RouteTLSMode(text)}
	}
	return RouteTLS{Mode: TLSSecret, Secret: text}
}

// readScheme reads a route's scheme field, and reports whether it is https.
func readScheme(v *value, name string, rep *report) bool {
	known := []string{"http", "https"}
	rep.expect(name, yamlschema.Words(known...))
	text, ok := rep.text(v, name)
	if ok && !slices.Contains(known, text) {
		rep.addf(v.line, name, "%s is neither http nor https; gRPC needs no scheme of its own", quoted(text))
	}
	return text == "https"
}

// readListen reads a port such as "5432/tcp".
func readListen(v *value, name string, rep *report) uint16 {
	if n, isNumber := v.scalar.(int); isNumber {
		rep.addf(v.line, name, "add the protocol: %d/tcp", n)
		return 0
	}
	text, ok := rep.text(v, name)
	if !ok {
		return 0
	}
	number, protocol, _ := strings.Cut(text, "/")
	port, err := strconv.ParseUint(number, 10, 16)
	switch {
	case protocol == "udp":
		rep.addf(v.line, name, "%s", refused(notPlanned, quoted(text)+" is not TCP; publish the port with `ports` instead"))
	case protocol != "tcp" || err != nil || port == 0 || strconv.FormatUint(port, 10) != number:
		rep.addf(v.line, name, "%s is not of the form PORT/tcp, with a port from 1 to 65535", quoted(text))
	case reservedPortOwner(int(port)) != "":
		rep.addf(v.line, name, "port %d is reserved for %s; choose another port", port, reservedPortOwner(int(port)))
	default:
		return uint16(port)
	}
	return 0
}

func readTimeout(v *value, name string, rep *report) time.Duration {
	text, ok := rep.text(v, name)
	if !ok {
		return 0
	}
	d, err := time.ParseDuration(text)
	switch {
	case err != nil:
		rep.addf(v.line, name, "%s is not a duration such as 30s", quoted(text))
	case d < minRouteTimeout || d > maxRouteTimeout:
		rep.addf(v.line, name, "%s is not between %s and %s; omit the field for the default", quoted(text), minRouteTimeout, maxRouteTimeout)
	default:
		return d
	}
	return 0
}

// readMaxBody reads a size in Compose's notation, such as 10m, or a number of bytes.
func readMaxBody(v *value, name string, rep *report) int64 {
	rep.expect(name, yamlschema.Of(yamlschema.String, yamlschema.Number))
	var size types.UnitBytes
	if v.shape != scalar || v.scalar == nil || size.DecodeMapstructure(v.scalar) != nil || size < 1 || size > maxRouteBody {
		rep.addf(v.line, name, "must be a size such as 10m, at least one byte and at most 1 TiB")
		return 0
	}
	return int64(size)
}

// readAllow reads a route's allow list, which must not be empty.
func readAllow(v *value, name string, rep *report) []netip.Prefix {
	if v.shape == list && len(v.items) == 0 {
		rep.addf(v.line, name, "an empty list would block all clients; omit the field to allow all clients")
	}
	return readPrefixes(v, name, rep)
}

// readPrefixes reads a list of addresses and prefixes.
func readPrefixes(v *value, name string, rep *report) []netip.Prefix {
	if !rep.texts(v, name) {
		return nil
	}
	var out []netip.Prefix
	for i, item := range v.items {
		if prefix, ok := readPrefix(item, fmt.Sprintf("%s[%d]", name, i), rep); ok {
			out = append(out, prefix)
		}
	}
	slices.SortFunc(out, netip.Prefix.Compare)
	return slices.Compact(out)
}

// readPrefix reads an address or a prefix.
func readPrefix(v *value, name string, rep *report) (netip.Prefix, bool) {
	prefix, err := netip.ParsePrefix(v.text)
	if address, errAddress := netip.ParseAddr(v.text); errAddress == nil && address.Zone() == "" {
		prefix, err = netip.PrefixFrom(address, address.BitLen()), nil
	}
	switch {
	case err != nil:
		rep.addf(v.line, name, "%s is neither an address nor a prefix such as 10.0.0.0/8", quoted(v.text))
	case prefix.Addr().Is4In6():
		rep.addf(v.line, name, "%s is an IPv4-mapped IPv6 address; write it as IPv4", quoted(v.text))
	case prefix != prefix.Masked():
		rep.addf(v.line, name, "%s has host bits set; write %s", quoted(v.text), prefix.Masked())
	default:
		return prefix, true
	}
	return netip.Prefix{}, false
}
