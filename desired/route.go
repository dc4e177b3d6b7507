package desired

import (
	"bytes"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"time"
)

// Route sends external traffic to a service. It matches either HTTP requests by domain, or TCP
// connections by port on every ingress node. Its JSON encoding is part of edgestate.State, so
// fields may be added but never renamed.
type Route struct {
	// Domain is in lower-case ASCII (A-labels, RFC 5890). Its first label may be "*", which matches
	// exactly one label. It is empty for a TCP route.
	Domain string `json:"domain,omitempty"`
	// Path is a prefix that matches whole segments: "/api" matches "/api" and "/api/x", but not
	// "/apis". It starts with "/" and has no trailing slash, except for the default "/", which
	// matches all paths. The longest matching path of a domain wins. It is empty for a TCP route.
	// If it ends with "*", its last segment may continue: "/api*" also matches "/apis".
	Path string `json:"path,omitempty"`
	// StripPath removes Path from a request before it is forwarded.
	StripPath bool     `json:"strip_path,omitempty"`
	TLS       RouteTLS `json:"tls,omitzero"`
	// Listen is the port of a TCP route, and 0 for an HTTP route.
	Listen  uint16 `json:"listen,omitempty"`
	Service string `json:"service"`
	Port    uint16 `json:"port"` // the container port
	// HTTPS is set if the service expects TLS on Port (`scheme: https`). HTTP only.
	HTTPS bool `json:"https,omitempty"`
	// Timeout bounds the wait for the service's response header. 0 means no limit. HTTP only.
	Timeout time.Duration `json:"timeout,omitempty"`
	// IdleTimeout closes a connection that has been idle in both directions for this long. 0
	// selects the ingress's default. TCP only.
	IdleTimeout time.Duration `json:"idle_timeout,omitempty"`
	// MaxBody bounds a request body in bytes. 0 means no limit. HTTP only.
	MaxBody int64 `json:"max_body,omitempty"`
	// Allow lists the permitted client addresses, sorted. Nil permits all clients.
	Allow []netip.Prefix `json:"allow,omitempty"`
	// Auth is the login that clients must pass, or nil for none. HTTP only.
	Auth *RouteAuth `json:"auth,omitempty"`
	// Options is nil if the route has none of the options. HTTP only.
	Options *RouteOptions `json:"options,omitempty"`
	// ProxyProtocol sends the client's address to the service in a PROXY protocol v2 header. TCP
	// only.
	ProxyProtocol bool `json:"proxy_protocol,omitempty"`
	// LocalFirst prefers replicas on the ingress node itself, as long as at least one of them is
	// ready.
	LocalFirst bool `json:"local_first,omitempty"`
	// File and Line are the position of the route's definition.
	File string `json:"file"`
	Line int    `json:"line"`
}

// RouteTLS selects the source of a route's certificate.
type RouteTLS struct {
	Mode RouteTLSMode `json:"mode,omitempty"` // empty for a TCP route
	// Secret names an entry under secrets in the compose file. It is set only with TLSSecret.
	Secret string `json:"secret,omitempty"`
}

// String returns the value of tls as written in jaco.yaml.
func (t RouteTLS) String() string {
	if t.Mode == TLSSecret {
		return t.Secret
	}
	return string(t.Mode)
}

// RouteTLSMode selects the issuer of a certificate.
type RouteTLSMode string

// The modes of tls.
const (
	TLSAuto     RouteTLSMode = "auto"     // an ACME CA; the default
	TLSInternal RouteTLSMode = "internal" // the cluster's own CA
	TLSOff      RouteTLSMode = "off"      // plain HTTP
	TLSSecret   RouteTLSMode = "secret"   // a user-supplied certificate; see RouteSecret
)

// Key identifies a route and is unique within a cluster. It is "shop.example.com/api" for an HTTP
// route and "5432/tcp" for a TCP route.
func (r *Route) Key() string {
	if r.Listen != 0 {
		return strconv.Itoa(int(r.Listen)) + "/tcp"
	}
	return r.Domain + r.Path
}

// The keys in the encrypted file of a user-supplied certificate. Both values are PEM.
const (
	SecretCertificate = "certificate" // the leaf first, then the chain
	SecretKey         = "key"
)

// RouteSecret is an encrypted file that the ingress reads. A user-supplied certificate is a YAML or
// JSON file with the keys SecretCertificate and SecretKey. A password file is in htpasswd format.
type RouteSecret struct {
	Name string // its key under secrets in the compose file
	File EncryptedFile
}

// RouteSecret returns the secret that a route's TLS.Secret names, or nil.
func (d *Deployment) RouteSecret(name string) *RouteSecret {
	for i := range d.RouteSecrets {
		if d.RouteSecrets[i].Name == name {
			return &d.RouteSecrets[i]
		}
	}
	return nil
}

