package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/images"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

const movingTag = "registry.test/shop:latest"

// movingRegistry adds a registry to the fake engine, in which movingTag points to the latest build.
// It also stores the agent's SpecImages.
type movingRegistry struct {
	engine.Engine
	w *world

	mu      sync.Mutex // guards the fields below
	latest  int
	deleted int // a build that the registry no longer has
	down    bool
	saved   []images.SpecImage
}

func build(n int) engine.Image {
	return engine.Image{ID: fmt.Sprint("sha256:build-", n), Digest: fmt.Sprint("registry.test/shop@sha256:", n)}
}

func (r *movingRegistry) set(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
}

func (r *movingRegistry) RemoteDigest(context.Context, string, *engine.Account) (digest string, _ error) {
	r.set(func() { digest = build(r.latest).Digest })
	return digest, nil
}

func (r *movingRegistry) Pull(_ context.Context, reference string, _ *engine.Account) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.down {
		return errors.New("connection refused")
	}
	for n := 1; n <= r.latest; n++ {
		if image := build(n); n != r.deleted && (reference == image.Digest || reference == movingTag && n == r.latest) {
			r.w.engine.set("pulled "+reference, func() { r.w.engine.images[reference], r.w.engine.images[image.ID] = image, image })
			return nil
		}
	}
	return fmt.Errorf("manifest unknown: %w", engine.ErrNotFound)
}

func (r *movingRegistry) Load() (list []images.SpecImage, _ error) {
	r.set(func() { list = slices.Clone(r.saved) })
	return list, nil
}

func (r *movingRegistry) Save(deployment string, list []images.SpecImage) error {
	r.set(func() {
		r.saved = append(slices.DeleteFunc(r.saved, func(i images.SpecImage) bool { return i.Deployment == deployment }), list...)
	})
	return nil
}

