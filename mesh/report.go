package mesh

import (
	"cmp"
	"net/netip"
	"reflect"
	"slices"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/mesh/dns"
	"github.com/jaco-sh/jaco/mesh/wireguard"
)

// status holds the inputs of the report.
type status struct {
	report edgestate.Report // the most recent report

	dnsIndex  uint64 // index of the state that DNS has applied
	hostIndex uint64 // index of the state that the kernel and the engine have applied

	refused      string // why the latest state was refused
	waiting      string // why there is no plan yet
	wireguardErr string // last error from configuring WireGuard, or ""
	firewallErr  string // last error from loading the firewall, or ""
	bridgesErr   string // last error from setting up the bridges, or ""

	key, publicKey wireguard.Key

	mode       wireguard.Mode
	mtu        int // MTU of the WireGuard interface
	generation uint64

	slices []slice // this node's subnets (network slices) in the latest plan
	// verifiedReach holds, by bridge, the slice.reach whose rules were last read back from the kernel.
	verifiedReach map[string]string
	upgradeAdvice string // see bridge.Result.UpgradeAdvice
	// The field bridges is the latest bridge.Result.Ready, by Docker network. The field subnets
	// holds the subnet that each of those networks had at the time.
	bridges map[string]string
	subnets map[string]netip.Prefix
	// isolated maps bridge interfaces to their subnets. It lists the bridges that had firewall
	// rules when the table was read back after the bridges were set up.
	isolated map[string]netip.Prefix

	peers   []edgestate.PeerStatus
	peersAt int64  // Unix seconds
	blocked string // describes traffic that the kernel or another firewall drops
}

func newStatus(config Config) status {
	return status{
		key: config.Local.Key, publicKey: config.PublicKey,
		mode: config.Mode, generation: config.Memory.Generation,
		waiting:      "jacod has not sent this node's network configuration yet",
		wireguardErr: "wireguard: not set up yet", firewallErr: "not loaded yet",
	}
}

// update lets the callback modify the status, and rebuilds the report. It notifies waiters if the
// report changed.
func (m *Mesh) update(change func(*status)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(&m.status)
	next := m.buildReport(listenerProblems(m.deps.DNS.Status()), m.journal.pending())
	if reflect.DeepEqual(next, m.status.report) {
		return
	}
	m.status.report = next
	m.reportChanged.Broadcast()
}

// publish rebuilds the report after a change outside the status, such as a new event.
func (m *Mesh) publish() { m.update(func(*status) {}) }

// buildReport builds the report, which takes ownership of the slice of events. The caller must hold
// m.mu.
func (m *Mesh) buildReport(listeners map[netip.Addr]string, events []edgestate.Event) edgestate.Report {
	s := &m.status
	report := edgestate.Report{
		Version: m.config.Version, PID: m.config.PID,
		Applied:   min(s.dnsIndex, s.hostIndex),
		Names:     s.dnsIndex,
		PublicKey: slices.Clone(s.publicKey[:]), Port: uint16(m.config.Local.Port), Events: events,
		MeshStatus: edgestate.MeshStatus{
			Mode: string(s.mode), Peers: s.peers, PeersAt: s.peersAt,
			Firewall: edgestate.FirewallStatus{
				Reason: cmp.Or(s.waiting, s.firewallErr), Generation: s.generation,
				Blocked: cmp.Or(s.blocked, s.upgradeAdvice), NoForwarding: s.blocked == noForwardingMessage,
			},
		},
	}
	if s.waiting == "" {
		report.Problem = cmp.Or(s.refused, s.wireguardErr)
	}
	if state := m.state.Load(); state != nil {
		report.Named, _ = cachedReplicas(state, m.deps.DNS, m.deps.Clock())
		for i := range events {
			events[i].Event.Node = state.Node
		}
	}
	report.Firewall.Ready = report.Firewall.Reason == ""
	for _, slice := range s.slices {
		why := cmp.Or(report.Problem, s.notReadyReason(slice, listeners))
		report.Networks = append(report.Networks, edgestate.SliceStatus{
			Network: slice.network, Serial: slice.serial, Prefix: slice.prefix, Ready: why == "", Reason: why,
			Reach: s.verifiedReach[slice.bridge],
		})
	}
	return report
}

// notReadyReason returns why containers must not start in a network slice (a network's subnet on
// this node), or "" if they may.
func (s *status) notReadyReason(slice slice, listeners map[netip.Addr]string) string {
	bridge, known := s.bridges[slice.engine]
	switch {
	case s.waiting != "":
		return s.waiting
	case s.firewallErr != "":
		return "firewall: " + s.firewallErr
	case s.bridgesErr != "":
		return s.bridgesErr
	case !known || s.subnets[slice.engine] != slice.prefix:
		return "the bridge has not been created yet"
	case bridge != "":
		return bridge
	case s.isolated[slice.bridge] != slice.prefix:
		return "the firewall rules have not been verified yet"
	}
	return listeners[slice.prefix.Addr().Next()]
}

// listenerProblems returns the reason for each gateway address on which DNS is not being served.
func listenerProblems(status dns.Status) map[netip.Addr]string {
	problems := map[netip.Addr]string{}
	for _, l := range status.Listeners {
		if !l.Serving {
			problems[l.Address] = "DNS is unavailable: " + l.Problem
		}
	}
	return problems
}
