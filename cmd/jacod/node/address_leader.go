package node

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/liveness"
)

const (
	// addressReportTimeout is how long the leader shows an address change that is not reported again.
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
	change = t.addresses.update(node, func(c *liveness.AddressChange) { c.Cloned = c.Cloned || answers })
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
