package verifier

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestTraceCommand checks that the trace of a one-off command shows only what its tags prove, even
// after the tags have expired and a signer was removed.
func TestTraceCommand(t *testing.T) {
	b := newBench(t)
	old := b.deploy(b.alice, "shop", "nginx:1")
	b.claim(old, nil)
	current := b.deploy(b.alice, "shop", "nginx:2")
	b.claim(current, nil)
	spec := b.View().Deployments["shop"].Desired.Service("web").SpecHash
	bob, head := b.requireTwoApprovals()
	tests := []struct {
		name, recorded, approved string
		approver                 *rig.Key
		otherFiles               bool
		problem                  string
		replica                  string
	}{
		{name: "valid", recorded: "seed", approved: "seed", approver: bob},
		{name: "false-command", recorded: "drop", approved: "drop", approver: bob, problem: "does not match its tag"},
		{name: "false-signer", recorded: "seed", approved: "seed", approver: b.alice, problem: "1 of 2 signers"},
		{name: "unsigned", recorded: "seed", approved: "seed", problem: "1 of 2 signers"},
		{name: "other-command", recorded: "seed", approved: "drop", approver: bob, problem: "1 of 2 signers"},
		{name: "other-files", recorded: "seed", approved: "seed", approver: bob, otherFiles: true, problem: "1 of 2 signers"},
	}
	for i := range tests {
		tt, service, of := &tests[i], cluster.ExecService("web"), head
		if tt.otherFiles {
			of = old
		}
		q := b.recordOf("alice", b.actionTag(b.alice, "exec/shop/web/"+tt.name, "seed", head), current, cluster.RunID{})
		q.Command = tt.recorded
		b.apply(b.now, &cluster.RequestRun{Request: q})
		b.apply(b.now, &cluster.RequestRun{Request: b.recordOf("bob", b.actionTag(tt.approver, q.Tag+"+2", tt.approved, of), current, q.ID)})
		serial := uint64(i + 1)
		tt.replica = cluster.ReplicaID(testCluster, "shop", service, 1, serial)
		record, _ := b.state.Read().Service("shop", service)
		record.Deployment, record.Name, record.NextSerial = "shop", service, serial+1
		b.apply(b.now, &cluster.ApplyPlan{Services: []cluster.Service{record}, Create: []cluster.Replica{{
			ID: tt.replica, Deployment: "shop", Service: service, Slot: 1, Serial: serial, Node: "n1",
			Revision: current, SpecHash: spec, Phase: cluster.Assigned, Due: q.SignedAt, Request: q.ID,
		}}})
	}
	b.now = b.now.Add(72 * time.Hour)
	b.claim(b.commit(b.alice, map[string]string{"trust.yaml": strings.Replace(trustText, "version: 1", "version: 3", 1)}), nil)
	if version := b.Record().TrustVersion; version != 3 {
		t.Fatalf("the policy has version %d", version)
	}
	for _, tt := range tests {
		report := rig.Must[*proof.TraceReport](t)(b.Trace(t.Context(), tt.replica))
		want := []proof.Fact{{Name: "command", Value: tt.recorded, Source: proof.FactReported}}
		if tt.problem == "" {
			want = []proof.Fact{
				{Name: "command", Value: "seed", Source: proof.FactSigned},
				{Name: "command_signer", Value: "alice in exec/shop/web/valid", Source: proof.FactSigned},
				{Name: "command_signer", Value: "bob in exec/shop/web/valid+2", Source: proof.FactSigned},
				{Name: "command_policy_version", Value: "2", Source: proof.FactSigned},
			}
		}
		got := slices.DeleteFunc(report.Facts, func(f proof.Fact) bool { return !strings.HasPrefix(f.Name, "command") || f.Name == "command_problem" })
		if !slices.Equal(got, want) || !strings.Contains(report.Command.Problem, tt.problem) || len(report.Signers) != 1 {
			t.Errorf("%s: facts %v, command %+v, signers %v; want facts %v", tt.name, got, report.Command, report.Signers, want)
		}
	}
}
