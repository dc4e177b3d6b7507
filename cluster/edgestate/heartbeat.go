package edgestate

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// MaxReportedPeers is the maximum number of peers in a heartbeat. Broken peers are selected first,
// then peers by name. Without a limit, a thousand nodes that all report on each other would make
// the leader's status responses too large.
const MaxReportedPeers = 64

// MeshStatus is one node's status of the mesh.
type MeshStatus struct {
	// Mode is the WireGuard implementation, "kernel" or "userspace". It is "" while the edge is not
	// responding.
	Mode     string         `json:"mode,omitempty"`
	Firewall FirewallStatus `json:"firewall"`
	// Ingress is the status of the node's ingress. It is nil if the node serves no routes.
	Ingress *IngressStatus `json:"ingress,omitempty"`
	// Ending lists up to MaxExpiringCertificates user-supplied certificates that the node serves
	// and that expire soon.
	Ending []ExpiringCertificate `json:"ending,omitempty"`
	// PeersAt is when the peers were last probed, in Unix seconds on the node's clock, or 0 if they
	// never were.
	PeersAt int64 `json:"peers_at,omitempty"`
	// Peers holds the results of the last probe round. The results are sent to each leader once,
	// and Peers is nil in later heartbeats.
	Peers []PeerStatus `json:"peers,omitempty"`
}

// ForHeartbeat returns a copy of m for sending in a heartbeat, with at most MaxReportedPeers peers.
// The parameter known is the PeersAt value that the leader already has. If that equals m.PeersAt,
// the peers are omitted.
func (m *MeshStatus) ForHeartbeat(known int64) *MeshStatus {
	if m == nil {
		return nil
	}
	out := *m
	if m.PeersAt == known {
		out.Peers = nil
		return &out
	}
	out.Peers = slices.Clone(m.Peers)
	slices.SortFunc(out.Peers, func(a, b PeerStatus) int {
		if broken := a.Reason != ""; broken != (b.Reason != "") {
			if broken {
				return -1
			}
			return 1
		}
		return strings.Compare(a.Node, b.Node)
	})
	out.Peers = out.Peers[:min(len(out.Peers), MaxReportedPeers)]
	slices.SortFunc(out.Peers, func(a, b PeerStatus) int { return strings.Compare(a.Node, b.Node) })
	return &out
}

// HasFault reports whether the status, which may be nil, shows a fault that can keep clients from being served.
func (m *MeshStatus) HasFault(now time.Time) bool {
	if m == nil {
		return false
	}
	isBroken := func(p PeerStatus) bool { return p.Unreachable || p.LosesLarge }
	hasExpired := func(c ExpiringCertificate) bool { return !now.Before(c.NotAfter) }
	return m.Firewall.NoForwarding || m.Ingress.hasFault() || slices.ContainsFunc(m.Peers, isBroken) || slices.ContainsFunc(m.Ending, hasExpired)
}

func (s *IngressStatus) hasFault() bool {
	return s != nil && (!s.Ready || len(s.PasswordProblems)+len(s.LoginPageRoutes)+len(s.Unreached) > 0)
}

// KeepPeers restores the Peers that a heartbeat omitted because the leader already had them. It
// copies Peers from the previous heartbeat if both heartbeats refer to the same probe round.
func (m *MeshStatus) KeepPeers(old *MeshStatus) {
	if m != nil && old != nil && m.Peers == nil && m.PeersAt == old.PeersAt {
		m.Peers = old.Peers
	}
}

// FirewallStatus describes the network isolation rules on one node. It is null if the node runs no
// mesh.
type FirewallStatus struct {
	// Ready is true if the rules were read back from the kernel and are correct. No container
	// starts while it is false.
	Ready  bool               `json:"ready"`
	Reason string             `json:"reason"`         // why Ready is false
	Code   cluster.ReasonCode `json:"code,omitempty"` // set only in the output of jaco status
	// Generation is the number of times that the firewall rules have been written.
	Generation uint64 `json:"generation"`
	// Blocked describes traffic that another firewall on the machine drops, or is "" if none was
	// detected.
	Blocked string `json:"blocked,omitempty"`
	// NoForwarding is true if the kernel does not forward the packets of the node's containers. Blocked explains it.
	NoForwarding bool `json:"no_forwarding,omitempty"`
}

