// Package dns is the DNS server for containers. It listens on the gateway of every bridge, resolves
// service names, and forwards all other queries.
//
//   - A client can resolve only services that share a network with it, and gets their addresses on
//     that network.
//   - Such a service never yields NXDOMAIN, even if it has no replicas.
//   - Answers list ready replicas. If none is ready, they list running replicas, because replicas
//     may need to find each other to become ready. A replica that looks up its own service always
//     gets its own address too.
//   - Answers come from an immutable table behind an atomic pointer, so they never wait for a lock
//     or for another client.
//   - The name of a service that the client cannot see gets an empty answer, and is not forwarded.
//   - Nothing is forwarded for a client that is only on internal networks, because DNS queries can
//     carry data out of the cluster.
//
// Names are case-insensitive and have no domain suffix:
//
//	<service>                      a service of the client's deployment
//	<alias>                        an alias on one of the client's networks; its own deployment wins
//	<slot>.<service>               one slot of a service
//	<service>.<deployment>         a service of any deployment on one of the client's networks
//	<slot>.<service>.<deployment>  one slot of such a service
//	<deployment>_<service>         the same as <service>.<deployment>, as in a Swarm stack
//	tasks.<service>                all replicas of a service, as in Swarm
//	<replica name>                 one of Endpoint.Names, in the client's deployment
//	_<port>._tcp.<any of these>    SRV records for the slots, with that port; _udp works too
//	metrics.jaco.internal          this node's metrics listener, if it is enabled
package dns

import (
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"time"
)

// Config is an immutable snapshot of the server's configuration.
type Config struct {
	// Listeners are the addresses to serve, on UDP and TCP port 53.
	Listeners []Listener
	Services  []Service
	// Clients are this node's containers. A client with any other address is assumed to be on
	// Listener.Network only.
	Clients []Client
	// Upstreams are the resolvers for all other names. If it is empty, the node's resolv.conf is
	// used.
	Upstreams []netip.AddrPort
	// Internal lists the networks that have no access to the outside. Nothing is forwarded for a
	// client that is only on such networks.
	Internal []string
	// Pool contains all container addresses. Entries of Client.Upstreams inside the pool are
	// ignored, because the node may be able to reach containers that the client is not allowed to
	// reach.
	Pool netip.Prefix
	// Metrics is the address of this node's metrics listener, or the zero value if it is disabled.
	Metrics netip.Addr
	// Counterparts redirects names such as db.shop for the clients in further environments.
	Counterparts []Counterpart
	// ServiceNames lists the services of the whole cluster by deployment, in lower case. The service "*" stands for
	// any name. The server retains the map.
	ServiceNames map[string][]string
}

// Counterpart is the deployment that clients in an environment mean by the name of a folder.
type Counterpart struct{ Environment, Folder, Deployment string }

// metricsName resolves to Config.Metrics for every client. No service or alias can override it.
const metricsName = "metrics.jaco.internal"

// Listener is the gateway of one bridge.
type Listener struct {
	Address netip.Addr
	Network string
}

// Client is a container that sends queries.
type Client struct {
	Address    netip.Addr
	Deployment string   // the client may omit this suffix from service names
	Networks   []string // attached networks; only services on them are visible
	// Environment is the Service.Environment of the client's service.
	Environment string
	// Neighbours lets the client omit the deployment from the name of another deployment's service.
	Neighbours bool
	// Upstreams replaces Config.Upstreams for this client if it is not empty. Loopback addresses
	// and addresses in Config.Pool are ignored. If no entry is left, forwarded queries fail.
	Upstreams []netip.AddrPort
}

// Service describes a service, its networks and its replicas.
type Service struct {
	Deployment string
	Name       string
	Networks   []Attachment
	Endpoints  []Endpoint
	// Environment is "" in the cluster's first environment.
	Environment string
	// EnvironmentAliases lists the aliases in Networks that only clients in that environment can resolve.
	EnvironmentAliases []string
}

// Attachment names a network of a service, and the service's aliases on it.
type Attachment struct {
	Network string
	Aliases []string
}

// Endpoint is one replica.
type Endpoint struct {
	Slot      int
	Names     []string              // further names of this replica, within its deployment
	Addresses map[string]netip.Addr // by network
	Ready     bool                  // the replica accepts traffic
	Running   bool                  // the container is running and not stopping; implied by Ready
	Local     bool                  // the replica is on this node
	// Unreachable is set if the mesh to the replica's node is broken. Answers then include the replica
	// only if the name has no other ready replica.
	Unreachable bool
}

// Options configures a Server. The zero value is valid.
type Options struct {
	// Logger receives state changes of listeners and upstreams. If it is nil, nothing is logged.
	Logger *slog.Logger
	// Clock returns the current time, for example to expire cached answers. The default is
	// time.Now.
	Clock func() time.Time
	// Random returns a number from 0 to n-1 that selects the first endpoint of an answer. It must
	// be safe for concurrent use. The default is rand.IntN.
	Random func(n int) int
	// ResolvConf is the file that lists the node's resolvers. It is reloaded when it changes. The
	// default is /etc/resolv.conf.
	ResolvConf string
	// Port is the UDP and TCP port to listen on. The default is 53.
	Port uint16
	// Inherited holds the sockets that a previous Server left open, by listener address. The Server
	// takes ownership of them.
	Inherited map[netip.Addr]Sockets
	// Leave, if not nil, receives the sockets of each listener that is shut down. It must duplicate
	// them to keep them open, and must be safe for concurrent use.
	Leave func(netip.Addr, Sockets)
}

// defaultPort is the standard DNS port, for both listeners and upstreams.
const defaultPort = 53

func (o Options) withDefaults() Options {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Clock == nil {
		o.Clock = time.Now
	}
	if o.Random == nil {
		o.Random = rand.IntN
	}
	if o.ResolvConf == "" {
		o.ResolvConf = "/etc/resolv.conf"
	}
	if o.Port == 0 {
		o.Port = defaultPort
	}
	return o
}

// Status is the current state of the server.
type Status struct {
	Listeners []ListenerStatus // sorted by address
	Upstreams []UpstreamStatus // upstreams that timed out recently, sorted by address
}

// ListenerStatus is the state of one listener.
type ListenerStatus struct {
	Address netip.Addr
	Network string
	Serving bool   // on both UDP and TCP
	Problem string // why it is not serving, such as "address in use by dnsmasq (1234)"; the server keeps retrying
}

// UpstreamStatus is the state of one upstream resolver.
type UpstreamStatus struct {
	Address netip.AddrPort
	// Down reports that the upstream does not respond at all. The server probes it in the
	// background, and sends it no client queries until it responds.
	Down bool
}
