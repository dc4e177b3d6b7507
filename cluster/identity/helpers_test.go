package identity

import (
	"io"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"
)

// epoch is the creation time of the test clusters.
var epoch = time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)

// seeded returns a deterministic source of random bytes.
func seeded(seed string) io.Reader {
	var key [32]byte
	copy(key[:], seed)
	return rand.NewChaCha8(key)
}

func fixed(at time.Time) func() time.Time { return func() time.Time { return at } }

func newTestAuthority(t *testing.T, cluster string) *Authority {
	t.Helper()
	a, err := NewAuthority(cluster, epoch, seeded("authority "+cluster))
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func newTestStore(t *testing.T, clock func() time.Time) *Store {
	t.Helper()
	return NewStore(filepath.Join(t.TempDir(), "identity"), clock, seeded(t.Name()))
}

func newTestNode(t *testing.T, a *Authority, node string, clock func() time.Time) *Identity {
	t.Helper()
	s := NewStore(filepath.Join(t.TempDir(), node), clock, seeded(node))
	id, err := s.Create(a, node)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// members returns a MemberCheck for a member table with the given nodes.
func members(nodes ...*Identity) MemberCheck {
	table := map[[32]byte]string{}
	for _, n := range nodes {
		table[n.KeyHash()] = n.Node()
	}
	return func(hash [32]byte) (string, bool) {
		name, ok := table[hash]
		return name, ok
	}
}

// renew issues and stores a new certificate for the node's current key.
func renew(s *Store, id *Identity, ca *Authority) error {
	certificate, err := ca.Issue(id.Node(), id.PublicKey(), s.clock(), s.rand)
	if err != nil {
		return err
	}
	return s.Replace(id, certificate)
}
