package address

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
	// reportTimeout is how long the leader shows an address change that is not reported again. The command
	// that status prints to end a copy's wait must pause for longer.
	reportTimeout = 3 * checkInterval
	// dialTimeout limits the leader's test connection to a new address.
	dialTimeout = time.Second
)

// Reports holds the latest address change that each node has reported to the leader.
type Reports struct {
	mu     sync.Mutex
	latest map[string]report
}

type report struct {
	change liveness.AddressChange
	at     time.Time
}

// record stores a report, and reports whether it did. It ignores a node that reports more often
// than an honest node, which limits the log entries that the node can cause.
func (r *Reports) record(node string, change liveness.AddressChange, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	before, found := r.latest[node]
	if found && now.Sub(before.at) < checkInterval/2 {
		return false
	}
	if r.latest == nil {
		r.latest = map[string]report{}
	}
	// A clone must not take over while the original reboots.
	change.Cloned = change.Cloned || before.change.Cloned && before.change.New == change.New && now.Sub(before.at) < reportTimeout
	r.latest[node] = report{change, now}
	return true
}

// update changes a node's latest report, and returns the result.
func (r *Reports) update(node string, edit func(*liveness.AddressChange)) liveness.AddressChange {
	r.mu.Lock()
	defer r.mu.Unlock()
	latest := r.latest[node]
	edit(&latest.change)
	r.latest[node] = latest
	return latest.change
}

// Pending returns the recent reports of the nodes that still have their old address in the state.
func (r *Reports) Pending(snapshot *cluster.Snapshot, now time.Time) map[string]liveness.AddressChange {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := map[string]liveness.AddressChange{}
	for name, report := range r.latest {
		if node, found := snapshot.Node(name); found && node.Address == report.change.Old.String() && now.Sub(report.at) < reportTimeout {
			out[name] = report.change
		}
	}
	return out
}

// HandleChange records a node's report, and updates the node's address if the node requests
// that and is not a clone. Raft, the RPC connections and WireGuard follow the address in the state.
func (k *Keeper) HandleChange(ctx context.Context, reports *Reports, node string, change liveness.AddressChange) {
	change.Problem = ""
	if !reports.record(node, change, time.Now()) {
		return
	}
	current, _ := k.State.Read().Node(node)
	answers := change.Left && current.Address == change.Old.String() && k.verifyAddress(ctx, node, change.Old) == nil
	answersCopy := change.Cloned && !change.OriginalSilent
	change = reports.update(node, func(c *liveness.AddressChange) {
		c.Cloned = c.Cloned || answers
		c.OriginalSilent = c.Cloned && !answers && !answersCopy
	})
	if change.Cloned || !change.Follow || !change.New.IsValid() {
		return
	}
	if err := k.changeAddress(ctx, node, change.New); err != nil {
		reports.update(node, func(c *liveness.AddressChange) { c.Problem = err.Error() })
	}
}

// changeAddress writes a node's new address to the state, if the node responds there.
func (k *Keeper) changeAddress(ctx context.Context, name string, address netip.AddrPort) error {
	for _, other := range k.State.Read().Nodes() {
		if other.Name != name && other.Address == address.String() {
			return fmt.Errorf("node %s has that address", other.Name)
		}
	}
	if name != k.Node { // a NAT router may not let this node connect to itself
		if err := k.verifyAddress(ctx, name, address); err != nil {
			return err
		}
	}
	node, found := k.State.Read().Node(name)
	if !found || node.Address == address.String() {
		return nil
	}
	old := node.Address
	node.Address = address.String()
	if err := k.RaftLog.ProposeAsLeader(ctx, &cluster.UpdateNode{Node: node, Expect: node.ModifyIndex}); err != nil {
		return err
	}
	k.Logger.Info("changed the address of a node", "node", name, "from", old, "to", node.Address)
	return nil
}

// verifyAddress checks that the named node responds at an address, with its certificate.
func (k *Keeper) verifyAddress(ctx context.Context, name string, address netip.AddrPort) error {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	dial := k.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	conn, err := dial(ctx, "tcp", address.String())
	if err != nil {
		return err
	}
	defer conn.Close()
	return tls.Client(conn, k.Identity.ClientConfig(name, identity.ProtocolGRPC, k.MemberName)).HandshakeContext(ctx)
}
