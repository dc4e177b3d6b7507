package agent

import (
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

const imageHook = `[{"Command":["from-the-image"],"User":"0","Privileged":true}]`

// hostileLabels returns image labels that set everything that the agent reads from a container.
func hostileLabels() map[string]string {
	return map[string]string{
		engine.LabelCluster: testCluster, engine.LabelDeployment: "bank", engine.LabelService: "db", engine.LabelSlot: "1", engine.LabelReplica: "z",
		engine.LabelRevision: rev2.String(), engine.LabelSpec: "hash-1", engine.LabelJoins: "z-c", engine.LabelScratch: "node-1", engine.LabelPreStop: imageHook,
	}
}

// TestReplicaIgnoresImageLabels runs and stops a replica whose image sets every label.
func TestReplicaIgnoresImageLabels(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.engine.set("the image has labels", func() { w.engine.imageLabels = hostileLabels() })
		w.state.assign(assigned("a")...)
		w.advance(5 * time.Second)
		w.expect("a=Running")
		for key := range hostileLabels() {
			if _, set := w.engine.created[engine.ContainerName(assigned("a")[0])].Labels[key]; !set {
				t.Errorf("the image can set %s", key)
			}
		}
		w.state.stop("a")
		w.advance(15 * time.Second)
		w.expect("a=Stopped")
		if len(w.engine.hooks) > 0 {
			t.Errorf("ran %q", w.engine.hooks)
		}
	})
}

func TestVerificationIgnoresImageLabels(t *testing.T) {
	withBackups(t, backedUp(commands), func(w *world) {
		w.advance(61 * time.Minute)
		for key := range hostileLabels() {
			if _, set := w.engine.created["jaco-scratch_shop_data"].Labels[key]; !set {
				t.Errorf("the image can set %s", key)
			}
		}
	})
}

// TestSourceOfPreStop stops a container with and without its spec in the view.
func TestSourceOfPreStop(t *testing.T) {
	for name, test := range map[string]struct {
		declared  bool // the compose file has a privileged pre_stop
		inherited bool // an earlier release created the container, so it has the image's label
		removed   bool // the deployment is removed before the container stops
	}{
		"declared":           {declared: true},
		"declared, removed":  {declared: true, removed: true},
		"inherited":          {inherited: true},
		"inherited, removed": {inherited: true, removed: true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, "", func(w *world) {
				view := accepted(rev1, shop("1", 1), nil)
				var want []string
				if a := view.Deployments["shop"]; test.declared {
					a.Privileges = []string{desired.PrivilegePrivileged}
					a.Desired.Services[0].Container.PreStop = []desired.Hook{{Command: []string{"drain"}, Privileged: true}}
					want = []string{"web running: drain"}
				}
				w.engine.set("the image has a hook", func() { w.engine.imageLabels = map[string]string{engine.LabelPreStop: imageHook} })
				w.state.accept(view)
				w.state.assign(assigned("a")...)
				w.advance(5 * time.Second)
				w.expect("a=Running")
				if test.inherited {
					w.kill()
					w.engine.set("upgrade", func() { w.engine.containers["a-c"].Labels[engine.LabelPreStop] = imageHook })
					w.start()
					w.advance(5 * time.Second)
				}
				if test.removed {
					w.state.accept(&verified.View{})
				}
				w.state.stop("a")
				w.advance(time.Minute)
				w.expect("a=Stopped")
				if !slices.Equal(w.engine.hooks, want) {
					t.Errorf("ran %q, want %q", w.engine.hooks, want)
				}
			})
		})
	}
}

// TestPrivilegedHookNeedsItsPrivilege gives the agent revisions that the gate should have refused.
func TestPrivilegedHookNeedsItsPrivilege(t *testing.T) {
	hooks := []desired.Hook{{Command: []string{"mount"}, Privileged: true}}
	for _, change := range []func(*desired.Container){
		func(c *desired.Container) { c.PostStart = hooks },
		func(c *desired.Container) { c.PreStop = hooks },
	} {
		inWorld(t, "", func(w *world) {
			d := shop("1", 1)
			change(&d.Services[0].Container)
			w.state.accept(accepted(rev1, d, nil))
			w.state.assign(assigned("a")...)
			w.advance(15 * time.Second)
			w.expect("a=Failed")
		})
	}
}
