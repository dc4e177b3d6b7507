package cluster_test

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// Checkpoints of released versions hold the results of ContentDigest.
func TestUnitDigesterMatchesContentDigest(t *testing.T) {
	c := plainContent()
	c.units["empty"] = signing.Hash{2}
	source, p := c.position(t)
	digester, err := cluster.NewUnitDigester(source, p.Commit)
	if err != nil {
		t.Fatal(err)
	}
	want := map[string][32]byte{}
	for name, unit := range p.Units {
		if want[name], err = cluster.ContentDigest(source, signing.Position{Commit: p.Commit, Units: map[string]signing.Unit{name: unit}}); err != nil {
			t.Fatal(err)
		}
	}
	delete(source, p.Commit) // the digester must not read the trust files again
	for name, unit := range p.Units {
		if got, err := digester.Digest(name, unit.Revision, unit.Tree); err != nil || got != want[name] {
			t.Errorf("%s: got %x, %v, want %x", name, got, err, want[name])
		}
	}
}
