package agent

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/protection"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

const engineNamed = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

// onData returns shop with the given services, which all mount the volume "data".
func onData(services ...string) *desired.Deployment {
	d := shop("1", 1)
	web := d.Services[0]
	web.Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}}
	d.Services = nil
	for _, name := range services {
		s := web
		s.Name = name
		d.Services = append(d.Services, s)
	}
	return d
}

// assignmentOf returns an assignment for a service's slot.
func assignmentOf(service, id string, slot int) cluster.Replica {
	r := replica(id, cluster.Assigned)
	r.Service, r.Slot = service, slot
	return r
}

// runs adds a running container with the given mounts to the engine.
func (f *fakeEngine) runs(name string, labels map[string]string, mounts ...engine.Mount) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.log.print("world", name+" runs")
	c := &fakeContainer{image: "web:1", Container: engine.Container{ID: name, Name: name, Labels: labels, Status: engine.StatusRunning, Mounts: mounts, StartedAt: time.Now()}}
	f.containers[name], f.names[name] = c, name
	for _, m := range mounts {
		v := engine.Volume{Name: m.Volume}
		if !isAnonymousVolume(m.Volume) {
			v.Labels = map[string]string{engine.LabelCluster: testCluster, engine.LabelDeployment: "shop", engine.LabelVolume: "data"}
		}
		f.volumes[m.Volume] = v
	}
	f.emitLocked(c, engine.Event{Action: engine.ActionStart})
}

func (w *world) reason(id string) string { return w.state.get(id).Reason }

// expectSingleWriter checks that no volume ever had two writers at once.
func (w *world) expectSingleWriter() {
	w.t.Helper()
	w.engine.mu.Lock()
	defer w.engine.mu.Unlock()
	if len(w.engine.writers) > 0 {
		w.t.Errorf("second writers: %v\n%s", w.engine.writers, w.log)
	}
}

func labelsOf(clusterID, service, id string) map[string]string {
	return map[string]string{engine.LabelCluster: clusterID, engine.LabelDeployment: "shop", engine.LabelService: service, engine.LabelSlot: "1", engine.LabelReplica: id, engine.LabelSpec: "hash-1"}
}

// TestOneWriter checks that a replica waits, with a reason, while any other container can write to
// its volume.
func TestOneWriter(t *testing.T) {
	data := engine.Mount{Volume: "jaco_shop_data", Target: "/data", Writable: true}
	tests := map[string]struct {
		labels map[string]string
		mount  engine.Mount
		want   string // the reason, or "" if the replica starts without help
		ends   bool   // the agent removes the other container
	}{
		"manually created container": {nil, data, "volume jaco_shop_data is in use by container other, which JACO did not create: stop it (docker stop other)", false},
		"an earlier cluster":         {labelsOf("old", "db", "x"), data, "volume jaco_shop_data is in use by container other of another cluster, old: stop it (docker stop other)", false},
		"a renamed service":          {labelsOf(testCluster, "db", "x"), data, "", true},
		"read-only mount":            {nil, engine.Mount{Volume: data.Volume, Target: "/data"}, "", false},
		"another volume":             {nil, engine.Mount{Volume: "other", Target: "/data", Writable: true}, "", false},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			inWorld(t, "", func(w *world) {
				w.state.accept(accepted(rev1, onData("web"), nil))
				w.engine.runs("other", tt.labels, tt.mount)
				w.state.assign(assignmentOf("web", "a", 1))
				w.advance(20 * time.Second)
				if tt.want != "" {
					if r := w.state.get("a"); r.Phase != cluster.Preparing && r.Phase != cluster.Starting || r.Reason != tt.want {
						t.Errorf("the replica is %s with reason %q", r.Phase, r.Reason)
					}
					w.engine.set("other is stopped", func() { w.engine.dieLocked(w.engine.containers["other"], 0) })
					w.advance(writerRetryDelay + time.Second)
				}
				w.expect("a=Running")
				w.expectSingleWriter()
				if _, left := w.engine.containers["other"]; left == tt.ends {
					t.Errorf("the other container still exists: %t", left)
				}
			})
		})
	}
}

