package proof

import (
	"fmt"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// TestClaimOfRetiredRevision finds the claims of commits that were and were not the tip of their
// claim, before and after retirement.
func TestClaimOfRetiredRevision(t *testing.T) {
	r := retiringRig(t)
	want := map[signing.Hash]uint64{}
	for i := range 6 {
		inner := r.History.Commit(r.At.Commit, clustertest.Fleet(t, fmt.Sprint("inner:", i)), "inner", clustertest.Key("alice"))
		tip := r.History.Commit(inner, clustertest.Fleet(t, fmt.Sprint("tip:", i)), "tip", clustertest.Key("alice"))
		r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
		r.Claim(tip)
		last, _ := r.State.Read().LastClaim()
		want[inner], want[tip] = last.Number, last.Number
	}
	for range 2 {
		for revision, number := range want {
			view := &verified.View{Deployments: map[string]*verified.Accepted{"shop": {Previous: &verified.Accepted{Revision: revision, Claim: number}}}}
			for _, view := range []*verified.View{nil, view} {
				got, err := claimOfReplica(r.State.Read().Evidence(), view, &cluster.Replica{Deployment: "shop", Revision: revision})
				if err != nil || got.Number != number || got.Entry != got.Index {
					t.Errorf("claims retired up to %d: got %+v, %v, want claim %d", r.State.Read().RetiredClaim(), got, err, number)
				}
			}
			if trace, err := TraceRevision(r.State.Read(), nil, nil, revision); err != nil || trace.Claim.Number != number || trace.Subject == "" {
				t.Errorf("trace of a commit of claim %d: %+v, %v", number, trace, err)
			}
		}
		r.Retire(2)
	}
	if r.State.Read().RetiredClaim() == 0 {
		t.Error("no claim was retired")
	}
}
