package agent

import (
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

func TestCrashEvent(t *testing.T) {
	for _, tt := range []struct {
		name   string
		policy desired.RestartCondition
		exit   int
		want   bool
	}{
		{"a crash", desired.RestartAny, 7, true},
		{"a crash without a restart", desired.RestartNone, 7, true},
		{"exit code 0 with a restart", desired.RestartAny, 0, true},
		{"a success", desired.RestartOnFailure, 0, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, "", func(w *world) {
				d := shop("1", 3)
				d.Services[0].Restart.Condition = tt.policy
				w.state.accept(accepted(rev1, d, nil))
				r := replica("a", cluster.Assigned)
				w.state.assign(r)
				w.advance(2 * time.Second)
				w.engine.manually("exit of", "a", func(c *fakeContainer) { w.engine.dieLocked(c, tt.exit) })
				w.advance(5 * time.Second)
				w.expect("a=Failed")
				w.state.mu.Lock()
				defer w.state.mu.Unlock()
				got := slices.ContainsFunc(w.state.events, func(e cluster.Event) bool {
					return e.Type == cluster.EventReplicaCrashed && e.Deployment == r.Deployment && e.Replica == r.ID
				})
				if got != tt.want {
					t.Errorf("events %+v, want a crash event: %t", w.state.events, tt.want)
				}
			})
		})
	}
}