// TestTakeOverWaitsForReaders leaves a reader of the previous holder running, as a long grace period would.
func TestTakeOverWaitsForReaders(t *testing.T) {
	t.Run("x-jaco-from", func(t *testing.T) { waitsForReader(t, "blog/data", "jaco_blog_data") })
	t.Run("the original folder takes the volume back", func(t *testing.T) { waitsForReader(t, "", "jaco_shop_data") })
}

func TestEarlierRevisionCannotMountLostVolume(t *testing.T) {
	inWorld(t, "", func(w *world) {
		newest := shop("2", 1)
		newest.Volumes = nil
		view := accepted(rev2, newest, accepted(rev1, onData("web"), nil).Deployments["shop"])
		view.CurrentHolders = map[string]string{"jaco_shop_data": "vault"}
		w.state.accept(view)
		w.state.assign(assignmentOf("web", "a", 1))
		w.advance(3 * time.Second)
		if got := w.reason("a"); !strings.Contains(got, "deployment vault has taken over volume jaco_shop_data") {
			t.Errorf("the reason is %q", got)
		}
	})
}

func waitsForReader(t *testing.T, from, volume string) {
	inWorld(t, "", func(w *world) {
		d, labels := onData("web"), labelsOf(testCluster, "reader", "x")
		d.Volumes[0].From, d.Volumes[0].Engine, labels[engine.LabelDeployment] = from, volume, "blog"
		w.state.accept(accepted(rev1, d, nil))
		w.engine.set("the reader ignores its stop signal", func() { w.engine.stuck["stop other"] = true })
		w.engine.runs("other", labels, engine.Mount{Volume: volume, Target: "/data"})
		w.state.assign(assignmentOf("web", "a", 1))
		w.advance(20 * time.Second)
		if r := w.state.get("a"); r.Phase == cluster.Running || !strings.Contains(r.Reason, "docker stop -t 60 other") {
			t.Errorf("the replica is %s with reason %q", r.Phase, r.Reason)
		}
		w.engine.set("docker stop", func() {
			delete(w.engine.stuck, "stop other")
			w.engine.dieLocked(w.engine.containers["other"], 137)
		})
		w.advance(2 * time.Minute)
		w.expect("a=Running")
	})
}

// TestSuccessorOnPath checks that a replica may share a host path with its predecessor in a
// start-first update, where the predecessor stops only after the new replica is serving.
func TestSuccessorOnPath(t *testing.T) {
	for order, want := range map[desired.Order]string{desired.StartFirst: "a=Running b=Running", desired.StopFirst: "a=Stopping b=Preparing"} {
		inWorld(t, "", func(w *world) {
			old, d := shop("1", 1), shop("2", 1)
			for _, d := range []*desired.Deployment{old, d} {
				d.Services[0].Update.Order = order
				d.Services[0].Container.Mounts = []desired.Mount{{Kind: desired.BindMount, Source: "/srv/uploads", Target: "/data"}}
			}
			w.engine.set("there is an image", func() { w.engine.images["web:2"] = engine.Image{ID: "sha256:two", Digest: "web@sha256:d2"} })
			w.state.accept(accepted(rev1, old, nil))
			w.state.assign(assignmentOf("web", "a", 1))
			w.advance(time.Second)
			w.state.accept(accepted(rev2, d, accepted(rev1, old, nil).Deployments["shop"]))
			if order == desired.StopFirst { // the old replica is stopping slowly
				w.engine.set("a hangs", func() { w.engine.stuck["stop a-c"] = true })
				w.state.stop("a")
			}
			b := assignmentOf("web", "b", 1)
			b.Revision, b.SpecHash = rev2, "hash-2"
			w.state.assign(b)
			w.advance(3 * time.Second)
			w.expect(want)
		})
	}
}

// TestRemovingContainerIsNotAWriter checks that a replica starts even if the engine cannot finish
// removing its predecessor.
func TestRemovingContainerIsNotAWriter(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.accept(accepted(rev1, onData("web"), nil))
		w.state.assign(assignmentOf("web", "a", 1))
		w.advance(time.Second)
		w.engine.set("its device is busy", func() {
			w.engine.faults["remove"] = slices.Repeat([]error{errors.New("device or resource busy")}, 100)
		})
		w.state.stop("a")
		w.advance(time.Second)
		w.engine.manually("the engine goes on removing", "a", func(c *fakeContainer) { c.Status = engine.StatusRemoving })
		w.state.assign(assignmentOf("web", "b", 1))
		w.advance(time.Second)
		w.expect("a=Stopped b=Running")
	})
}

