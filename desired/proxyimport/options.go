package proxyimport

import (
	"cmp"
	"fmt"
	"maps"
	"net/textproto"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired/yamlhint"
)

var (
	// credentialHeader matches the names of headers whose values a note must not show.
	credentialHeader = regexp.MustCompile(`(?i)auth|token|key|secret|pass|cookie`)
	// plainHeaderValue matches printable ASCII without the $ and { of password hashes and placeholders.
	plainHeaderValue = regexp.MustCompile(`^[ -#%-z|~]*$`)
	// passwordFileName matches the secret names that a suggestion may use.
	passwordFileName = regexp.MustCompile(`^[a-z0-9][a-z0-9_.-]{0,62}$`)
)

// proxyOptions holds the login and the options of a proxyRoute.
type proxyOptions struct {
	passwords string   // the secret that the user must create for basic auth
	users     []string // the htpasswd lines for that secret, if they are known; never put them into a note
	forward   *forwardAuth
	// headers and requestHeaders hold values by canonical name. The value "" removes the header.
	headers, requestHeaders map[string]string
	compress, sticky        bool
	rateLimit               string // as in jaco.yaml
	maxBody                 uint64 // in bytes; 0 is unlimited
	redirectTo              string // the domain to which all requests are redirected
	redirectFrom            []string
}

// forwardAuth is a login that another service of the deployment checks.
type forwardAuth struct {
	service, path string
	port          uint16
	headers       []string // copied from the service's response to the admitted request
}

// requirePassword adds basic auth. The parameter source identifies the list of users.
func (r *proxyRoute) requirePassword(source string) {
	name := "htpasswd-" + strings.ReplaceAll(source, "@", ".")
	if r.passwords != "" && r.passwords != name || r.forward != nil {
		r.block("two logins on one route")
	}
	if !passwordFileName.MatchString(name) {
		r.block("the name " + r.rules.Quote(source))
	}
	r.passwords = name
}

// requireForwardAuth adds forward auth by the service at a URL.
func (r *proxyRoute) requireForwardAuth(address string, headers []string) {
	if r.passwords != "" || r.forward != nil {
		r.block("two logins on one route")
	}
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" || u.User != nil || !plainHeaderValue.MatchString(address) {
		r.block("the address of the auth service")
		r.mayRestrict = true
		return
	}
	r.forward = &forwardAuth{service: u.Hostname(), path: u.RequestURI(), headers: headers}
	if _, err := fmt.Sscan(cmp.Or(u.Port(), "80"), &r.forward.port); err != nil {
		r.block("the port of the auth service")
	}
}

// setHeader sets or removes a response header.
func (r *proxyRoute) setHeader(name, value string) { r.headers = r.withHeader(r.headers, name, value) }

// setRequestHeader sets or removes a request header.
func (r *proxyRoute) setRequestHeader(name, value string) {
	if strings.EqualFold(name, "X-Forwarded-Proto") && value == "https" {
		return // the ingress sets it
	}
	r.requestHeaders = r.withHeader(r.requestHeaders, name, value)
}

// withHeader returns a copy of headers with another entry, because routes can share the map.
func (r *proxyRoute) withHeader(headers map[string]string, name, value string) map[string]string {
	name = textproto.CanonicalMIMEHeaderKey(name)
	before, twice := headers[name]
	if twice && before != value || len(headers) >= r.rules.MaxHeaderEdits || !plainHeaderValue.MatchString(value) ||
		value != "" && credentialHeader.MatchString(name) {
		r.block("the header " + r.rules.Quote(name))
		return headers
	}
	edited := map[string]string{name: value}
	maps.Copy(edited, headers)
	return edited
}

// limitRate sets the most generous rate_limit that exceeds neither the rate nor the burst of a token
// bucket. A limit that would cut the rate by more than half is not a translation.
func (r *proxyRoute) limitRate(requests int, period time.Duration, burst int) {
	if r.rateLimit != "" || requests < 1 || period <= 0 {
		r.block("the rate limit")
		return
	}
	rate, best := float64(requests)/period.Seconds(), 0.0
	for _, unit := range []struct {
		name   string
		length time.Duration
	}{{"h", time.Hour}, {"m", time.Minute}, {"s", time.Second}} {
		n := int(min(float64(burst), float64(requests)*unit.length.Seconds()/period.Seconds(), float64(r.rules.MaxRateLimit)))
		if reached := float64(n) / unit.length.Seconds(); reached > best {
			best, r.rateLimit = reached, fmt.Sprintf("%d/%s", n, unit.name)
		}
	}
	if best < rate/2 {
		r.block("a rate limit with a burst far below its rate")
	}
}

// limitBody limits the size of a request's body, and reports whether the size is valid.
func (r *proxyRoute) limitBody(bytes string) bool {
	size, err := strconv.ParseUint(bytes, 10, 63)
	if size != 0 {
		r.maxBody = min(size, cmp.Or(r.maxBody, size))
	}
	return err == nil
}

