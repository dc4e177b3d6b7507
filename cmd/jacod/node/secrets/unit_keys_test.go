package secrets

import (
	"crypto/rand"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func webReplica() string { return cluster.ReplicaID("0123456789abcdef", "shop", "web", 1, 1) }

// sealedState is a cluster of the voter n1 and the worker n2, which runs shop.
type sealedState struct {
	t     *testing.T
	state *cluster.State
	index uint64
	one   *Keeper
	two   *Keeper
}

func newSealedState(t *testing.T) *sealedState {
	t.Helper()
	state := cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments())
	s := &sealedState{t: t, state: state}
	authority, err := identity.NewAuthority("0123456789abcdef", time.Now(), rand.Reader)
	check(t, err)
	node := func(name string) *Keeper {
		id, err := identity.NewStore(filepath.Join(t.TempDir(), name), time.Now, rand.Reader).Create(authority, name)
		check(t, err)
		return New(Deps{
			State: state, Identity: id, Node: name, Logger: slog.New(slog.DiscardHandler),
			Verifier: new(verifier.Verifier), // has no view yet
		})
	}
	s.one, s.two = node("n1"), node("n2")
	record := func(m *Keeper, address string) cluster.Node {
		return cluster.Node{
			Name: m.Node, Address: address, CertificateKey: m.Identity.KeyHash(), SealKey: m.Identity.Recipient(), State: cluster.NodeReady,
		}
	}
	s.apply(&cluster.InitCluster{
		Meta: cluster.Meta{ID: "0123456789abcdef", Name: "test", CA: []byte("x"), Anchor: signing.Hash{1}, Repo: cluster.Repo{URL: "/r", Branch: "main"}},
		Node: record(s.one, "10.0.0.1:7000"),
	})
	s.apply(&cluster.SetFormat{Format: cluster.FormatNewest})
	s.apply(&cluster.UpdateNode{Node: record(s.two, "10.0.0.2:7000")})
	s.apply(&cluster.ApplyPlan{Create: []cluster.Replica{{
		ID: webReplica(), Deployment: "shop", Service: "web", Slot: 1, Serial: 1, Node: "n2", Revision: signing.Hash{1}, SpecHash: strings.Repeat("a", 64), Phase: cluster.Assigned,
	}}})
	return s
}

func (s *sealedState) apply(command cluster.Command) {
	s.t.Helper()
	s.index++
	data, err := cluster.Encode(cluster.Entry{Time: time.Time{}.AddDate(2026, 0, 0), Actor: cluster.Actor{Kind: cluster.ActorNode, Name: "n1"}, Command: command})
	check(s.t, err)
	check(s.t, s.state.Apply(s.index, data).Err)
}

// TestUnitKeyRequiresReplica checks that a voter gives a unit's key only to nodes that run the
// unit.
func TestUnitKeyRequiresReplica(t *testing.T) {
	s := newSealedState(t)
	item, err := identity.SealUnitSecret(rand.Reader, map[string]string{"n1": s.one.Identity.Recipient()})
	check(t, err)
	s.apply(&cluster.PutSealed{Items: []cluster.SealedItem{item}})
	voter, other := NewPeerService(s.one, nil), NewPeerService(s.two, nil)
	key, err := voter.UnitKey(t.Context(), "n2", "shop")
	check(t, err)
	recipient, err := voter.Recipient(t.Context(), rpc.RecipientQuery{Unit: "shop"})
	if err != nil || key.Recipient() != recipient.Key {
		t.Errorf("the key of %v, the recipient %+v, %v", key, recipient, err)
	}
	for _, asked := range []struct{ node, unit string }{{"n1", "shop"}, {"n3", "shop"}, {"n2", "blog"}, {"n2", identity.ClusterUnit}} {
		if key, err := voter.UnitKey(t.Context(), asked.node, asked.unit); key != nil || !errors.Is(err, rpc.ErrForbidden) {
			t.Errorf("%s got the key of %s: %v", asked.node, asked.unit, err)
		}
	}
	if key, err := other.UnitKey(t.Context(), "n2", "shop"); key != nil || !errors.Is(err, rpc.ErrNotFound) {
		t.Errorf("a non-voter: %v, %v", key, err)
	}
	// A replica that has ended does not entitle the node to the key.
	s.apply(&cluster.ReportReplicas{Node: "n2", Reports: []cluster.ReplicaReport{{ID: webReplica(), Phase: cluster.Failed}}})
	if key, err := voter.UnitKey(t.Context(), "n2", "shop"); key != nil || !errors.Is(err, rpc.ErrForbidden) {
		t.Errorf("after its replica ended n2 got %v, %v", key, err)
	}
}

// TestUnusedUnitKeysAreDropped checks that a node drops the key of a unit that it no longer runs.
func TestUnusedUnitKeysAreDropped(t *testing.T) {
	s := newSealedState(t)
	item, err := identity.SealUnitSecret(rand.Reader, map[string]string{"n1": s.one.Identity.Recipient(), "n2": s.two.Identity.Recipient()})
	check(t, err)
	s.apply(&cluster.PutSealed{Items: []cluster.SealedItem{item}})
	for _, unit := range []string{"shop", identity.ClusterUnit} {
		_, err := s.two.Units.Key(t.Context(), unit)
		check(t, err)
	}
	if len(s.two.Units.known) != 2 {
		t.Errorf("known: %v", s.two.Units.known)
	}
	s.apply(&cluster.ReportReplicas{Node: "n2", Reports: []cluster.ReplicaReport{{ID: webReplica(), Phase: cluster.Failed}}})
	_, err = s.two.Units.Key(t.Context(), identity.ClusterUnit)
	check(t, err)
	if len(s.two.Units.known) != 1 || s.two.Units.known["shop"] != nil {
		t.Errorf("known: %v", s.two.Units.known)
	}
}

// TestRetiredSecretLeavesTheCache rotates the cluster secret while a node has a key in its cache.
func TestRetiredSecretLeavesTheCache(t *testing.T) {
	s := newSealedState(t)
	m, voters := s.two, map[string]string{"n2": s.two.Identity.Recipient()}
	item, err := identity.SealUnitSecret(rand.Reader, voters)
	check(t, err)
	s.apply(&cluster.PutSealed{Items: []cluster.SealedItem{item}})
	key := func() *identity.UnitKey { return rig.Must[*identity.UnitKey](t)(m.Units.key(t.Context(), "shop")) }
	old := key().Recipient()

	plan := verified.KeyPlan{Action: verified.KeyActionNewSecret, Generation: 2}
	s.apply(rig.Must[cluster.Command](t)(m.Identity.KeyCommand(s.state.Read(), plan, voters, time.Now(), rand.Reader)))
	current := key().Recipient()
	if current == old || !key().Accepts(old) {
		t.Errorf("during the rotation: recipient %s, accepts the old one: %v", current, key().Accepts(old))
	}
	s.apply(rig.Must[*cluster.RotateSecret](t)(m.Identity.RetireSecrets(s.state.Read(), voters)))
	if key().Recipient() != current || key().Accepts(old) {
		t.Errorf("after the rotation: recipient %s, accepts the old one: %v", key().Recipient(), key().Accepts(old))
	}
}
