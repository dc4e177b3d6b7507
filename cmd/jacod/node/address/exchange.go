package address

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/wait"
)

const (
	// exchangeInterval is the time between two exchanges of addresses.
	exchangeInterval = 2 * time.Second
	// identifyTimeout limits the first connection to the server that the operator has named.
	identifyTimeout = 5 * time.Second
)

// The exchange finds the other members after their addresses have changed. It is idle until an operator runs
// `jaco bootstrap join` on this member, or on another member that then calls this node.
//
// Two rules keep the copy of a node out. A node announces its new address only if the operator has accepted that
// address. The other nodes use the address only while the node does not answer at its old address.

// rejoinRequest holds the arguments of the latest `jaco bootstrap join` on this member.
type rejoinRequest struct {
	advertise netip.Addr     // the address that the operator has given; zero if jacod chooses
	accepted  netip.AddrPort // this node's new address; zero if the address has not changed
	server    rpc.MemberKey  // the member to ask first; it may be this node
}

var _ rpc.PeerAddresses = (*Keeper)(nil)

// Rejoin accepts this node's new address, and starts the exchange with the member at server. The parameter
// advertise is the new address, or zero to detect it.
func (k *Keeper) Rejoin(ctx context.Context, server string, advertise netip.Addr) (*rpc.JoinClusterResult, error) {
	if configured, err := netip.ParseAddr(k.Config.AdvertiseAddress); err == nil && advertise.IsValid() && configured != advertise {
		return nil, fmt.Errorf("advertise_address in jacod.yaml is %s: set it to %s or remove it, restart jacod, and run the command again", configured, advertise)
	}
	request := &rejoinRequest{advertise: advertise}
	change, err := k.checkAddress(request)
	if err != nil {
		return nil, err
	}
	own := k.Saved().Address
	if change != nil {
		k.markCloned(ctx, change)
		if change.Cloned || !change.CanAccept {
			return nil, errors.New(status.DescribeAddressChange(k.Node, *change))
		}
		request.accepted, own = change.New, change.New.String()
	}
	request.server = rpc.MemberKey{Name: k.Node, Address: server}
	if server != own { // a NAT router may not let this node connect to itself
		if request.server.Name, err = k.identify(ctx, server); err != nil {
			return nil, err
		}
	}
	used, err := k.exchange(ctx, request.server, own)
	if err != nil {
		return nil, err
	}
	if change != nil && change.Left && used != own {
		return nil, fmt.Errorf("node %s cannot connect to this node at %s, or another machine answers as node %s at %s: "+
			"allow the new address in the firewalls, or switch this machine off if it is a copy", request.server.Name, own, k.Node, used)
	}
	k.request.Store(request)
	wait.Wake(k.recheck)
	wait.Wake(k.wake)
	return &rpc.JoinClusterResult{ClusterID: k.Cluster, Node: k.Node, Lines: []string{
		fmt.Sprintf("Node %s is a member already, and announces its address %s.", k.Node, own),
		"If other nodes have new addresses too, run the same command on every node.",
		"The cluster records the addresses once it has a leader. To check: jaco status nodes -o wide",
	}}, nil
}

// identify returns the name of the member that answers at an address. The result is not authenticated.
func (k *Keeper) identify(ctx context.Context, address string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
	defer cancel()
	conn, err := k.Dial(ctx, "tcp", address)
	if err != nil {
		return "", fmt.Errorf("cannot connect to %s: %w; check that jacod runs there, and that the firewalls allow the new addresses", address, err)
	}
	defer conn.Close()
	// The handshake expects this node, so it fails with the certificate of any other node.
	if err = tls.Client(conn, k.Identity.ClientConfig(k.Node, identity.ProtocolGRPC, k.MemberName)).HandshakeContext(ctx); err == nil {
		return k.Node, nil
	}
	if other, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		for _, peer := range k.Members() {
			if peer.HasKey(identity.KeyHash(other.UnverifiedCertificates[0])) {
				return peer.Name, nil
			}
		}
	}
	return "", fmt.Errorf("the server at %s is not a known member of cluster %s: give --server the address of another node (%w)", address, k.Cluster, err)
}

