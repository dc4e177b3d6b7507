package desired

import (
	"fmt"
	"maps"
	"net/textproto"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired/yamlschema"
)

// maxAuthHeaders is the maximum number of headers that forward auth copies to a request.
const maxAuthHeaders = 32

// readAuth reads a route's auth field, which is `none` or a login.
func (r *overlayRoute) readAuth(v *value, name string, rep *report) {
	rep.expect(name, yamlschema.Of(yamlschema.String))
	if r.isPublic = v.scalar == "none"; r.isPublic {
		rep.refuseIfLegacy(v.line, name)
		return
	}
	r.Auth = readLogin(v, name, rep)
}

// readLogin reads the mapping form of auth. checkRouteAuth later resolves the names in it.
func readLogin(v *value, name string, rep *report) *RouteAuth {
	auth := &RouteAuth{}
	methods := map[string]func(entry, string){
		"basic":   func(e entry, name string) { auth.Basic, _ = rep.text(e.value, name) },
		"forward": func(e entry, name string) { auth.Forward = readForwardAuth(e.value, name, rep) },
		"oidc":    func(e entry, name string) { auth.OIDC = readOIDCRule(e.value, name, rep) },
	}
	names, others := slices.Sorted(maps.Keys(methods)), 0
	methods["cors_origins"] = func(e entry, name string) {
		rep.refuseIfLegacy(e.line, name)
		auth.CORS, others = &CORSRule{Origins: readOIDCList(e.value, name, rep, readOrigin)}, 1
	}
	if rep.fields(v, name, methods) && len(v.entries)-others != 1 {
		rep.addf(v.line, name, "must have exactly one of %s", strings.Join(names, ", "))
	}
	if auth.OIDC != nil && auth.CORS.Allows("*") {
		rep.addf(v.line, join(name, "cors_origins"), `"*" would let any page act as a logged-in user; list the origins`)
	}
	return auth
}

// readOrigin reads "*", or an origin in the form in which browsers send it.
func readOrigin(v *value, name string, rep *report) string {
	text := readOIDCText(v, name, rep)
	if text != "*" && (!originText.MatchString(text) || strings.HasPrefix(text, "https:") && strings.HasSuffix(text, ":443")) {
		rep.addf(v.line, name, `%s is neither "*" nor an origin such as https://app.example.com, in lower case and without a path or default port`, quoted(text))
	}
	return text
}

var originText = regexp.MustCompile(`^[a-z][a-z0-9+.-]*://[a-z0-9._-]+(:\d{1,5})?$`)

func readForwardAuth(v *value, name string, rep *report) *ForwardAuth {
	f := &ForwardAuth{Path: "/"}
	isMapping := rep.fields(v, name, map[string]func(entry, string){
		"service": func(e entry, name string) { f.Service, _ = rep.text(e.value, name) },
		"port": func(e entry, name string) {
			port, _ := rep.integer(e.value, name, 1, 65535)
			f.Port = uint16(port)
		},
		"path":    func(e entry, name string) { f.Path = readAuthPath(e.value, name, rep) },
		"headers": func(e entry, name string) { f.Headers = readAuthHeaders(e.value, name, rep) },
	})
	for _, field := range []string{"service", "port"} {
		rep.expectRequired(name, field)
		if isMapping && !slices.ContainsFunc(v.entries, func(e entry) bool { return e.key == field }) {
			rep.addf(v.line, name, "a %s is missing", field)
		}
	}
	return f
}

// readAuthPath reads the path and query of the requests to an auth service.
func readAuthPath(v *value, name string, rep *report) string {
	text, ok := rep.text(v, name)
	if !ok {
		return ""
	}
	_, err := url.ParseRequestURI(text)
	switch {
	case len(text) > maxRoutePath:
		rep.addf(v.line, name, "%s is longer than %d characters", quoted(text), maxRoutePath)
	case err != nil || text[0] != '/' || strings.HasPrefix(text, "//") || strings.Trim(text, routePathCharacters+"?%") != "":
		rep.addf(v.line, name, "%s is not a path such as /api/authz/forward-auth or /oauth2/auth?allowed_groups=ops", quoted(text))
	}
	return text
}

// reservedAuthHeaders cannot be copied from the response of an auth service, because they describe
// the connection, the body or the client of a request.
var reservedAuthHeaders = []string{
	"Connection", "Content-Length", "Content-Type", "Cookie", "Host", "Keep-Alive", "Set-Cookie", "Te", "Trailer", "Transfer-Encoding", "Upgrade",
	"X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Prefix", "X-Forwarded-Proto",
}

// readAuthHeaders reads a list of header names, and normalizes it to the form of ForwardAuth.Headers.
func readAuthHeaders(v *value, name string, rep *report) []string {
	if !rep.texts(v, name) {
		return nil
	}
	if len(v.items) > maxAuthHeaders {
		rep.addf(v.line, name, "more than the limit of %d headers", maxAuthHeaders)
		return nil
	}
	var out []string
	for i, item := range v.items {
		header, here := textproto.CanonicalMIMEHeaderKey(item.text), fmt.Sprintf("%s[%d]", name, i)
		switch {
		case len(header) > maxLabel || strings.Trim(header, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-") != "":
			rep.addf(item.line, here, "%s is not a header name of at most %d letters, digits and -", quoted(item.text), maxLabel)
		case slices.Contains(reservedAuthHeaders, header):
			rep.addf(item.line, here, "%s cannot be copied from the auth service; list only headers that describe the user, such as Remote-User", quoted(item.text))
		default:
			out = append(out, header)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
