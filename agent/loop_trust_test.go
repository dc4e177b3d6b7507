package agent

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// TestLoopTrust assigns replicas that this node has not accepted (guarantee G1).
func TestLoopTrust(t *testing.T) {
	evil := func() cluster.Replica {
		r := assigned("a")[0]
		r.SpecHash, r.Revision = "hash-evil", rev2
		return r
	}
	play(t, []scenario{
		{"not-accepted", func(w *world) {
			w.advance(time.Second) // let the node status be reported first
			w.state.assign(evil())
			w.advance(time.Second)
			w.expect("a=Rejected")
		}},
		{"accepted-late", func(w *world) {
			w.state.claim(cluster.Claim{Number: 1, Index: 7})
			w.state.accept(&verified.View{})
			r := assigned("a")[0]
			r.Revision, r.CreateIndex = rev2, 8
			w.state.assign(r)
			w.advance(time.Hour) // verification may take arbitrarily long
			w.expect("a=Assigned")
			v := accepted(rev2, shop("1", 1), nil)
			v.Claim = 1
			w.state.accept(v)
			w.advance(time.Second)
			w.expect("a=Running")
		}},
		{"refused-claim", func(w *world) {
			w.state.claim(cluster.Claim{Number: 1, Index: 7})
			r := evil()
			r.CreateIndex = 8
			w.state.assign(r)
			w.advance(time.Minute)
			w.expect("a=Assigned")
			v := accepted(rev1, shop("1", 3), nil)
			v.Claim = 1 // the claim was verified and refused
			w.state.accept(v)
			w.advance(time.Second)
			w.expect("a=Rejected")
		}},
		{"too-many", func(w *world) {
			rs := assigned("a", "b", "c", "d", "e")
			rs[0].Node = "node-2"
			w.state.assign(rs...)
			w.advance(20 * time.Second)
			w.expect("a=Assigned b=Running c=Running d=Running e=Assigned")
			w.advance(20 * time.Second)
			w.expect("a=Assigned b=Running c=Running d=Running e=Rejected")
		}},
	})
}

// TestBlamedOnce checks that misbehaviour is reported once per replica and reason, however often
// the leader repeats the assignment.
func TestBlamedOnce(t *testing.T) {
	inWorld(t, "", func(w *world) {
		for range 3 {
			r := assigned("a")[0]
			r.SpecHash = "hash-evil"
			w.state.assign(r)
			w.advance(time.Second)
			w.expect("a=Rejected")
			w.state.drop("a")
			w.advance(time.Second)
		}
		r := assigned("b")[0]
		r.SpecHash = "hash-evil"
		w.state.assign(r)
		w.advance(time.Second)
		if len(w.state.blamed) != 2 || w.state.blamed[0].Replica != "a" || w.state.blamed[1].Replica != "b" {
			t.Fatalf("misbehaviour events: %+v, want a and b", w.state.blamed)
		}
		if e := w.state.blamed[0]; e.Type != cluster.EventLeaderMisbehaviour || e.Node != "node-1" || e.Deployment != "shop" || e.Message == "" {
			t.Errorf("event %+v", e)
		}
		if len(w.state.events) != 0 {
			t.Errorf("the events were also sent to the Reporter: %+v", w.state.events)
		}
	})
}

// TestLoopReturningNode checks that a node whose replicas were replaced during its absence stops
// their containers and cancels their starts.
func TestLoopReturningNode(t *testing.T) {
	lose := func(w *world, ids ...string) {
		for _, id := range ids {
			r := w.state.get(id)
			r.Phase, r.Reason = cluster.Lost, "node node-1 is down"
			w.state.assign(r)
		}
	}
	play(t, []scenario{
		{"lost-while-away", func(w *world) {
			w.state.assign(assigned("a", "b", "c")...)
			w.advance(time.Second)
			w.expect("a=Running b=Running c=Running")
			w.kill()
			lose(w, "a", "b")
			w.state.drop("b") // the scheduler has already deleted this record
			w.start()
			w.advance(5 * time.Second)
			w.expect("a=Lost c=Running")
			w.expectContainers("c")
		}},
		{"lost-while-pulling", func(w *world) {
			w.state.accept(accepted(rev1, shop("2", 3), nil))
			rs := assigned("a", "b")
			rs[0].SpecHash, rs[1].SpecHash = "hash-2", "hash-2"
			w.state.assign(rs...)
			w.advance(time.Second)
			lose(w, "a")
			w.state.drop("b")
			w.advance(10 * time.Second)
			w.expectContainers()
			if n := w.log.count("engine  start"); n != 0 {
				w.t.Errorf("started %d containers of lost replicas", n)
			}
		}},
		{"another-machine-of-that-name", func(w *world) {
			w.state.assign(assigned("a", "b")...)
			w.advance(time.Second)
			w.kill() // the data directory is lost, but the engine keeps running
			lose(w, "a", "b")
			w.state.drop("b")
			w.start()
			next := assigned("c")[0]
			w.state.assign(next)
			w.advance(5 * time.Second)
			w.expect("a=Lost c=Running")
			w.expectContainers("c")
		}},
	})
}

// expectContainers checks which replicas have a container.
func (w *world) expectContainers(want ...string) {
	w.t.Helper()
	w.engine.mu.Lock()
	defer w.engine.mu.Unlock()
	have := map[string]bool{}
	for _, c := range w.engine.containers {
		have[c.Labels[engine.LabelReplica]] = true
	}
	for _, id := range want {
		if !have[id] {
			w.t.Errorf("replica %s has no container", id)
		}
	}
	if len(have) != len(want) {
		w.t.Errorf("containers of %v, want of %v", have, want)
	}
}
