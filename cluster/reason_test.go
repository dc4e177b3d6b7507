package cluster

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/signing"
)

const (
	untypedFormat = FormatRelease2
	reworded      = "a sentence that no release has written"
)

// TestServiceReasonCodes reads reasons as the releases before formatTypedReasons wrote them, and
// checks that a code survives any wording in both formats.
func TestServiceReasonCodes(t *testing.T) {
	for text, code := range map[string]ServiceReason{
		"":                                       "",
		"no node: 2 lack label ssd=true":         ServiceNoNode,
		"no address: the pool is used up":        ServiceNoAddress,
		"gave up on slot 1 after 3 restarts":     ServiceGaveUp,
		"its volume data is on node n1":          ServiceVolumeUnavailable,
		"moves its volume data to node n2: x":    ServiceVolumeMoving,
		"cannot move its volume data to node n2": ServiceVolumeStuck,
		"failed: the run of 2026-03-01":          ServiceRunFailed,
		"left out the run of 2026-03-01":         ServiceRunSkipped,
		"slot 1 waits for room on another node":  ServiceOther,
		"the cluster state refuses the scheduler's plan for this deployment":   ServicePlanRefused,
		"2 of 3 nodes are down: waiting until 12:02:00 before moving replicas": ServiceMassLossPause,
	} {
		if old := (Service{Reason: text}); old.Code() != code {
			t.Errorf("%q has code %q, want %q", text, old.Code(), code)
		}
		if got := (Service{Reason: text, ReasonCode: code}).ForFormat(untypedFormat); got.Reason != text || got.ReasonCode != "" {
			t.Errorf("%q is written for older nodes as %+v", text, got)
		}
		if code == "" {
			continue
		}
		for _, format := range []uint32{untypedFormat, FormatRelease3} {
			if got := (Service{Reason: reworded, ReasonCode: code}).ForFormat(format); got.Code() != code {
				t.Errorf("format %d: %q has code %q, want %q", format, got.Reason, got.Code(), code)
			}
		}
		if got := (Service{Reason: text, ReasonCode: ServiceOther}).ForFormat(FormatRelease3); got.Code() != ServiceOther {
			t.Errorf("the text %q overrides the code", text)
		}
	}
}

func TestReplicaReasonCodes(t *testing.T) {
	for text, code := range map[string]ReplicaReason{
		"":                                 "",
		"restores shop/data from a backup": ReplicaRestoring,
		"pull web:v2: not found":           ReplicaOther,
		"the node refused the newest claim for its time, see to the clocks: no such spec": ReplicaClockSkew,
	} {
		stored := func(report ReplicaReport, format uint32) *Replica {
			r := WithReport(Replica{}, report.ForFormat(format), start)
			return &r
		}
		if got := stored(ReplicaReport{Reason: text, ReasonCode: code}, untypedFormat); got.Reason != text || got.ReasonCode != "" || got.Code() != code {
			t.Errorf("%q is stored for older nodes as %+v", text, got)
		}
		if code == "" {
			continue
		}
		for _, format := range []uint32{untypedFormat, FormatRelease3} {
			if got := stored(ReplicaReport{Reason: reworded, ReasonCode: code}, format); got.Code() != code {
				t.Errorf("format %d: %q has code %q, want %q", format, got.Reason, got.Code(), code)
			}
		}
		if got := stored(ReplicaReport{Reason: text}, FormatRelease3); got.Code() != ReplicaOther {
			t.Errorf("the text %q decides the code of a new report: %q", text, got.Code())
		}
	}
}

// TestReasonCodeFollowsReason checks that merged reports never pair a code with another text.
func TestReasonCodeFollowsReason(t *testing.T) {
	restoring := ReplicaReport{Phase: Preparing, Reason: reworded, ReasonCode: ReplicaRestoring}
	for name, tt := range map[string]struct {
		next ReplicaReport
		want ReplicaReason
	}{
		"no new reason":         {ReplicaReport{Phase: Preparing}, ReplicaRestoring},
		"an earlier phase":      {ReplicaReport{Phase: Assigned, Reason: "x", ReasonCode: ReplicaOther}, ReplicaRestoring},
		"a new reason":          {ReplicaReport{Phase: Preparing, Reason: "x", ReasonCode: ReplicaOther}, ReplicaOther},
		"a reason without code": {ReplicaReport{Phase: Preparing, Reason: "x"}, ""},
		"the next phase":        {ReplicaReport{Phase: Starting}, ""},
	} {
		if got := tt.next.Over(restoring).ReasonCode; got != tt.want {
			t.Errorf("%s: code %q, want %q", name, got, tt.want)
		}
	}
}

