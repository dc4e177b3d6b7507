package identity

import (
	"bytes"
	"crypto/ed25519"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// rotationCluster is a real state machine with three nodes that have real identities on disk. The
// first node is the only voter.
type rotationCluster struct {
	*sealedState
	nodes  []*rotationNode
	view   verified.View
	random io.Reader
}

type rotationNode struct {
	store *Store
	id    *Identity
	seen  *cluster.Snapshot // the state as far as this node has applied it
}

func newRotationCluster(t *testing.T) *rotationCluster {
	t.Helper()
	state := cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments())
	c := &rotationCluster{sealedState: &sealedState{t: t, state: state}, random: seeded("rotation")}
	ca := newTestAuthority(t, testCluster)
	for i := range 3 {
		name := fmt.Sprintf("node-%d", i+1)
		n := &rotationNode{store: NewStore(filepath.Join(t.TempDir(), name), fixed(epoch), seeded(name))}
		var err error
		n.id, err = n.store.Create(ca, name)
		must(t, err)
		c.nodes = append(c.nodes, n)
		record := cluster.Node{Name: name, Address: name + ":7000", CertificateKey: n.id.KeyHash(), SealKey: n.id.Recipient(), State: cluster.NodeReady}
		if i > 0 {
			c.apply(&cluster.UpdateNode{Node: record})
			continue
		}
		c.apply(&cluster.InitCluster{Node: record, Meta: cluster.Meta{
			ID: testCluster, Name: "test", CA: ca.CertificatePEM(), Anchor: signing.Hash{1}, Repo: cluster.Repo{URL: "/r", Branch: "main"},
		}})
	}
	c.seal(ca.seal(cluster.SealedCAKey, c.voters()))
	c.seal(SealUnitSecret(c.random, c.voters()))
	c.apply(&cluster.SetFormat{Format: cluster.FormatNewest})
	for _, n := range c.nodes {
		n.seen = state.Read()
	}
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (c *rotationCluster) voter() *Identity { return c.nodes[0].id }

func (c *rotationCluster) voters() map[string]string {
	return SealKeys(c.state.Read(), []string{"node-1"})
}

// claim reserves the raft index of a claim that requests a rotation.
func (c *rotationCluster) claim() uint64 {
	c.index++
	return c.index
}

// lead takes the leader's next step, if one is ready.
func (c *rotationCluster) lead() {
	if plan := verified.PlanKeys(c.state.Read(), &c.view); plan.Ready() {
		command, err := c.voter().KeyCommand(c.state.Read(), plan, c.voters(), epoch, c.random)
		must(c.t, err)
		c.apply(command)
	}
}

// step lets a node catch up and take its next step. It returns the node's report without applying
// it.
func (c *rotationCluster) step(n *rotationNode) *cluster.ReportKeys {
	n.seen = c.state.Read()
	report, err := n.store.Rotate(n.id, n.seen, RotationDeps{
		SaveMembers: func() error { return nil },
		Certify: func(key ed25519.PublicKey) error {
			certificate, err := c.voter().Certify(n.seen, n.id.Node(), key, epoch, c.random)
			must(c.t, err)
			return n.store.Replace(n.id, certificate)
		},
	})
	must(c.t, err)
	return report
}

// settle runs the leader and the given nodes until nothing changes.
func (c *rotationCluster) settle(nodes ...*rotationNode) {
	for before := uint64(0); before != c.index; {
		before = c.index
		c.lead()
		for _, n := range nodes {
			if report := c.step(n); report != nil {
				c.apply(report)
			}
		}
	}
}

// members is a MemberCheck for the member table that the node has applied so far.
func (n *rotationNode) members(key [32]byte) (string, bool) {
	for _, node := range n.seen.Nodes() {
		if node.CertificateKey == key || node.Rotation.NextKey == key {
			return node.Name, true
		}
	}
	return "", false
}

func (n *rotationNode) dial(t *testing.T, server *rotationNode) error {
	t.Helper()
	_, _, serverErr, clientErr := connect(t, server.id.ServerConfig(server.members), n.id.ClientConfig(server.id.Node(), ProtocolRaft, n.members))
	return errors.Join(serverErr, clientErr)
}

// steal returns a copy of the node that keeps its current keys.
func (n *rotationNode) steal(t *testing.T) *rotationNode {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "stolen")
	must(t, os.Mkdir(dir, 0o700))
	entries, err := os.ReadDir(n.store.dir)
	must(t, err)
	for _, entry := range entries {
		data, err := os.ReadFile(n.store.path(entry.Name()))
		must(t, err)
		must(t, os.WriteFile(filepath.Join(dir, entry.Name()), data, 0o600))
	}
	stolen := &rotationNode{store: NewStore(dir, fixed(epoch), seeded("thief")), seen: n.seen}
	stolen.id, err = stolen.store.Load()
	must(t, err)
	return stolen
}

