package edgestate

import "testing"

func TestReleasedNodeThatConnectsHasNotFailed(t *testing.T) {
	for reason, want := range map[string]bool{"": false, "jacod has not connected to the edge yet": false, "operation not permitted": true} {
		if got := (&FirewallStatus{Reason: reason}).HasFailed(); got != want {
			t.Errorf("%q: HasFailed is %v", reason, got)
		}
	}
}
