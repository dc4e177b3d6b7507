package agent

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

func assigned(ids ...string) (rs []cluster.Replica) {
	for i, id := range ids {
		r := replica(id, cluster.Assigned)
		r.Slot, r.CreateIndex = i+1, uint64(i+1)
		rs = append(rs, r)
	}
	return rs
}

// scenario is a test that runs in virtual time. Its golden file records all interactions between
// the agent, the engine and the cluster.
type scenario struct {
	name string
	play func(w *world)
}

func play(t *testing.T, scenarios []scenario) {
	t.Helper()
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) { inWorld(t, s.name, s.play) })
	}
}

// TestLoopLifecycle covers the lifecycle of replicas.
func TestLoopLifecycle(t *testing.T) {
	play(t, []scenario{
		{"start-and-stop", func(w *world) {
			w.state.assign(assigned("a", "b", "c")...)
			w.advance(time.Second)
			w.expect("a=Running b=Running c=Running")
			w.state.stop("b")
			w.advance(time.Second)
			w.expect("a=Running b=Stopped c=Running")
			w.state.drop("b")
			w.advance(time.Second)
		}},
		{"health", func(w *world) {
			w.engine.set("containers have a healthcheck", func() { w.engine.unchecked = false })
			w.state.assign(assigned("a")...)
			w.advance(time.Second)
			for _, h := range []engine.Health{engine.HealthHealthy, engine.HealthUnhealthy, engine.HealthHealthy} {
				w.engine.manually("becomes "+string(h), "a", func(c *fakeContainer) {
					c.Health = h
					if h == engine.HealthUnhealthy {
						c.HealthOutput = "503"
					}
					w.engine.emitLocked(c, engine.Event{Action: engine.ActionHealth})
				})
				w.advance(time.Second)
			}
			w.expect("a=Healthy")
		}},
		{"restarted-agent-adopts", func(w *world) {
			w.state.assign(assigned("a", "b")...)
			w.advance(time.Second)
			w.kill()
			w.advance(time.Second)
			w.start()
			w.advance(time.Second)
			w.expect("a=Running b=Running")
		}},
		{"crash", func(w *world) {
			w.engine.set("a logs", func() {
				w.engine.logs["a"] = []engine.LogLine{{Text: "listening"}, {Text: "panic: no database", Stderr: true}}
			})
			w.state.assign(assigned("a")...)
			w.advance(time.Second)
			w.engine.manually("crash", "a", func(c *fakeContainer) { w.engine.dieLocked(c, 2) })
			w.advance(time.Second)
			w.expect("a=Failed")
		}},
		{"crash-at-once", func(w *world) {
			w.engine.set("web:1 exits at once", func() { w.engine.starting["web:1"] = "exit 1" })
			w.state.assign(assigned("a")...)
			w.advance(time.Second)
			w.expect("a=Failed")
		}},
		{"deployment-retired", func(w *world) {
			w.state.assign(assigned("a")...)
			w.advance(time.Second)
			w.state.accept(&verified.View{})
			w.state.stop("a")
			w.advance(time.Second)
			w.state.drop("a")
			w.advance(time.Second)
		}},
		{"reports-refused", func(w *world) {
			w.state.mu.Lock()
			w.state.faults = []error{errors.New("no leader"), errors.New("no leader")}
			w.state.mu.Unlock()
			w.state.assign(assigned("a", "b")...)
			w.advance(5 * time.Second)
			w.expect("a=Running b=Running")
		}},
	})
}

