package agent

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/desired"
)

func TestReportsVolumesOfBothImages(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*world)
		old    []string
	}{
		"the old tag has moved": {func(w *world) {
			w.engine.images["untagged"] = w.engine.images["web:1"]
			w.engine.images["web:1"] = w.engine.images["web:2"]
		}, []string{"/data"}},
		"the engine fails once":    {func(w *world) { w.engine.faults["image"] = []error{nil, errors.New("busy")} }, []string{"/data"}},
		"the old image is deleted": {func(w *world) { delete(w.engine.images, "web:1") }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, "", func(w *world) {
				w.kill()
				var last liveness.PrefetchStatus
				w.coming = func(beat *liveness.PrefetchStatus) { last = *beat }
				w.engine.images["web:1"] = engine.Image{ID: "sha256:one", Digest: "web@sha256:d1", Volumes: []string{"/data"}}
				w.engine.images["web:2"] = engine.Image{ID: "sha256:two", Digest: "web@sha256:d2", Volumes: []string{"/new\x1b"}}
				w.start()
				w.state.assign(assigned("a")...)
				w.advance(time.Minute)
				w.engine.set(name, func() { test.change(w) })

				d := shop("2", 3)
				d.Services[0].Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}}
				next := accepted(rev2, d, w.state.view.Deployments["shop"])
				w.state.accept(next)
				w.advance(2 * mountRetryDelay)
				w.expect("a=Running")
				want := map[string]liveness.ImageVolumes{"a": {SpecHash: "hash-2", Old: test.old, New: []string{"/new"}}}
				if diff := cmp.Diff(want, last.Volumes); diff != "" {
					t.Errorf("report (-want +got):\n%s\n%s", diff, w.log)
				}

				w.state.stop("a")
				w.advance(time.Minute)
				if last.Volumes != nil {
					t.Errorf("after the stop, the node reports %+v", last.Volumes)
				}
			})
		})
	}
}