// TestRestartUnderWay checks that no replica starts during a manual docker restart of another
// writer, which briefly shows as exited. That container must then be stopped and not killed,
// because PostgreSQL cannot start on its data if it was killed while writing its PID file.
func TestRestartUnderWay(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.accept(accepted(rev1, onData("web"), nil))
		w.state.assign(assignmentOf("web", "a", 1))
		w.advance(time.Second)
		w.engine.set("removing waits for a start", func() { w.engine.stuck["remove a-c"] = true })
		w.engine.manually("docker restart", "a", func(c *fakeContainer) { w.engine.dieLocked(c, 0) })
		w.advance(time.Second)
		w.state.assign(assignmentOf("web", "b", 1))
		w.advance(3 * time.Second)
		w.expect("a=Failed b=Preparing")
		w.engine.manually("runs again", "a", func(c *fakeContainer) { c.Status = engine.StatusRunning })
		w.engine.set("removing goes on", func() { delete(w.engine.stuck, "remove a-c") })
		w.advance(2 * time.Minute)
		w.expect("a=Failed b=Running")
		w.expectSingleWriter()
		if w.log.count("engine  stop a-c") == 0 {
			t.Error("a restarted container was removed without a stop")
		}
	})
}

// TestWaitingCostsLittle checks that waiting for a foreign writer only polls the engine, and does
// not keep creating containers or sending reports.
func TestWaitingCostsLittle(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.accept(accepted(rev1, onData("web"), nil))
		w.engine.runs("other", nil, engine.Mount{Volume: "jaco_shop_data", Target: "/data", Writable: true})
		w.state.assign(assignmentOf("web", "a", 1))
		w.advance(time.Hour)
		if made, asked := w.log.count("engine  create"), w.log.count("engine  mounted"); made > 1 || asked > 800 {
			t.Errorf("in an hour, %d containers were created and the mounts were listed %d times", made, asked)
		}
		if n := w.log.count("report a"); n > 2 {
			t.Errorf("%d reports", n)
		}
	})
}

// TestHandover checks that a replica starts as soon as its predecessor has ended, however long that
// took.
func TestHandover(t *testing.T) {
	for _, after := range []time.Duration{0, 800 * time.Millisecond, 17 * time.Second} {
		inWorld(t, "", func(w *world) {
			w.state.accept(accepted(rev1, onData("web"), nil))
			w.state.assign(assignmentOf("web", "a", 1))
			w.advance(time.Second)
			w.engine.set("a takes its time", func() { w.engine.grace = after })
			w.state.stop("a")
			w.state.assign(assignmentOf("web", "b", 1))
			w.advance(after + fakeStop + fakeQuick + handoverRetryDelay + fakeCreate + fakeStart + 20*time.Millisecond)
			if got := w.state.get("b").Phase; got != cluster.Running {
				t.Errorf("after %v: replica b is %s, want Running", after, got)
			}
			w.expectSingleWriter()
		})
	}
}

// TestOneOfTwoStarts checks that only one of two conflicting writers starts, even if a killed agent
// left created containers for both.
func TestOneOfTwoStarts(t *testing.T) {
	for _, killed := range []time.Duration{0, 60 * time.Millisecond} {
		inWorld(t, "", func(w *world) {
			d := onData("web")
			d.Services[0].Replicas = 2
			w.state.accept(accepted(rev1, d, nil))
			w.engine.set("both are made before either is told", func() { w.engine.lag["create"] = 100 * time.Millisecond })
			w.state.assign(assignmentOf("web", "a", 1), assignmentOf("web", "b", 2))
			if killed > 0 {
				w.advance(killed)
				w.kill()
				w.start()
			}
			w.advance(12 * time.Second)
			if got := w.phases(); strings.Count(got, "Running") != 1 {
				t.Errorf("killed after %v: %s: %s, %s", killed, got, w.reason("a"), w.reason("b"))
			}
			w.expectSingleWriter()
		})
	}
}

// TestDeclaredTogether checks that services may write to a volume concurrently if one accepted
// revision declares that.
func TestDeclaredTogether(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.accept(accepted(rev1, onData("backup", "db"), nil))
		w.state.assign(assignmentOf("db", "a", 1), assignmentOf("backup", "b", 1))
		w.advance(5 * time.Second)
		w.expect("a=Running b=Running")
	})
}

