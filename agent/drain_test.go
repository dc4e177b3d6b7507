package agent

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// TestDrainPolicy checks the table under "Stopping" in docs/develop/design/scheduler.md.
func TestDrainPolicy(t *testing.T) {
	full, requests := drainPolicy{waitForDNS: true}, drainPolicy{}
	second := time.Second
	tests := []struct {
		name string
		// change modifies the base case, in which a replica must stop while another is serving.
		change func(s *scene, r *cluster.Replica, c *engine.Container, web *desired.Service)
		want   drainPolicy
		leaves bool
	}{
		{"other replicas are serving", func(*scene, *cluster.Replica, *engine.Container, *desired.Service) {}, full, true},
		{"with x-jaco-drain", func(_ *scene, _ *cluster.Replica, _ *engine.Container, web *desired.Service) { web.Drain = &second }, drainPolicy{delay: second}, true},
		{"with x-jaco-drain: 0s", func(_ *scene, _ *cluster.Replica, _ *engine.Container, web *desired.Service) {
			web.Drain = new(time.Duration)
		}, requests, true},
		{"never served", func(_ *scene, r *cluster.Replica, _ *engine.Container, _ *desired.Service) { r.HealthyAt = time.Time{} }, drainPolicy{}, false},
		{"already exited", func(_ *scene, _ *cluster.Replica, c *engine.Container, _ *desired.Service) {
			c.Status = engine.StatusExited
		}, drainPolicy{}, false},
		{"paused", func(_ *scene, _ *cluster.Replica, c *engine.Container, _ *desired.Service) {
			c.Status = engine.StatusPaused
		}, drainPolicy{}, false},
		{"already drained", func(s *scene, r *cluster.Replica, c *engine.Container, _ *desired.Service) {
			s.remember(r.ID, memory{drained: c.ID})
		}, drainPolicy{}, false},
		{"replacement waits for the stop", func(s *scene, _ *cluster.Replica, _ *engine.Container, _ *desired.Service) { s.covered = nil }, drainPolicy{}, false},
		{"only replica of a route", func(s *scene, r *cluster.Replica, _ *engine.Container, web *desired.Service) {
			s.covered, web.Drain, s.view.Deployments["shop"].Desired.Routes = nil, &second, []desired.Route{{Service: r.Service}}
		}, drainPolicy{}, true},
		{"only replica of an earlier revision's route", func(s *scene, r *cluster.Replica, _ *engine.Container, _ *desired.Service) {
			s.covered, r.Ports.Open = nil, "80"
		}, drainPolicy{}, true},
		{"only replica of an auth service", func(s *scene, r *cluster.Replica, _ *engine.Container, _ *desired.Service) {
			auth := &desired.RouteAuth{Forward: &desired.ForwardAuth{Deployment: "shop", Service: r.Service}}
			s.covered, s.view.Deployments["blog"] = nil, &verified.Accepted{Desired: &desired.Deployment{Routes: []desired.Route{{Auth: auth}}}}
		}, drainPolicy{}, true},
		{"only replica, named like another deployment's routed service", func(s *scene, r *cluster.Replica, _ *engine.Container, _ *desired.Service) {
			s.covered, s.view.Deployments["blog"] = nil, &verified.Accepted{Desired: &desired.Deployment{Routes: []desired.Route{{Service: r.Service}}}}
		}, drainPolicy{}, false},
		{"scaled to zero", func(s *scene, _ *cluster.Replica, _ *engine.Container, web *desired.Service) {
			s.covered, web.Replicas = nil, 0
		}, requests, true},
		{"global service", func(_ *scene, _ *cluster.Replica, _ *engine.Container, web *desired.Service) {
			web.Mode, web.Replicas = desired.Global, 0
		}, full, true},
		{"deployment removed", func(s *scene, _ *cluster.Replica, _ *engine.Container, _ *desired.Service) {
			s.covered, s.view = nil, &verified.View{}
		}, requests, true},
		{"spec no longer in the view, other replicas are serving", func(_ *scene, r *cluster.Replica, _ *engine.Container, _ *desired.Service) {
			r.SpecHash = "hash-0"
		}, full, true},
		{"changed manually", func(_ *scene, r *cluster.Replica, _ *engine.Container, _ *desired.Service) {
			r.Stop, r.Phase, r.Drift = false, cluster.Failed, true
		}, drainPolicy{delay: desired.DefaultDrain}, true},
		{"changed manually, with a host port", func(_ *scene, r *cluster.Replica, _ *engine.Container, web *desired.Service) {
			r.Stop, r.Phase, r.Drift = false, cluster.Failed, true
			web.Container.Ports = []desired.Port{{Host: 80, Container: 80}}
		}, drainPolicy{}, false},
		{"lost, and its node is back", func(_ *scene, r *cluster.Replica, _ *engine.Container, _ *desired.Service) { r.Phase = cluster.Lost }, drainPolicy{}, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newScene()
			r := recorded()
			r.Stop, r.HealthyAt = true, noon
			c := containerOf(r)
			s.covered = map[string]bool{r.ID: true}
			tt.change(s, &r, &c, &s.view.Deployments["shop"].Desired.Services[0])
			got, leaves := (&differ{input: &s.input}).drainPolicyOf(r, &c)
			if leaves != tt.leaves {
				t.Errorf("drains traffic: %t, want %t", leaves, tt.leaves)
			}
			if diff := cmp.Diff(tt.want, got, cmp.AllowUnexported(drainPolicy{})); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
}

// TestCovered checks that only a currently serving replica can take over traffic.
func TestCovered(t *testing.T) {
	stopping := replica("a", cluster.Healthy)
	stopping.Stop = true
	for _, tt := range []struct {
		name   string
		change func(other *cluster.Replica)
		want   bool
	}{
		{"healthy replica", func(*cluster.Replica) {}, true},
		{"running replica without a healthcheck", func(o *cluster.Replica) { o.Phase, o.HealthyAt = cluster.Running, noon }, true},
		{"running replica that is not healthy yet", func(o *cluster.Replica) { o.Phase = cluster.Running }, false},
		{"replica that must also stop", func(o *cluster.Replica) { o.Stop = true }, false},
		{"replica of another service", func(o *cluster.Replica) { o.Service = "db" }, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			other := replica("b", cluster.Healthy)
			tt.change(&other)
			got := covered(fakeSnapshot{replicas: []cluster.Replica{stopping, other}}, []cluster.Replica{stopping, other})
			if got["a"] != tt.want {
				t.Errorf("covered %t, want %t", got["a"], tt.want)
			}
		})
	}
}

// served starts two replicas and marks them as having served traffic.
func served(w *world) {
	w.state.assign(assigned("a", "b")...)
	w.advance(time.Second)
	for _, id := range []string{"a", "b"} {
		r := w.state.get(id)
		r.HealthyAt = time.Now()
		w.state.assign(r)
	}
	w.advance(time.Second)
}

// TestLoopDrain stops replicas that are in use.
func TestLoopDrain(t *testing.T) {
	sends := func(liveness.ReleaseRequest) string { return "node-2" }
	used := func(q liveness.ReleaseRequest) string {
		if q.Replica != "" {
			return "node-2"
		}
		return ""
	}
	play(t, []scenario{
		{"leave", func(w *world) {
			served(w)
			w.traffic.set("node-2 sends on", sends)
			w.state.stop("a")
			w.advance(time.Second)
			w.expect("a=Stopping b=Running")
			w.traffic.set("a client of node-2 knows it", used)
			w.advance(time.Second)
			w.traffic.set("nobody does", nil)
			w.advance(time.Second)
			w.expect("a=Stopped b=Running")
		}},
		{"leave-without-a-word", func(w *world) {
			served(w)
			w.traffic.set("nobody says anything", sends)
			w.state.stop("a")
			w.advance(10 * time.Second)
			w.expect("a=Stopped b=Running")
		}},
		{"leave-with-a-request-that-never-ends", func(w *world) {
			served(w)
			w.traffic.set("a request goes on", used)
			w.state.stop("a")
			w.advance(12 * time.Second)
			w.expect("a=Stopping b=Running")
			w.advance(2 * time.Second)
			w.expect("a=Stopped b=Running")
		}},
		{"leave-and-die", func(w *world) {
			served(w)
			w.traffic.set("a request goes on", used)
			w.state.stop("a")
			w.advance(time.Second)
			w.engine.manually("crash", "a", func(c *fakeContainer) { w.engine.dieLocked(c, 2) })
			w.advance(time.Second)
			w.expect("a=Stopped b=Running")
		}},
		{"leave-and-be-lost", func(w *world) {
			served(w)
			w.traffic.set("a request goes on", used)
			w.state.stop("a")
			w.advance(time.Second)
			r := w.state.get("a")
			r.Phase = cluster.Lost
			w.state.assign(r)
			w.advance(time.Second)
		}},
		{"leave-twice", func(w *world) {
			served(w)
			w.traffic.set("a request goes on", used)
			w.state.stop("a")
			w.advance(time.Second)
			w.kill()
			w.start()
			w.advance(time.Second)
			w.traffic.set("it ends", nil)
			w.advance(time.Second)
			w.expect("a=Stopped b=Running")
		}},
		{"leave-after-drift", func(w *world) {
			served(w)
			w.traffic.set("a request goes on", used)
			w.engine.manually("rename", "a", func(c *fakeContainer) {
				delete(w.engine.names, c.Name)
				c.Name = "mine"
				w.engine.names[c.Name] = c.ID
				w.engine.emitLocked(c, engine.Event{Action: engine.ActionRename})
			})
			w.advance(time.Second)
			w.expect("a=Failed b=Running")
			w.state.drop("a") // it was replaced
			w.advance(time.Second)
			w.traffic.set("it ends", nil)
			w.advance(2 * time.Second)
		}},
	})
}
