package node

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/signing"
)

// TestKnownMembers checks that a starting node knows the saved members, without which a stopped
// cluster could elect no leader. Once the state is current, only the state counts.
func TestKnownMembers(t *testing.T) {
	state := cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments())
	r := &roster{state: state, catchUp: newCatchUp(), logger: slog.New(slog.DiscardHandler), dataDir: t.TempDir()}
	key := func(name, address string, key byte) rpc.MemberKey {
		return rpc.MemberKey{Name: name, Address: address, Key: [32]byte{key}}
	}
	r.saved.Store(&datadir.Membership{Node: "n1", Joining: true, Peers: []rpc.MemberKey{key("n1", "a:7000", 1), key("n2", "b:7000", 2)}})
	knows := func(when string, want ...rpc.MemberKey) {
		t.Helper()
		if diff := cmp.Diff(want, r.members()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", when, diff)
		}
	}
	index := uint64(0)
	apply := func(command cluster.Command) {
		t.Helper()
		index++
		data, err := cluster.Encode(cluster.Entry{Time: noTime.AddDate(2026, 0, 0), Actor: cluster.Actor{Kind: cluster.ActorNode, Name: "n1"}, Command: command})
		check(t, err)
		check(t, state.Apply(index, data).Err)
	}
	node := func(k rpc.MemberKey) cluster.Node {
		return cluster.Node{Name: k.Name, Address: k.Address, CertificateKey: k.Key, State: cluster.NodeReady}
	}
	knows("at the start", key("n1", "a:7000", 1), key("n2", "b:7000", 2))
	apply(&cluster.InitCluster{
		Meta: cluster.Meta{ID: "0123456789abcdef", Name: "test", CA: []byte("x"), Anchor: signing.Hash{1}, Repo: cluster.Repo{URL: "/r", Branch: "main"}},
		Node: node(key("n1", "old:7000", 1)),
	})
	apply(&cluster.SetFormat{Format: cluster.FormatNewest})
	apply(&cluster.UpdateNode{Node: node(key("n3", "c:7000", 3))})
	knows("on the way", key("n1", "a:7000", 1), key("n2", "b:7000", 2), key("n3", "c:7000", 3))
	close(r.catchUp.current)
	knows("when it is current", key("n1", "old:7000", 1), key("n3", "c:7000", 3))

	r.saveMembers(r.members())
	saved, err := datadir.LoadMembership(r.dataDir)
	check(t, err)
	if diff := cmp.Diff(datadir.Membership{Node: "n1", Peers: r.members()}, saved); diff != "" {
		t.Errorf("saved (-want +got):\n%s", diff)
	}
}

// TestCatchUpUsesLatestIndex checks that a false index from a dishonest leader is replaced by the
// next leader's index.
func TestCatchUpUsesLatestIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state := cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments())
		for i, command := range atNewestFormat([]cluster.Command{guardGenesis()}) {
			check(t, state.Apply(uint64(i+1), encoded(t, command)).Err)
		}
		c := newCatchUp()
		guard := &stateGuard{state: state, views: emptyViews{}, halted: func() error { return nil },
			follows: func(*cluster.Snapshot) error { return nil }}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = c.run(ctx, guard) }()
		c.setTarget(1 << 60)
		synctest.Wait()
		if c.isCurrent() {
			t.Fatal("the state is current before it has reached the index")
		}
		c.setTarget(0)
		synctest.Wait()
		if !c.isCurrent() {
			t.Error("the node still waits for the index of the dishonest leader")
		}
	})
}
