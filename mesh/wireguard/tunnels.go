package wireguard

import (
	"net/netip"
	"time"
)

// A host firewall may drop pings and still pass the traffic of containers, so a lost ping does not prove that a tunnel
// is broken. WireGuard has its own evidence: a peer that receives a packet sends a packet within 10 s, if necessary a
// keepalive (section 6.5 of the WireGuard paper). A tunnel is therefore broken only if nothing follows a lost ping.

const (
	// KeepaliveTimeout is how long to wait for any packet from a peer after sending it a ping.
	KeepaliveTimeout = 12 * time.Second
	// maxSessionAge is REJECT_AFTER_TIME in the WireGuard paper. Without a newer handshake, the only packets that
	// can arrive are attempts at a handshake.
	maxSessionAge = 180 * time.Second
)

// TunnelState is the state of the tunnel to one peer.
type TunnelState int

// The values of TunnelState.
const (
	TunnelAnswers      TunnelState = iota // the peer replied to the last ping
	TunnelUnknown                         // a ping was lost, and a keepalive may still arrive
	TunnelIgnoresPings                    // pings are lost, but other packets arrive from the peer
	TunnelSilent                          // no packet arrived in the KeepaliveTimeout after a ping
)

// Tunnels tracks the peers that do not reply to pings. The zero value is ready to use.
type Tunnels struct{ unanswered map[string]lostPings }

// lostPings describes a peer since its last reply to a ping.
type lostPings struct {
	state    TunnelState
	endpoint netip.AddrPort
	received int64     // the peer's byte counter
	since    time.Time // when the counter first had this value
}

// RecordLostPing records that a peer did not reply. The parameters are the peer's status just before the ping, and the
// time of that status.
func (t *Tunnels) RecordLostPing(name string, peer PeerStatus, at time.Time) {
	if t.unanswered == nil {
		t.unanswered = map[string]lostPings{}
	}
	next := lostPings{state: TunnelUnknown, endpoint: peer.Endpoint, received: peer.ReceivedBytes, since: at}
	last, known := t.unanswered[name]
	switch {
	case !known || last.endpoint != peer.Endpoint:
	case peer.ReceivedBytes > last.received && at.Sub(peer.Handshake) <= maxSessionAge:
		next.state = TunnelIgnoresPings
	case at.Sub(last.since) >= KeepaliveTimeout:
		next.state, next.since = TunnelSilent, last.since
	default:
		next.state, next.since = last.state, last.since
	}
	t.unanswered[name] = next
}

// Forget discards a peer's lost pings.
func (t *Tunnels) Forget(name string) { delete(t.unanswered, name) }

// State returns the state of the tunnel to a peer.
func (t *Tunnels) State(name string) TunnelState { return t.unanswered[name].state }