// TestLoopImages covers image pulls.
func TestLoopImages(t *testing.T) {
	play(t, []scenario{
		{"pull", func(w *world) {
			v := accepted(rev1, shop("2", 3), nil)
			w.state.accept(v)
			w.engine.set("the registry fails three times", func() {
				w.engine.faults["pull"] = []error{errors.New("no route"), errors.New("no route"), errors.New("manifest unknown")}
			})
			rs := assigned("a")
			rs[0].SpecHash = "hash-2"
			w.state.assign(rs...)
			w.advance(time.Minute)
			w.expect("a=Running")
		}},
		{"pull-never", func(w *world) {
			d := shop("2", 3)
			d.Services[0].Container.PullPolicy = desired.PullNever
			w.state.accept(accepted(rev1, d, nil))
			rs := assigned("a")
			rs[0].SpecHash = "hash-2"
			w.state.assign(rs...)
			w.advance(time.Minute)
			w.expect("a=Failed")
		}},
		{"pull-backoff-is-shared", func(w *world) {
			w.state.accept(accepted(rev1, shop("2", 3), nil))
			w.engine.set("the registry fails twice", func() {
				w.engine.faults["pull"] = []error{errors.New("no route"), errors.New("no route")}
			})
			rs := assigned("a", "b")
			rs[0].SpecHash, rs[1].SpecHash = "hash-2", "hash-2"
			w.state.assign(rs[0])
			w.advance(5500 * time.Millisecond) // the second attempt has just failed
			w.state.assign(rs[1])
			w.advance(time.Minute)
			w.expect("a=Running b=Running")
		}},
		{"image-changed-by-hand", func(w *world) {
			w.state.assign(assigned("a")...)
			w.advance(time.Second)
			w.engine.set("docker tag", func() { w.engine.images["web:1"] = engine.Image{ID: "sha256:two", Digest: "web@sha256:d2"} })
			w.state.assign(assigned("a", "b")[1])
			w.advance(time.Second)
			w.engine.set("docker rmi", func() { delete(w.engine.images, "web:1") })
			w.state.assign(assigned("a", "b", "c")[2])
			w.advance(10 * time.Second)
			w.expect("a=Running b=Running c=Running")
		}},
		{"stopped-while-pulling", func(w *world) {
			d := shop("1", 3)
			d.Services[0].Container.PullPolicy = desired.PullAlways
			w.state.accept(accepted(rev1, d, nil))
			w.state.assign(assigned("a")...)
			w.advance(time.Second)
			w.state.stop("a")
			w.advance(10 * time.Second)
			w.expect("a=Stopped")
		}},
	})
}

// TestLoopManualChanges covers manual changes on the engine.
func TestLoopManualChanges(t *testing.T) {
	play(t, []scenario{
		{"by-hand", func(w *world) {
			w.state.assign(assigned("a", "b", "c")...)
			w.advance(time.Second)
			w.engine.manually("docker rm -f", "a", func(c *fakeContainer) { w.engine.removeLocked(c.ID) })
			w.advance(time.Second)
			w.engine.manually("docker stop", "b", func(c *fakeContainer) { w.engine.stopLocked(c.ID) })
			w.advance(engineShutdownTime + time.Second) // the engine has no live-restore
			w.engine.manually("docker update", "c", func(c *fakeContainer) { w.engine.emitLocked(c, engine.Event{Action: engine.ActionUpdate}) })
			w.advance(time.Second)
			w.expect("a=Failed b=Failed c=Failed")
		}},
		{"name-taken-by-ours", func(w *world) {
			w.engine.set("an earlier create took effect unseen", func() {
				r := assigned("a")[0]
				s, a := specOf(w.state.view, r)
				w.engine.cutStreamsLocked()
				spec := containerSpec(testCluster, r, s, a)
				spec.Networks = []desired.Attachment{{Network: "jaco_shop_default"}}
				if _, err := w.engine.createLocked(spec); err != nil {
					w.t.Error(err)
				}
			})
			w.state.assign(assigned("a")...)
			w.advance(5 * time.Second)
			w.expect("a=Running")
		}},
		{"name-taken-by-others", func(w *world) {
			w.engine.set("somebody else has the name", func() {
				c := &fakeContainer{Container: engine.Container{ID: "foreign", Name: engine.ContainerName(assigned("a")[0]), Status: engine.StatusRunning}}
				w.engine.containers[c.ID], w.engine.names[c.Name] = c, c.ID
			})
			w.state.assign(assigned("a")...)
			w.advance(5 * time.Second)
			w.expect("a=Failed")
			if w.engine.containers["foreign"].Status != engine.StatusRunning {
				w.t.Error("the other container was touched")
			}
		}},
		{"network-removed-by-hand", func(w *world) {
			w.engine.set("docker network rm", func() { delete(w.engine.networks, "jaco_shop_default") })
			w.state.assign(assigned("a")...)
			w.advance(time.Second)
			w.engine.set("the mesh makes it again", func() { w.engine.networks["jaco_shop_default"] = true })
			w.advance(2 * time.Second)
			w.expect("a=Running")
		}},
	})
}

