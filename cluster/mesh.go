package cluster

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/desired"
)

// MeshNode holds a member's WireGuard settings and address blocks. It is created when the node's
// edge reports its key, and deleted when the member is removed.
type MeshNode struct {
	Node string
	// PublicKey is the node's WireGuard key (Curve25519). The node generates the key pair, and the
	// private key never leaves it.
	PublicKey [32]byte
	// Port is WireGuard's UDP port on the host of Node.Address.
	Port uint16
	// Mode is the node's WireGuard implementation, "kernel" or "userspace".
	Mode string
	// Blocks are the /20 prefixes of the pool that belong to this node. It is empty until the
	// leader allocates the first block, and grows when the node runs low on addresses. All
	// addresses in the blocks are routed to the node.
	Blocks []netip.Prefix
	// Next is the address after the newest slice, where the search for a free slice begins.
	// Released addresses are thus reused as late as possible, when no node associates them with
	// their former network any more.
	Next netip.Addr
	// UncleanSince is the raft index at which a replica on the node was last marked Lost, or 0 if
	// the node is clean. The replica's container may keep running with its address until the node
	// reports otherwise in ReportMesh.Clean. Until then, none of the node's slices is released.
	UncleanSince uint64

	CreateIndex uint64
	ModifyIndex uint64
}

// Address returns the node's own mesh address: the first host address of its first block, which is
// never part of a slice. It returns the zero address if the node has no block.
func (n *MeshNode) Address() netip.Addr {
	if len(n.Blocks) == 0 {
		return netip.Addr{}
	}
	return n.Blocks[0].Addr().Next()
}

// Slice is the subnet that one network uses on one node. It lies in one of the node's blocks and
// has its own bridge. When a slice is full, the network gets another slice on that node, whose
// containers belong to the same network.
type Slice struct {
	// Network is the network's name on the engine (see desired.Deployment.EngineNetwork). Slices
	// with the same name belong to the same network.
	Network string
	Node    string
	Serial  int // starts at 1
	Prefix  netip.Prefix

	CreateIndex uint64
	ModifyIndex uint64
}

// Gateway returns the bridge's address, which is the slice's first host address. The DNS server
// listens on it.
func (s *Slice) Gateway() netip.Addr { return s.Prefix.Masked().Addr().Next() }

// Capacity returns how many containers fit in the slice. The network, gateway and broadcast
// addresses are reserved.
func (s *Slice) Capacity() int { return 1<<(32-s.Prefix.Bits()) - 3 }

// sliceMark separates a network's name from the serial of an additional slice.
const sliceMark = ".jaco-"

// SliceNetwork returns the name of the Docker network for a slice. The first slice uses the
// network's own name, so that a node with one slice has the same names as with Compose.
func SliceNetwork(network string, serial int) string {
	if serial <= 1 {
		return network
	}
	return network + sliceMark + strconv.Itoa(serial)
}

// NetworkOfSlice returns the network for a name that SliceNetwork returned.
func NetworkOfSlice(name string) string {
	network, number, found := cutLast(name, sliceMark)
	if !found {
		return name
	}
	if n, err := strconv.Atoi(number); err != nil || n < 2 || strconv.Itoa(n) != number {
		return name
	}
	return network
}

func cutLast(s, mark string) (before, after string, found bool) {
	i := strings.LastIndex(s, mark)
	if i < 0 {
		return s, "", false
	}
	return s[:i], s[i+len(mark):], true
}

// NetworkAddresses holds a replica's address in each network (Slice.Network) as a sorted,
// comparable string, such as "shop_back=10.64.0.19 shop_front=10.64.0.35". The empty string has no
// addresses.
type NetworkAddresses string

// NewNetworkAddresses encodes addresses by network. It omits invalid addresses.
func NewNetworkAddresses(addresses map[string]netip.Addr) NetworkAddresses {
	var parts []string
	for network, address := range addresses {
		if address.IsValid() {
			parts = append(parts, network+"="+address.String())
		}
	}
	slices.Sort(parts)
	return NetworkAddresses(strings.Join(parts, " "))
}