// restartAgent restarts the agent with access to the registry.
func (r *movingRegistry) restartAgent() {
	w := r.w
	w.kill()
	handle := &fakeHandle{fakeEngine: w.engine, dead: make(chan struct{})}
	r.Engine = handle
	deps := w.newDeps(handle)
	deps.Engine, deps.Digests, deps.SpecImages = r, r, r
	a, err := New(deps, DefaultConfig("node-1", testCluster))
	if err != nil {
		w.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(w.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	w.kill = func() {
		close(handle.dead)
		cancel()
		<-ended
	}
	w.advance(10 * time.Second)
}

func newMovingRegistry(w *world) *movingRegistry {
	r := &movingRegistry{w: w}
	w.state.accept(&verified.View{})
	r.restartAgent()
	return r
}

// release pushes a build under movingTag, and accepts revision n with spec n of a service that
// always pulls the tag.
func (r *movingRegistry) release(n int, change ...func(*desired.Service)) {
	r.set(func() { r.latest = n })
	d := shop(fmt.Sprint(n), 1)
	s := &d.Services[0]
	s.Container.Image, s.Container.PullPolicy, s.Container.Mounts = movingTag, desired.PullAlways, nil
	for _, f := range change {
		f(s)
	}
	r.w.state.accept(accepted(signing.Hash{byte(n)}, d, r.w.state.View().Deployments["shop"]))
	r.w.advance(10 * time.Second)
}

// run runs a replica of spec n for a while and removes it. It returns the replica's last record.
func (r *movingRegistry) run(id string, n int) (last cluster.Replica, imageID string) {
	w := r.w
	assigned := replica(id, cluster.Assigned)
	assigned.Revision, assigned.SpecHash = signing.Hash{byte(n)}, fmt.Sprint("hash-", n)
	assigned.ImageDigest = build(2).Digest // a leader that tries to choose the image
	w.state.assign(assigned)
	w.advance(time.Minute)
	last = w.state.get(id)
	w.engine.set("look", func() {
		if c := w.engine.containers[last.ContainerID]; c != nil {
			imageID = c.ImageID
		}
	})
	w.state.stop(id)
	w.advance(time.Minute)
	w.state.drop(id)
	return last, imageID
}

func (r *movingRegistry) expect(id string, n, want int) {
	r.w.t.Helper()
	if last, got := r.run(id, n); got != build(want).ID || last.ImageDigest != build(want).Digest {
		r.w.t.Errorf("replica %s of revision %d ran %q and reported %q (%s %s), want build %d", id, n, got, last.ImageDigest, last.Phase, last.Reason, want)
	}
}

func (r *movingRegistry) removeImages() {
	r.w.engine.set("prune", func() { clear(r.w.engine.images) })
}

func TestRollbackRunsTheImageThatRanBefore(t *testing.T) {
	inWorld(t, "", func(w *world) {
		r := newMovingRegistry(w)
		r.release(1)
		r.expect("r1", 1, 1)
		w.state.converge(signing.Hash{1})
		r.release(2)
		r.expect("r2", 2, 2)
		r.expect("back", 1, 1)
		r.restartAgent()
		r.expect("restarted", 1, 1)
		r.removeImages()
		r.restartAgent()
		r.expect("pulled", 1, 1)
	})
}

func TestRestartNeedsNoRegistry(t *testing.T) {
	inWorld(t, "", func(w *world) {
		r := newMovingRegistry(w)
		r.release(1)
		r.expect("first", 1, 1)
		r.set(func() { r.down = true })
		r.restartAgent()
		r.expect("restarted", 1, 1)
		r.release(2)
		if last, image := r.run("new", 2); image != "" || last.Phase != cluster.Preparing {
			t.Errorf("the new revision is %s with the image %q, although it was never pulled", last.Phase, image)
		}
	})
}

func TestRollbackOnNodeThatNeverRanTheService(t *testing.T) {
	for _, policy := range []desired.PullPolicy{desired.PullAlways, desired.PullMissing} {
		inWorld(t, "", func(w *world) {
			r, withPolicy := newMovingRegistry(w), func(s *desired.Service) { s.Container.PullPolicy = policy }
			r.release(1, withPolicy)
			w.state.converge(signing.Hash{1})
			r.release(2, withPolicy)
			r.expect("moved", 1, 1)
		})
	}
}

// The first attempt of a spec resolves to a broken build, and a later commit retries the spec.
func TestRollbackAfterRetriedSpec(t *testing.T) {
	inWorld(t, "", func(w *world) {
		r := newMovingRegistry(w)
		r.release(1)
		w.state.converge(signing.Hash{1})
		r.release(2, func(s *desired.Service) { s.SpecHash = "hash-3" })
		r.release(3)
		w.state.converge(signing.Hash{3})
		r.release(4)
		r.expect("back", 3, 3)
	})
}

func TestRollbackReportsImageThatIsGone(t *testing.T) {
	inWorld(t, "", func(w *world) {
		r := newMovingRegistry(w)
		r.release(1)
		w.state.converge(signing.Hash{1})
		r.release(2)
		r.set(func() { r.deleted = 1 })
		if last, image := r.run("back", 1); image != "" || last.Phase != cluster.Failed || !strings.Contains(last.Reason, "that this revision ran") {
			t.Errorf("the replica ran %q and is %s: %s; want a failure that names the missing image", image, last.Phase, last.Reason)
		}
	})
}

func TestRollbackKeepsImageThatWroteTheData(t *testing.T) {
	inWorld(t, "", func(w *world) {
		r := newMovingRegistry(w)
		withVolume := func(s *desired.Service) {
			s.Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}}
		}
		r.release(1, withVolume)
		r.expect("r1", 1, 1)
		w.state.converge(signing.Hash{1})
		r.release(2, withVolume)
		r.expect("r2", 2, 2)
		r.expect("back", 1, 2)
	})
}

func TestCleanupKeepsTheImageOfTheRollback(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.images, w.pulled = &fakeImages{engine: w.engine, disk: 0.95}, &fakePulled{}
		r := newMovingRegistry(w)
		r.release(1)
		r.expect("r1", 1, 1)
		w.state.converge(signing.Hash{1})
		for n := 2; n <= 3; n++ {
			r.release(n)
			r.expect(fmt.Sprint("r", n), n, n)
		}
		r.set(func() { r.deleted = 1 })
		w.advance(3 * time.Hour)
		r.expect("back", 1, 1)
		w.state.converge(signing.Hash{3})
		r.release(4)
		w.engine.set("look", func() {
			if _, kept := w.engine.images[build(1).ID]; kept {
				t.Error("build 1 was kept after a later revision converged")
			}
		})
	})
}

func TestRestartKeepsImageAfterTagMoved(t *testing.T) {
	inWorld(t, "", func(w *world) {
		r := newMovingRegistry(w)
		r.release(1)
		r.expect("first", 1, 1)
		w.state.converge(signing.Hash{1})
		r.set(func() { r.latest = 2 })
		r.restartAgent()
		next := replica("next", cluster.Assigned)
		next.Restarts.Count = 1
		w.state.assign(next)
		if w.advance(10 * time.Second); w.state.get("next").ImageDigest != build(1).Digest {
			t.Errorf("the restart runs %q", w.state.get("next").ImageDigest)
		}
	})
}
