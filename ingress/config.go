package ingress

import (
	"net/netip"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/desired"
)

// Config describes everything that the ingress of one node serves. It is plain data.
type Config struct {
	Routes       []Route
	Streams      []Stream
	Certificates []Certificate
	ACME         ACME
	// PasswordFiles identifies the htpasswd files of the routes. Options.Passwords supplies their content.
	PasswordFiles []edgestate.PasswordFile
	// WebhookDomain is the domain at which the git host reaches jacod, or "" for none. No other
	// route may use it.
	WebhookDomain string
	// Dashboard is the route to jacod's dashboard, or nil for none. No other route may use its
	// domain.
	Dashboard *desired.Dashboard
	// OIDC is the issuer for OIDC logins. If it is nil, routes with such a login respond with 503.
	OIDC *desired.OIDC
	// TrustedProxies are the client addresses whose forwardingHeaders are trusted. The ingress
	// removes these headers from the requests of all other clients.
	TrustedProxies []netip.Prefix
	// ProxyProtocolFrom are the load balancers whose TCP connections must begin with a PROXY header.
	ProxyProtocolFrom []netip.Prefix
	// LoginCookies are removed from the requests to all services but those that they name.
	LoginCookies desired.LoginCookies
	// AuthServices decides which deployments receive the other well-known login cookies.
	AuthServices edgestate.AuthServices
	// Cluster is the cluster ID. Addresses are the addresses that the ingress nodes advertise to
	// other nodes.
	Cluster   string
	Addresses []netip.Addr
}

// ACME configures the public CA for routes with tls: auto.
type ACME struct {
	Disabled bool   // order no certificates
	CA       string // directory URL; "" means Let's Encrypt
	Email    string // account contact; optional
	// Staging is the URL of an ACME staging directory, or "" for none. The certificate for a new
	// domain is ordered there first, and only then from the production CA.
	Staging string
	// KeyID and MACKey are the external account binding (RFC 8555, section 7.3.4). Set both or
	// neither. MACKey is passed through Options.Secret to obtain the actual key.
	KeyID, MACKey string
	// DNS lists the zones whose domains use the DNS-01 challenge. Their credentials are passed through
	// Options.Secret too.
	DNS desired.DNSZones
}

// Target holds the fields that Route and Stream share: the service that receives the traffic and
// the clients that may reach it.
type Target struct {
	Deployment string
	Service    string
	Allow      []netip.Prefix // allowed client addresses; empty allows all
	LocalFirst bool           // prefer replicas on this node
	Backends   []Backend
	Replacing  bool // see edgestate.Route.Replacing
	// Maintenance is set while no client may reach the service. All its backends are then stopping.
	Maintenance bool
}

// Route is an HTTP route.
type Route struct {
	Target
	Domain    string // lower case; "*.example.com" matches exactly one extra label
	Path      string // as in desired.Route
	StripPath bool
	Port      uint16 // the container port in the current revision
	TLS       desired.RouteTLSMode
	Secret    string        // set if TLS is desired.TLSSecret
	Timeout   time.Duration // limit for the response header; 0 means none
	MaxBody   int64         // request body limit in bytes; 0 means none
	// Auth is the login that clients must pass, or nil for none.
	Auth *desired.RouteAuth
	// AuthBackends are the replicas of the service in Auth.Forward.
	AuthBackends []Backend
	// AuthReplacing is Target.Replacing for that service.
	AuthReplacing bool
	// Options is nil if the route has none of the options.
	Options *desired.RouteOptions
}

// Stream is a TCP route.
type Stream struct {
	Target
	Listen        uint16        // TCP port on this node
	IdleTimeout   time.Duration // limit for inactivity in both directions; 0 means none
	ProxyProtocol bool          // send a PROXY v2 header first
}

// Backend is one replica of a service.
type Backend struct {
	Replica  string
	Address  netip.AddrPort
	HTTPS    bool // the port expects TLS; only for a Route
	Local    bool // runs on this node
	Ready    bool // accepts traffic
	Stopping bool // gets no new requests; requests in flight may finish
	// Drain is how long tunnels may stay open once the replica is Stopping. See Departures.
	Drain time.Duration
	// Canary is set if the replica's responses are compared with the other backends' responses.
	Canary bool
}

// Certificate is a user-supplied certificate.
type Certificate struct {
	Secret string // name of the secret, for log messages
	// Domains are the domains of the routes that reference the certificate. The certificate is
	// served only for these domains, because other names that it covers may belong to another
	// deployment.
	Domains []string
	Chain   []byte // PEM, leaf first
	Key     []byte // PEM
}