// ownAddress returns the address that this node announces.
func (k *Keeper) ownAddress() string {
	if change := k.change.Load(); change != nil && change.Follow && !change.Cloned {
		return change.New.String()
	}
	return k.Saved().Address
}

// Exchange exchanges addresses until this node follows a leader that has its current address, and then sleeps.
func (k *Keeper) Exchange(ctx context.Context) error {
	for {
		k.prune(ctx)
		moved, request := k.Book.read(), k.request.Load()
		if len(moved) == 0 && request == nil {
			select {
			case <-ctx.Done():
				return nil
			case <-k.wake:
			}
		} else if change, err := k.checkAddress(request); err == nil && change == nil && k.IsCurrent() && k.Consensus.Quorum() {
			k.request.CompareAndSwap(request, nil)
		} else {
			k.exchangeWithAll(ctx, moved, request)
		}
		if !wait.Sleep(ctx, exchangeInterval) {
			return nil
		}
	}
}

// exchangeWithAll exchanges addresses with the request's server, and with every member that has moved.
func (k *Keeper) exchangeWithAll(ctx context.Context, moved Moved, request *rejoinRequest) {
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
			if _, err := k.exchange(ctx, rpc.MemberKey{Name: name, Address: address}, k.ownAddress()); err != nil {
				k.Logger.Debug("cannot exchange addresses", "node", name, "error", err)
			}
		})
	}
	calls.Wait()
}

// exchange sends this node's address to a member, and learns the addresses that the member uses. It returns the
// address that the member now uses for this node.
func (k *Keeper) exchange(ctx context.Context, with rpc.MemberKey, own string) (used string, err error) {
	if with.Name == k.Node {
		return own, nil
	}
	peers := rpc.NewPeers(func(node string) (string, *tls.Config, error) {
		return with.Address, k.Identity.ClientConfig(node, identity.ProtocolGRPC, k.MemberName), nil
	}, k.Logger)
	peers.Dial = k.Dial
	defer peers.Keep(nil)
	addresses, err := peers.ExchangeAddresses(ctx, with.Name, own)
	k.learn(ctx, addresses)
	return addresses[k.Node], err
}

// ExchangeAddresses implements rpc.PeerAddresses.
func (k *Keeper) ExchangeAddresses(ctx context.Context, node, address string) map[string]string {
	if address == "" {
		return k.confirmAddress(ctx, node)
	}
	k.learn(ctx, map[string]string{node: address})
	addresses := map[string]string{}
	for _, peer := range k.Members() {
		addresses[peer.Name] = peer.Address
	}
	addresses[k.Node] = k.ownAddress()
	return addresses
}

// learn switches to a member's reported address if the member answers there, and not at the address in use.
func (k *Keeper) learn(ctx context.Context, addresses map[string]string) {
	var checks sync.WaitGroup
	for _, peer := range k.Members() {
		address := addresses[peer.Name]
		if address == "" || address == peer.Address || peer.Name == k.Node {
			continue
		}
		checks.Go(func() {
			// The probe of the old address must not fail only because the caller has hung up.
			if k.answers(ctx, peer.Name, address) && !k.answers(context.WithoutCancel(ctx), peer.Name, peer.Address) {
				k.Logger.Info("found a node at a new address", "node", peer.Name, "from", peer.Address, "to", address)
				k.Book.set(peer.Name, peer.Address, address)
				wait.Wake(k.wake)
			}
		})
	}
	checks.Wait()
}

// prune removes a node from the book once the leader has recorded another address for it, or once it answers at the
// recorded address again.
func (k *Keeper) prune(ctx context.Context) {
	var checks sync.WaitGroup
	for name, address := range k.Book.read() {
		checks.Go(func() {
			current := k.IsCurrent() // must be read before the state
			node, _ := k.State.Read().Node(name)
			if current && node.Address != address.from || k.answers(ctx, name, address.from) {
				k.Book.remove(name)
			}
		})
	}
	checks.Wait()
}

// answers reports whether the named node answers at an address, with its certificate.
func (k *Keeper) answers(ctx context.Context, node, address string) bool {
	parsed, err := netip.ParseAddrPort(address)
	return err == nil && k.verifyAddress(ctx, node, parsed) == nil
}
