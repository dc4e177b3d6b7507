package node

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
)

// addressCheckInterval is the time between checks of this node's address.
const addressCheckInterval = 10 * time.Second

// watchAddress compares this node's address with the address in the cluster state, until ctx ends.
// It reports a difference in the log, in this node's status, and to the leader.
func (m *member) watchAddress(ctx context.Context) error {
	original := sync.OnceFunc(func() { close(m.original) })
	for {
		change, err := m.checkAddress(m.addresses.request.Load())
		if err != nil {
			m.logger.Debug("cannot check this node's address", "error", err)
		} else {
			m.checkCloned(ctx, change)
			if change == nil {
				change = m.addresses.checkSuperseded(ctx)
			}
			m.publishAddressChange(ctx, change)
		}
		if change == nil || !change.Cloned {
			original()
		}
		select {
		case <-ctx.Done():
			return nil
		case <-m.addresses.recheck:
		case <-time.After(addressCheckInterval):
		}
	}
}

// checkCloned detects that this machine is a copy of the node, such as a cloned VM that booted with a
// new address. It sets change.Cloned if a machine with this node's keys answers at the old address.
// The mark stays until jacod restarts, so that the copy does not take over while the original reboots.
//
// A router may forward the old address to this machine, which then answers itself. A machine that the
// leader still reaches is therefore never marked.
func (m *member) checkCloned(ctx context.Context, change *liveness.AddressChange) {
	leader, _ := m.consensus.Leader()
	if change == nil || !change.Left || m.consensus.Quorum() && leader != m.info.Node {
		m.consensus.SetPassive(false)
		return
	}
	m.consensus.SetPassive(true)
	m.markCloned(ctx, change)
	// Without an answer, the original may only be down, so stay passive unless the new address is accepted.
	// A cluster of two members is the exception: it may need this node as its leader.
	m.consensus.SetPassive(change.Cloned || !change.Follow && len(m.knownMembers()) > 2)
}

// markCloned sets change.Cloned if another machine with this node's keys has answered at the address that this machine
// has left.
func (m *member) markCloned(ctx context.Context, change *liveness.AddressChange) {
	before := m.addressChange.Load()
	answers := change.Left && m.verifyAddress(ctx, m.info.Node, change.Old) == nil
	answered := change.Left && before != nil && before.Cloned && !before.Superseded
	change.Cloned = (answers || answered) && !m.leadsAtOwnAddress(ctx)
	change.OriginalSilent = change.Cloned && !answers
}

// leadsAtOwnAddress reports whether this very process answers as the leader at the address that the cluster knows.
func (m *member) leadsAtOwnAddress(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, addressDialTimeout)
	defer cancel()
	leader, err := m.peers.Soft(ctx, m.info.Node, liveness.StatusQuery{})
	return err == nil && leader.Nodes[m.info.Node].Instance == m.instance
}

// checkAddress returns how this node's address has changed, or nil if it has not. It keeps the
// address in member.json up to date. The request may be nil.
func (m *member) checkAddress(request *rejoinRequest) (*liveness.AddressChange, error) {
	saved := m.saved.Load()
	address := saved.Address
	// After a recovery, member.json is newer than the state until recordAddress has run.
	if node, found := m.state.Read().Node(m.info.Node); found && m.isCurrent() && (saved.Recovery == nil || saved.Recovery.Recorded) {
		address = node.Address
	}
	known, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	here, err := m.machine.Addresses()
	if err != nil {
		return nil, err
	}
	local := hasAddress(here, known.Addr()) || saved.LocalAddress && address == saved.Address
	if address != saved.Address || local != saved.LocalAddress {
		if err := m.updateSaved(func(s *datadir.Membership) { s.Address, s.LocalAddress = address, local }); err != nil {
			return nil, err
		}
	}
	if request == nil {
		return findAddressChange(m.config, known, local, here), nil
	}
	settings := m.config
	if request.advertise.IsValid() {
		settings.AdvertiseAddress = request.advertise.String()
	}
	change := findAddressChange(settings, known, local, here)
	if change != nil && change.CanAccept && change.New == request.accepted {
		change.Follow = true
	}
	return change, nil
}

