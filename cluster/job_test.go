package cluster

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/signing"
)

func TestJobFieldsAreStored(t *testing.T) {
	r := initialized(t)
	due := time.Date(2026, 3, 1, 2, 0, 0, 0, time.UTC)
	service := Service{Deployment: "shop", Name: "backup", NextSerial: 2, Decided: due, Schedule: "0 2 * * * UTC"}
	run := Replica{
		ID: ReplicaID("x", "shop", "backup", 1, 1), Deployment: "shop", Service: "backup", Slot: 1, Serial: 1, Node: "node-1",
		Revision: signing.Hash{1}, SpecHash: "spec", Phase: Assigned, Due: due,
	}
	r.must(&ApplyPlan{Services: []Service{service}, Create: []Replica{run}})
	s, _ := r.state.Read().Service("shop", "backup")
	got, _ := r.state.Read().Replica(run.ID)
	if !s.Decided.Equal(due) || s.Schedule != service.Schedule || !got.Due.Equal(due) {
		t.Errorf("recorded %+v, %+v", s, got)
	}
}
