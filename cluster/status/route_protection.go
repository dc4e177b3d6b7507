package status

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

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

func routeProtection(r *desired.Route) Protection {
	p := Protection{Allow: make([]string, len(r.Allow))}
	for i, network := range r.Allow {
		p.Allow[i] = network.String()
	}
	switch {
	case r.Auth == nil:
	case r.Auth.Basic != "":
		p.Auth = LoginBasic
	case r.Auth.Forward != nil:
		p.Auth = LoginForward
	case r.Auth.OIDC != nil:
		p.Auth = LoginOIDC
	}
	if r.Options != nil && r.Options.RateLimit.Requests > 0 {
		limit := r.Options.RateLimit
		unit := map[time.Duration]string{time.Second: "s", time.Minute: "m", time.Hour: "h"}[limit.Period]
		p.RateLimit = fmt.Sprintf("%d/%s", limit.Requests, cmp.Or(unit, limit.Period.String()))
	}
	return p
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
