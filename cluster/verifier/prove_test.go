package verifier

import (
	"errors"
	"fmt"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestProveFromTrustStore checks that only a revision that may no longer run is verified from the
// anchor, and that both ways find the same approval.
func TestProveFromTrustStore(t *testing.T) {
	b := newBench(t)
	first := b.deploy(b.alice, "shop", "web:0")
	b.claim(first, nil)
	spec := b.View().Deployments["shop"].Desired.Service("web").SpecHash
	const pins = 2 + recentEarlier
	for later := range pins + 1 {
		want := proof.ProofTrustStore
		if later == pins {
			want = proof.ProofAnchor
		}
		got := rig.Must[*Proof](t)(b.Prove(t.Context(), "shop", "web", first, spec))
		if got.Source != want || got.Claim != 1 || got.TrustVersion != 1 || len(got.Signers) != 1 || got.Signers[0].Commit != first {
			t.Errorf("after %d later revisions: %+v, want a proof from the %s", later, got, want)
		}
		if got, err := b.Prove(t.Context(), "shop", "web", first, "another"); err == nil {
			t.Errorf("after %d later revisions, another spec has the got %+v", later, got)
		}
		b.claim(b.deploy(b.alice, "shop", fmt.Sprint("web:", later+1)), nil)
	}
}

// TestProveAfterRetirement proves a running revision without reading a segment, and a retired
// revision only once its segments can be read.
func TestProveAfterRetirement(t *testing.T) {
	leader := newBench(t)
	old := leader.release("web:0")[0]
	oldSpec := specsOf(leader.View())["shop"][0]
	commits := leader.release("web:1", "web:2", "web:3", "web:4", "web:5", "web:6")
	spec := specsOf(leader.View())["shop"][0]

	b := leader.join(t, leader.checkpoint())
	b.install(leader)
	segments := b.fetchFrom(leader)
	segments.down = true
	if got, err := b.Prove(t.Context(), "shop", "web", commits[5], spec); err != nil || got.Source != proof.ProofTrustStore {
		t.Errorf("the running revision: %+v, %v", got, err)
	}
	if got, err := b.Prove(t.Context(), "shop", "web", old, oldSpec); !errors.Is(err, cluster.ErrSegmentMissing) {
		t.Errorf("a retired revision without its segments: %+v, %v", got, err)
	}
	segments.down = false
	if got, err := b.Prove(t.Context(), "shop", "web", old, oldSpec); err != nil || got.Source != proof.ProofAnchor || got.Claim != 1 {
		t.Errorf("a retired revision: %+v, %v", got, err)
	}
}