// All returns the addresses by network.
func (a NetworkAddresses) All() map[string]netip.Addr {
	all := map[string]netip.Addr{}
	for part := range strings.FieldsSeq(string(a)) {
		network, text, _ := cutLast(part, "=")
		if address, err := netip.ParseAddr(text); err == nil {
			all[network] = address
		}
	}
	return all
}

// In returns the address in a network, or the zero address if there is none.
func (a NetworkAddresses) In(network string) netip.Addr {
	for part := range strings.FieldsSeq(string(a)) {
		if name, text, found := cutLast(part, "="); found && name == network {
			address, _ := netip.ParseAddr(text) // a parse error yields the zero address
			return address
		}
	}
	return netip.Addr{}
}

// EdgeState is the complete configuration of a node's edge, derived only from the node's view and
// the cluster state. jacod sends it to the edge as JSON, and the edge stores that JSON on disk, so
// fields may be added but never renamed.
type EdgeState struct {
	Cluster string `json:"cluster"` // Meta.ID
	Node    string `json:"node"`    // the edge's own node
	Index   uint64 `json:"index"`   // raft index of the state
	// Pool is the prefix that contains all mesh addresses.
	Pool netip.Prefix `json:"pool"`
	// Nodes lists the members that have a key and a block, including this node, sorted by name.
	Nodes []EdgeNode `json:"nodes"`
	// Networks lists the networks that have a slice on this node, sorted by name.
	Networks []EdgeNetwork `json:"networks"`
	// Services lists the services that containers in Networks can resolve, sorted by deployment and
	// name.
	Services []EdgeService `json:"services"`
	// Ingress holds the ingress settings from cluster.yaml, and Routes the routes to serve. Both
	// are set only on ingress nodes. Ingress is also nil if cluster.yaml has no such settings.
	Ingress *desired.Ingress `json:"ingress,omitempty"`
	Routes  []EdgeRoute      `json:"routes,omitempty"`
	// Certificates lists the user-supplied certificates that Routes use, sorted.
	Certificates []EdgeCertificate `json:"certificates,omitempty"`
	// EventsSeen is the number of the newest edge event that is in the audit log. The edge need not
	// resend events up to this number.
	EventsSeen uint64 `json:"events_seen"`
}

// EdgeNode describes a member as a WireGuard peer.
type EdgeNode struct {
	Name      string         `json:"name"`
	PublicKey []byte         `json:"public_key"` // 32 bytes
	Endpoint  netip.AddrPort `json:"endpoint"`
	Address   netip.Addr     `json:"address"` // the node's mesh address
	Blocks    []netip.Prefix `json:"blocks"`
	Ingress   bool           `json:"ingress"` // the node's host processes may reach containers in every network
	// Down is set if the node's state is NodeDown. Once the node is also silent in the mesh, the
	// other nodes reject connections to its containers.
	Down bool `json:"down,omitempty"`
}

// EdgeNetwork describes a network that has a slice on this node.
type EdgeNetwork struct {
	Name       string `json:"name"`       // Slice.Network
	Deployment string `json:"deployment"` // the deployment that declares the network
	Network    string `json:"network"`    // the network's name in that deployment
	// Internal is set if the network has no access to addresses outside the cluster.
	Internal bool              `json:"internal"`
	Labels   map[string]string `json:"labels,omitempty"` // from the compose file
	// Slices lists this node's slices, sorted by serial. Members lists the network's prefixes on
	// all nodes, including this node, sorted.
	Slices  []EdgeSlice    `json:"slices"`
	Members []netip.Prefix `json:"members"`
}

// EdgeSlice is a slice on this node. It corresponds to one bridge.
type EdgeSlice struct {
	Serial int          `json:"serial"`
	Prefix netip.Prefix `json:"prefix"`
}

