package notify

import (
	"testing"
	"testing/synctest"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// TestUpgradeFailed checks that failed upgrades are reported, and so is the next successful
// upgrade.
func TestUpgradeFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		stop := r.lead()
		defer stop()
		says := func(beat liveness.UpgradeStatus) {
			r.set(func(st *status.Status, _ *verified.View) {
				st.Nodes = []status.Node{{Name: "n1", State: cluster.NodeReady, Availability: "active", Version: "v1.6.0", Upgrade: &beat}}
			})
		}
		says(liveness.UpgradeStatus{Version: "v1.4.0", Done: true})
		r.want("one that runs")
		says(liveness.UpgradeStatus{Version: "v1.5.0", Reason: "it is on trial on node n2"})
		r.want("one that waits")
		failed := liveness.UpgradeStatus{Version: "v1.5.0", Failed: true, Reason: "404 Not Found"}
		says(failed)
		r.want("one that cannot be fetched for a moment")
		after(upgradeDelay)
		r.want("and for longer", "*upgrade-failed* [prod] node n1 failed to upgrade to jacod v1.5.0 and will retry: 404 Not Found")
		says(liveness.UpgradeStatus{Version: "v1.5.0", Trial: true})
		r.want("its trial")
		says(liveness.UpgradeStatus{Version: "v1.5.0", GivenUp: true, Reason: "it ended 4 times"})
		r.want("one that was given up", "*upgrade-failed* [prod] the upgrade of node n1 failed: jacod v1.5.0 failed and was rolled back: "+
			"it ended 4 times; no other node will install it, so set another version in cluster.yaml")
		says(liveness.UpgradeStatus{Version: "v1.6.0", Trial: true})
		r.want("the trial of the next one")
		says(liveness.UpgradeStatus{Version: "v1.6.0", Done: true})
		r.want("the next one", "*upgrade-failed* [prod] node n1 now runs jacod v1.6.0")
	})
}
