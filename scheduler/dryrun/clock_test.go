package dryrun

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
)

// TestPlanStartsInThePresent plans a change while the record of a command has a day left. The times in the plan's
// messages come from the simulation's clock.
func TestPlanStartsInThePresent(t *testing.T) {
	h := newHistory(t, database(1, ""))
	in := h.world.input(h.view)
	command := in.Replicas[0]
	command.ID, command.Service, command.Phase, command.FinishedAt = "command", cluster.ExecService(command.Service), cluster.Failed, in.Now
	in.Replicas = append(in.Replicas, command)
	w := newSimulation(in)
	if !w.catchUp(t.Context(), h.view) || len(w.state.Replicas()) != 1 {
		t.Fatalf("the simulation has not removed the record: %v, %+v", w.err, w.state.Replicas())
	}
	if !w.now.Equal(in.Now) {
		t.Errorf("the change would be simulated at %s, want %s", w.now, in.Now)
	}
}
