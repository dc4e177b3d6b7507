package agent

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/images"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// fakeImages implements Images for a fakeEngine.
type fakeImages struct {
	engine *fakeEngine
	fault  string  // see engine.Disk.Fault; guarded by engine.mu
	disk   float64 // the used fraction; guarded by engine.mu
}

func (f *fakeImages) Images(context.Context) ([]engine.StoredImage, error) {
	f.engine.mu.Lock()
	defer f.engine.mu.Unlock()
	byID := map[string]engine.StoredImage{}
	for _, tag := range slices.Sorted(maps.Keys(f.engine.images)) {
		id := f.engine.images[tag].ID
		image := byID[id]
		image.ID, image.Tags = id, append(image.Tags, tag)
		byID[id] = image
	}
	for _, c := range f.engine.containers {
		if image, there := byID[c.ImageID]; there {
			image.Used = true
			byID[c.ImageID] = image
		}
	}
	return slices.Collect(maps.Values(byID)), nil
}

func (f *fakeImages) RemoveImage(_ context.Context, name string) error {
	f.engine.mu.Lock()
	defer f.engine.mu.Unlock()
	for _, c := range f.engine.containers {
		if c.ImageID == f.engine.images[name].ID {
			return fmt.Errorf("%s has it: %w", c.Name, engine.ErrConflict)
		}
	}
	delete(f.engine.images, name)
	return nil
}

func (f *fakeImages) Disk(ctx context.Context) (engine.Disk, error) {
	f.engine.mu.Lock()
	hangs := f.engine.stuck["info "]
	fault := f.fault
	f.engine.mu.Unlock()
	if hangs {
		<-ctx.Done()
		return engine.Disk{}, ctx.Err()
	}
	disk, err := f.DiskUsage()
	if fault != "" {
		disk.Fault = fault
	}
	return disk, err
}

func (f *fakeImages) DiskUsage() (engine.Disk, error) {
	f.engine.mu.Lock()
	defer f.engine.mu.Unlock()
	disk := engine.Disk{Path: "/var/lib/docker", Used: f.disk}
	if f.disk == 1 {
		disk.Fault = engine.DiskFull
	}
	return disk, nil
}

// fakePulled implements PulledImages in memory, across agent restarts.
type fakePulled struct {
	mu   sync.Mutex // guards the field below
	list []images.PulledImage
}

func (f *fakePulled) Load() ([]images.PulledImage, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.list), nil
}

func (f *fakePulled) Save(list []images.PulledImage) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list = slices.Clone(list)
	return nil
}

// keepsImages restarts the agent with image garbage collection enabled.
func (w *world) keepsImages() *fakeImages {
	images := &fakeImages{engine: w.engine}
	w.images, w.pulled = images, &fakePulled{}
	w.kill()
	w.start()
	return images
}

// deploy rolls out version n of shop, and removes the replica of version n-1.
func (w *world) deploy(n int) {
	id := func(n int) string { return fmt.Sprint("r", n) }
	var before *verified.Accepted
	if n > 2 {
		before = accepted(signing.Hash{byte(n - 1)}, shop(fmt.Sprint(n-1), 1), nil).Deployments["shop"]
	}
	w.state.accept(accepted(signing.Hash{byte(n)}, shop(fmt.Sprint(n), 1), before))
	r := replica(id(n), cluster.Assigned)
	r.Revision, r.SpecHash = signing.Hash{byte(n)}, fmt.Sprint("hash-", n)
	w.state.assign(r)
	w.advance(10 * time.Second)
	if n > 2 {
		w.state.stop(id(n - 1))
		w.advance(10 * time.Second)
		w.state.drop(id(n - 1))
	}
	w.advance(10 * time.Second)
}

func (w *world) tags() string {
	w.engine.mu.Lock()
	defer w.engine.mu.Unlock()
	return strings.Join(slices.Sorted(maps.Keys(w.engine.images)), " ")
}