// Build returns the Config for an edge state. The state does not contain user-supplied
// certificates, so the caller must decrypt those certificates and set Config.Certificates.
func Build(state *edgestate.State) Config {
	config := Config{Routes: make([]Route, 0, len(state.Routes)), Cluster: state.Cluster, ACME: ACME{Staging: (&desired.ACME{}).StagingCA()}}
	for i := range state.Nodes {
		if node := &state.Nodes[i]; node.Ingress && node.Endpoint.IsValid() {
			config.Addresses = append(config.Addresses, node.Endpoint.Addr().Unmap())
		}
	}
	if in := state.Ingress; in != nil {
		config.ACME = ACME{Disabled: in.ACME.Disabled, CA: in.ACME.CA, Email: in.ACME.Email, Staging: in.ACME.StagingCA(), DNS: in.ACME.DNS}
		if eab := in.ACME.EAB; eab != nil {
			config.ACME.KeyID, config.ACME.MACKey = eab.KeyID, eab.MACKey
		}
		config.WebhookDomain, config.TrustedProxies, config.Dashboard = in.WebhookDomain, in.TrustedProxies, in.Dashboard
		config.OIDC, config.ProxyProtocolFrom, config.LoginCookies = in.OIDC, in.ProxyProtocolFrom, in.LoginCookies
	}
	config.PasswordFiles = state.PasswordFiles
	config.AuthServices = state.AuthServices
	authTargets := authTargetsOf(state)
	total := 0
	for i := range state.Routes {
		total += len(state.Routes[i].Backends)
	}
	backends := make([]Backend, 0, total) // one allocation for all routes
	for i := range state.Routes {
		edge := &state.Routes[i]
		route := &edge.Route
		first := len(backends)
		for j := range edge.Backends {
			backends = append(backends, newBackend(&edge.Backends[j], state.Node))
		}
		target := Target{
			Deployment: edge.Deployment, Service: route.Service, Allow: route.Allow, LocalFirst: route.LocalFirst,
			Backends: backends[first:len(backends):len(backends)], Replacing: edge.Replacing,
		}
		if edge.Maintenance {
			target.startMaintenance()
		}
		if route.Listen != 0 {
			config.Streams = append(config.Streams, Stream{
				Target: target, Listen: route.Listen, IdleTimeout: route.IdleTimeout, ProxyProtocol: route.ProxyProtocol,
			})
			continue
		}
		authService, _ := edge.AuthService()
		auth := authTargets[authService]
		config.Routes = append(config.Routes, Route{
			Target: target, Domain: route.Domain, Path: route.Path, StripPath: route.StripPath, Port: route.Port,
			TLS: route.TLS.Mode, Secret: route.TLS.Secret, Timeout: route.Timeout, MaxBody: route.MaxBody,
			Auth: route.Auth, AuthBackends: auth.Backends, AuthReplacing: auth.Replacing, Options: route.Options,
		})
	}
	return config
}

// startMaintenance treats the backends like replicas that stop. Requests in flight can finish, but a tunnel such as a
// WebSocket is closed, because its client could keep writing.
func (t *Target) startMaintenance() {
	t.Maintenance = true
	t.Replacing = false
	for i := range t.Backends {
		t.Backends[i].Ready = false
		t.Backends[i].Stopping = true
		t.Backends[i].Drain = 0
	}
}

// newBackend converts a backend for the ingress of the given node.
func newBackend(b *edgestate.Backend, node string) Backend {
	return Backend{
		Replica: b.Replica, Address: b.Address, HTTPS: b.HTTPS, Local: b.Node == node,
		Ready: b.TakesTraffic(), Stopping: b.Stopping, Drain: b.Drain, Canary: b.Canary,
	}
}

// authTargetsOf returns the replicas of each auth service.
func authTargetsOf(state *edgestate.State) map[edgestate.AuthService]Target {
	out := map[edgestate.AuthService]Target{}
	for _, pool := range state.AuthPools {
		target := Target{Replacing: pool.Replacing}
		for i := range pool.Backends {
			target.Backends = append(target.Backends, newBackend(&pool.Backends[i], state.Node))
		}
		out[pool.AuthService] = target
	}
	return out
}

// Serves reports whether c has any route, and therefore needs a listener.
func (c *Config) Serves() bool {
	return len(c.Routes) > 0 || len(c.Streams) > 0 || c.WebhookDomain != "" || c.Dashboard != nil
}

func (t *Target) equal(o *Target) bool {
	return t.admitsLike(o) && t.LocalFirst == o.LocalFirst && t.Replacing == o.Replacing &&
		t.Maintenance == o.Maintenance && slices.Equal(t.Backends, o.Backends)
}

func (r *Route) equal(o *Route) bool {
	return r.Domain == o.Domain && r.Path == o.Path && r.StripPath == o.StripPath && r.TLS == o.TLS && r.Secret == o.Secret &&
		r.Port == o.Port && r.Timeout == o.Timeout && r.MaxBody == o.MaxBody && r.Target.equal(&o.Target) &&
		r.Auth.Equal(o.Auth) && slices.Equal(r.AuthBackends, o.AuthBackends) && r.AuthReplacing == o.AuthReplacing && r.Options.Equal(o.Options)
}
