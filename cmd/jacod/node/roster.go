package node

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/node/address"
)

// roster knows the members of the cluster, and keeps member.json up to date.
//
// The cluster state lists the members, but a starting node cannot rely on that list. The node's
// state is empty until a leader exists, and no leader can be elected while the nodes refuse each
// other's connections. While the log is replayed, the state shows old memberships. Until its state
// has caught up, a node therefore also accepts the members in member.json, which it saved earlier
// or received when joining.
type roster struct {
	node       string
	dataDir    string
	state      *cluster.State
	identity   *identity.Identity
	catchUp    *catchUp
	unknownKey func(keyHash [32]byte) // called for a key that belongs to no member
	logger     *slog.Logger

	addresses address.Book
	saved     atomic.Pointer[datadir.Membership] // member.json, with the last known members
	saving    sync.Mutex                         // held by updateSaved
	last      atomic.Pointer[memberList]         // the last result of memberList
}

// nameOf implements identity.MemberCheck. This node's own key is always accepted.
func (r *roster) nameOf(keyHash [32]byte) (string, bool) {
	if keyHash == r.identity.KeyHash() {
		return r.node, true
	}
	for _, peer := range r.members() {
		if peer.HasKey(keyHash) {
			return peer.Name, true
		}
	}
	r.unknownKey(keyHash)
	return "", false
}

// members returns the members in the cluster state. Until the state has caught up, the result
// also includes the members saved in member.json. Members that have moved have their new addresses;
// see address.Book. The caller must not modify the result.
func (r *roster) members() []rpc.MemberKey { return r.memberList().members }

// memberList is a result of roster.members, with the inputs that it was built from.
type memberList struct {
	nodes   cluster.Version
	saved   *datadir.Membership // nil once the state has caught up
	moved   *address.Moved
	members []rpc.MemberKey
}

// memberList returns the same list until its inputs change. Both ends of every call between nodes
// need the list, so the leader cannot build it each time.
func (r *roster) memberList() *memberList {
	var saved *datadir.Membership
	if !r.catchUp.isCurrent() {
		saved = r.saved.Load()
	}
	snapshot := r.state.Read()
	nodes, moved := snapshot.NodesVersion(), r.addresses.Current()
	if last := r.last.Load(); last != nil && last.nodes == nodes && last.saved == saved && last.moved == moved {
		return last
	}
	list := &memberList{nodes: nodes, saved: saved, moved: moved, members: memberKeys(snapshot.Nodes())}
	if saved != nil {
		list.members = mergeMembers(saved.Peers, list.members)
	}
	if moved != nil {
		list.members = moved.Apply(list.members)
	}
	r.last.Store(list)
	return list
}

// mergeMembers returns the saved members, and the nodes whose names are not among them.
func mergeMembers(known, nodes []rpc.MemberKey) []rpc.MemberKey {
	known = slices.Clip(known)
	names := map[string]bool{}
	for _, peer := range known {
		names[peer.Name] = true
	}
	for _, node := range nodes {
		if !names[node.Name] { // otherwise the saved entry is newer
			known = append(known, node)
		}
	}
	return known
}

func memberKeys(nodes []cluster.Node) []rpc.MemberKey {
	keys := make([]rpc.MemberKey, len(nodes))
	for i := range nodes {
		keys[i] = rpc.MemberKey{Name: nodes[i].Name, Address: nodes[i].Address, Key: nodes[i].CertificateKey, NextKey: nodes[i].Rotation.NextKey}
	}
	return keys
}

// watch closes incoming and outgoing connections of former members, and saves the member
// list to disk.
func (r *roster) watch(ctx context.Context, control *rpc.Listener, peers *rpc.Peers) error {
	var before []rpc.MemberKey
	current := r.catchUp.current
	for {
		changed := r.state.Changed()
		now := r.members()
		if !sameMembers(before, now) {
			control.ExpectMembers(len(now))
			closeFormerMembers(now, control, peers)
		}
		before = now
		if r.catchUp.isCurrent() {
			r.saveMembers(now)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-current:
			current = nil
		}
	}
}

// closeFormerMembers closes the connections from and to all nodes except the given members.
func closeFormerMembers(members []rpc.MemberKey, control *rpc.Listener, peers *rpc.Peers) {
	names := make([]string, len(members))
	for i := range members {
		names[i] = members[i].Name
	}
	control.Recheck()
	peers.Keep(names)
}

// saveMembers saves the member list if it has changed. It also clears the Joining flag, after which
// an empty raft log counts as data loss. A failure is retried with the next log entry.
func (r *roster) saveMembers(now []rpc.MemberKey) {
	if saved := r.saved.Load(); !saved.Joining && sameMembers(saved.Peers, now) {
		return
	}
	err := r.updateSaved(func(saved *datadir.Membership) { saved.Joining, saved.Peers = false, now })
	if err != nil {
		r.logger.Warn("cannot save the list of cluster members", "error", err)
	}
}

// updateSaved lets the callback modify this node's membership, and saves the result to member.json.
func (r *roster) updateSaved(change func(*datadir.Membership)) error {
	r.saving.Lock()
	defer r.saving.Unlock()
	saved := *r.saved.Load()
	change(&saved)
	if err := datadir.SaveMembership(r.dataDir, saved); err != nil {
		return err
	}
	r.saved.Store(&saved)
	return nil
}

// sameMembers reports whether two lists are equal. Usually they are the same slice.
func sameMembers(a, b []rpc.MemberKey) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0] || slices.Equal(a, b))
}

// peerConfig returns the address and TLS configuration for a gRPC connection to a member.
func (r *roster) peerConfig(node string) (address string, config *tls.Config, err error) {
	for _, peer := range r.members() {
		if peer.Name == node {
			return peer.Address, r.identity.ClientConfig(node, identity.ProtocolGRPC, r.nameOf), nil
		}
	}
	return "", nil, fmt.Errorf("node %s: %w", node, identity.ErrNotMember)
}