// TestImageGarbageCollection checks that garbage collection keeps the images of the last two
// revisions, images that the agent did not pull, and images that are used or tagged elsewhere. It
// also restarts the agent in between.
func TestImageGarbageCollection(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.keepsImages()
		for n := 2; n <= 6; n++ {
			w.deploy(n)
		}
		w.engine.set("somebody uses web:2 and names web:3", func() {
			w.engine.containers["other"] = &fakeContainer{Container: engine.Container{ID: "other", Name: "other", Status: engine.StatusExited, ImageID: "sha256:web:2"}}
			w.engine.images["mine:3"] = w.engine.images["web:3"]
		})
		if got, want := w.tags(), "mine:3 web:1 web:2 web:3 web:4 web:5 web:6"; got != want {
			t.Errorf("tags at first: %s, want %s", got, want)
		}
		w.advance(30 * time.Minute)
		w.kill()
		w.start()
		w.advance(32 * time.Minute)
		if got, want := w.tags(), "mine:3 web:1 web:2 web:3 web:5 web:6"; got != want {
			t.Errorf("tags after an hour: %s, want %s", got, want)
		}
		w.engine.set("the container goes", func() { delete(w.engine.containers, "other") })
		w.state.accept(&verified.View{})
		w.state.stop("r6")
		w.advance(10 * time.Second)
		w.state.drop("r6")
		w.advance(2*time.Hour + time.Minute)
		if got, want := w.tags(), "mine:3 web:1 web:3"; got != want {
			t.Errorf("tags after the deployment was removed: %s, want %s", got, want)
		}
	})
}

// TestDiskFull checks that a full disk is reported once, with a remedy, and that unneeded images
// are then removed immediately.
func TestDiskFull(t *testing.T) {
	inWorld(t, "", func(w *world) {
		images := w.keepsImages()
		for n := 2; n <= 5; n++ {
			w.deploy(n)
		}
		for _, used := range []float64{0.89, 0.91, 0.97, 0.88, 0.84} {
			w.engine.set(fmt.Sprintf("the disk is at %.2f", used), func() { images.disk = used })
			w.advance(2 * time.Minute)
		}
		if got, want := w.tags(), "web:1 web:4 web:5"; got != want {
			t.Errorf("tags: %s, want %s", got, want)
		}
		var told []string
		_, after, _ := strings.Cut(w.log.String(), "the disk is at")
		for line := range strings.Lines(after) {
			if _, state, found := strings.Cut(line, "node "); found {
				told = append(told, strings.TrimSpace(state))
			}
		}
		want := []string{
			"ready=true \"the disk that holds /var/lib/docker is more than 90% full: free some space, but do not prune images, because a waiting replica may need one\"",
			`ready=true ""`,
		}
		if diff := cmp.Diff(want, told); diff != "" {
			t.Error(diff)
		}
	})
}

func TestPreviewYieldsDiskSpace(t *testing.T) {
	for _, isPreview := range []bool{true, false} {
		inWorld(t, "", func(w *world) {
			images := w.keepsImages()
			d := shop("1", 3)
			if isPreview {
				d.Preview = &desired.Preview{ID: "1-1"}
			}
			w.state.accept(accepted(rev1, d, nil))
			replicas := assigned("a", "b")
			w.state.assign(replicas[0])
			w.advance(time.Minute)
			w.engine.set("the disk is nearly full", func() { images.disk = 0.91 })
			w.advance(3 * time.Second)
			w.state.assign(replicas[1])
			w.advance(3 * time.Second)
			if !isPreview {
				w.advance(time.Minute)
				w.expect("a=Running b=Running")
				return
			}
			w.expect("a=Failed b=Preparing")
			w.engine.set("space is freed", func() { images.disk = 0.5 })
			w.advance(time.Minute)
			w.expect("a=Failed b=Running")
		})
	}
}

// lastNodeState returns the node state that the agent reported last.
func (w *world) lastNodeState() string {
	log := w.log.String()
	state, _, _ := strings.Cut(log[strings.LastIndex(log, "node ready="):], "\n")
	return state
}

func TestExhaustedDiskDoesNotFailReplicas(t *testing.T) {
	inWorld(t, "", func(w *world) {
		images := w.keepsImages()
		w.advance(time.Second)
		w.engine.set("the disk is full", func() {
			images.disk, w.engine.faults["create"] = 1, slices.Repeat([]error{engine.ErrNoSpace}, 100)
		})
		w.state.assign(assigned("a")...)
		w.advance(20 * time.Second)
		w.expect("a=Preparing")
		if state := w.lastNodeState(); !strings.Contains(state, "disk-full") || !strings.Contains(state, "/var/lib/docker is full") {
			t.Errorf("on the full disk: %s", state)
		}
		w.engine.set("space is freed", func() { images.disk, w.engine.faults["create"] = 0.5, nil })
		w.advance(2 * time.Minute)
		w.expect("a=Running")
		if state := w.lastNodeState(); strings.Contains(state, "disk-full") {
			t.Errorf("after space was freed: %s", state)
		}
	})
}