// TestCancelledStart stops a replica at every point of its start, and then assigns its successor.
// The agent must notice requests that the engine completes after the cancellation.
func TestCancelledStart(t *testing.T) {
	for at := time.Duration(0); at < 300*time.Millisecond; at += 7 * time.Millisecond {
		inWorld(t, "", func(w *world) {
			w.state.accept(accepted(rev1, onData("web"), nil))
			w.state.assign(assignmentOf("web", "a", 1))
			w.advance(at)
			w.state.stop("a")
			for w.state.get("a").Phase != cluster.Stopped {
				w.advance(time.Millisecond)
			}
			w.state.assign(assignmentOf("web", "b", 1))
			w.advance(5 * time.Second)
			w.expect("a=Stopped b=Running")
			w.expectSingleWriter()
		})
	}
}

// TestStartWithoutLeaderIsReported checks that the start time is reported for a replica that
// started and stopped while there was no leader, because it may have written data.
func TestStartWithoutLeaderIsReported(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.accept(accepted(rev1, onData("web"), nil))
		w.state.assign(assignmentOf("web", "a", 1))
		for ran := false; !ran; {
			w.advance(time.Millisecond)
			w.state.mu.Lock()
			if w.state.replicas["a"].Phase == cluster.Starting { // the volume is recorded by then
				w.state.faults = slices.Repeat([]error{errors.New("nobody leads")}, 100)
			}
			w.state.mu.Unlock()
			w.engine.mu.Lock()
			ran = w.engine.began["a"] > 0
			w.engine.mu.Unlock()
		}
		w.state.stop("a")
		w.advance(2 * time.Second)
		w.state.mu.Lock()
		w.state.faults = nil
		w.state.mu.Unlock()
		w.advance(time.Minute)
		if r := w.state.get("a"); r.Phase != cluster.Stopped || r.StartedAt.IsZero() {
			t.Errorf("the replica is %s, started at %s; want Stopped with a start time", r.Phase, r.StartedAt)
		}
	})
}

// TestMissingVolumeIsNotRecreated checks that a missing volume that held data is not replaced by an
// empty volume.
func TestMissingVolumeIsNotRecreated(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.accept(accepted(rev1, onData("web"), nil))
		w.state.mu.Lock()
		w.state.volumes["jaco_shop_data"] = cluster.Volume{Node: "node-1", DockerName: "jaco_shop_data", Deployment: "shop", Name: "data", State: cluster.VolumePresent}
		w.state.mu.Unlock()
		w.state.assign(assignmentOf("web", "a", 1))
		w.advance(5 * time.Second)
		if got := w.reason("a"); !strings.Contains(got, "volume jaco_shop_data is missing from this node") || len(w.engine.volumes) > 0 {
			t.Errorf("reason %q, volumes %v", got, w.engine.volumes)
		}
		if got := w.state.volumes["jaco_shop_data"].State; got != cluster.VolumeMissing {
			t.Errorf("the volume is recorded as %s, want missing", got)
		}
		w.engine.set("its disk is back", func() { w.engine.volumes["jaco_shop_data"] = engine.Volume{Name: "jaco_shop_data"} })
		w.advance(2 * time.Minute)
		w.expect("a=Running")
	})
}

// TestEmptyLeftoverVolumeIsNotReported checks that an earlier cluster's empty volume is not
// reported until it contains data. Other empty volumes are reported.
func TestEmptyLeftoverVolumeIsNotReported(t *testing.T) {
	inWorld(t, "", func(w *world) {
		labels := func(cluster string) map[string]string {
			return map[string]string{engine.LabelCluster: cluster, engine.LabelDeployment: "shop", engine.LabelVolume: "data"}
		}
		left := engine.Volume{Name: "jaco_shop_left", Labels: labels("old"), Empty: true}
		w.kill()
		w.engine.set("volumes are there", func() {
			w.engine.volumes["jaco_shop_left"] = left
			w.engine.volumes["jaco_shop_full"] = engine.Volume{Name: "jaco_shop_full", Labels: labels("old")}
			w.engine.volumes["jaco_shop_cache"] = engine.Volume{Name: "jaco_shop_cache", Labels: labels(testCluster), Empty: true}
			w.engine.volumes["jaco_shop_data"] = engine.Volume{Name: "jaco_shop_data", Empty: true}
		})
		w.state.accept(accepted(rev1, onData("web"), nil))
		w.state.told = false
		w.start()
		w.advance(time.Second)
		if got := slices.Sorted(maps.Keys(w.state.volumes)); !slices.Equal(got, []string{"jaco_shop_cache", "jaco_shop_data", "jaco_shop_full"}) {
			t.Errorf("recorded volumes: %v", got)
		}
		left.Empty = false
		w.engine.volume(engine.ActionUnmount, left)
		w.advance(time.Second)
		if _, told := w.state.volumes["jaco_shop_left"]; !told {
			t.Error("the volume with restored data was not reported")
		}
	})
}