func TestFailedService(t *testing.T) {
	for _, failure := range []string{"web: slot 1 on n1: 3 starts", reworded} {
		for _, format := range []uint32{untypedFormat, FormatRelease3} {
			got := DeploymentStatus{Failure: failure, FailedService: "web"}.ForFormat(format)
			if got.BlamedService() != "web" || failure != reworded && got.Failure != failure {
				t.Errorf("format %d: %+v blames %q", format, got, got.BlamedService())
			}
		}
	}
}

func TestSlotMoveIgnoresWording(t *testing.T) {
	want := SlotMove{State: Moving, Slot: 2, From: "n1", To: "n2", Why: reworded, ForPressure: true}
	s := Service{Rollout: Rollout{State: RolloutProgressing, Reason: reworded, SlotMove: want}}
	typed := s.ForFormat(FormatRelease3)
	if diff := cmp.Diff(&want, typed.Rollout.Move()); diff != "" {
		t.Errorf("typed move (-want +got):\n%s", diff)
	}
	old := s.ForFormat(untypedFormat)
	want.Why = "n1 was short of resources: " + reworded
	if diff := cmp.Diff(&want, old.Rollout.Move()); diff != "" {
		t.Errorf("move for older nodes (-want +got):\n%s", diff)
	}
}

// TestTypedReasonsNeedFormat checks that no typed field enters the state while an older node may
// be a member.
func TestTypedReasonsNeedFormat(t *testing.T) {
	replica := Replica{
		ID: ReplicaID("c", "shop", "web", 1, 1), Deployment: "shop", Service: "web", Slot: 1, Node: "node-1",
		Revision: signing.Hash{1}, SpecHash: "s", Phase: Assigned,
	}
	coded := replica
	coded.ID, coded.ReasonCode = ReplicaID("c", "shop", "web", 1, 2), ReplicaOther
	for name, c := range map[string]Command{
		"service":  &ApplyPlan{Services: []Service{{Deployment: "shop", Name: "web", ReasonCode: ServiceNoNode}}},
		"move":     &ApplyPlan{Services: []Service{{Deployment: "shop", Name: "web", Rollout: Rollout{SlotMove: SlotMove{State: Moving}}}}},
		"rollback": &ApplyPlan{Deployments: []DeploymentStatus{{Name: "shop", FailedService: "web"}}},
		"replica":  &ApplyPlan{Create: []Replica{coded}},
		"event":    &RecordEvents{Events: []Event{{Type: EventRecovered, Epoch: 1}}},
		"report":   &ReportReplicas{Node: "node-1", Reports: []ReplicaReport{{ID: replica.ID, Reason: "x", ReasonCode: ReplicaRestoring}}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.must(testInit())
			r.must(&SetFormat{Format: untypedFormat})
			r.must(&ApplyPlan{Create: []Replica{replica}})
			if err := r.apply(c).Err; !errors.Is(err, ErrConflict) || FormatOf(c) != formatTypedReasons {
				t.Errorf("got %v and format %d, want a conflict and format %d", err, FormatOf(c), formatTypedReasons)
			}
			r.must(&SetFormat{Format: formatTypedReasons})
			r.must(c)
		})
	}
}

func TestAuditShowsClaimTiming(t *testing.T) {
	timing := ClaimTiming{Claim: 3, Detail: "dated in the future"}
	events := &RecordEvents{Events: []Event{{Type: EventLeaderMisbehaviour, Message: "other words", Timing: timing}}}
	if got := events.describe(&AuditRecord{}); got != timing.Message() {
		t.Errorf("the audit log shows %q, want %q", got, timing.Message())
	}
}