// hasLocalAddress reports whether an interface had this node's address in the cluster state at the last check.
func (m *member) hasLocalAddress(snapshot *cluster.Snapshot) bool {
	node, _ := snapshot.Node(m.info.Node)
	saved, change := m.saved.Load(), m.addressChange.Load()
	return saved != nil && saved.LocalAddress && saved.Address == node.Address && (change == nil || !change.Left)
}

func hasAddress(here []host.Address, address netip.Addr) bool {
	return slices.ContainsFunc(here, func(a host.Address) bool { return a.Address == address })
}

// findAddressChange compares the address that the cluster knows with the configuration and the
// interfaces. The parameter wasLocal is true if an interface has ever had the known address.
// Otherwise a known address that no interface has is taken to be the address of a NAT router.
func findAddressChange(settings config.Config, known netip.AddrPort, wasLocal bool, here []host.Address) *liveness.AddressChange {
	address, _ := netip.ParseAddr(settings.AdvertiseAddress) // invalid if it is not set
	canAccept, present := true, hasAddress(here, known.Addr())
	switch {
	case !address.IsValid() && (present || !wasLocal):
		address = known.Addr()
	case !address.IsValid(), address == known.Addr() && wasLocal && !present:
		canAccept = !address.IsValid() // advertise_address must be corrected first
		settings.AdvertiseAddress = ""
		address, _ = host.Advertised(settings, here) // invalid if there is no private address
	}
	change := &liveness.AddressChange{Old: known, Left: wasLocal && !present}
	if address.IsValid() {
		change.New = netip.AddrPortFrom(address, listenAddress(settings.Listen).Port())
		change.CanAccept, change.Follow = canAccept, canAccept && settings.FollowAddress
	}
	if change.New == known {
		return nil
	}
	return change
}

// publishAddressChange stores the result of a check, logs it if it is new, and sends a change to the
// leader. Raft may not reach this node any more, so the node tries every member.
func (m *member) publishAddressChange(ctx context.Context, change *liveness.AddressChange) {
	before := m.addressChange.Swap(change)
	if change == nil {
		if before != nil {
			m.logger.Info("the cluster uses this node's current address again")
		}
		return
	}
	if before == nil || *before != *change {
		m.logger.Warn("this node's address has changed", "reason", status.DescribeAddressChange(m.info.Node, *change))
	}
	if t := m.term.Load(); t != nil && !change.Cloned {
		t.handleAddressChange(ctx, m.info.Node, *change)
		return
	}
	// An older leader would take the report for a heartbeat. The format comes from the data
	// directory, because the state of a restarted node is empty until a leader reaches the node.
	if data, err := datadir.LoadFormat(m.config.DataDir, m.config.Version); err != nil || data.Format < cluster.FormatRelease3 {
		return
	}
	for _, peer := range m.knownMembers() {
		if peer.Name == m.info.Node && !change.Cloned { // the original may be the leader
			continue
		}
		if _, err := m.peers.Heartbeat(ctx, peer.Name, liveness.Heartbeat{Node: m.info.Node, AddressChange: change}); err == nil {
			return
		}
	}
}

const (
	// addressReportTimeout is how long the leader shows an address change that is not reported again. The command
	// that status prints to end a copy's wait must pause for longer.
	addressReportTimeout = 3 * addressCheckInterval
	// addressDialTimeout limits the leader's test connection to a new address.
	addressDialTimeout = time.Second
)

// addressReports holds the latest address change that each node has reported to the leader.
type addressReports struct {
	mu     sync.Mutex
	latest map[string]addressReport
}

type addressReport struct {
	change liveness.AddressChange
	at     time.Time
}

