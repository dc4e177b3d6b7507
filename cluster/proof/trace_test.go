package proof

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

const testContainer = "c0ffee0000000000000000000000000000000000000000000000000000000001"

// traced returns a cluster with one running replica. One claim introduced both the replica's
// revision and a later, unrelated commit.
func traced(t *testing.T) (*signedRig, cluster.Replica) {
	t.Helper()
	r := newSignedRig(t)
	revision := r.History.Commit(r.At.Commit, clustertest.Fleet(t, "shop:4"), "use shop:4", clustertest.Key("alice"))
	files := clustertest.Fleet(t, "shop:4")
	files["README.md"] = "hello"
	tip := r.History.Commit(revision, files, "say hello", clustertest.Key("alice"))
	r.Must(&cluster.PutObjects{Objects: r.History.Taken()})
	r.Claim(tip)
	replica := clustertest.Replica(1, 1)
	replica.Revision = revision
	r.Must(&cluster.ApplyPlan{Create: []cluster.Replica{replica}, Services: []cluster.Service{{Deployment: "shop", Name: "api", NextSerial: 2}}})
	r.Must(&cluster.ReportReplicas{Node: "node-1", Reports: []cluster.ReplicaReport{{
		ID: replica.ID, Phase: cluster.Running, ContainerID: testContainer, ImageDigest: "shop@sha256:1",
	}}})
	return r, replica
}

func (r *signedRig) trace(id string) *TraceReport {
	r.T.Helper()
	report, err := Trace(r.State.Read(), nil, id)
	if err != nil {
		r.T.Fatal(err)
	}
	return report
}

func TestTrace(t *testing.T) {
	r, replica := traced(t)
	report := r.trace(testContainer)
	for _, id := range []string{testContainer[:12], "c", replica.ID} {
		if diff := cmp.Diff(report, r.trace(id)); diff != "" {
			t.Errorf("by %s:\n%s", id, diff)
		}
	}
	claim, _ := r.State.Read().Claim(3)
	entry, err := r.State.Read().AuditEntry(report.Claim.Entry)
	if err != nil {
		t.Fatal(err)
	}
	want := TraceClaim{Number: 3, Commit: claim.Commit, Index: claim.Index, Time: claim.Time,
		Entry: claim.Index, EntryHash: fmt.Sprintf("%x", entry.Hash)}
	if diff := cmp.Diff(want, report.Claim); diff != "" {
		t.Error(diff)
	}
	for _, f := range report.Facts {
		if f.Source != FactReported {
			t.Errorf("fact %s is %s before anything was verified", f.Name, f.Source)
		}
	}
	clustertest.Golden(t, "trace.json", report)
	report.Prove([]signing.Approval{{Signer: "alice", Key: "SHA256:key", Commit: replica.Revision}}, 1)
	clustertest.Golden(t, "trace-proved.json", report)
}

// TestTraceOfTheForgotten checks that a removed replica is reconstructed from the audit log, even
// if its entries have moved to a segment.
func TestTraceOfTheForgotten(t *testing.T) {
	r, replica := traced(t)
	want := r.trace(testContainer)
	r.Must(&cluster.ReportReplicas{Node: "node-1", Reports: []cluster.ReplicaReport{{ID: replica.ID, Phase: cluster.Stopped}}})
	r.Must(&cluster.ApplyPlan{Remove: []string{replica.ID}})
	want.Phase, want.Forgotten = cluster.Stopped, true
	want.listFacts(FactReported)
	for r.State.Read().LastSegment(cluster.AuditSegment).Last == 0 {
		r.Must(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventConverged}}})
	}
	for _, id := range []string{testContainer, testContainer[:12], replica.ID} {
		if diff := cmp.Diff(want, r.trace(id)); diff != "" {
			t.Errorf("by %s:\n%s", id, diff)
		}
	}
}

// TestTraceOfAJob checks that a replica that exited with status 0 and will not be restarted is
// traced as Complete, both before and after its record is removed.
func TestTraceOfAJob(t *testing.T) {
	r, replica := traced(t)
	began := replica.CreatedAt.Add(time.Second)
	r.Must(&cluster.ReportReplicas{Node: "node-1", Reports: []cluster.ReplicaReport{{ID: replica.ID, Phase: cluster.Failed, StartedAt: began}}})
	view := func(condition desired.RestartCondition) *verified.View {
		return &verified.View{Deployments: map[string]*verified.Accepted{"shop": {Desired: &desired.Deployment{Name: "shop", Services: []desired.Service{
			{Name: replica.Service, SpecHash: replica.SpecHash, Restart: desired.Restart{Condition: condition}},
		}}}}}
	}
	for _, forgotten := range []bool{false, true} {
		if forgotten {
			r.Must(&cluster.ApplyPlan{Remove: []string{replica.ID}})
		}
		for condition, want := range map[desired.RestartCondition]cluster.Phase{desired.RestartNone: cluster.Complete, desired.RestartAny: cluster.Failed} {
			if report, err := Trace(r.State.Read(), view(condition), replica.ID); err != nil || report.Phase != want {
				t.Errorf("restart %s, forgotten %t: %+v (%v), want %s", condition, forgotten, report, err, want)
			}
		}
	}
}

func TestTraceErrors(t *testing.T) {
	r, replica := traced(t)
	second := clustertest.Replica(2, 2)
	second.Revision = signing.Hash{1}
	r.Must(&cluster.ApplyPlan{Create: []cluster.Replica{second}})
	r.Must(&cluster.ReportReplicas{Node: "node-1", Reports: []cluster.ReplicaReport{{ID: second.ID, ContainerID: "c0ffee2"}}})
	for id, want := range map[string]error{"": cluster.ErrNotFound, "d00d": cluster.ErrNotFound, replica.ID[:5]: cluster.ErrNotFound, "c0ffee": cluster.ErrAmbiguous} {
		if _, err := Trace(r.State.Read(), nil, id); !errors.Is(err, want) {
			t.Errorf("trace of %q: %v, want %v", id, err, want)
		}
	}
	// A revision that no claim introduced is reported with a zero claim.
	if report := r.trace(second.ID); report.Claim != (TraceClaim{}) || report.Revision != second.Revision {
		t.Errorf("claim %+v", report.Claim)
	}
}