// TestCrashRevealsAFullDisk checks that the node reports the cause of a crash before its next poll of the disk.
func TestCrashRevealsAFullDisk(t *testing.T) {
	inWorld(t, "", func(w *world) {
		images := w.keepsImages()
		w.state.assign(assigned("a")...)
		w.advance(10 * time.Second)
		w.state.mu.Lock()
		w.state.lag = 5 * time.Second // in this fake, the arrival of the report would also trigger a poll
		w.state.mu.Unlock()
		w.engine.set("the disk is full", func() { images.disk = 1 })
		w.engine.manually("crash", "a", func(c *fakeContainer) { w.engine.dieLocked(c, 1) })
		w.advance(2 * time.Second)
		if state := w.lastNodeState(); !strings.Contains(state, "disk-full") {
			t.Errorf("after the crash: %s", state)
		}
		w.advance(10 * time.Second)
		w.expect("a=Failed")
	})
}

// TestFullDiskIsKnownBeforeAnAlarm fills the disk at several times between two polls, and no replica crashes.
// Requests must fail for 15 seconds before an alarm is sent.
func TestFullDiskIsKnownBeforeAnAlarm(t *testing.T) {
	for _, usedBefore := range []float64{0.5, 0.95} {
		for after := time.Second; after < time.Minute; after += 7 * time.Second {
			inWorld(t, "", func(w *world) {
				images := w.keepsImages()
				w.engine.set("the disk has some space", func() { images.disk = usedBefore })
				w.advance(2*time.Minute + after)
				w.engine.set("the disk is full", func() { images.disk = 1 })
				w.advance(12 * time.Second)
				if state := w.lastNodeState(); !strings.Contains(state, "disk-full") {
					t.Errorf("a disk at %.2f that fills up after %s: %s", usedBefore, after, state)
				}
			})
		}
	}
}

func TestFailedDiskTakesNoReplicas(t *testing.T) {
	inWorld(t, "", func(w *world) {
		images := w.keepsImages()
		for _, fault := range []string{"is read-only", ""} {
			w.engine.set("the disk changes", func() { images.fault = fault })
			w.advance(2 * time.Minute)
			if state := w.lastNodeState(); (strings.Contains(state, "disk-full") && strings.Contains(state, "/var/lib/docker is read-only")) != (fault != "") {
				t.Errorf("with the fault %q: %s", fault, state)
			}
		}
	})
}

func TestHungEngineOfIdleNode(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.keepsImages()
		w.state.assign(assigned("a")...)
		w.advance(5 * time.Second)
		w.engine.set("it hangs", func() { w.engine.stuck["info "] = true })
		w.advance(2 * time.Minute)
		if state := w.lastNodeState(); !strings.Contains(state, "ready=false") || !strings.Contains(state, "has not responded") {
			t.Errorf("while the engine hangs: %s", state)
		}
		w.engine.set("it responds again", func() { delete(w.engine.stuck, "info ") })
		w.advance(time.Minute)
		w.expect("a=Running")
		if state := w.lastNodeState(); !strings.Contains(state, "ready=true") {
			t.Errorf("after the hang: %s", state)
		}
	})
}

// TestExistingImageIsKept checks that an image that already existed is never removed, even after
// pull_policy: always pulled it again.
func TestExistingImageIsKept(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.keepsImages()
		w.engine.set("somebody pulled it", func() { w.engine.images["web:1"] = engine.Image{ID: "sha256:web:1"} })
		view := accepted(rev1, shop("1", 1), nil)
		view.Deployments["shop"].Desired.Services[0].Container.PullPolicy = desired.PullAlways
		w.state.accept(view)
		w.state.assign(assigned("a")...)
		w.advance(10 * time.Second)
		if !strings.Contains(w.log.String(), "pull web:1") {
			t.Fatalf("nothing was pulled:\n%s", w.log.String())
		}
		w.state.accept(&verified.View{})
		w.state.stop("a")
		w.advance(10 * time.Second)
		w.state.drop("a")
		w.advance(3 * time.Hour)
		if got := w.tags(); got != "web:1" {
			t.Errorf("tags: %q, want web:1", got)
		}
	})
}
