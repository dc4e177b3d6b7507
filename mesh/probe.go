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
	//   - The peers have changed. The delay gives new peers a moment to come up.
	//   - A probe has failed. The next round confirms the failure, because a container may just have
	//     exited, or a peer may just be starting.
	earlyProbeDelay = 2 * time.Second
	// brokenProbeInterval replaces probeInterval while a peer is unreachable, because deployments stay
	// Degraded until a probe succeeds.
	brokenProbeInterval = 5 * time.Second
	// probeTimeout limits one round of probes.
	probeTimeout = 10 * time.Second
	// noHandshake is the handshake age of a peer that never completed a handshake.
	noHandshake = -1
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
		// Build lists WireGuard.Peers and Firewall.Peers in the same order.
		targets = append(targets, wireguard.Target{Name: p.Name, Address: plan.Firewall.Peers[i]})
	}
	if old := m.targets.Swap(&targets); old == nil || !slices.Equal(*old, targets) {
		wait.Wake(m.newPeers)
	}
}

// probeLoop probes the peers periodically until ctx is done.
func (m *Mesh) probeLoop(ctx context.Context) {
	timer := time.NewTimer(probeInterval)
	defer timer.Stop()
	var rotation probeRotation
	var previous failures
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.newPeers:
			timer.Reset(earlyProbeDelay)
			continue
		case <-m.newDown:
			m.probeDownNodes(ctx)
			continue
		case <-timer.C:
		}
		pause := probeInterval
		if targets, mtu := m.targets.Load(), m.currentMTU(); targets != nil && mtu > 0 {
			found := m.probePeers(ctx, &rotation, *targets, mtu, previous)
			pause = found.pauseAfter(previous)
			previous = found
		}
		m.probeDownNodes(ctx)
		timer.Reset(pause)
	}
}

// failures holds what failed in one round of probes.
type failures struct {
	blocked blocked         // as seen from inside containers
	silent  map[string]bool // the peers that did not reply, although they are not Down
	small   map[string]bool // the peers that replied only to small packets
}

// pauseAfter returns the time until the next round, given the failures of the round before.
func (f failures) pauseAfter(previous failures) time.Duration {
	pause := probeInterval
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
	for peer := range f.silent {
		if pause = brokenProbeInterval; !previous.silent[peer] {
			return earlyProbeDelay
		}
	}
	return pause
}

// probePeers runs one round of probes and publishes the results. The caller passes the result to the next
// round, because some failures are published only if they occur in two consecutive rounds.
func (m *Mesh) probePeers(ctx context.Context, rotation *probeRotation, targets []wireguard.Target, mtu int, previous failures) failures {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	due := rotation.due(targets)
	probes, err := m.deps.Prober.Probe(ctx, due, mtu)
	if err != nil {
		m.deps.Logger.Warn("cannot probe the other nodes", "error", err)
	}
	// Read the handshakes after probing, because a probe triggers a missing handshake.
	handshakes, err := m.deps.WireGuard.Handshakes(ctx)
	if err != nil {
		m.deps.Logger.Warn("cannot read WireGuard's handshakes", "error", err)
	}
	if ctx.Err() != nil && len(probes) < len(due) {
		return previous // discard an incomplete round
	}
	results := rotation.record(targets, due, probes)
	found := failures{blocked: m.probeFromContainers(ctx, mtu), silent: map[string]bool{}, small: map[string]bool{}}
	now := m.deps.Clock()
	peers := make([]edgestate.PeerStatus, 0, len(targets))
	for _, t := range targets {
		peer := edgestate.PeerStatus{Node: t.Name, HandshakeAge: noHandshake, Reason: "the node could not be probed"}
		if at := handshakes[t.Name]; !at.IsZero() {
			peer.HandshakeAge = math.Max(0, math.Round(now.Sub(at).Seconds()))
		}
		if p, probed := results[t]; probed {
			peer.RTT, peer.MTU, peer.Reason = float64(p.RTT.Microseconds())/1000, p.MTU, p.Reason
			if !p.Answered && peer.Reason == "" {
				peer.Reason = "the node does not reply to probes"
			}
			if !p.Answered && !slices.Contains(m.downNodes.Load().down, t) {
				found.silent[t.Name], peer.Unreachable = true, previous.silent[t.Name]
			}
			if p.Answered && p.MTU < mtu {
				found.small[t.Name], peer.LosesLarge = true, previous.small[t.Name]
			}
			if peer.Reason == "" && found.blocked[t.Name] && previous.blocked[t.Name] {
				peer.Reason, peer.Unreachable = blockedForwardingMessage, true
			}
		}
		peers = append(peers, peer)
	}
	m.update(func(s *status) {
		for i := range peers {
			peers[i].Mode = string(s.mode)
		}
		s.peers, s.peersAt, s.blocked = peers, now.Unix(), ""
		if found.blocked[""] && previous.blocked[""] {
			s.blocked = blockedDNSMessage
		}
		if m.deps.IgnoresPings != nil && m.deps.IgnoresPings() && len(peers) > 0 {
			s.blocked = noPingsMessage
		}
		if m.deps.Forwards != nil && slices.ContainsFunc(s.slices, func(own slice) bool { return !m.deps.Forwards(own.bridge) }) {
			s.blocked = noForwardingMessage
		}
	})
	return found
}