// TestGivenUpVolumeIsRecreated checks that a missing volume is recreated empty after a signed
// commit gave it up.
func TestGivenUpVolumeIsRecreated(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.state.accept(accepted(rev1, onData("web"), nil))
		w.state.mu.Lock()
		w.state.volumes["jaco_shop_data"] = cluster.Volume{
			Node: "node-1", DockerName: "jaco_shop_data", Deployment: "shop", Name: "data", State: cluster.VolumeMissing, GivenUp: rev1,
		}
		w.state.mu.Unlock()
		w.state.assign(assignmentOf("web", "a", 1))
		w.advance(time.Second)
		w.expect("a=Running")
		if _, made := w.engine.volumes["jaco_shop_data"]; !made {
			t.Errorf("the volume was not created: volumes %v", w.engine.volumes)
		}
	})
}

// TestGivenUpVolumeWithBackupsWaits checks a replica that was assigned before the Give-Up.
func TestGivenUpVolumeWithBackupsWaits(t *testing.T) {
	withRestore(t, func(*desired.Volume) {}, func(w *world) {
		w.store("3 orders", time.Hour, backup.Info{Verification: cluster.VerifiedReadBack})
		w.record(cluster.Volume{Node: "node-1", State: cluster.VolumeMissing, GivenUp: rev1})
		w.state.assign(assigned("a")...)
		w.advance(time.Minute)
		w.wantNoVolume("jaco_shop_data")
		if got := w.reason("a"); !strings.Contains(got, "x-jaco-restore: {backup: ") {
			t.Errorf("reason %q, want the line that restores the backup", got)
		}
	})
}

// TestUnnamedVolumes checks that a slot's next container reuses the slot's unnamed volumes.
func TestUnnamedVolumes(t *testing.T) {
	volumesOfContainer := func(w *world, id string) []string {
		var out []string
		for _, c := range w.engine.containers {
			if c.Labels[engine.LabelReplica] == id {
				for _, m := range c.Mounts {
					out = append(out, m.Target+"="+m.Volume)
				}
			}
		}
		slices.Sort(out)
		return out
	}
	inWorld(t, "", func(w *world) {
		d := shop("1", 1)
		d.Services[0].Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Target: "/extra"}, {Kind: desired.TmpfsMount, Target: "/tmp"}}
		w.state.accept(accepted(rev1, d, nil))
		w.engine.set("its image has volumes", func() {
			w.engine.images["web:1"] = engine.Image{ID: "sha256:one", Digest: "web@sha256:d1", Volumes: []string{"/data", "/tmp"}}
		})
		w.state.assign(assignmentOf("web", "a", 1))
		w.advance(time.Second)
		first := volumesOfContainer(w, "a")
		if len(first) != 2 || !strings.HasPrefix(first[0], "/data=jaco_shop_web.1_") || !strings.HasPrefix(first[1], "/extra=jaco_shop_web.1_") {
			t.Errorf("unexpected volumes of the first container: %v", first)
		}
		w.state.stop("a")
		w.advance(time.Second)
		w.state.assign(assignmentOf("web", "b", 1), assignmentOf("web", "c", 2))
		w.advance(time.Second)
		if got := volumesOfContainer(w, "b"); !slices.Equal(got, first) {
			t.Errorf("the replacement has volumes %v, want %v", got, first)
		}
		if got := volumesOfContainer(w, "c"); slices.Equal(got, first) {
			t.Errorf("another slot uses the same volumes: %v", got)
		}
		if got := len(w.state.volumes); got != 4 {
			t.Errorf("%v volumes are recorded, want 4", slices.Sorted(maps.Keys(w.state.volumes)))
		}
		w.expectSingleWriter()
	})
}

