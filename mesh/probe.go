package mesh

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/mesh/wireguard"
)

const (
	// probeInterval is the time between two rounds of probes.
	probeInterval = 30 * time.Second
	// earlyProbeDelay is the delay before the next round of probes in two cases:
	//   - The peers or their readiness have changed. The delay gives new peers a moment to come up.
	//   - A large packet or a probe from a container was lost. The next round confirms the failure,
	//     because a container may just have exited.
	earlyProbeDelay = 2 * time.Second
	// brokenProbeInterval replaces probeInterval while a peer is unreachable, because deployments stay
	// Degraded until a probe succeeds.
	brokenProbeInterval = 5 * time.Second
	// probeTimeout limits one round of probes.
	probeTimeout = 10 * time.Second
	// noHandshake is the handshake age of a peer that never completed a handshake.
	noHandshake = -1
	// blockedPortAdvice follows edgestate.NoPackets. Status removes it unless the peer is known to be running.
	blockedPortAdvice = "; a firewall may block WireGuard's UDP port, so check that the port is open in both directions"
)

// Prober measures the connectivity to peers.
type Prober interface {
	// Probe pings all targets concurrently, with small packets and with packets of mtu bytes. It
	// returns one result per target, in order, within a few seconds.
	Probe(ctx context.Context, targets []wireguard.Target, mtu int) ([]Probe, error)
}

// Probe is the result of probing one target.
type Probe struct {
	Answered bool
	RTT      time.Duration // round-trip time of a small packet; 0 if there was no reply
	MTU      int           // size in bytes of the largest packet that got a reply, or 0
	Reason   string        // describes the problem; empty if there is none
}

// setProbeTargets makes the plan's peers the targets of future probes.
func (m *Mesh) setProbeTargets(plan Plan) {
	targets := make([]wireguard.Target, 0, len(plan.WireGuard.Peers))
	for i, p := range plan.WireGuard.Peers {
		// A Plan lists WireGuard.Peers and Firewall.Peers in the same order.
		targets = append(targets, wireguard.Target{Name: p.Name, Address: plan.Firewall.Peers[i]})
	}
	if old := m.targets.Swap(&targets); old == nil || !slices.Equal(*old, targets) {
		wait.Wake(m.newPeers)
	}
}

// probeHistory holds the results of earlier rounds. Only probeLoop uses it.
type probeHistory struct {
	rotation probeRotation
	tunnels  wireguard.Tunnels
	previous failures           // of the last round
	down     []wireguard.Target // the nodes that were Down in the last round
}

// probeLoop probes the peers periodically until ctx is done.
func (m *Mesh) probeLoop(ctx context.Context) {
	timer := time.NewTimer(probeInterval)
	defer timer.Stop()
	var history probeHistory
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.newPeers:
			timer.Reset(earlyProbeDelay)
			continue
		case <-m.newDown:
			m.probeDownNodes(ctx, &history.tunnels)
			continue
		case <-timer.C:
		}
		pause := probeInterval
		if targets, mtu := m.targets.Load(), m.currentMTU(); targets != nil && mtu > 0 {
			found := m.probePeers(ctx, &history, *targets, mtu)
			pause = found.pauseAfter(history.previous)
			history.previous = found
		}
		m.probeDownNodes(ctx, &history.tunnels)
		timer.Reset(pause)
	}
}

// failures holds what failed in one round of probes.
type failures struct {
	blocked   blocked         // as seen from inside containers
	small     map[string]bool // the peers that replied only to small packets
	silent    bool            // no packets arrive from a peer that is not Down
	keepalive bool            // only a later packet can show whether a peer's tunnel works
}

// pauseAfter returns the time until the next round, given the failures of the round before.
func (f failures) pauseAfter(previous failures) time.Duration {
	for what := range f.blocked {
		if !previous.blocked[what] {
			return earlyProbeDelay
		}
	}
	for peer := range f.small {
		if !previous.small[peer] {
			return earlyProbeDelay
		}
	}
	switch {
	case f.silent:
		return brokenProbeInterval
	case f.keepalive:
		return wireguard.KeepaliveTimeout
	}
	return probeInterval
}

// readPeers returns WireGuard's status of each peer, by name.
func (m *Mesh) readPeers(ctx context.Context) map[string]wireguard.PeerStatus {
	status, err := m.deps.WireGuard.Read(ctx)
	if err != nil {
		m.deps.Logger.Warn("cannot read the status of WireGuard's peers", "error", err)
	}
	peers := make(map[string]wireguard.PeerStatus, len(status.Peers))
	for _, p := range status.Peers {
		peers[p.Name] = p
	}
	return peers
}