// readerError connects to a server as the holder of a token that pins a CA.
func readerError(t *testing.T, server *tls.Config, pinned [32]byte) error {
	t.Helper()
	_, _, _, err := connect(t, server, StrangerConfig(pinned, ProtocolRead, fixed(epoch)))
	return err
}

// TestRotationKeepsNodesConnected rotates the CA twice with the steps in random order. Nodes lag,
// restart and lose their reports. After every step, any node can still reach any other, and a token
// that pins the first CA still works.
func TestRotationKeepsNodesConnected(t *testing.T) {
	seeds := uint64(4)
	if testing.Short() {
		seeds = 1
	}
	for seed := range seeds {
		c, random := newRotationCluster(t), rand.New(rand.NewPCG(seed, 0))
		first := c.voter().AuthorityHash()
		for range 2 {
			c.view.KeyRequests.CA = c.claim()
			for verified.PlanKeys(c.state.Read(), &c.view).Action != verified.KeyActionNone {
				n := c.nodes[random.IntN(len(c.nodes))]
				report := c.step(n)
				if random.IntN(4) == 0 { // it crashes before it reports
					var err error
					n.id, err = n.store.Load()
					must(t, err)
				} else if report != nil {
					c.apply(report)
				}
				c.lead()
				for _, other := range c.nodes {
					if err := errors.Join(n.dial(t, other), other.dial(t, n)); err != nil {
						t.Fatalf("seed %d: %s and %s cannot connect after %+v: %v", seed, n.id, other.id, report, err)
					}
				}
				must(t, readerError(t, n.id.ServerConfig(n.members), first))
			}
		}
		c.settle(c.nodes...)
		current, err := AuthorityHash(c.state.Read().Meta().CurrentCA())
		must(t, err)
		for _, n := range c.nodes {
			if files := n.id.current.Load(); n.id.AuthorityHash() != current || current == first || len(files.keys) != 1 || len(files.cas) != 1 {
				t.Errorf("seed %d: %s ends with %d keys and %d CAs, issued by %x", seed, n.id, len(files.keys), len(files.cas), n.id.AuthorityHash())
			}
		}
	}
}

// TestStolenKeysAfterRotation gives a thief all of a voter's keys, as a stolen backup of the
// cluster state would.
func TestStolenKeysAfterRotation(t *testing.T) {
	c := newRotationCluster(t)
	thief := c.nodes[0].steal(t)
	stolenCA, err := thief.id.CA(c.state.Read())
	must(t, err)
	must(t, thief.dial(t, c.nodes[1]))

	c.view.KeyRequests = cluster.KeyRequests{CA: c.claim(), Secret: c.claim()}
	c.settle(c.nodes...)
	state, member := c.state.Read(), c.nodes[1]
	thief.seen = state

	if thief.dial(t, member) == nil || member.dial(t, thief) == nil {
		t.Error("a member still connects with the stolen node key")
	}
	for _, item := range state.SealedItems() {
		if _, err := thief.id.Open(item); !errors.Is(err, ErrNotRecipient) {
			t.Errorf("the stolen seal key opens %s: %v", item.Name, err)
		}
	}
	if _, err := c.voter().Certify(state, "node-1", thief.id.PublicKey(), epoch, c.random); !errors.Is(err, ErrNotMember) {
		t.Errorf("certify the stolen key: %v", err)
	}
	if err := readerError(t, thief.id.ServerConfig(thief.members), member.id.AuthorityHash()); !errors.Is(err, ErrForeignCluster) {
		t.Errorf("a new token at the thief's server: %v", err)
	}
	forged, err := stolenCA.Issue("node-2", member.id.PublicKey(), epoch, c.random)
	must(t, err)
	if err := member.store.Replace(member.id, forged); !errors.Is(err, ErrBadCertificate) {
		t.Errorf("a member takes a certificate of the retired CA: %v", err)
	}

	// A forged state cannot make a node trust the retired CA, or a successor that the thief
	// endorsed.
	_, successor, err := stolenCA.Successor(3, epoch, c.random)
	must(t, err)
	meta, trusted := *state.Meta(), member.id.current.Load().files.ca
	for name, keys := range map[string]cluster.Keyring{
		"no rotation":          {},
		"unfinished rotation":  {NextCA: meta.Keys.CAs[0]},
		"the thief's next CA":  {CAs: meta.Keys.CAs, NextCA: successor},
		"the thief's own line": {CAs: []cluster.CA{successor}},
	} {
		meta.Keys = keys
		err := member.store.trustCAs(member.id, &meta)
		if !bytes.Equal(member.id.current.Load().files.ca, trusted) {
			t.Fatalf("%s: the trusted CAs changed (error: %v)", name, err)
		}
	}
}

