package agent

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// The assignment comes from a leader that has not asked the gate.
func TestHeldVolumeIsNotCreated(t *testing.T) {
	withRestore(t, func(*desired.Volume) {}, func(w *world) {
		w.changeState(func(s *fakeState) {
			s.volumes["jaco_shop_old@node-2"] = cluster.Volume{
				Node: "node-2", DockerName: "jaco_shop_old", Deployment: "shop", Name: "old", State: cluster.VolumePresent, HasData: true, UsedAt: time.Now(),
				Binding: cluster.Binding{State: cluster.BindingCurrent, ReleasedAt: time.Now()},
			}
		})
		w.plan("jaco_shop_data")
		w.state.assign(assigned("a")...)
		w.advance(time.Minute)
		w.wantWait("jaco_shop_data", "`x-jaco-from: shop/old`")

		view := backedUp(nil)
		view.Deployments["shop"].Desired.Volumes[0].From = desired.FromNothing
		w.state.accept(view)
		w.advance(time.Minute)
		w.expect("a=Running")
	})
}