// IngressStatus describes the ingress on one node.
type IngressStatus struct {
	// Ready is true if the ingress listens on every port that its routes need.
	Ready  bool               `json:"ready"`
	Reason string             `json:"reason"`         // why Ready is false
	Code   cluster.ReasonCode `json:"code,omitempty"` // set only in the output of jaco status
	// Ports lists the TCP ports that the ingress listens on, sorted.
	Ports []uint16 `json:"ports"`
	// PasswordProblems lists up to MaxPasswordProblems htpasswd files that the ingress cannot use.
	PasswordProblems []PasswordProblem `json:"password_problems,omitempty"`
	// LoginPageRoutes lists up to MaxLoginPageRoutes routes whose auth service responds with a login page.
	LoginPageRoutes []RoutePlace `json:"login_page_routes,omitempty"`
	// OIDCProblem is why users cannot log in by OIDC on this node, or "".
	OIDCProblem string `json:"oidc_problem,omitempty"`
	// Unreached lists up to MaxUnreached addresses of ready replicas to which the ingress cannot connect.
	Unreached []netip.AddrPort `json:"unreached,omitempty"`
}

// MaxUnreached limits the length of IngressStatus.Unreached.
const MaxUnreached = 64

// PeerStatus is one mesh connection of a node, as that node sees it.
type PeerStatus struct {
	Node         string  `json:"node"`
	HandshakeAge float64 `json:"handshake_age"` // seconds; -1 before the first handshake
	RTT          float64 `json:"rtt_ms"`        // 0 if the peer did not respond
	MTU          int     `json:"mtu"`           // size in bytes of the largest packet that got through; 0 if none did
	// Mode is the WireGuard implementation at this end: "kernel" or "userspace".
	Mode string `json:"mode"`
	// Reason describes what is broken and how to fix it. It is "" if the connection works.
	Reason string             `json:"reason"`
	Code   cluster.ReasonCode `json:"code,omitempty"` // set only in the output of jaco status
	// Unreachable is true if no traffic reached the peer or its containers in consecutive rounds of
	// probes, although the peer is not Down.
	Unreachable bool `json:"unreachable,omitempty"`
	// LosesLarge is true if only small packets reached the peer in two consecutive rounds of probes.
	LosesLarge bool `json:"loses_large_packets,omitempty"`
	// IgnoresPings is true if the peer does not reply to pings, although its other packets arrive. RTT and MTU are
	// then unknown.
	IgnoresPings bool `json:"ignores_pings,omitempty"`
}

// NoPackets describes a broken tunnel without naming a cause.
const NoPackets = "no packets arrive over the mesh"

// TunnelWorks reports whether packets arrive from the peer itself. Its containers may still be unreachable.
func (p *PeerStatus) TunnelWorks() bool { return p.MTU > 0 || p.IgnoresPings }

// MaxExpiringCertificates limits how many expiring certificates a node reports. The certificates
// that expire first take priority.
const MaxExpiringCertificates = 16

// ExpiringCertificate is a user-supplied certificate that is overdue for renewal or has expired.
type ExpiringCertificate struct {
	Deployment string    `json:"deployment"`
	Secret     string    `json:"secret"` // RouteTLS.Secret
	Issuer     string    `json:"issuer"`
	NotAfter   time.Time `json:"not_after"`
}

// TrafficStatus is the part of a heartbeat that describes where the node's DNS server and ingress
// send traffic.
type TrafficStatus struct {
	// Index is the raft index of the state that the node's DNS and routes reflect. The node sends
	// no new traffic to replicas that were taken out of service at or before this index.
	Index uint64 `json:"index"`
	// Claim is the number of the newest claim that they reflect. It is 0 for versions that do not report it.
	Claim uint64 `json:"claim,omitempty"`
	// Named lists the replicas that are out of service, but whose address a client may have cached
	// from this node's DNS. It is sorted.
	Named []string `json:"named,omitempty"`
	// Busy lists the replicas that are out of service, but still have requests in flight through
	// this node's ingress. It is sorted.
	Busy []string `json:"busy,omitempty"`
}

// Uses reports whether traffic through the node may still reach the replica. Cached DNS answers are
// considered only if the parameter named is true.
func (b *TrafficStatus) Uses(replica string, named bool) bool {
	return slices.Contains(b.Busy, replica) || named && slices.Contains(b.Named, replica)
}

// ShowsProgress compares b with the node's previous status, and reports whether the leader may be
// waiting for the change. The parameter release is the latest raft index at which a replica was
// taken out of service. The result is true if the node has newly reached that index, or has stopped
// using a replica.
func (b *TrafficStatus) ShowsProgress(before *TrafficStatus, release uint64) bool {
	unused := func(id string) bool { return !b.Uses(id, true) }
	return before.Index < release && release <= b.Index || slices.ContainsFunc(before.Named, unused) || slices.ContainsFunc(before.Busy, unused)
}
