package agent

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// hostEngine is an engine on a host that has only the stored paths.
type hostEngine struct {
	emptyHost
	paths *sync.Map
}

func (e hostEngine) FindPath(_ context.Context, path string) error {
	if _, found := e.paths.Load(path); !found {
		return engine.ErrNotFound
	}
	return nil
}

// moveHere accepts an edited revision that moves the volume of web to this node, and begins the copy.
func (w *world) moveHere(edit func(*desired.Deployment)) {
	view := shopOn("node-1")
	edit(view.Deployments["shop"].Desired)
	w.state.accept(view)
	w.record(copying(cluster.CopyRuns, 7))
}

func (w *world) restartWithPaths() *sync.Map {
	paths := new(sync.Map)
	w.kill()
	w.host = hostEngine{emptyHost{}, paths}
	w.start()
	return paths
}

func (w *world) wantCopy(step cluster.CopyStep, problem string) {
	w.t.Helper()
	if v := w.recorded(); v.Step != step || !strings.Contains(v.Problem, problem) || (problem == "") != (v.Problem == "") {
		w.t.Errorf("the copy has step %q and problem %q, want %q and %q", v.Step, v.Problem, step, problem)
	}
}

func withBind(m desired.Mount) func(*desired.Deployment) {
	return func(d *desired.Deployment) {
		m.Kind, m.Target = desired.BindMount, "/x"
		d.Services[0].Container.Mounts = append(d.Services[0].Container.Mounts, m)
	}
}

func TestMoveWaitsForItsDestination(t *testing.T) {
	const path = "/srv/shop/db/init.sql"
	readOnly := desired.Mount{Kind: desired.BindMount, Source: path, Target: "/x", ReadOnly: true}
	other := func(c desired.Container) func(*desired.Deployment) {
		return func(d *desired.Deployment) {
			d.Services = append(d.Services, desired.Service{Name: "worker", Replicas: 1, Container: c})
		}
	}
	for name, c := range map[string]struct {
		edit    func(*desired.Deployment)
		problem string
	}{
		"read-only file":   {withBind(readOnly), "service web needs host path " + path + ", which does not exist on node node-1"},
		"create_host_path": {withBind(desired.Mount{Source: path, MustExist: true}), "host path " + path},
		"socket":           {withBind(desired.Mount{Source: "/run/app.sock"}), "host path /run/app.sock"},
		"device": {func(d *desired.Deployment) {
			d.Services[0].Container.Isolation.Devices = []desired.Device{{Source: "/dev/ttyUSB0"}}
		}, "device /dev/ttyUSB0"},
		"network": {func(d *desired.Deployment) {
			d.Networks = append(d.Networks, desired.Network{Name: "lan", Engine: "lan", External: true})
			d.Services[0].Container.Networks = []desired.Attachment{{Network: "lan"}}
		}, "external network lan"},
		"reader of the volume": {
			other(desired.Container{Mounts: []desired.Mount{{Kind: desired.VolumeMount, Volume: "data", ReadOnly: true}, readOnly}}), "service worker needs",
		},
		"shared network namespace": {
			other(desired.Container{Mounts: []desired.Mount{readOnly}, Isolation: desired.Isolation{Network: "service:web"}}), "service worker needs",
		},
		"new data directory": {withBind(desired.Mount{Source: "/srv/logs"}), ""},
		"unrelated service":  {other(desired.Container{Mounts: []desired.Mount{readOnly}}), ""},
	} {
		t.Run(name, func(t *testing.T) {
			withCopies(t, "node-1", func(w *world) {
				paths := w.restartWithPaths()
				w.moveHere(c.edit)
				w.advance(time.Hour)
				if c.problem != "" {
					w.wantCopy(cluster.CopyRuns, c.problem)
					for _, path := range []string{path, "/run/app.sock", "/dev/ttyUSB0"} {
						paths.Store(path, true)
					}
					w.engine.set("the network is created", func() { w.engine.networks["lan"] = true })
					w.advance(2 * mountRetryDelay)
				}
				w.wantCopy(cluster.CopyReady, "")
			})
		})
	}
}

func TestMoveWaitsForDisk(t *testing.T) {
	withCopies(t, "node-1", func(w *world) {
		disk := w.restartWithDisk(desired.BindMount)
		w.moveHere(addBindMount)
		w.advance(time.Hour)
		w.wantCopy(cluster.CopyRuns, "service web: /mnt/disk is not mounted")
		disk.mounted.Store(true)
		w.advance(2 * mountRetryDelay)
		w.wantCopy(cluster.CopyReady, "")
	})
}

func TestFinalPassChecksItsDestinationAgain(t *testing.T) {
	withCopies(t, "node-1", func(w *world) {
		paths := w.restartWithPaths()
		paths.Store("/srv/conf", true)
		w.moveHere(withBind(desired.Mount{Source: "/srv/conf", ReadOnly: true}))
		w.advance(10 * time.Second)
		w.wantCopy(cluster.CopyReady, "")
		paths.Clear()
		w.record(copying(cluster.CopyLast, 7))
		w.advance(10 * time.Second)
		w.wantCopy(cluster.CopyRuns, "/srv/conf")
	})
}
