package ingress

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/jaco-sh/jaco/ingress/dns01"
	"github.com/jaco-sh/jaco/ingress/oidc"
)

const (
	httpPort  = 80
	httpsPort = 443
	// webhookPort and webhookPath are where jacod receives push webhooks.
	webhookPort = 7080
	webhookPath = "/webhook"
	// defaultName is the default of Options.Name.
	defaultName = "jaco"
	// renewInterval is the default of Options.RenewInterval. It is roughly how long other nodes
	// keep serving the old certificate after one node has renewed it.
	renewInterval = 10 * time.Second
	// authTimeout is the default of Options.AuthTimeout.
	authTimeout = 10 * time.Second
)

// Options configures a Server. The options are fixed for the Server's lifetime.
type Options struct {
	// Name is the name of the Server's modules in Caddy's registry. The default is "jaco". Each
	// Server in a process needs a different name.
	Name string
	// Host is the address to listen on, or "" for all addresses.
	Host string
	// HTTPPort and HTTPSPort are the TCP ports to listen on. HTTPSPort is also the UDP port for
	// HTTP/3. The defaults are 80 and 443.
	HTTPPort, HTTPSPort uint16
	// ReadHeaderTimeout limits how long a client may take to send a request header. The default is
	// Caddy's, one minute.
	ReadHeaderTimeout time.Duration
	// BodyIdleTimeout limits how long a client may pause while it sends a request body, except in a
	// gRPC call. The default is Caddy's, one minute.
	BodyIdleTimeout time.Duration
	// MaxHeader limits the size of a request header in bytes, including the request line. The
	// default is 64 KiB. net/http allows 4 KiB on top of the limit.
	MaxHeader int
	// Connections limits the number of concurrent connections and, separately, of concurrent
	// requests. The default is 16,384. ConnectionsPerClient is the same limit for one client
	// address. Its default is half of Connections, which is generous because a TCP load balancer
	// looks like a single client.
	Connections, ConnectionsPerClient int
	// Storage stores certificates, keys, locks and challenge tokens. It is required.
	Storage certmagic.Storage
	// ACMERoots lists PEM files with the roots for verifying the ACME server's TLS certificate.
	// They replace the system roots.
	ACMERoots []string
	// Secret returns the plaintext of a secret in Config, such as ACME.MACKey. If Secret is nil, such
	// values are used as they are.
	Secret func(ctx context.Context, secret string) ([]byte, error)
	// Passwords supplies Config.PasswordFiles. If it is nil, routes with basic auth respond with 503.
	Passwords *PasswordSource
	// AuthTimeout limits the wait for an auth service, or for a password check to start. The default is
	// 10 seconds.
	AuthTimeout time.Duration
	// OIDCCache keeps the credentials for OIDC logins across restarts. It may be nil.
	OIDCCache oidc.Cache
	// IssuerTransport sends requests to the OIDC issuer. The default is http.DefaultTransport.
	IssuerTransport http.RoundTripper
	// DNS configures the lookups and requests of the DNS-01 challenge.
	DNS dns01.Options
	// RenewInterval is how often to check whether a certificate is due for renewal or was renewed
	// by another node. The default is 10 seconds.
	RenewInterval time.Duration
	// Resolver looks up a name before a certificate is ordered for it. The default is
	// net.DefaultResolver.
	Resolver Resolver
	// Ask reports whether a resolved address may be probed over HTTP to check that it leads to this
	// cluster. By default only public addresses are probed.
	Ask func(netip.Addr) bool
	// Webhook is the address of the local jacod's webhook listener, which receives the requests for
	// Config.WebhookDomain. The default is 127.0.0.1:7080.
	Webhook netip.AddrPort
	// Inherited holds the listening sockets that the previous edge process handed over, by port.
	Inherited map[uint16]*os.File
	// Drain is how long Run waits for requests in flight when it ends. With 0 it does not wait.
	//
	// Leave, if not nil, is called with each listening socket before draining starts. It may
	// duplicate the descriptor to hand the socket to the next edge process.
	Drain time.Duration
	Leave func(port uint16, listener *os.File)
	// Dashboard is the path of the Unix socket on which the local jacod serves Config.Dashboard.
	Dashboard string
	// TrustedDashboard is the path of the Unix socket on which jacod serves the dashboard without asking
	// for a token. Only requests that have passed the OIDC login may be sent there.
	TrustedDashboard string
	// Probe finds the nodes that do not answer; see Readiness. If it is nil, all nodes count as answering.
	Probe ProbeFunc
	// Metrics receives request metrics. It may be nil.
	Metrics Collector
	// AccessLog enables logging of every request, at level info.
	AccessLog bool
	Log       *slog.Logger // required
	// Now is the clock for latencies, backend ejection and retry times. The default is time.Now.
	Now func() time.Time
	// Random returns a number from 0 to n-1, to choose a replica during a canary. The default is rand.IntN.
	Random func(n int) int

	// skipCleanup turns off Caddy's cleanup of the storage. Tests set it, because the race detector reports the
	// start of that cleanup: Caddy sets a field of its TLS app while a certificate event copies the whole app.
	skipCleanup bool
}

// withDefaults validates the options and fills in defaults.
func (o Options) withDefaults() (Options, error) {
	if o.Storage == nil {
		return o, errors.New("ingress: no storage for certificates")
	}
	if o.Log == nil {
		return o, errors.New("ingress: no logger")
	}
	if o.Name == "" {
		o.Name = defaultName
	}
	o.Name = strings.ToLower(o.Name) // Caddy registers network names verbatim but looks them up in lower case
	if o.RenewInterval <= 0 {
		o.RenewInterval = renewInterval
	}
	if o.AuthTimeout <= 0 {
		o.AuthTimeout = authTimeout
	}
	if o.Resolver == nil {
		o.Resolver = net.DefaultResolver
	}
	if o.MaxHeader <= 0 {
		o.MaxHeader = defaultHeader
	}
	if o.Connections <= 0 {
		o.Connections = defaultConnections
	}
	if o.ConnectionsPerClient <= 0 {
		o.ConnectionsPerClient = max(o.Connections/2, 1)
	}
	if o.Ask == nil {
		o.Ask = isPublic
	}
	if o.HTTPPort == 0 {
		o.HTTPPort = httpPort
	}
	if o.HTTPSPort == 0 {
		o.HTTPSPort = httpsPort
	}
	if o.HTTPPort == o.HTTPSPort {
		return o, fmt.Errorf("ingress: port %d cannot be both http and https", o.HTTPPort)
	}
	if !o.Webhook.IsValid() {
		o.Webhook = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), webhookPort)
	}
	if o.Random == nil {
		o.Random = rand.IntN
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	return o, nil
}
