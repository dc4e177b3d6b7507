package identity

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// sealedState is the state of a test cluster in which node-1 is a voter and node-2 runs the
// deployment shop.
type sealedState struct {
	t        *testing.T
	state    *cluster.State
	index    uint64
	one, two *Identity
}

const testCluster = "0123456789abcdef"

func newSealedState(t *testing.T) *sealedState {
	t.Helper()
	state := cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments())
	a := newTestAuthority(t, testCluster)
	s := &sealedState{t: t, state: state, one: newTestNode(t, a, "node-1", fixed(epoch)), two: newTestNode(t, a, "node-2", fixed(epoch))}
	node := func(id *Identity) cluster.Node {
		return cluster.Node{Name: id.Node(), Address: id.Node() + ":7000", CertificateKey: id.KeyHash(), SealKey: id.Recipient(), State: cluster.NodeReady}
	}
	s.apply(&cluster.InitCluster{
		Meta: cluster.Meta{ID: testCluster, Name: "test", CA: []byte("x"), Anchor: signing.Hash{1}, Repo: cluster.Repo{URL: "/r", Branch: "main"}},
		Node: node(s.one),
	})
	s.apply(&cluster.SetFormat{Format: cluster.FormatNewest})
	s.apply(&cluster.UpdateNode{Node: node(s.two)})
	s.apply(&cluster.ApplyPlan{Create: []cluster.Replica{{
		ID: replicaID(), Deployment: "shop", Service: "web", Slot: 1, Serial: 1, Node: "node-2", Revision: signing.Hash{1}, SpecHash: "spec", Phase: cluster.Assigned,
	}}})
	return s
}

func replicaID() string { return cluster.ReplicaID(testCluster, "shop", "web", 1, 1) }

func (s *sealedState) apply(command cluster.Command) {
	s.t.Helper()
	s.index++
	data, err := cluster.Encode(cluster.Entry{Time: epoch, Actor: cluster.Actor{Kind: cluster.ActorNode, Name: "node-1"}, Command: command})
	if err == nil {
		err = s.state.Apply(s.index, data).Err
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// seal stores the result of Seal in the state.
func (s *sealedState) seal(item cluster.SealedItem, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
	s.apply(&cluster.PutSealed{Items: []cluster.SealedItem{item}})
}

// TestReseal checks that items are re-encrypted when the recipients change, and that items with the
// right recipients are skipped.
func TestReseal(t *testing.T) {
	s := newSealedState(t)
	one, both := SealKeys(s.state.Read(), []string{"node-1", "gone"}), SealKeys(s.state.Read(), []string{"node-1", "node-2"})
	if len(one) != 1 || len(both) != 2 {
		t.Fatalf("keys: %v, %v", one, both)
	}
	s.seal(Seal("a", []byte("alpha"), one))
	s.seal(Seal("b", []byte("beta"), both))
	items, err := s.one.Reseal(s.state.Read().SealedItems(), both)
	if err != nil || len(items) != 1 || items[0].Name != "a" {
		t.Fatalf("resealed: %v, %v", items, err)
	}
	if plain, err := s.two.Open(items[0]); err != nil || string(plain) != "alpha" {
		t.Errorf("the new voter reads %q, %v", plain, err)
	}
	if items, err := s.one.Reseal(s.state.Read().SealedItems(), nil); len(items) != 0 || err != nil {
		t.Errorf("to nobody: %v, %v", items, err)
	}
	if _, err := s.two.Reseal(s.state.Read().SealedItems(), both); !errors.Is(err, ErrNotRecipient) {
		t.Errorf("by a node that cannot open it: %v", err)
	}
}

// TestUnitSecretOfAnOlderCluster checks that a missing cluster secret is created once, and not
// during initialization.
func TestUnitSecretOfAnOlderCluster(t *testing.T) {
	s := newSealedState(t)
	voter := SealKeys(s.state.Read(), []string{"node-1"})
	if LacksUnitSecret(s.state.Read()) {
		t.Error("LacksUnitSecret is true during initialization")
	}
	s.seal(Seal(cluster.SealedCAKey, []byte("key"), voter))
	if _, err := s.one.UnitKey(s.state.Read(), "shop"); !errors.Is(err, ErrNoUnitSecret) {
		t.Errorf("before the secret exists: %v", err)
	}
	if !LacksUnitSecret(s.state.Read()) {
		t.Error("LacksUnitSecret is false for a missing secret")
	}
	s.seal(SealUnitSecret(seeded("units"), voter))
	if LacksUnitSecret(s.state.Read()) {
		t.Error("LacksUnitSecret is true after the secret was created")
	}
	if key, err := s.one.UnitKey(s.state.Read(), "shop"); err != nil || !strings.HasPrefix(key.Recipient(), "age1") {
		t.Errorf("%v, %v", key, err)
	}
	if _, err := s.two.UnitKey(s.state.Read(), "shop"); !errors.Is(err, ErrNotRecipient) {
		t.Errorf("a node that does not vote: %v", err)
	}
}

// TestUnitKeysOf checks that a node may get the keys of the deployments that it runs or whose
// certificates it serves.
func TestUnitKeysOf(t *testing.T) {
	s := newSealedState(t)
	blog := &desired.Deployment{Name: "blog", RouteSecrets: []desired.RouteSecret{{Name: "tls"}}}
	view := &verified.View{Deployments: map[string]*verified.Accepted{"blog": {Name: "blog", Desired: blog}}}
	ingress := true
	view.Cluster.Nodes = map[string]desired.NodeSettings{"node-1": {Ingress: &ingress}}
	want := func(node string, v *verified.View, want string) {
		t.Helper()
		if got := strings.Join(slices.Sorted(maps.Keys(UnitKeysOf(s.state.Read(), v, node))), " "); got != want {
			t.Errorf("%s may have the identities of %s, want %s", node, got, want)
		}
	}
	want("node-1", nil, "")
	want("node-1", view, "blog")
	want("node-2", view, "shop")
	s.apply(&cluster.ReportReplicas{Node: "node-2", Reports: []cluster.ReplicaReport{{ID: replicaID(), Phase: cluster.Failed}}})
	want("node-2", view, "") // a replica that no longer runs does not count
	blog.RouteSecrets, blog.PasswordFiles = nil, []desired.RouteSecret{{Name: "users"}}
	want("node-1", view, "blog")
	want("node-2", view, "")
}