// redirect makes the route redirect all requests to a domain.
func (r *proxyRoute) redirect(domain string) {
	domain = r.rules.Domain(domain)
	if domain == "" || r.redirectTo != "" || r.path != "" {
		r.block("the redirect")
		return
	}
	r.redirectTo = domain
}

// checkForwardAuth blocks forward auth that would not behave as in the other proxy.
func (r *proxyRoute) checkForwardAuth(d *Deployment) {
	if r.forward == nil {
		return
	}
	auth := d.serviceAt(r.forward.service)
	switch forward := *r.forward; { // a copy, because routes can share it
	case !auth.Reachable:
		r.blockLogin("an auth service that is not a reachable service of this deployment")
	case auth.Stack == r.stack:
		forward.service, r.forward = auth.Name, &forward
	default:
		forward.service, r.forward = auth.Name+"."+auth.Stack, &forward
	}
	if r.strip || len(r.requestHeaders) > 0 { // the auth service of a route sees the original request
		r.block("forward auth together with a change of the request")
	}
}

// checkHeaders blocks the route if jaco.yaml would refuse its headers. It then forgets them, so that
// the next middleware is checked separately.
func (r *proxyRoute) checkHeaders() {
	probe := proxyRoute{domain: "example.com", service: "web", port: "80"}
	probe.headers, probe.requestHeaders = r.headers, r.requestHeaders
	if field := r.rules.RefusedField(probe.yaml()); field != "" {
		r.block("the value for " + field)
		r.headers, r.requestHeaders = nil, nil
	}
}

// checkSyntax blocks a route that jaco.yaml would refuse, or that a note would cut off. A domain that
// cannot get a public certificate gets one from the cluster's CA.
func (r *proxyRoute) checkSyntax() {
	if r.obstacle != "" || r.service == "" || r.domain == "" {
		return
	}
	field := r.rules.RefusedField(r.yaml())
	if field == "tls" && r.tls == "" {
		r.tls = tlsInternal
		field = r.rules.RefusedField(r.yaml())
	}
	if strings.HasPrefix(field, "auth") {
		r.blockLogin("the value for " + field)
	} else if field != "" {
		r.block("the value for " + field)
	}
	if len(suggestion(r.yaml())) > r.rules.MaxNoteBytes {
		r.block("a route of this length")
	}
}

// login returns the value of the route's auth field, or "".
func (o *proxyOptions) login() string {
	switch f := o.forward; {
	case o.passwords != "":
		return "{basic: " + yamlhint.Word(o.passwords) + "}"
	case f == nil:
		return ""
	case len(f.headers) == 0:
		return fmt.Sprintf("{forward: {service: %s, port: %d, path: %s}}", yamlhint.Word(f.service), f.port, yamlhint.Word(f.path))
	default:
		return fmt.Sprintf("{forward: {service: %s, port: %d, path: %s, headers: %s}}", yamlhint.Word(f.service), f.port, yamlhint.Word(f.path), yamlList(f.headers))
	}
}

// hasGuardsOf reports whether o has the limits and all header changes of other.
func (o *proxyOptions) hasGuardsOf(other *proxyOptions) bool {
	contains := func(have, want map[string]string) bool {
		for name, value := range want {
			if got, found := have[name]; !found || got != value {
				return false
			}
		}
		return true
	}
	hasLimits := (other.rateLimit == "" || other.rateLimit == o.rateLimit) && (other.maxBody == 0 || other.maxBody == o.maxBody)
	return hasLimits && contains(o.headers, other.headers) && contains(o.requestHeaders, other.requestHeaders)
}

// fields returns the options as fields of a route in jaco.yaml, each with a leading comma.
func (o *proxyOptions) fields() string {
	var text strings.Builder
	add := func(name string, set bool, value string) {
		if set {
			text.WriteString(", " + name + ": " + value)
		}
	}
	add("auth", o.login() != "", o.login())
	add("redirect_from", len(o.redirectFrom) > 0, yamlList(o.redirectFrom))
	add("headers", len(o.headers) > 0, yamlHeaders(o.headers))
	add("request_headers", len(o.requestHeaders) > 0, yamlHeaders(o.requestHeaders))
	add("compress", o.compress, "true")
	add("sticky", o.sticky, "true")
	add("rate_limit", o.rateLimit != "", o.rateLimit)
	add("max_body", o.maxBody != 0, strconv.FormatUint(o.maxBody, 10))
	return text.String()
}

func yamlList(items []string) string {
	words := make([]string, len(items))
	for i, item := range items {
		words[i] = yamlhint.Word(item)
	}
	return "[" + strings.Join(words, ", ") + "]"
}

func yamlHeaders(headers map[string]string) string {
	var entries []string
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		value := "null"
		if headers[name] != "" {
			value = yamlhint.Word(headers[name])
		}
		entries = append(entries, yamlhint.Word(name)+": "+value)
	}
	return "{" + strings.Join(entries, ", ") + "}"
}
