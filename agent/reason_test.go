package agent

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// TestReportsFitLogFormat checks that a report has a reason code only if every node can read it.
func TestReportsFitLogFormat(t *testing.T) {
	for format, want := range map[uint32]cluster.ReplicaReason{
		cluster.FormatRelease2: "",
		cluster.FormatRelease3: cluster.ReplicaClockSkew,
	} {
		view := &verified.View{Refusal: &signing.Refusal{Reason: cluster.ReasonWrongTime}}
		d := &differ{input: &input{format: format, view: view}, plan: &plan{outcomes: map[string]outcome{}}}
		d.reject(replica("a", cluster.Assigned), "no such spec", false)
		report := d.plan.reports[0]
		stored := cluster.Replica{Phase: report.Phase, Reason: report.Reason, ReasonCode: report.ReasonCode}
		if report.ReasonCode != want || !stored.RejectedForTime() {
			t.Errorf("format %d: got %+v, want a rejection for clock skew with code %q", format, report, want)
		}
	}
}
