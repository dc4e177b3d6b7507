package cluster

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestSlotMove reads moves as the releases before formatTypedReasons wrote them.
func TestSlotMove(t *testing.T) {
	for _, tt := range []struct {
		state RolloutState
		text  string
		want  *SlotMove
		on    [2]string // expected moveOf for the replicas on n1 and n3.example
	}{
		{RolloutProgressing, "slot 2 moves from n1 to n3.example: n1 had 4 replicas, n3.example 1", &SlotMove{Moving, 2, "n1", "n3.example", "n1 had 4 replicas, n3.example 1", false},
			[2]string{"is moving to n3.example: n1 had 4 replicas, n3.example 1", "is moving from n1: n1 had 4 replicas, n3.example 1"}},
		{RolloutDone, "slot 2 moved from n1 to n3.example: n1 was short of CPU", &SlotMove{Moved, 2, "n1", "n3.example", "n1 was short of CPU", true},
			[2]string{"moved to n3.example: n1 was short of CPU", "moved from n1: n1 was short of CPU"}},
		{RolloutProgressing, "slot 2 moves back from n1 to n3.example: it ended: x", &SlotMove{MovingBack, 2, "n1", "n3.example", "it ended: x", false},
			[2]string{"is moving back to n3.example: it ended: x", "is moving back from n1: it ended: x"}},
		{RolloutDone, "slot 2 did not move from n1 to n3.example: it ended", &SlotMove{NotMoved, 2, "n1", "n3.example", "it ended", false},
			[2]string{"did not move to n3.example: it ended", ""}},
		{RolloutProgressing, "slot 2 is to go from n1 to n3.example: x", &SlotMove{Prepares, 2, "n1", "n3.example", "x", false},
			[2]string{"is preparing to move to n3.example: x", "is preparing to move from n1: x"}},
		{RolloutDone, "slot 2 moved back from n1 to n3.example: x", &SlotMove{MovedBack, 2, "n1", "n3.example", "x", false},
			[2]string{"moved back to n3.example: x", "moved back from n1: x"}},
		{state: RolloutDone, text: "slot 2 moves from n1 to n3.example: never finished"},
		{state: RolloutPaused, text: "slot 2 on n1: 3 starts, never healthy"},
		{state: RolloutDone, text: ""},
	} {
		ro := Rollout{State: tt.state, Reason: tt.text, SpecHash: "s"}
		got := ro.Move()
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%q (-want +got):\n%s", tt.text, diff)
		}
		for i, node := range []string{"n1", "n3.example"} {
			if said := ro.DescribeMove(&Replica{Slot: 2, Node: node, SpecHash: "s", Phase: Healthy}); said != tt.on[i] {
				t.Errorf("%q says of the replica on %s %q, want %q", tt.text, node, said, tt.on[i])
			}
		}
	}
}
