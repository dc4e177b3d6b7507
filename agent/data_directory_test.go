package agent

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// listingEngine implements engine.ProcessLister.
type listingEngine struct {
	engine.Engine
	processes func(*engine.Container) []engine.Process
	files     func(*engine.Container) []string
}

func (e listingEngine) WrittenFiles(c *engine.Container) []string { return e.files(c) }

func (e listingEngine) Processes(c *engine.Container) iter.Seq[engine.Process] {
	return slices.Values(e.processes(c))
}

// readinessReporter also records when a replica without a healthcheck becomes ready, as the real state does.
type readinessReporter struct{ *fakeState }

func (s readinessReporter) Report(ctx context.Context, r *cluster.ReportReplicas) error {
	s.mu.Lock()
	for _, rep := range r.Reports {
		record := s.replicas[rep.ID]
		record.HealthyAt = cluster.WithReport(record, rep, time.Now()).HealthyAt
		s.replicas[rep.ID] = record
	}
	s.mu.Unlock()
	return s.fakeState.Report(ctx, r)
}

func processesIn(directories ...string) (all []engine.Process) {
	for _, directory := range directories {
		all = append(all, engine.Process{Directory: directory})
	}
	return all
}

// directoryChange is an update of a service that mounts a volume at /data.
type directoryChange struct {
	old, next []engine.Process
	// entrypoint holds the processes of the new container for its first 30 seconds.
	entrypoint []engine.Process
	edit       func(was, is *desired.Service)
	rules      signing.Rules
	startFirst bool
	fails      bool
	// oldFiles and nextFiles are open for writing. The new container opens them after two seconds.
	oldFiles, nextFiles []string
}

// deploy runs the old replica a, and then assigns its replacement b.
func (test directoryChange) deploy(w *world) {
	w.kill()
	w.wrap = func(e engine.Engine) engine.Engine {
		return listingEngine{e, func(c *engine.Container) []engine.Process {
			switch {
			case c.Labels[engine.LabelSpec] == "hash-1":
				return test.old
			case test.entrypoint != nil && time.Since(c.StartedAt) < 30*time.Second:
				return test.entrypoint
			}
			return test.next
		}, func(c *engine.Container) []string {
			switch {
			case c.Labels[engine.LabelSpec] == "hash-1":
				return test.oldFiles
			case time.Since(c.StartedAt) < 2*time.Second:
				return nil
			}
			return test.nextFiles
		}}
	}
	store := MemoryDeps().DataDirectories
	w.configure = func(d *Deps) {
		d.DataDirectories = store
		d.Reporter = readinessReporter{w.state}
	}
	was, is := shop("1", 3), shop("2", 3)
	mount := desired.Mount{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}
	if test.startFirst {
		mount = desired.Mount{Kind: desired.BindMount, Source: "/srv/data", Target: "/data"}
	}
	was.Services[0].Container.Mounts = []desired.Mount{mount}
	is.Services[0].Container.Mounts = []desired.Mount{mount}
	if test.edit != nil {
		test.edit(&was.Services[0], &is.Services[0])
	}
	w.engine.images["web:2"] = engine.Image{ID: "sha256:two", Digest: "web@sha256:d2"}
	first := accepted(rev1, was, nil)
	w.state.accept(first)
	w.start()
	w.state.assign(replica("a", cluster.Assigned))
	w.advance(time.Minute)
	w.state.converge(rev1)
	second := accepted(rev2, is, first.Deployments["shop"])
	second.Deployments["shop"].Rules = cmp.Or(test.rules, signing.RulesNewest)
	w.state.accept(second)
	if !test.startFirst {
		w.state.stop("a")
		w.advance(time.Minute)
		w.kill()
		w.start()
	}
	w.state.assign(updatedReplica("b"))
}

func updatedReplica(id string) cluster.Replica {
	r := replica(id, cluster.Assigned)
	r.Revision, r.SpecHash = rev2, "hash-2"
	return r
}

func (w *world) wantReady(id string) {
	w.t.Helper()
	if r := w.state.get(id); !r.Serving(&desired.Service{}) {
		w.t.Errorf("replica %s is %s, and not ready: %s", id, r.Phase, r.Reason)
	}
}

