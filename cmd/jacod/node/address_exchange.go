package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/wait"
)

const (
	// addressExchangeInterval is the time between two exchanges of addresses.
	addressExchangeInterval = 2 * time.Second
	// identifyTimeout limits the first connection to the server that the operator has named.
	identifyTimeout = 5 * time.Second
)

// addressExchange finds the other members after their addresses have changed. It is idle until an operator runs
// `jaco bootstrap join` on this member, or on another member that then calls this node.
//
// Two rules keep the copy of a node out. A node announces its new address only if the operator has accepted that
// address. The other nodes use the address only while the node does not answer at its old address.
type addressExchange struct {
	member  *member
	book    addressBook
	request atomic.Pointer[rejoinRequest] // nil once the cluster knows this node's address again
	wake    chan struct{}
	recheck chan struct{} // triggers a check of this node's own address
}

// rejoinRequest holds the arguments of the latest `jaco bootstrap join` on this member.
type rejoinRequest struct {
	advertise netip.Addr     // the address that the operator has given; zero if jacod chooses
	accepted  netip.AddrPort // this node's new address; zero if the address has not changed
	server    rpc.MemberKey  // the member to ask first; it may be this node
}

var _ rpc.PeerAddresses = (*addressExchange)(nil)

// rejoin accepts this node's new address, and starts the exchange with the member at server. The parameter
// advertise is the new address, or zero to detect it.
func (e *addressExchange) rejoin(ctx context.Context, server string, advertise netip.Addr) (*rpc.JoinClusterResult, error) {
	m := e.member
	if configured, err := netip.ParseAddr(m.config.AdvertiseAddress); err == nil && advertise.IsValid() && configured != advertise {
		return nil, fmt.Errorf("advertise_address in jacod.yaml is %s: set it to %s or remove it, restart jacod, and run the command again", configured, advertise)
	}
	request := &rejoinRequest{advertise: advertise}
	change, err := m.checkAddress(request)
	if err != nil {
		return nil, err
	}
	own := m.saved.Load().Address
	if change != nil {
		m.markCloned(ctx, change)
		if change.Cloned || !change.CanAccept {
			return nil, errors.New(status.DescribeAddressChange(m.info.Node, *change))
		}
		request.accepted, own = change.New, change.New.String()
	}
	request.server = rpc.MemberKey{Name: m.info.Node, Address: server}
	if server != own { // a NAT router may not let this node connect to itself
		if request.server.Name, err = e.identify(ctx, server); err != nil {
			return nil, err
		}
	}
	used, err := e.exchange(ctx, request.server, own)
	if err != nil {
		return nil, err
	}
	if change != nil && change.Left && used != own {
		return nil, fmt.Errorf("node %s cannot connect to this node at %s, or another machine answers as node %s at %s: "+
			"allow the new address in the firewalls, or switch this machine off if it is a copy", request.server.Name, own, m.info.Node, used)
	}
	e.request.Store(request)
	wait.Wake(e.recheck)
	wait.Wake(e.wake)
	return &rpc.JoinClusterResult{ClusterID: m.info.Cluster, Node: m.info.Node, Lines: []string{
		fmt.Sprintf("Node %s is a member already, and announces its address %s.", m.info.Node, own),
		"If other nodes have new addresses too, run the same command on every node.",
		"The cluster records the addresses once it has a leader. To check: jaco status nodes -o wide",
	}}, nil
}

// identify returns the name of the member that answers at an address. The result is not authenticated.
func (e *addressExchange) identify(ctx context.Context, address string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
	defer cancel()
	m := e.member
	conn, err := m.machine.Dial(ctx, "tcp", address)
	if err != nil {
		return "", fmt.Errorf("cannot connect to %s: %w; check that jacod runs there, and that the firewalls allow the new addresses", address, err)
	}
	defer conn.Close()
	// The handshake expects this node, so it fails with the certificate of any other node.
	if err = tls.Client(conn, m.identity.ClientConfig(m.info.Node, identity.ProtocolGRPC, m.memberName)).HandshakeContext(ctx); err == nil {
		return m.info.Node, nil
	}
	if other, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		for _, peer := range m.knownMembers() {
			if peer.HasKey(identity.KeyHash(other.UnverifiedCertificates[0])) {
				return peer.Name, nil
			}
		}
	}
	return "", fmt.Errorf("the server at %s is not a known member of cluster %s: give --server the address of another node (%w)", address, m.info.Cluster, err)
}

