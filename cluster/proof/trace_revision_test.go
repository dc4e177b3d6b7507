package proof

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// TestTraceRevision traces a commit that is not the tip of its claim through to its running
// replica.
func TestTraceRevision(t *testing.T) {
	r, replica := traced(t)
	claim, _ := r.State.Read().Claim(3)
	r.Must(&cluster.RecordEvents{Events: []cluster.Event{
		{Type: cluster.EventConverged, Deployment: "shop", Revision: replica.Revision},
		{Type: cluster.EventLeaderMisbehaviour, Node: "node-3", Revision: claim.Commit, Message: "the digest is another"},
	}})
	view := &verified.View{
		Deployments: map[string]*verified.Accepted{"shop": {Name: "shop", Revision: signing.Hash{9}, Previous: &verified.Accepted{Revision: replica.Revision, Signers: []signing.Approval{{Signer: "alice"}}}}},
		Pending:     []signing.Pending{{Unit: "bank", Revision: replica.Revision, Need: 2}},
	}
	nodes := []NodeCommit{{Name: "node-1", Accepted: claim.Commit.String()}, {Name: "node-2", Accepted: claim.From.String()}, {Name: "node-3"}, {Name: "node-4"}}
	trace, err := TraceRevision(r.State.Read(), view, nodes, replica.Revision)
	if err != nil {
		t.Fatal(err)
	}
	if trace.Subject != "use shop:4" || trace.Claim.Number != 3 || trace.Claim.Entry == 0 || trace.Refusal != nil {
		t.Errorf("the commit: %+v", trace)
	}
	want := []NodeVerdict{{"node-1", VerdictAccepted, ""}, {"node-2", VerdictPending, ""}, {"node-3", VerdictRefused, "the digest is another"}, {"node-4", VerdictUnknown, ""}}
	if diff := cmp.Diff(want, trace.Nodes); diff != "" {
		t.Errorf("verdicts (-want +got):\n%s", diff)
	}
	if len(trace.Deployments) != 2 {
		t.Fatalf("deployments: %+v", trace.Deployments)
	}
	if bank := trace.Deployments[0]; bank.Name != "bank" || bank.Pending == nil || !bank.PlannedAt.IsZero() {
		t.Errorf("what waits: %+v", bank)
	}
	if shop := trace.Deployments[1]; shop.Replicas != 1 || len(shop.Signers) != 1 || shop.PlannedAt.Before(trace.Claim.Time) || shop.ConvergedAt.Before(shop.PlannedAt) {
		t.Errorf("what runs: %+v", shop)
	}
	if _, err := TraceRevision(r.State.Read(), view, nodes, signing.Hash{7}); !errors.Is(err, cluster.ErrNotFound) {
		t.Errorf("a commit that nobody knows: %v", err)
	}
}

func TestProveEntry(t *testing.T) {
	r, _ := traced(t)
	for number := uint64(1); number <= r.State.Read().AuditHead().Number; number++ {
		proof, err := cluster.ProveEntry(r.State.Read(), number)
		if err != nil || proof.Problem != nil || proof.Record.Number != number || proof.Size == 0 {
			t.Errorf("entry %d: %+v, %v", number, proof, err)
		}
	}
	if _, err := cluster.ProveEntry(r.State.Read(), 1000); !errors.Is(err, cluster.ErrNotFound) {
		t.Errorf("an entry that is not there: %v", err)
	}
}

// TestTraceRevisionApprovedLater checks that the trace of a commit that waited for approval points
// to the later commit at which its files were approved.
func TestTraceRevisionApprovedLater(t *testing.T) {
	r, replica := traced(t)
	r.Must(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventAwaitingApproval, Deployment: "bank", Revision: replica.Revision}}})
	first, newest := signing.Hash{8}, signing.Hash{9}
	view := &verified.View{Deployments: map[string]*verified.Accepted{"bank": {Name: "bank", Revision: newest, Claim: 5, Previous: &verified.Accepted{Revision: first, Claim: 4, Previous: &verified.Accepted{Revision: signing.Hash{1}, Claim: 1}}}}}
	trace, err := TraceRevision(r.State.Read(), view, nil, replica.Revision)
	if err != nil {
		t.Fatal(err)
	}
	if bank := trace.Deployments[0]; bank.Name != "bank" || bank.Later != first {
		t.Errorf("what waited: %+v", bank)
	}
}