func TestUpdateMustFindDataDirectory(t *testing.T) {
	inData, outside := processesIn("/data"), processesIn("/elsewhere")
	leaves := []string{"/data"}
	for name, test := range map[string]directoryChange{
		"out of the volume":      {old: inData, next: outside, fails: true},
		"to a subdirectory":      {old: inData, next: processesIn("/data/16"), fails: true},
		"below a wrapper script": {old: processesIn("/", "/data/db"), next: processesIn("/", "/data/new"), fails: true},
		"beside the old replica": {old: inData, next: outside, startFirst: true, fails: true},
		"working_dir is removed": {
			old: inData, next: processesIn("/"), fails: true,
			edit: func(was, _ *desired.Service) { was.Container.WorkingDir = "/data" },
		},
		"an entry that was used": {
			old: inData, next: outside, fails: true,
			edit: func(was, is *desired.Service) { was.LeaveData, is.LeaveData = leaves, leaves },
		},
		"confirmed": {
			old: inData, next: outside, edit: func(_, is *desired.Service) { is.LeaveData = leaves },
		},
		"the same directory":     {old: inData, next: processesIn("/tmp", "/data")},
		"a slow entrypoint":      {old: inData, entrypoint: outside, next: inData},
		"outside of every mount": {old: processesIn("/app"), next: processesIn("/srv/app")},
		"sleep for a repair":     {old: inData, next: processesIn("/")},
		"a task of the server":   {old: []engine.Process{{Directory: "/data/job", Delay: time.Hour}}, next: outside},
		"under earlier rules":    {old: inData, next: outside, rules: signing.RulesRelease8},
		"a read-only mount": {old: inData, next: outside, edit: func(was, is *desired.Service) {
			was.Container.Mounts[0].ReadOnly = true
			is.Container.Mounts[0].ReadOnly = true
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, "", func(w *world) {
				test.deploy(w)
				w.advance(2 * entrypointTimeout)
				if !test.fails {
					w.wantReady("b")
					return
				}
				r := w.state.get("b")
				if r.Phase != cluster.Unhealthy || !strings.Contains(r.Reason, "add `x-jaco-leave-data: [/data]`") {
					t.Errorf("the new replica is %s: %s\n%s", r.Phase, r.Reason, w.log)
				}
				if !r.HealthyAt.IsZero() {
					t.Error("the new replica was ready without its data")
				}
			})
		})
	}
}

func TestUpdateMustNotMoveDataFile(t *testing.T) {
	database := []string{"/data/app.db-wal", "/data/app.db", "/tmp/upload"}
	for name, test := range map[string]directoryChange{
		"out of the volume": {oldFiles: database, nextFiles: []string{"/app/app.db"}, fails: true},
		"the same file":     {oldFiles: database, nextFiles: []string{"/data/app.db", "/tmp/app.db"}},
		"not opened yet":    {oldFiles: database, nextFiles: []string{"/tmp/upload"}},
		"a log":             {oldFiles: []string{"/data/app.log"}, nextFiles: []string{"/var/log/app.log"}},
		"a cache":           {oldFiles: []string{"/data/LOCK", "/tmp/cache/LOCK"}, nextFiles: []string{"/tmp/cache/LOCK"}},
		"confirmed": {
			oldFiles: database, nextFiles: []string{"/app/app.db"},
			edit: func(_, is *desired.Service) { is.LeaveData = []string{"/data"} },
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, "", func(w *world) {
				test.edit = withMonitor(test.edit)
				test.deploy(w)
				w.advance(directoryTimeout / 2)
				if !test.fails {
					w.wantReady("b")
				} else if r := w.state.get("b"); r.Phase != cluster.Unhealthy || !strings.Contains(r.Reason, "/app/app.db") {
					t.Errorf("the new replica is %s: %s\n%s", r.Phase, r.Reason, w.log)
				}
			})
		})
	}
}

// withMonitor extends an edit, which may be nil, so that the update is monitored for 10 seconds.
func withMonitor(edit func(was, is *desired.Service)) func(was, is *desired.Service) {
	return func(was, is *desired.Service) {
		if is.Update.Monitor = 10 * time.Second; edit != nil {
			edit(was, is)
		}
	}
}

func TestSameDataDirectoryDelaysNothing(t *testing.T) {
	inWorld(t, "", func(w *world) {
		directoryChange{old: processesIn("/data"), next: processesIn("/data")}.deploy(w)
		w.advance(directoryTimeout / 2)
		w.wantReady("b")
	})
}

func TestWorkdirOfImageIsNoDataDirectory(t *testing.T) {
	spec := &desired.Service{}
	c := &engine.Container{Mounts: []engine.Mount{{Target: "/data", Writable: true}}}
	update := directoryUpdate{DataDirectory: DataDirectory{Path: "/data"}, container: c, from: spec, to: spec}
	for workdir, want := range map[string]bool{"/app": false, "/data/v2": true} {
		if c.WorkingDir = workdir; update.isChosen(workdir) != want {
			t.Errorf("WORKDIR %s counts as a data directory: %t", workdir, !want)
		}
	}
}

// TestFailedDirectoryCheckLasts keeps the failed replica, as `failure_action: continue` does.
func TestFailedDirectoryCheckLasts(t *testing.T) {
	inWorld(t, "", func(w *world) {
		directoryChange{old: processesIn("/data"), next: processesIn("/elsewhere")}.deploy(w)
		w.advance(2 * entrypointTimeout)
		w.state.stop("b")
		w.advance(time.Minute)
		w.kill()
		w.start()
		w.state.assign(updatedReplica("c"))
		w.advance(2 * entrypointTimeout)
		w.expect("a=Stopped b=Stopped c=Unhealthy")

		failed := w.state.View().Deployments["shop"]
		confirmed := shop("2", 3)
		confirmed.Services[0].Container = failed.Desired.Services[0].Container
		confirmed.Services[0].LeaveData = []string{"/data"}
		w.state.accept(accepted(signing.Hash{3}, confirmed, failed))
		w.advance(time.Second)
		w.wantReady("c")
	})
}

func TestRollbackNeedsNoDirectoryCheck(t *testing.T) {
	inWorld(t, "", func(w *world) {
		directoryChange{old: processesIn("/data"), next: processesIn("/elsewhere")}.deploy(w)
		w.advance(2 * entrypointTimeout)
		w.state.stop("b")
		w.advance(time.Minute)
		w.state.assign(replica("c", cluster.Assigned))
		w.advance(directoryTimeout / 2)
		w.wantReady("c")
	})
}