// TestLeaderCannotPreemptRotation simulates an attack in which a compromised leader rotates both
// keys without a commit, and marks a node as already switched. The operator's request must still
// replace every key.
func TestLeaderCannotPreemptRotation(t *testing.T) {
	c := newRotationCluster(t)
	c.view.KeyRequests = cluster.KeyRequests{CA: c.claim(), Secret: c.claim()}
	c.settle(c.nodes...)
	c.view.KeyRequests = cluster.KeyRequests{}
	thief := c.nodes[0].steal(t)
	node, _ := c.state.Read().Node("node-1")
	node.Rotation = cluster.NodeRotation{Stage: cluster.KeysSwitched, NextKey: node.CertificateKey}
	c.apply(&cluster.UpdateNode{Node: node})

	c.view.KeyRequests = c.view.KeyRequests.After(signing.KeyGenerations{}, signing.KeyGenerations{CA: 2, Secret: 2}, c.claim())
	c.settle(c.nodes...)
	if keys := c.state.Read().Meta().Keys; len(keys.CAs) != 2 || keys.Secret.Generation != 3 {
		t.Errorf("the request rotated nothing: %d CAs, secret generation %d", len(keys.CAs), keys.Secret.Generation)
	}
	for _, item := range c.state.Read().SealedItems() {
		if _, err := thief.id.Open(item); !errors.Is(err, ErrNotRecipient) {
			t.Errorf("the stolen seal key opens %s: %v", item.Name, err)
		}
	}
}

// TestNodeCertificateIsNoEndorsement simulates an attack in which a member presents its own CA, and
// uses its node certificate as the endorsement.
func TestNodeCertificateIsNoEndorsement(t *testing.T) {
	genuine := newTestAuthority(t, testCluster)
	fake, err := NewAuthority(testCluster, epoch, seeded("fake"))
	must(t, err)
	member, err := genuine.Issue("node-1", publicKey(fake.key), epoch, seeded(""))
	must(t, err)
	if _, err := (cluster.CA{Certificate: fake.CertificatePEM(), Endorsement: member}).Verify(genuine.cert); err == nil {
		t.Error("a node certificate passes as an endorsement")
	}
}

// TestRotationWaits checks the cases in which no new key may be created yet.
func TestRotationWaits(t *testing.T) {
	c := newRotationCluster(t)
	c.view.KeyRequests = cluster.KeyRequests{CA: c.claim(), Secret: c.claim()}
	wantNoNewKey := func(when string) {
		t.Helper()
		if keys := c.state.Read().Meta().Keys; keys.NextCA.Certificate != nil || len(keys.CAs) > 0 || keys.Secret.Generation != 0 {
			t.Fatalf("%s, a key was created: %+v", when, keys)
		}
	}
	c.view.Cluster.Nodes = map[string]desired.NodeSettings{"node-3": {Availability: desired.NodeRemoved}}
	c.settle(c.nodes...)
	wantNoNewKey("while a removed node is still a member")

	c.view.Cluster.Nodes = nil
	thief := c.nodes[2].steal(t)
	c.settle(c.nodes[0], thief)
	wantNoNewKey("while a node is down")
	c.settle(c.nodes[2])
	c.settle(c.nodes[0], c.nodes[1], c.nodes[2], thief)
	wantNoNewKey("after two machines announced keys for one node")
	st := diagnosis.Build(diagnosis.Input{Snapshot: c.state.Read(), View: &c.view})
	if reason := st.Keys.CA.Reason; !strings.Contains(reason, "two machines announced new keys as node-3") {
		t.Errorf("status gives the reason %q", reason)
	}

	c.apply(&cluster.RemoveNode{Name: "node-3"})
	c.settle(c.nodes...)
	if keys := c.state.Read().Meta().Keys; len(keys.CAs) != 1 || keys.Secret.Generation != 2 {
		t.Errorf("the rotation did not finish after the node was removed: %+v", keys)
	}
}

