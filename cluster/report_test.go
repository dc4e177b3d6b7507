package cluster

import (
	"reflect"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// fullReport returns a report in which every field is set.
func fullReport(t *testing.T) ReplicaReport {
	t.Helper()
	full := ReplicaReport{
		ID: "r1", Phase: Failed, Reason: "exit 3", ReasonCode: ReplicaOther, ContainerID: "c1", ImageDigest: "shop@sha256:1", Address: "10.64.0.19",
		Addresses: "shop_back=10.64.0.19", ExitCode: 3, StartedAt: start, NoHealthcheck: true, Drift: true,
		Ports: PortState{Reported: true, Open: "80"}, StartPeriod: time.Minute, Check: CheckState{Responds: true},
	}
	for fields, i := reflect.ValueOf(full), 0; i < fields.NumField(); i++ {
		if fields.Field(i).IsZero() {
			t.Fatalf("fullReport has no %s", fields.Type().Field(i).Name)
		}
	}
	return full
}

// TestOverLosesNothing checks that merging keeps every field that the later report leaves empty,
// including fields that are added in the future.
func TestOverLosesNothing(t *testing.T) {
	full := fullReport(t)
	if diff := cmp.Diff(full, ReplicaReport{ID: "r1"}.Over(full)); diff != "" {
		t.Errorf("an empty report over a full one (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(full, full.Over(ReplicaReport{ID: "r1"})); diff != "" {
		t.Errorf("a full report over an empty one (-want +got):\n%s", diff)
	}
	r := WithReport(Replica{ID: "r1", Phase: Assigned}, full, start.Add(time.Second))
	if r.ExitCode != 3 || !r.Drift || r.Addresses != full.Addresses || !r.FinishedAt.Equal(start.Add(time.Second)) {
		t.Errorf("the replica is %+v", r)
	}
}

// TestOver checks that applying two reports in turn, as the state does, gives the same phase as
// merging them first, as DNS does for reports that are not committed yet.
func TestOver(t *testing.T) {
	phases := []Phase{"", Assigned, Preparing, Starting, Running, Healthy, Unhealthy, Stopping, Stopped, Failed}
	for _, first := range phases {
		for _, second := range phases {
			for _, recorded := range phases[1:] {
				a, b := ReplicaReport{Phase: first}, ReplicaReport{Phase: second}
				r := Replica{Phase: recorded}
				want := WithReport(WithReport(r, a, start), b, start)
				if got := WithReport(r, b.Over(a), start); got.Phase != want.Phase {
					t.Errorf("%s, then %q and %q: %s, want %s", recorded, first, second, got.Phase, want.Phase)
				}
			}
		}
	}
}