// Equal reports whether two routes are identical, including File and Line. It avoids reflection,
// which is too slow for thousands of routes.
func (r *Route) Equal(o *Route) bool {
	return r.Domain == o.Domain && r.Path == o.Path && r.StripPath == o.StripPath && r.TLS == o.TLS &&
		r.Listen == o.Listen && r.Service == o.Service && r.Port == o.Port && r.HTTPS == o.HTTPS &&
		r.Timeout == o.Timeout && r.IdleTimeout == o.IdleTimeout && r.MaxBody == o.MaxBody &&
		slices.Equal(r.Allow, o.Allow) && r.ProxyProtocol == o.ProxyProtocol && r.LocalFirst == o.LocalFirst &&
		r.Auth.Equal(o.Auth) && r.Options.Equal(o.Options) && r.File == o.File && r.Line == o.Line
}

// RouteAuth is the login that a route requires. A revision sets one method. While revisions with different methods
// serve, the route has all of them. The JSON encoding is part of edgestate.State, so fields may be added but never
// renamed.
type RouteAuth struct {
	// Basic names an entry under secrets in the compose file, which is an encrypted htpasswd file.
	Basic   string       `json:"basic,omitempty"`
	Forward *ForwardAuth `json:"forward,omitempty"`
	OIDC    *OIDCRule    `json:"oidc,omitempty"`
	// CORS is nil unless the route has cors_origins.
	CORS *CORSRule `json:"cors,omitempty"`
}

// CORSRule selects the origins whose pages may call a route with a login. Their preflight requests need no login.
type CORSRule struct {
	Origins []string `json:"origins"` // sorted; each is "*" or an origin such as https://app.example.com
}

// Allows reports whether the rule, which may be nil, matches the value of an Origin header.
func (r *CORSRule) Allows(origin string) bool {
	return r != nil && origin != "" && (slices.Contains(r.Origins, origin) || slices.Contains(r.Origins, "*"))
}

// ForwardAuth describes a service that admits or refuses each request of a route.
type ForwardAuth struct {
	// Deployment is empty if the service is in the route's own deployment.
	Deployment string `json:"deployment,omitempty"`
	Service    string `json:"service"`
	Port       uint16 `json:"port"` // the container port
	Path       string `json:"path"` // starts with "/", and may have a query
	// Headers are copied from the auth service's response to the admitted request. The names are
	// canonical and sorted.
	Headers []string `json:"headers,omitempty"`
}

// Equal reports whether two logins are identical. Either may be nil.
func (a *RouteAuth) Equal(o *RouteAuth) bool { return a == o || reflect.DeepEqual(a, o) }

// RouteOptions holds the optional behavior of an HTTP route, except for its login. Its JSON encoding
// is part of edgestate.State, so fields may be added but never renamed.
type RouteOptions struct {
	// RedirectTo is the domain to which the route redirects all requests. The compiler adds such a
	// route for each entry of redirect_from, so the entry has a certificate and an owner like any other
	// domain. The route names the service of its target, but never sends it a request.
	RedirectTo string `json:"redirect_to,omitempty"`
	// Headers changes responses, and RequestHeaders changes requests. Both are sorted by name.
	Headers        []HeaderEdit `json:"headers,omitempty"`
	RequestHeaders []HeaderEdit `json:"request_headers,omitempty"`
	// Compress compresses text responses with zstd or gzip.
	Compress bool `json:"compress,omitempty"`
	// Sticky uses a cookie to send all requests of a client to the same replica.
	Sticky bool `json:"sticky,omitempty"`
	// RateLimit applies to each client on each ingress node. The zero value means no limit.
	RateLimit RateLimit `json:"rate_limit,omitzero"`
	// UnavailablePage is served if no replica is available. The zero value selects the default text.
	UnavailablePage Page `json:"unavailable_page,omitzero"`
}

// HeaderEdit sets or removes one HTTP header.
type HeaderEdit struct {
	Name  string `json:"name"`            // in canonical form, such as X-Frame-Options
	Value string `json:"value,omitempty"` // "" removes the header
}

// RateLimit is a token bucket that holds Requests tokens, and refills completely within Period.
type RateLimit struct {
	Requests int           `json:"requests"`
	Period   time.Duration `json:"period"`
}

// Page is a file of the deployment that the ingress serves itself.
type Page struct {
	ContentType string `json:"content_type"`
	Body        []byte `json:"body"`
}

// Equal reports whether o and p are identical. Either may be nil.
func (o *RouteOptions) Equal(p *RouteOptions) bool {
	if o == nil || p == nil || o == p {
		return o == p
	}
	return o.RedirectTo == p.RedirectTo && slices.Equal(o.Headers, p.Headers) && slices.Equal(o.RequestHeaders, p.RequestHeaders) &&
		o.Compress == p.Compress && o.Sticky == p.Sticky && o.RateLimit == p.RateLimit &&
		o.UnavailablePage.ContentType == p.UnavailablePage.ContentType && bytes.Equal(o.UnavailablePage.Body, p.UnavailablePage.Body)
}

// RedirectTo returns the domain to which the route redirects, or "" if the route leads to its service.
func (r *Route) RedirectTo() string {
	if r.Options == nil {
		return ""
	}
	return r.Options.RedirectTo
}
