package agent

import (
	"maps"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// TestStateFromABackup restores a state that lacks the running revision. The agent must not stop or
// start anything until the state has caught up.
func TestStateFromABackup(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.assign(assigned("a")...)
		w.advance(time.Second)
		w.expect("a=Running")
		w.kill()
		w.state.mu.Lock()
		later := maps.Clone(w.state.replicas)
		w.state.replicas, w.state.forgotten = map[string]cluster.Replica{}, map[signing.Hash]bool{rev1: true}
		w.state.mu.Unlock()
		w.start()
		w.state.assign(assigned("b")...)
		w.advance(time.Hour)
		w.expect("b=Assigned")
		if n := w.log.count("engine  remove") + w.log.count("engine  stop"); n != 0 {
			t.Errorf("the agent stopped containers that the stale state lacks:\n%s", w.log)
		}
		if w.log.count("node ready=false") != 1 {
			t.Errorf("the node was not reported as not ready exactly once:\n%s", w.log)
		}
		w.state.mu.Lock()
		w.state.forgotten = nil
		w.state.mu.Unlock()
		w.state.assign(later["a"])
		w.advance(time.Second)
		w.expect("a=Running b=Running")
	})
}

// A node that is behind the retired claims cannot tell which assignments depend on them.
func TestAssignmentWaitsForRetiredClaims(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.claim(cluster.Claim{Number: 300, Index: 900})
		w.state.accept(&verified.View{})
		r := assigned("a")[0]
		r.Revision, r.CreateIndex = rev2, 8
		w.state.assign(r)
		w.advance(time.Hour)
		w.expect("a=Assigned")
	})
}
