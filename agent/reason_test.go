package agent

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

func TestClockSkewHasReasonCode(t *testing.T) {
	view := &verified.View{Refusal: &signing.Refusal{Reason: cluster.ReasonWrongTime}}
	d := &differ{input: &input{view: view}, plan: &plan{outcomes: map[string]outcome{}}}
	d.reject(replica("a", cluster.Assigned), "no such spec", false)
	report := d.plan.reports[0]
	stored := cluster.Replica{Phase: report.Phase, Reason: report.Reason, ReasonCode: report.ReasonCode}
	if report.ReasonCode != cluster.ReplicaClockSkew || !stored.RejectedForTime() {
		t.Errorf("got %+v, want a rejection for clock skew", report)
	}
}
