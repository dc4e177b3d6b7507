package cluster

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

const reworded = "a sentence that no release has written"

// TestServiceReasonCodes reads reasons as the releases before formatTypedReasons wrote them.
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
		if got := (Service{Reason: text, ReasonCode: ServiceOther}); got.Code() != ServiceOther {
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
		if old := (&Replica{Reason: text}); old.Code() != code {
			t.Errorf("%q has code %q, want %q", text, old.Code(), code)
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

func TestFailedServiceOfAnOldRecord(t *testing.T) {
	if got := (DeploymentStatus{Failure: "web: slot 1 on n1: 3 starts"}).BlamedService(); got != "web" {
		t.Errorf("the record blames %q, want web", got)
	}
}

func TestSlotMoveIgnoresWording(t *testing.T) {
	want := SlotMove{State: Moving, Slot: 2, From: "n1", To: "n2", Why: "n1 was short of memory", ForPressure: true}
	for name, rollout := range map[string]Rollout{
		"typed":      {State: RolloutProgressing, Reason: reworded, SlotMove: want},
		"old record": {State: RolloutProgressing, Reason: "slot 2 moves from n1 to n2: n1 was short of memory"},
	} {
		if diff := cmp.Diff(&want, rollout.Move()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestAuditShowsClaimTiming(t *testing.T) {
	timing := ClaimTiming{Claim: 3, Detail: "dated in the future"}
	events := &RecordEvents{Events: []Event{{Type: EventLeaderMisbehaviour, Message: "other words", Timing: timing}}}
	if got := events.describe(&AuditRecord{}); got != timing.Message() {
		t.Errorf("the audit log shows %q, want %q", got, timing.Message())
	}
}
