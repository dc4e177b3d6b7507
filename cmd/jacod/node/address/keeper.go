// Package address chooses the address of a new node, and follows the changes of the members' addresses. It also detects that a
// machine is a copy of a node.
package address

import (
	"log/slog"
	"sync/atomic"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/host"
	"github.com/jaco-sh/jaco/cmd/jacod/node/raftlog"
)

// Deps holds the inputs of a Keeper.
type Deps struct {
	Node, Cluster string
	Instance      uint32 // see liveness.Heartbeat.Instance
	Config        config.Config

	Identity  *identity.Identity
	State     *cluster.State
	Consensus *consensus.Consensus
	RaftLog   *raftlog.Client
	Peers     *rpc.Peers
	Book      *Book

	// Saved and UpdateSaved read and write member.json.
	Saved       func() *datadir.Membership
	UpdateSaved func(func(*datadir.Membership)) error
	// Members returns the known members, with the addresses in Book.
	Members    func() []rpc.MemberKey
	MemberName identity.MemberCheck
	// IsCurrent reports whether State has caught up with the log.
	IsCurrent func() bool
	// Reports returns the reports of the current term, or nil unless this node is the leader.
	Reports func() *Reports

	Dial       rpc.Dial
	Interfaces func() ([]host.Address, error)
	Logger     *slog.Logger
}

// Keeper maintains the addresses for one member. The caller must run Watch and Exchange. It is safe for concurrent use.
type Keeper struct {
	Deps

	change   atomic.Pointer[liveness.AddressChange]
	request  atomic.Pointer[rejoinRequest] // nil once the cluster has recorded this node's new address
	original chan struct{}
	wake     chan struct{} // triggers an exchange
	recheck  chan struct{} // triggers a check of this node's own address
}

// NewKeeper returns a Keeper.
func NewKeeper(deps Deps) *Keeper {
	return &Keeper{Deps: deps, original: make(chan struct{}), wake: make(chan struct{}, 1), recheck: make(chan struct{}, 1)}
}

// Change returns how this node's address has changed, or nil if the recorded address is current.
func (k *Keeper) Change() *liveness.AddressChange { return k.change.Load() }

// Original returns a channel that Watch closes unless this machine is a copy of the node.
func (k *Keeper) Original() <-chan struct{} { return k.original }