// record stores a report, and reports whether it did. It ignores a node that reports more often
// than an honest node, which limits the log entries that the node can cause.
func (r *addressReports) record(node string, change liveness.AddressChange, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	before, found := r.latest[node]
	if found && now.Sub(before.at) < addressCheckInterval/2 {
		return false
	}
	if r.latest == nil {
		r.latest = map[string]addressReport{}
	}
	// A clone must not take over while the original reboots.
	change.Cloned = change.Cloned || before.change.Cloned && before.change.New == change.New && now.Sub(before.at) < addressReportTimeout
	r.latest[node] = addressReport{change, now}
	return true
}

// update changes a node's latest report, and returns the result.
func (r *addressReports) update(node string, edit func(*liveness.AddressChange)) liveness.AddressChange {
	r.mu.Lock()
	defer r.mu.Unlock()
	report := r.latest[node]
	edit(&report.change)
	r.latest[node] = report
	return report.change
}

// pending returns the recent reports of the nodes that still have their old address in the state.
func (r *addressReports) pending(snapshot *cluster.Snapshot, now time.Time) map[string]liveness.AddressChange {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := map[string]liveness.AddressChange{}
	for name, report := range r.latest {
		if node, found := snapshot.Node(name); found && node.Address == report.change.Old.String() && now.Sub(report.at) < addressReportTimeout {
			out[name] = report.change
		}
	}
	return out
}

// handleAddressChange records a node's report, and updates the node's address if the node asks for
// that and is not a clone. Raft, the RPC connections and WireGuard follow the address in the state.
func (t *term) handleAddressChange(ctx context.Context, node string, change liveness.AddressChange) {
	change.Problem = ""
	if !t.addresses.record(node, change, time.Now()) {
		return
	}
	current, _ := t.member.state.Read().Node(node)
	answers := change.Left && current.Address == change.Old.String() && t.member.verifyAddress(ctx, node, change.Old) == nil
	answersCopy := change.Cloned && !change.OriginalSilent
	change = t.addresses.update(node, func(c *liveness.AddressChange) {
		c.Cloned = c.Cloned || answers
		c.OriginalSilent = c.Cloned && !answers && !answersCopy
	})
	if change.Cloned || !change.Follow || !change.New.IsValid() {
		return
	}
	if err := t.member.changeAddress(ctx, node, change.New); err != nil {
		t.addresses.update(node, func(c *liveness.AddressChange) { c.Problem = err.Error() })
	}
}

// changeAddress writes a node's new address to the state, if the node answers there.
func (m *member) changeAddress(ctx context.Context, name string, address netip.AddrPort) error {
	for _, other := range m.state.Read().Nodes() {
		if other.Name != name && other.Address == address.String() {
			return fmt.Errorf("node %s has that address", other.Name)
		}
	}
	if name != m.info.Node { // a NAT router may not let this node connect to itself
		if err := m.verifyAddress(ctx, name, address); err != nil {
			return err
		}
	}
	node, found := m.state.Read().Node(name)
	if !found || node.Address == address.String() {
		return nil
	}
	old := node.Address
	node.Address = address.String()
	if err := m.raftLog.ProposeAsLeader(ctx, &cluster.UpdateNode{Node: node, Expect: node.ModifyIndex}); err != nil {
		return err
	}
	m.logger.Info("changed the address of a node", "node", name, "from", old, "to", node.Address)
	return nil
}

// verifyAddress checks that the named node answers at an address, with its certificate.
func (m *member) verifyAddress(ctx context.Context, name string, address netip.AddrPort) error {
	ctx, cancel := context.WithTimeout(ctx, addressDialTimeout)
	defer cancel()
	dial := m.machine.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	conn, err := dial(ctx, "tcp", address.String())
	if err != nil {
		return err
	}
	defer conn.Close()
	return tls.Client(conn, m.identity.ClientConfig(name, identity.ProtocolGRPC, m.memberName)).HandshakeContext(ctx)
}