// ownAddress returns the address that this node announces.
func (e *addressExchange) ownAddress() string {
	if change := e.member.addressChange.Load(); change != nil && change.Follow && !change.Cloned {
		return change.New.String()
	}
	return e.member.saved.Load().Address
}

// run exchanges addresses until this node follows a leader that knows its address, and then sleeps.
func (e *addressExchange) run(ctx context.Context) error {
	m := e.member
	for {
		e.prune(ctx)
		moved, request := e.book.read(), e.request.Load()
		if len(moved) == 0 && request == nil {
			select {
			case <-ctx.Done():
				return nil
			case <-e.wake:
			}
		} else if change, err := m.checkAddress(request); err == nil && change == nil && m.isCurrent() && m.consensus.Quorum() {
			e.request.CompareAndSwap(request, nil)
		} else {
			e.exchangeWithAll(ctx, moved, request)
		}
		if !wait.Sleep(ctx, addressExchangeInterval) {
			return nil
		}
	}
}

// exchangeWithAll exchanges addresses with the request's server, and with every member that has moved.
func (e *addressExchange) exchangeWithAll(ctx context.Context, moved movedAddresses, request *rejoinRequest) {
	targets := map[string]string{}
	if request != nil {
		targets[request.server.Name] = request.server.Address
	}
	for name, address := range moved {
		targets[name] = address.to
	}
	var calls sync.WaitGroup
	for name, address := range targets {
		calls.Go(func() {
			if _, err := e.exchange(ctx, rpc.MemberKey{Name: name, Address: address}, e.ownAddress()); err != nil {
				e.member.logger.Debug("cannot exchange addresses", "node", name, "error", err)
			}
		})
	}
	calls.Wait()
}

// exchange sends this node's address to a member, and learns the addresses that the member uses. It returns the
// address that the member now uses for this node.
func (e *addressExchange) exchange(ctx context.Context, with rpc.MemberKey, own string) (used string, err error) {
	m := e.member
	if with.Name == m.info.Node {
		return own, nil
	}
	peers := rpc.NewPeers(func(node string) (string, *tls.Config, error) {
		return with.Address, m.identity.ClientConfig(node, identity.ProtocolGRPC, m.memberName), nil
	}, m.logger)
	peers.Dial = m.machine.Dial
	defer peers.Keep(nil)
	addresses, err := peers.ExchangeAddresses(ctx, with.Name, own)
	e.learn(ctx, addresses)
	return addresses[m.info.Node], err
}

// ExchangeAddresses implements rpc.PeerAddresses.
func (e *addressExchange) ExchangeAddresses(ctx context.Context, node, address string) map[string]string {
	if address == "" {
		return e.confirmAddress(ctx, node)
	}
	e.learn(ctx, map[string]string{node: address})
	addresses := map[string]string{}
	for _, peer := range e.member.knownMembers() {
		addresses[peer.Name] = peer.Address
	}
	addresses[e.member.info.Node] = e.ownAddress()
	return addresses
}

// learn switches to a member's reported address if the member answers there, and not at the address in use.
func (e *addressExchange) learn(ctx context.Context, addresses map[string]string) {
	m := e.member
	var checks sync.WaitGroup
	for _, peer := range m.knownMembers() {
		address := addresses[peer.Name]
		if address == "" || address == peer.Address || peer.Name == m.info.Node {
			continue
		}
		checks.Go(func() {
			// The probe of the old address must not fail only because the caller has hung up.
			if e.answers(ctx, peer.Name, address) && !e.answers(context.WithoutCancel(ctx), peer.Name, peer.Address) {
				m.logger.Info("found a node at a new address", "node", peer.Name, "from", peer.Address, "to", address)
				e.book.set(peer.Name, peer.Address, address)
				wait.Wake(e.wake)
			}
		})
	}
	checks.Wait()
}

// prune removes a node from the book once the leader has recorded another address for it, or once it answers at the
// recorded address again.
func (e *addressExchange) prune(ctx context.Context) {
	m := e.member
	var checks sync.WaitGroup
	for name, address := range e.book.read() {
		checks.Go(func() {
			current := m.isCurrent() // must be read before the state
			node, _ := m.state.Read().Node(name)
			if current && node.Address != address.from || e.answers(ctx, name, address.from) {
				e.book.remove(name)
			}
		})
	}
	checks.Wait()
}

// answers reports whether the named node answers at an address, with its certificate.
func (e *addressExchange) answers(ctx context.Context, node, address string) bool {
	parsed, err := netip.ParseAddrPort(address)
	return err == nil && e.member.verifyAddress(ctx, node, parsed) == nil
}