// forgetAbsences discards the lost pings of the peers that have left, or that are no longer Down.
func (h *probeHistory) forgetAbsences(targets, down []wireguard.Target) {
	for _, t := range h.down {
		if !slices.Contains(down, t) {
			h.tunnels.Forget(t.Name)
		}
	}
	h.down = down
	for _, t := range down { // status needs a recent result, so a Down node is probed in every round
		delete(h.rotation.results, t)
	}
	for t, last := range h.rotation.results {
		if !last.Answered && !slices.Contains(targets, t) {
			h.tunnels.Forget(t.Name)
		}
	}
}

// probePeers runs one round of probes, publishes the results and returns the failures. A failure is published only
// once a later round confirms it.
func (m *Mesh) probePeers(ctx context.Context, history *probeHistory, targets []wireguard.Target, mtu int) failures {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	history.forgetAbsences(targets, m.downNodes.Load().down)
	due, start, before := history.rotation.due(targets), m.deps.Clock(), m.readPeers(ctx)
	probes, err := m.deps.Prober.Probe(ctx, due, mtu)
	if err != nil {
		m.deps.Logger.Warn("cannot probe the other nodes", "error", err)
	}
	after := m.readPeers(ctx) // a probe triggers a missing handshake
	if ctx.Err() != nil && len(probes) < len(due) {
		return history.previous // discard an incomplete round
	}
	for i, p := range probes {
		if name := due[i].Name; p.Answered {
			history.tunnels.Forget(name)
		} else {
			history.tunnels.RecordLostPing(name, before[name], start)
		}
	}
	results := history.rotation.record(targets, due, probes)
	found := failures{blocked: m.probeFromContainers(ctx, mtu), small: map[string]bool{}}
	now := m.deps.Clock()
	peers := make([]edgestate.PeerStatus, 0, len(targets))
	for _, t := range targets {
		peer := edgestate.PeerStatus{Reason: "the node could not be probed"}
		if p, probed := results[t]; probed {
			peer = history.assess(t, p, mtu, &found)
		}
		peer.Node, peer.HandshakeAge = t.Name, noHandshake
		if at := after[t.Name].Handshake; !at.IsZero() {
			peer.HandshakeAge = math.Max(0, math.Round(now.Sub(at).Seconds()))
		}
		peers = append(peers, peer)
	}
	m.setPeerFailures(peers, &history.tunnels)
	m.update(func(s *status) {
		for i := range peers {
			peers[i].Mode = string(s.mode)
		}
		s.peers, s.peersAt, s.blocked = peers, now.Unix(), ""
		if found.blocked[""] && history.previous.blocked[""] {
			s.blocked = blockedDNSMessage
		}
		if m.deps.Forwards != nil && slices.ContainsFunc(s.slices, func(own slice) bool { return !m.deps.Forwards(own.bridge) }) {
			s.blocked = noForwardingMessage
		}
	})
	return found
}

// assess returns a peer's status after a probe, and adds the peer's failures to found.
func (h *probeHistory) assess(t wireguard.Target, p Probe, mtu int, found *failures) edgestate.PeerStatus {
	var peer edgestate.PeerStatus
	switch h.tunnels.State(t.Name) {
	case wireguard.TunnelAnswers:
		peer.RTT, peer.MTU, peer.Reason = float64(p.RTT.Microseconds())/1000, p.MTU, p.Reason
		if p.MTU < mtu {
			found.small[t.Name], peer.LosesLarge = true, h.previous.small[t.Name]
		}
	case wireguard.TunnelIgnoresPings:
		found.keepalive, peer.IgnoresPings = true, true
	case wireguard.TunnelUnknown:
		found.keepalive = true
		delete(found.blocked, t.Name) // containers cannot reply without a tunnel
	case wireguard.TunnelSilent:
		delete(found.blocked, t.Name)
		if peer.Reason = edgestate.NoPackets; !slices.Contains(h.down, t) {
			found.silent, peer.Unreachable = true, true
			peer.Reason += blockedPortAdvice
		}
	}
	if peer.Reason == "" && found.blocked[t.Name] && h.previous.blocked[t.Name] {
		peer.Reason, peer.Unreachable = blockedForwardingMessage, true
	}
	return peer
}
