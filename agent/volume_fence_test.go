package agent

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// Fencing applies a fencing report as the real state machine does.
func (s *fakeState) Fencing(_ context.Context, r *cluster.ReportFencing) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.faultLocked(); err != nil {
		return err
	}
	for name, v := range s.volumes {
		v.Fenced = slices.Contains(r.Volumes, name)
		s.volumes[name] = v
	}
	s.changedLocked()
	return nil
}

// fakeContact implements Contact. Like the real implementation, it keeps its state across agent
// restarts.
type fakeContact struct {
	mu      sync.Mutex // guards the fields below
	heard   time.Time
	cut     bool
	behind  bool // the local state has not caught up
	watched []string
	changed chan struct{}
}

func newFakeContact() *fakeContact {
	return &fakeContact{heard: time.Now(), changed: make(chan struct{})}
}

func (c *fakeContact) SetFencedVolumes(volumes []string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watched = volumes
	return nil
}

func (c *fakeContact) FencedVolumes() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.watched
}

func (c *fakeContact) Silence() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.cut {
		return 0
	}
	return time.Since(c.heard)
}

func (c *fakeContact) Current() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.cut && !c.behind
}

func (c *fakeContact) Changed() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changed
}

// set cuts or restores contact. behind makes the local state out of date.
func (c *fakeContact) set(cut, behind bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut, c.behind, c.heard = cut, behind, time.Now()
	close(c.changed)
	c.changed = make(chan struct{})
}

// withFailover runs a scenario in which shop is running on a volume with failover.
func withFailover(t *testing.T, scenario func(*world, *fakeContact)) {
	t.Helper()
	view := backedUp(nil)
	view.Deployments["shop"].Desired.Volumes[0].Failover = &desired.VolumeFailover{MaxAge: time.Hour}
	inWorld(t, "", func(w *world) {
		w.kill()
		w.archive, w.contact = newFakeArchive(), newFakeContact()
		w.state.volumes["jaco_shop_data"] = cluster.Volume{Node: "node-1", DockerName: "jaco_shop_data", Deployment: "shop", Name: "data", State: cluster.VolumePlanned}
		w.state.accept(view)
		w.start()
		w.state.assign(assigned("a")...)
		w.advance(time.Second + w.archive.takes)
		w.expect("a=Running")
		scenario(w, w.contact)
	})
}

// writers counts the running containers that can write to the volume.
func (w *world) writers() (n int) {
	all, err := w.agent.Engine.ListAll(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	for i := range all {
		if all[i].Status == engine.StatusRunning && all[i].WritesTo("jaco_shop_data") {
			n++
		}
	}
	return n
}

func (w *world) fencedVolume() bool {
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	return w.state.volumes["jaco_shop_data"].Fenced
}

// TestFence checks that a node without contact stops the writers of failover volumes in time, and
// starts none until it has caught up with the cluster.
func TestFence(t *testing.T) {
	withFailover(t, func(w *world, c *fakeContact) {
		if !w.fencedVolume() {
			t.Fatal("the state does not record the volume as fenced")
		}
		c.set(true, false)
		w.advance(desired.FenceAfter - 5*time.Second)
		w.expect("a=Running")
		w.advance(10 * time.Second)
		if n := w.writers(); n != 0 {
			t.Errorf("%d containers write after %s", n, desired.FenceAfter)
		}
		w.expect("a=Failed")
		w.state.assign(assigned("b")...)
		w.advance(time.Minute)
		if n := w.writers(); n != 0 {
			t.Errorf("%d containers were started without contact with the cluster", n)
		}
		c.set(false, true)
		w.advance(time.Minute)
		if n := w.writers(); n != 0 {
			t.Errorf("%d containers were started from an outdated state", n)
		}
		c.set(false, false)
		w.advance(time.Second)
		if n := w.writers(); n != 1 {
			t.Errorf("%d containers write once there is contact", n)
		}
	})
}

// TestFenceOutlastsTheProcess checks that a restarted agent fences even if it never reaches a
// leader.
func TestFenceOutlastsTheProcess(t *testing.T) {
	withFailover(t, func(w *world, c *fakeContact) {
		c.set(true, false)
		w.advance(30 * time.Second)
		w.kill()
		w.ready = make(chan struct{})
		w.state.accept(nil)
		w.start()
		w.advance(20 * time.Second)
		if n := w.writers(); n != 1 {
			t.Errorf("%d containers write after 50 s", n)
		}
		w.advance(15 * time.Second)
		if n := w.writers(); n != 0 {
			t.Errorf("%d containers write after 65 s", n)
		}
	})
}

// TestFenceEnds checks that removing x-jaco-failover ends the fencing of a volume.
func TestFenceEnds(t *testing.T) {
	withFailover(t, func(w *world, c *fakeContact) {
		w.state.accept(backedUp(nil))
		w.advance(time.Second)
		if w.fencedVolume() || len(c.FencedVolumes()) > 0 {
			t.Errorf("recorded as fenced: %v, persisted volumes: %v; want neither", w.fencedVolume(), c.FencedVolumes())
		}
		c.set(true, false)
		w.advance(5 * time.Minute)
		w.expect("a=Running")
	})
}