// TestLoopEngine covers engine failures.
func TestLoopEngine(t *testing.T) {
	play(t, []scenario{
		{"engine-lost-in-the-middle", func(w *world) {
			w.state.assign(assigned("a", "b")...)
			w.advance(50 * time.Millisecond)
			w.engine.set("engine goes down", func() { w.engine.down = true; w.engine.cutStreamsLocked() })
			w.advance(5 * time.Second)
			w.engine.set("engine comes up", func() { w.engine.down = false })
			w.advance(5 * time.Second)
			w.expect("a=Running b=Running")
		}},
		{"engine-takes-its-containers-along", func(w *world) {
			w.state.assign(assigned("a")...)
			w.advance(2 * time.Second)
			w.engine.set("engine goes down without live-restore", func() {
				w.engine.stopLocked("a-c")
				w.engine.down = true
				w.engine.cutStreamsLocked()
			})
			w.advance(2 * time.Second)
			w.engine.set("engine comes up", func() { w.engine.down = false })
			w.advance(5 * time.Second)
			w.expect("a=Failed")
			if r := w.state.get("a"); r.Reason != "stopped by a shutdown of Docker or the machine, exited with code 143" {
				w.t.Errorf("reason %q", r.Reason)
			}
		}},
		{"event-stream-cut", func(w *world) {
			w.state.assign(assigned("a", "b")...)
			w.advance(2 * time.Second)
			w.engine.set("the stream ends, and a dies unseen", func() {
				w.engine.cutStreamsLocked()
				w.engine.dieLocked(w.engine.containers["a-c"], 1)
			})
			w.advance(5 * time.Second)
			w.expect("a=Failed b=Running")
		}},
		{"start-refused", func(w *world) {
			w.engine.set("the port is taken", func() { w.engine.faults["start"] = []error{errors.New("port is already allocated")} })
			w.state.assign(assigned("a")...)
			w.advance(5 * time.Second)
			w.expect("a=Failed")
		}},
		{"engine-hangs-on-one-container", func(w *world) {
			w.engine.set("every call for a's container hangs", func() {
				for _, op := range []string{"start", "inspect", "stop", "remove"} {
					w.engine.stuck[op+" a-c"] = true
				}
			})
			w.state.assign(assigned("a", "b")...)
			w.advance(20 * time.Second)
			w.engine.manually("crash", "b", func(c *fakeContainer) { w.engine.dieLocked(c, 1) })
			w.advance(time.Second)
			w.expect("a=Starting b=Failed")
			w.advance(2 * time.Minute)
			w.expect("a=Starting b=Failed")
			r := assigned("c")[0]
			w.state.assign(r)
			w.advance(time.Second)
			w.expect("a=Starting b=Failed c=Running")
		}},
		{"engine-does-not-let-go", func(w *world) {
			w.state.assign(assigned("a")...)
			w.advance(time.Second)
			w.engine.set("removing a hangs", func() { w.engine.stuck["remove a-c"] = true })
			w.state.stop("a")
			w.advance(2 * time.Minute)
			w.expect("a=Stopped")
		}},
	})
}

// TestStaleObservationsAreIgnored checks that a slow listing or inspection does not overwrite newer
// observations.
func TestStaleObservationsAreIgnored(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.assign(assigned("ends")...)
		w.advance(2 * time.Second)
		w.engine.set("the stream ends; the listing after it travels slowly", func() {
			w.engine.lag["list"] = time.Second
			w.engine.cutStreamsLocked()
		})
		w.advance(5 * time.Millisecond) // listed: "ends" runs, "new" does not exist
		w.state.assign(assigned("new")...)
		w.state.stop("ends")
		w.advance(500 * time.Millisecond)
		w.expect("ends=Stopped new=Running")
		w.advance(5 * time.Second)
		w.expect("ends=Stopped new=Running")
		for _, trace := range []string{"remove new", "create jaco_shop_web_1_new"} {
			if n := w.log.count(trace); trace[:6] == "remove" && n != 0 || trace[:6] == "create" && n != 1 {
				t.Errorf("%s: %d times", trace, n)
			}
		}
		if n := w.log.count("remove ends-c"); n != 1 {
			t.Errorf("the vanished container was removed %d times, want 1", n)
		}
		w.engine.set("an inspection travels slowly", func() {
			w.engine.lag["list"], w.engine.lag["inspect"] = 0, time.Second
		})
		w.engine.manually("health changes", "new", func(c *fakeContainer) { w.engine.emitLocked(c, engine.Event{Action: engine.ActionHealth}) })
		w.advance(5 * time.Millisecond)
		w.engine.set("and a listing overtakes it", func() { w.engine.cutStreamsLocked() })
		w.engine.manually("crash", "new", func(c *fakeContainer) { w.engine.dieLocked(c, 1) })
		w.advance(500 * time.Millisecond)
		w.expect("ends=Stopped new=Failed")
		w.advance(5 * time.Second)
		if n := len(w.engine.containers); n != 0 {
			t.Errorf("%d containers, want none", n)
		}
	})
}

// TestReportsOnce checks that an accepted report is not sent again while the local state lags.
func TestReportsOnce(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.mu.Lock()
		w.state.lag = 5 * time.Second
		w.state.mu.Unlock()
		w.state.assign(assigned("a")...)
		w.advance(time.Second)
		w.state.assign(assigned("a", "b")[1]) // wakes the loop
		w.advance(10 * time.Second)
		w.expect("a=Running b=Running")
		for _, id := range []string{"a", "b"} {
			if n := w.log.count("report " + id + " Running"); n != 1 {
				t.Errorf("%s was reported %d times", id, n)
			}
		}
	})
}

