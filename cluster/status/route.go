package status

import (
	"net/url"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

// Route describes one ingress route of an accepted revision.
type Route struct {
	Domain     string `json:"domain"` // "" for a port route
	Path       string `json:"path"`   // "" for a port route
	Listen     string `json:"listen"` // such as "5432/tcp"; "" for a domain route
	Deployment string `json:"deployment"`
	Service    string `json:"service"`
	Port       int    `json:"port"` // the container port
	// TLS is auto, internal, off or the name of a secret. It is "" for a port route.
	TLS       string `json:"tls"`
	Endpoints int    `json:"endpoints"` // number of replicas that can receive traffic
	// Ready is true if the route has an endpoint and any certificate that it needs, and every reachable ingress node
	// can serve it.
	Ready  bool   `json:"ready"`
	Reason string `json:"reason"` // why Ready is false
	Code   Code   `json:"code,omitempty"`
	// RedirectTo is set on the route of a redirect_from domain. Such a route is ready without
	// endpoints.
	RedirectTo string `json:"redirect_to"`
	Protection
}

// URL returns the address at which a browser can open the route. It returns "" for a port route and
// for a wildcard domain.
func (r Route) URL() string {
	if r.Domain == "" || strings.HasPrefix(r.Domain, "*") {
		return ""
	}
	address := url.URL{Scheme: "https", Host: r.Domain, Path: strings.TrimSuffix(r.Path, "*")}
	if r.TLS == string(desired.TLSOff) {
		address.Scheme = "http"
	}
	return address.String()
}

// Protection describes the restrictions on a route's clients.
type Protection struct {
	Allow     []string    `json:"allow"`      // permitted client networks; empty if all clients are permitted
	Auth      LoginMethod `json:"auth"`       // "" if the route needs no login
	RateLimit string      `json:"rate_limit"` // such as "100/m"; "" for no limit
}

// LoginMethod is the key under a route's auth in jaco.yaml.
type LoginMethod string

// The login methods.
const (
	LoginBasic   LoginMethod = "basic"
	LoginForward LoginMethod = "forward"
	LoginOIDC    LoginMethod = "oidc"
)