func TestSecretRotation(t *testing.T) {
	c := newRotationCluster(t)
	shop := func() *UnitKey {
		key, err := c.voter().UnitKey(c.state.Read(), "shop")
		must(t, err)
		key, err = ParseUnitKey(key.Secret()) // as a worker receives it
		must(t, err)
		return key
	}
	var files, passwords []string
	for generation := range uint32(3) {
		if generation > 0 {
			c.view.KeyRequests.Secret = c.claim()
		}
		c.lead()
		files = append(files, encryptTo(t, shop().Recipient(), []byte("value")))
		for i, file := range files {
			if _, err := shop().Open(file); err != nil {
				t.Errorf("generation %d cannot decrypt the file of generation %d: %v", generation+1, i+1, err)
			}
		}
		all, err := c.voter().BackupPasswords(c.state.Read())
		must(t, err)
		if !slices.Equal(all[1:], passwords) || slices.Contains(passwords, all[0]) {
			t.Fatalf("generation %d has the backup passwords %q after %q", generation+1, all, passwords)
		}
		passwords = all
	}
	retire, err := c.voter().RetireSecrets(c.state.Read(), c.voters())
	must(t, err)
	c.apply(retire)
	for i, file := range files {
		if _, err := shop().Open(file); (err == nil) != (i == len(files)-1) {
			t.Errorf("after the retirement, decrypting the file of generation %d: %v", i+1, err)
		}
	}
	if all, err := c.voter().BackupPasswords(c.state.Read()); err != nil || !slices.Equal(all, passwords) {
		t.Errorf("the retirement changed the backup passwords from %q to %q: %v", passwords, all, err)
	}
}

type bundleSigner struct{ id *Identity }

func (s bundleSigner) Sign(digest [32]byte) (signature, certificate []byte, err error) {
	return s.id.Sign(digest[:])
}

func TestBundleAcrossRotation(t *testing.T) {
	c := newRotationCluster(t)
	thief, first := c.nodes[0].steal(t), c.voter().AuthorityHash()
	verify := func(signer *Identity, pinned [32]byte) (*proof.BundleReport, error) {
		var bundle bytes.Buffer
		must(t, proof.WriteBundle(&bundle, c.state.Read(), bundleSigner{signer}))
		return proof.VerifyBundle(&bundle, proof.BundleOptions{CAHash: &pinned})
	}
	warnsOfRetiredCA := func(report *proof.BundleReport) bool {
		return slices.ContainsFunc(report.Warnings, func(w string) bool { return strings.Contains(w, "was retired") })
	}
	c.view.KeyRequests.CA = c.claim()
	c.settle(c.nodes...)
	second := c.voter().AuthorityHash()
	for pinned, retired := range map[[32]byte]bool{first: true, second: false} {
		report, err := verify(c.nodes[1].id, pinned)
		if err != nil || warnsOfRetiredCA(report) != retired || report.CA != fmt.Sprintf("%x", second) {
			t.Errorf("with a pinned CA that is retired (%v): %+v, %v", retired, report, err)
		}
		if _, err := verify(thief.id, pinned); err == nil {
			t.Errorf("a bundle signed with the stolen key verifies (retired CA pinned: %v)", retired)
		}
	}

	// The thief can write a log in which the rotation never finished.
	forged := newRotationCluster(t)
	forged.view.KeyRequests.CA = forged.claim()
	forged.lead()
	for _, n := range forged.nodes {
		forged.apply(forged.step(n))
	}
	key, _ := forged.state.Read().Sealed(cluster.SealedCAKey)
	key.Name = cluster.SealedNextCAKey
	forged.apply(&cluster.RotateCA{Step: cluster.RotationProgress, CA: c.state.Read().Meta().Keys.CAs[0], Key: key})
	c = forged
	if _, err := verify(thief.id, first); err != nil {
		t.Errorf("a bundle from the middle of a rotation: %v", err)
	}
	if _, err := verify(thief.id, second); err == nil {
		t.Error("a bundle signed under the old CA verifies against the new one")
	}
}