// TestIdle checks that an idle agent makes no engine calls and sends no reports (guarantee G8).
func TestIdle(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.assign(assigned("a", "b", "c")...)
		w.advance(time.Second)
		w.expect("a=Running b=Running c=Running")
		before := w.log.String()
		w.advance(24 * time.Hour)
		if after := w.log.String(); after != before {
			t.Errorf("the agent was active during an idle day:\n%s", after[len(before):])
		}
	})
}

// TestNotReady checks that the agent changes nothing until the state is current.
func TestNotReady(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.assign(assigned("a")...)
		w.advance(time.Second)
		w.kill()
		w.ready = make(chan struct{})
		w.state.drop("a") // an old snapshot lacks the replica
		w.start()
		w.advance(time.Minute)
		if n := len(w.engine.containers); n != 1 {
			t.Fatalf("%d containers, want the one that ran", n)
		}
		close(w.ready)
		w.advance(time.Second)
		if n := len(w.engine.containers); n != 0 {
			t.Errorf("%d containers, want none once the state is current", n)
		}
	})
}

// TestManyStartsAreBounded checks that concurrent starts are limited to Config.Workers, and that
// their image is resolved only once.
func TestManyStartsAreBounded(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.accept(accepted(rev1, shop("1", 12), nil))
		var ids []string
		for i := range 12 {
			ids = append(ids, fmt.Sprintf("r%02d", i))
		}
		w.state.assign(assigned(ids...)...)
		w.advance(235 * time.Millisecond)
		if n := w.log.count("engine  start"); n != 4 {
			t.Errorf("%d containers started after one round, want 4", n)
		}
		w.advance(450 * time.Millisecond)
		if n := w.log.count("engine  start"); n != 12 {
			t.Errorf("%d containers started after three rounds, want 12", n)
		}
		w.advance(time.Second)
		for what, want := range map[string]int{
			"engine  image":  4, // one lookup for all starts, and three for the image history
			"engine  create": 12, "engine  inspect": 12,
			// The third round waits long enough for its transient phases to be reported.
			"Preparing": 8, "Starting": 4,
		} {
			if n := w.log.count(what); n > want {
				t.Errorf("%s: %d times, want at most %d", what, n, want)
			}
		}
	})
}

// TestLoopPrunesVolumes follows a volume from its creation to its audited removal.
func TestLoopPrunesVolumes(t *testing.T) {
	play(t, []scenario{{"prune", func(w *world) {
		w.state.mu.Lock()
		w.state.view.Deployments["shop"].Desired.Services[0].Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}}
		w.state.mu.Unlock()
		w.state.assign(assigned("a")...)
		w.advance(time.Second)
		w.expect("a=Running")
		w.state.stop("a")
		w.advance(time.Second)
		w.state.drop("a")
		w.state.accept(&verified.View{
			Claim: 2, Deployments: map[string]*verified.Accepted{},
			Prune: []verified.PrunedVolume{{Deployment: "shop", Volume: "data", DockerName: "jaco_shop_data", Revision: rev2}},
		})
		w.advance(time.Second)
		if len(w.engine.volumes) != 0 {
			w.t.Errorf("volumes were not removed: %v", w.engine.volumes)
		}
	}}})
}

// TestOneContainerOfAName covers a start that replaced a container whose destroy event has not
// arrived yet.
func TestOneContainerOfAName(t *testing.T) {
	old, next := containerOf(recorded()), containerOf(recorded())
	old.Status, next.ID = engine.StatusCreated, "c-next"
	seen := []inspected{{id: old.ID, at: noon, container: &old}, {id: next.ID, at: noon.Add(time.Second), container: &next}}
	for name, order := range map[string][]inspected{"in order": seen, "the older word comes later": {seen[1], seen[0]}} {
		inspect := newInspector(nil, nil, nil)
		l := &loop{Agent: &Agent{Deps: MemoryDeps(), cfg: DefaultConfig("node-1", testCluster)}, inspect: inspect}
		l.reset()
		for _, m := range order {
			l.onInspected(m)
		}
		if _, there := l.containers[next.ID]; !there || len(l.containers) != 1 {
			t.Errorf("%s: known containers are %v", name, l.containers)
		}
		if name == "in order" && !inspect.wanted[old.ID] {
			t.Errorf("%s: no inspection of the old container was requested", name)
		}
	}
}
