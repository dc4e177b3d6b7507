package agent

import (
	"fmt"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// neighbours accepts the deployments shop and blog, and assigns 20 replicas of shop.
func (w *world) neighbours() {
	blog := shop("1", 2)
	blog.Name, blog.Networks, blog.Services[0].Container.Networks = "blog", nil, nil
	view := accepted(rev1, shop("1", 20), nil)
	view.Deployments["blog"] = &verified.Accepted{Name: "blog", Revision: rev1, Desired: blog}
	w.state.accept(view)
	for i := range 20 {
		r := replica(fmt.Sprintf("s%02d", i), cluster.Assigned)
		r.Slot = i + 1
		w.state.assign(r)
	}
}

func (w *world) blog(id string, slot int) {
	r := replica(id, cluster.Assigned)
	r.Deployment, r.Slot = "blog", slot
	w.state.assign(r)
}

// TestSlowStopsDoNotBlockOtherDeployments checks that slow stops in one deployment do not delay
// another deployment.
func TestSlowStopsDoNotBlockOtherDeployments(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.neighbours()
		w.blog("b1", 1)
		w.advance(30 * time.Second)
		w.engine.set("containers end slowly", func() { w.engine.grace = 9 * time.Second })
		for i := range 20 {
			w.state.stop(fmt.Sprintf("s%02d", i))
		}
		w.advance(time.Second)
		w.engine.manually("crash", "b1", func(c *fakeContainer) { w.engine.dieLocked(c, 1) })
		w.blog("b2", 2)
		w.advance(time.Second)
		if got := [2]cluster.Phase{w.state.get("b1").Phase, w.state.get("b2").Phase}; got != [2]cluster.Phase{cluster.Failed, cluster.Running} {
			t.Errorf("phases of the other deployment: %v", got)
		}
		w.engine.mu.Lock()
		_, there := w.engine.containers["b1-c"]
		w.engine.mu.Unlock()
		if there {
			t.Error("the other deployment's crashed container was not removed")
		}
		w.state.stop("b2")
		w.advance(15 * time.Second)
		if got := w.state.get("b2").Phase; got != cluster.Stopped {
			t.Errorf("the other deployment's stopped replica is %s", got)
		}
		w.advance(time.Minute)
	})
}

// TestHangingStartsDoNotBlockOtherDeployments checks that hanging starts in one deployment do not
// block another deployment.
func TestHangingStartsDoNotBlockOtherDeployments(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.engine.set("starts of shop hang", func() {
			for i := range 20 {
				w.engine.stuck[fmt.Sprintf("start s%02d-c", i)] = true
			}
		})
		w.neighbours()
		w.advance(time.Second)
		w.blog("b1", 1)
		w.advance(40 * time.Second)
		if got := w.state.get("b1").Phase; got != cluster.Running {
			t.Errorf("the other deployment's replica is %s", got)
		}
	})
}