// TestUnnamedVolumeIsElsewhere checks that no empty unnamed volume is created while another node
// may have the slot's data.
func TestUnnamedVolumeIsElsewhere(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.engine.set("its image has a volume", func() {
			w.engine.images["web:1"] = engine.Image{ID: "sha256:one", Digest: "web@sha256:d1", Volumes: []string{"/data"}}
		})
		const why = "node node-2 has not reported its volumes yet"
		w.engine.set("node-2 is silent", func() { w.state.setElsewhere(why) })
		w.state.assign(assignmentOf("web", "a", 1))
		w.advance(3 * time.Second)
		w.engine.set("node-2 tells", func() {
			if got := w.reason("a"); got != why || len(w.engine.volumes) > 0 {
				t.Errorf("reason %q, volumes %v", got, w.engine.volumes)
			}
			w.state.setElsewhere("")
		})
		w.advance(2 * time.Second)
		w.expect("a=Running")
	})
}

func TestWithheldUnnamedVolume(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.engine.set("its image has a volume", func() {
			w.engine.images["web:1"] = engine.Image{ID: "sha256:one", Digest: "web@sha256:d1", Volumes: []string{"/data"}}
		})
		assignment, view := assignmentOf("web", "a", 1), *w.state.View()
		view.Withheld = map[string]string{protection.UnnamedName(assignment, "/data"): "vault"}
		w.state.accept(&view)
		w.state.assign(assignment)
		w.advance(3 * time.Second)
		w.expect("a=Failed")
		if got := w.reason("a"); !strings.Contains(got, "holds the data of deployment vault") {
			t.Errorf("the reason is %q", got)
		}
	})
}

// TestAnonymousVolumes checks that the anonymous volumes of earlier releases are recorded and
// reused.
func TestAnonymousVolumes(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.engine.set("its image has a volume", func() {
			w.engine.images["web:1"] = engine.Image{ID: "sha256:one", Digest: "web@sha256:d1", Volumes: []string{"/data"}}
		})
		w.kill()
		old := assignmentOf("web", "a", 1)
		old.Phase = cluster.Running
		w.engine.runs(engine.ContainerName(old), labelsOf(testCluster, "web", "a"), engine.Mount{Volume: engineNamed, Target: "/data", Writable: true})
		w.engine.set("in a network", func() {
			w.engine.containers[engine.ContainerName(old)].Networks = maps.Clone(containerOf(old).Networks)
		})
		w.state.assign(old)
		w.start()
		w.advance(time.Second)
		if got := w.state.volumes[engineNamed]; got.Target != "/data" || got.Service != "web" || got.Slot != 1 {
			t.Errorf("recorded as %+v", got)
		}
		w.state.stop("a")
		w.advance(time.Second)
		w.state.assign(assignmentOf("web", "b", 1))
		w.advance(time.Second)
		w.expect("a=Stopped b=Running")
		for _, c := range w.engine.containers {
			if len(c.Mounts) != 1 || c.Mounts[0].Volume != engineNamed {
				t.Errorf("container %s has mounts %v", c.Name, c.Mounts)
			}
		}
	})
}

// TestAnonymousVolumeOutlivesItsContainer checks that an anonymous volume is reported even if its
// container is removed at the agent's start.
func TestAnonymousVolumeOutlivesItsContainer(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.kill()
		old := assignmentOf("web", "a", 1)
		old.Phase = cluster.Lost
		w.engine.runs(engine.ContainerName(old), labelsOf(testCluster, "web", "a"), engine.Mount{Volume: engineNamed, Target: "/data", Writable: true})
		w.state.told = false
		w.state.assign(old)
		w.start()
		w.advance(5 * time.Second)
		if len(w.engine.containers) > 0 {
			t.Fatalf("containers %v remain", w.engine.containers)
		}
		if got := w.state.volumes[engineNamed]; got.Deployment != "shop" || got.Service != "web" || got.Slot != 1 || got.Target != "/data" {
			t.Errorf("recorded as %+v", got)
		}
	})
}
