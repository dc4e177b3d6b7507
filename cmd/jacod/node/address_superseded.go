package node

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
	// addressQueryTimeout limits a query, including the member's test connection.
	addressQueryTimeout = 2 * addressDialTimeout
	// maxAddressQueries limits the number of members that one check asks.
	maxAddressQueries = 7
)

// checkSuperseded returns a change if the cluster runs this node on a machine at another address, and otherwise nil.
// If no member answers, the previous result stays.
func (e *addressExchange) checkSuperseded(ctx context.Context) *liveness.AddressChange {
	m := e.member
	if leader, _ := m.consensus.Leader(); m.consensus.Quorum() && (leader != m.info.Node || m.isCurrent()) {
		return nil // an only voter elects itself, so its leadership proves nothing at startup
	}
	own, err := netip.ParseAddrPort(m.saved.Load().Address)
	if err != nil {
		return nil
	}
	used, before := e.queryAddress(ctx), m.addressChange.Load()
	switch {
	case used.IsValid() && used != own:
		return &liveness.AddressChange{Old: used, New: own, Cloned: true, Superseded: true}
	case !used.IsValid() && before != nil && before.Superseded:
		return before
	}
	return nil
}

// queryAddress returns the first address that another member confirms for this node, or zero.
func (e *addressExchange) queryAddress(ctx context.Context) netip.AddrPort {
	ctx, cancel := context.WithTimeout(ctx, addressQueryTimeout)
	defer cancel()
	peers := e.peersToQuery()
	answers := make(chan netip.AddrPort, len(peers))
	for _, peer := range peers {
		go func() {
			used, _ := e.exchange(ctx, peer, "")    // an unreachable member gives no address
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
func (e *addressExchange) peersToQuery() []rpc.MemberKey {
	m := e.member
	servers := m.consensus.Servers()
	var voters, others []rpc.MemberKey
	for _, peer := range m.knownMembers() {
		switch {
		case peer.Name == m.info.Node:
		case slices.ContainsFunc(servers, func(s consensus.Server) bool { return s.Name == peer.Name && s.Voter }):
			voters = append(voters, peer)
		default:
			others = append(others, peer)
		}
	}
	all := slices.Concat(voters, others)
	return all[:min(len(all), maxAddressQueries)]
}

// confirmAddress answers a member's query for its own address. Without a leader, this node's record may be out of
// date, so the result is empty unless the member answers at the recorded address.
func (e *addressExchange) confirmAddress(ctx context.Context, node string) map[string]string {
	m := e.member
	upToDate := m.isCurrent() && m.consensus.Quorum()
	for _, peer := range m.knownMembers() {
		if peer.Name == node && (upToDate || e.answers(ctx, node, peer.Address)) {
			return map[string]string{node: peer.Address}
		}
	}
	return nil
}
