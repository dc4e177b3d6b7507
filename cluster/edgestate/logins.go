package edgestate

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// PasswordFile identifies the htpasswd file of a route with basic auth. State is stored in plaintext,
// so it omits the file's content, which the edge requests separately.
type PasswordFile struct {
	Deployment string `json:"deployment"`
	Secret     string `json:"secret"` // RouteAuth.Basic
	Digest     string `json:"digest"` // the SHA-256 of the encrypted file, in hex
}

// Key returns the file's identifier, which is used between jacod and the edge, and on disk.
func (f PasswordFile) Key() string { return f.Deployment + "/" + f.Secret + "/" + f.Digest }

// PasswordFiles returns the htpasswd files that the routes of the accepted revisions use, ordered by
// deployment and secret.
func PasswordFiles(v *verified.View) []PasswordFile {
	var out []PasswordFile
	for _, name := range deploymentsWith(v, func(d *desired.Deployment) bool { return len(d.PasswordFiles) > 0 }) {
		d := v.Deployments[name].Desired
		for i := range d.PasswordFiles {
			digest := sha256.Sum256([]byte(d.PasswordFiles[i].File.Data))
			out = append(out, PasswordFile{Deployment: name, Secret: d.PasswordFiles[i].Name, Digest: hex.EncodeToString(digest[:])})
		}
	}
	return out
}

// MaxPasswordProblems limits how many unusable htpasswd files a node reports.
const MaxPasswordProblems = 64

// PasswordProblem is an htpasswd file that a node cannot use.
type PasswordProblem struct {
	Deployment string             `json:"deployment"`
	Secret     string             `json:"secret"`
	Reason     string             `json:"reason"`         // never quotes the file
	Code       cluster.ReasonCode `json:"code,omitempty"` // set only in the output of jaco status
	// Partial is set if only some lines are invalid. The other users can log in.
	Partial bool `json:"partial,omitempty"`
}

// MaxLoginPageRoutes limits the length of IngressStatus.LoginPageRoutes.
const MaxLoginPageRoutes = 64

// RoutePlace identifies an HTTP route.
type RoutePlace struct {
	Domain string `json:"domain"`
	Path   string `json:"path"`
}

// AuthService is a port of a service that checks requests for routes with forward auth.
type AuthService struct {
	Deployment string `json:"deployment"`
	Service    string `json:"service"`
	Port       uint16 `json:"port"`
}

// AuthService returns the route's auth service. The boolean result is false unless the route has
// forward auth.
func (r *Route) AuthService() (AuthService, bool) {
	if r.Route.Auth == nil || r.Route.Auth.Forward == nil {
		return AuthService{}, false
	}
	f := r.Route.Auth.Forward
	return AuthService{Deployment: cmp.Or(f.Deployment, r.Deployment), Service: f.Service, Port: f.Port}, true
}

// AuthPool is an auth service with its backends.
type AuthPool struct {
	AuthService
	Backends  []Backend `json:"backends"`            // sorted by slot, then by replica ID
	Replacing bool      `json:"replacing,omitempty"` // see Route.Replacing
}

// AuthPools returns the auth services of the given routes with their backends, as the node would use
// them.
func AuthPools(s *cluster.Snapshot, v *verified.View, node string, routes []Route) []AuthPool {
	if !slices.ContainsFunc(routes, func(r Route) bool { _, found := r.AuthService(); return found }) {
		return nil
	}
	return new(Cache).newBuilder(s, v, node, nil).authPools(routes)
}

// authPools returns the auth services of routes, in the order of their first use. A service that no
// accepted revision defines has no backends.
func (b *builder) authPools(routes []Route) []AuthPool {
	var out []AuthPool
	seen := map[AuthService]bool{}
	for i := range routes {
		service, found := routes[i].AuthService()
		if !found || seen[service] {
			continue
		}
		seen[service] = true
		pool := AuthPool{AuthService: service}
		if a := b.view.Deployments[service.Deployment]; a.WithService(service.Service) != nil && a.Desired != nil {
			pools := b.pools(a)
			pool.Replacing = pools.replacing[service.Service]
			pool.Backends = pools.backendsFor(&desired.Route{Service: service.Service, Port: service.Port})
		}
		out = append(out, pool)
	}
	return out
}
