package address

import (
	"context"
	"net/netip"
	"slices"

	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// After a migration, the original machine still has the address in its own state, and no leader calls it. It can
// learn about the migration only by asking another member.

const (
	// queryTimeout limits a query, including the member's test connection.
	queryTimeout = 2 * dialTimeout
	// maxQueries limits the number of members that one check queries.
	maxQueries = 7
)

// checkSuperseded returns a change if the cluster runs this node on a machine at another address, and otherwise nil.
// If no member answers, the previous result stays.
func (k *Keeper) checkSuperseded(ctx context.Context) *liveness.AddressChange {
	if leader, _ := k.Consensus.Leader(); k.Consensus.Quorum() && (leader != k.Node || k.IsCurrent()) {
		return nil // an only voter elects itself, so its leadership proves nothing at startup
	}
	own, err := netip.ParseAddrPort(k.Saved().Address)
	if err != nil {
		return nil
	}
	used, before := k.queryAddress(ctx), k.change.Load()
	switch {
	case used.IsValid() && used != own:
		return &liveness.AddressChange{Old: used, New: own, Cloned: true, Superseded: true}
	case !used.IsValid() && before != nil && before.Superseded:
		return before
	}
	return nil
}

// queryAddress returns the first address that another member confirms for this node, or zero.
func (k *Keeper) queryAddress(ctx context.Context) netip.AddrPort {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	peers := k.peersToQuery()
	answers := make(chan netip.AddrPort, len(peers))
	for _, peer := range peers {
		go func() {
			used, _ := k.exchange(ctx, peer, "")    // an unreachable member gives no address
			address, _ := netip.ParseAddrPort(used) // zero without an address
			answers <- address
		}()
	}
	var first netip.AddrPort
	for range peers {
		if address := <-answers; address.IsValid() && !first.IsValid() {
			first = address
			cancel()
		}
	}
	return first
}

// peersToQuery returns some other members, voters first.
func (k *Keeper) peersToQuery() []rpc.MemberKey {
	servers := k.Consensus.Servers()
	var voters, others []rpc.MemberKey
	for _, peer := range k.Members() {
		switch {
		case peer.Name == k.Node:
		case slices.ContainsFunc(servers, func(s consensus.Server) bool { return s.Name == peer.Name && s.Voter }):
			voters = append(voters, peer)
		default:
			others = append(others, peer)
		}
	}
	all := slices.Concat(voters, others)
	return all[:min(len(all), maxQueries)]
}

// confirmAddress answers a member's query for its own address. Without a leader, this node's record may be out of
// date, so the result is empty unless the member answers at the recorded address.
func (k *Keeper) confirmAddress(ctx context.Context, node string) map[string]string {
	upToDate := k.IsCurrent() && k.Consensus.Quorum()
	for _, peer := range k.Members() {
		if peer.Name == node && (upToDate || k.answers(ctx, node, peer.Address)) {
			return map[string]string{node: peer.Address}
		}
	}
	return nil
}