// EdgeService is one service with its endpoints.
type EdgeService struct {
	Deployment string `json:"deployment"`
	Name       string `json:"name"`
	// Networks lists the networks on this node that the service is attached to, with its
	// aliases in each.
	Networks []EdgeAttachment `json:"networks"`
	// Published is set if the service publishes ports and is attached to a non-internal network.
	// The ports are then open, whichever of the service's networks the engine forwards them to.
	Published bool `json:"published,omitempty"`
	// HostGateway is set if the service's containers may connect to their host.
	HostGateway bool `json:"host_gateway,omitempty"`
	// DNS lists the resolvers that the service's containers use for names outside the mesh, instead
	// of the node's resolvers.
	DNS       []netip.Addr   `json:"dns,omitempty"`
	Endpoints []EdgeEndpoint `json:"endpoints"` // sorted by slot, then by replica id
}

// EdgeAttachment is a service's attachment to a network.
type EdgeAttachment struct {
	Network string   `json:"network"` // Slice.Network
	Aliases []string `json:"aliases,omitempty"`
}

// EdgeEndpoint is one replica that has a container.
type EdgeEndpoint struct {
	Replica   string           `json:"replica"`
	Slot      int              `json:"slot"`
	Node      string           `json:"node"`
	Addresses NetworkAddresses `json:"addresses"`
	// Ready is set if the replica may receive traffic. It must be Healthy (or Running without a
	// health check), not stopping, and on a node that sends heartbeats.
	Ready bool `json:"ready"`
	// Stopping is set if the replica is about to stop. Clients may still have its address.
	Stopping bool `json:"stopping,omitempty"`
}

// EdgeReport is the status that an edge sends to jacod. The edge sends the complete report whenever
// it changes. It is sent as JSON, so fields may be added but never renamed.
type EdgeReport struct {
	Version string `json:"version"` // the version of the edge's binary
	PID     int    `json:"pid"`
	// Applied is the Index of the EdgeState that DNS, the firewall and the mesh have applied.
	Applied uint64 `json:"applied"`
	// Names is the Index of the EdgeState that DNS answers and routes reflect. Named lists the
	// stopping replicas whose address clients may have cached from a DNS answer. Busy lists the
	// stopping replicas with requests in flight through the ingress. Both lists are sorted.
	Names uint64   `json:"names"`
	Named []string `json:"named,omitempty"`
	Busy  []string `json:"busy,omitempty"`
	// PublicKey, Port and MeshBeat.Mode are the values to record in MeshNode.
	PublicKey []byte `json:"public_key"`
	Port      uint16 `json:"port"`
	// Problem is why the edge cannot work at all, such as missing network privileges or no
	// WireGuard support. It is "" if the edge works.
	Problem string `json:"problem,omitempty"`
	// MeshBeat is forwarded to the leader in heartbeats. Here, Peers has all results of the last
	// probe round.
	MeshBeat
	// Networks reports the readiness of each slice. A slice is ready once its bridge has the right
	// subnet, and the firewall rules that isolate it were read back.
	Networks []EdgeReady `json:"networks"`
	// Events lists the events that jacod has not acknowledged yet, sorted by number.
	Events []EdgeEvent `json:"events,omitempty"`
	// ResumedFrom is the Summary of the configuration that the edge had when jacod connected, or
	// nil if it had none. It is set only in the first report on a connection.
	ResumedFrom *EdgeState `json:"kept,omitempty"`
}

// EdgeReady reports whether containers may start on a slice.
type EdgeReady struct {
	Network string       `json:"network"` // Slice.Network
	Serial  int          `json:"serial"`
	Prefix  netip.Prefix `json:"prefix"`
	Ready   bool         `json:"ready"`
	Reason  string       `json:"reason,omitempty"` // why the slice is not ready
}

// EdgeEvent is an event from the edge for the audit log. Numbers are consecutive, even across
// restarts of the edge.
type EdgeEvent struct {
	Number uint64 `json:"number"`
	Event  Event  `json:"event"`
}

// String returns a human-readable description of the slice.
func (s *Slice) String() string {
	return fmt.Sprintf("%s on %s: %s", SliceNetwork(s.Network, s.Serial), s.Node, s.Prefix)
}
