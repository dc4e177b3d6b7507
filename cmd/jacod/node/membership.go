package node

import (
	"context"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/node/address"
)

// The cluster state lists the members, but a starting node cannot rely on that list. The node's
// state is empty until a leader exists, and no leader can be elected while the nodes refuse each
// other's connections. While the log is replayed, the state shows old memberships. Until its state
// has caught up, a node therefore also accepts the members in member.json, which it saved earlier
// or received when joining.

// memberName implements identity.MemberCheck. This node's own key is always accepted.
func (m *member) memberName(keyHash [32]byte) (string, bool) {
	if keyHash == m.identity.KeyHash() {
		return m.info.Node, true
	}
	for _, peer := range m.knownMembers() {
		if peer.HasKey(keyHash) {
			return peer.Name, true
		}
	}
	m.recovery.handleUnknownKey(keyHash)
	return "", false
}

// knownMembers returns the members in the cluster state. Until the state has caught up, the result
// also includes the members saved in member.json. Members that have moved have their new addresses;
// see address.Book. The caller must not modify the result.
func (m *member) knownMembers() []rpc.MemberKey { return m.memberList().members }

// memberList is a result of knownMembers, with the inputs that it was built from.
type memberList struct {
	nodes   cluster.Version
	saved   *datadir.Membership // nil once the state has caught up
	moved   *address.Moved
	members []rpc.MemberKey
}

// memberList returns the same list until its inputs change. Both ends of every call between nodes
// need the list, so the leader cannot build it each time.
func (m *member) memberList() *memberList {
	var saved *datadir.Membership
	if !m.isCurrent() {
		saved = m.saved.Load()
	}
	snapshot := m.state.Read()
	nodes, moved := snapshot.NodesVersion(), m.addressBook.Current()
	if last := m.members.Load(); last != nil && last.nodes == nodes && last.saved == saved && last.moved == moved {
		return last
	}
	list := &memberList{nodes: nodes, saved: saved, moved: moved, members: memberKeys(snapshot.Nodes())}
	if saved != nil {
		list.members = mergeMembers(saved.Peers, list.members)
	}
	if moved != nil {
		list.members = moved.Apply(list.members)
	}
	m.members.Store(list)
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

// watchMembers closes incoming and outgoing connections of former members, and saves the member
// list to disk.
func (m *member) watchMembers(ctx context.Context) error {
	var before []rpc.MemberKey
	current := m.current
	for {
		changed := m.state.Changed()
		now := m.knownMembers()
		if !sameMembers(before, now) {
			m.control.ExpectMembers(len(now))
			m.closeFormerMembers(now)
		}
		before = now
		if m.isCurrent() {
			m.saveMembers(now)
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
func (m *member) closeFormerMembers(members []rpc.MemberKey) {
	names := make([]string, len(members))
	for i := range members {
		names[i] = members[i].Name
	}
	m.control.Recheck()
	m.peers.Keep(names)
}

// saveMembers saves the member list if it has changed. It also clears the Joining flag, after which
// an empty raft log counts as data loss. A failure is retried with the next log entry.
func (m *member) saveMembers(now []rpc.MemberKey) {
	if saved := m.saved.Load(); !saved.Joining && sameMembers(saved.Peers, now) {
		return
	}
	err := m.updateSaved(func(saved *datadir.Membership) { saved.Joining, saved.Peers = false, now })
	if err != nil {
		m.logger.Warn("cannot save the list of cluster members", "error", err)
	}
}

// updateSaved lets the callback modify this node's membership, and saves the result to member.json.
func (m *member) updateSaved(change func(*datadir.Membership)) error {
	m.saving.Lock()
	defer m.saving.Unlock()
	saved := *m.saved.Load()
	change(&saved)
	if err := datadir.SaveMembership(m.config.DataDir, saved); err != nil {
		return err
	}
	m.saved.Store(&saved)
	return nil
}

// sameMembers reports whether two lists are equal. Usually they are the same slice.
func sameMembers(a, b []rpc.MemberKey) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0] || slices.Equal(a, b))
}
