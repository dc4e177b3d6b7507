package agent

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
)

type fakeIsolation struct {
	wait.Signal
	alone atomic.Bool
}

func (i *fakeIsolation) Alone() bool { return i.alone.Load() }

// runAlone starts replicas of a deployment, and then takes the leader away. The result brings the leader back.
func (w *world) runAlone(d *desired.Deployment, replicas ...cluster.Replica) (reconnect func()) {
	isolation := new(fakeIsolation)
	w.configure = func(deps *Deps) { deps.Isolation, deps.RouteLocally = isolation, func([]cluster.ReplicaReport) {} }
	w.kill()
	w.start()
	w.state.accept(accepted(rev1, d, nil))
	w.state.assign(replicas...)
	w.advance(10 * time.Second)
	isolation.alone.Store(true)
	isolation.Broadcast()
	return func() {
		isolation.alone.Store(false)
		isolation.Broadcast()
		w.advance(5 * time.Second)
	}
}

func (w *world) exitWith(id string, code int) {
	w.engine.manually("ends", id, func(c *fakeContainer) { w.engine.dieLocked(c, code) })
}

func (w *world) startsOf(id string) (count int) {
	w.engine.set("count the starts", func() { count = w.engine.began[id] })
	return count
}

func TestResumeFollowsRestartPolicy(t *testing.T) {
	for name, tt := range map[string]struct {
		policy   desired.Restart
		exit     int
		restarts int // within 100 s, if each new container crashes at once
	}{
		"backoff":      {desired.Restart{Condition: desired.RestartAny}, 0, 6},
		"delay":        {desired.Restart{Condition: desired.RestartAny, Delay: 40 * time.Second}, 1, 2},
		"max_attempts": {desired.Restart{Condition: desired.RestartOnFailure, MaxAttempts: 3}, 1, 3},
		"completed":    {desired.Restart{Condition: desired.RestartOnFailure}, 0, 0},
		"no":           {desired.Restart{Condition: desired.RestartNone}, 1, 0},
	} {
		inWorld(t, "", func(w *world) {
			d := shop("1", 1)
			d.Services[0].Restart = tt.policy
			reconnect := w.runAlone(d, replica("a", cluster.Assigned))
			w.engine.set("the image crashes", func() { w.engine.starting["web:1"] = "exit 1" })
			w.exitWith("a", tt.exit)
			if w.advance(100 * time.Second); w.startsOf("a")-1 != tt.restarts {
				t.Errorf("%s: %d restarts, want %d", name, w.startsOf("a")-1, tt.restarts)
			}
			reconnect()
			w.expect("a=Failed")
		})
	}
}

func TestResumeWaitsForOtherWriter(t *testing.T) {
	inWorld(t, "", func(w *world) {
		d := onData("web")
		reconnect := w.runAlone(d, assignmentOf("web", "a", 1))
		w.exitWith("a", 1)
		w.engine.runs("rescue", nil, engine.Mount{Volume: d.EngineVolume("data"), Writable: true})
		w.advance(time.Minute)
		if local := w.agent.LocalReports(); len(local) != 1 || local[0].Phase != cluster.Failed || !strings.Contains(local[0].Reason, "in use by container rescue") {
			t.Errorf("local reports: %+v", local)
		}
		w.engine.set("the writer ends", func() { w.engine.removeLocked("rescue") })
		w.advance(time.Minute)
		reconnect()
		w.expect("a=Running")
		w.expectSingleWriter()
	})
}

func TestResumeAfterRemovalAndFailedStart(t *testing.T) {
	inWorld(t, "", func(w *world) {
		reconnect := w.runAlone(shop("1", 1), replica("a", cluster.Assigned))
		w.engine.manually("removes", "a", func(c *fakeContainer) {
			w.engine.faults["start"] = []error{errors.New("port is already allocated")}
			w.engine.removeLocked(c.ID)
		})
		w.advance(time.Minute)
		reconnect()
		w.expect("a=Running")
	})
}

func TestResumeRejoinsSharedNetwork(t *testing.T) {
	inWorld(t, "", func(w *world) {
		d := shop("1", 1)
		d.Services = append(d.Services, d.Services[0])
		d.Services[0].Name = "vpn"
		d.Services[1].Container.Networks, d.Services[1].Container.Isolation.Network = nil, "service:vpn"
		owner := replica("v", cluster.Assigned)
		owner.Service = "vpn"
		reconnect := w.runAlone(d, owner, replica("a", cluster.Assigned))
		w.exitWith("v", 1)
		w.advance(time.Minute)
		reconnect()
		if w.expect("a=Running v=Running"); w.startsOf("a") != 2 {
			t.Errorf("the joined replica started %d times, want 2", w.startsOf("a"))
		}
	})
}
