package dryrun_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/scheduler"
)

// wantRoute checks that only the given deployment serves routes.
func (f *renameFleet) wantRoute(want string) {
	f.t.Helper()
	var got []string
	for name, a := range verified.RunningView(f.state.Read(), f.verifier.View()).Deployments {
		if len(a.Desired.Routes) > 0 {
			got = append(got, name)
		}
	}
	if !slices.Equal(got, []string{want}) {
		f.t.Errorf("%q have the route, want %s", got, want)
	}
}

// TestHeldSplitKeepsItsRoute moves a service with a route into a deployment that is new, or that already runs.
func TestHeldSplitKeepsItsRoute(t *testing.T) {
	const route = "routes: [{domain: db.example.com, service: app, port: 80}]\n"
	for _, target := range []string{"shopdb", "a"} {
		t.Run(target, func(t *testing.T) {
			f := newRenameFleet(t)
			f.deploy("shop", "")
			f.write("deployments/shop/jaco.yaml", route)
			f.submit("shop")
			r := f.running()["shop/app.1"]
			f.apply(&cluster.ReportReplicas{Node: r.Node, Reports: []cluster.ReplicaReport{
				{ID: r.ID, Phase: r.Phase, NoHealthcheck: true, StartedAt: r.StartedAt, Ports: cluster.PortState{Reported: true, Open: "80"}},
			}})
			f.settle()
			f.write("deployments/shop/compose.yaml", "services: {web: {image: web}}\n")
			f.remove("deployments/shop/jaco.yaml")
			f.deploy(target, "")
			f.write("deployments/"+target+"/jaco.yaml", route)
			f.submitTogether("shop", target)
			f.wantVolume("shop", "jaco_shop_data")
			f.wantRoute("shop")
			f.deploy(target, "x-jaco-from: shop/data")
			f.submit(target)
			f.wantVolume(target, "jaco_shop_data")
			f.wantRoute(target)
		})
	}
}

func TestWaitNamesTheOtherClaimant(t *testing.T) {
	f := splitFleet(t)
	f.submitTogether("shop", "shopdb")
	f.deploy("notes", "")
	f.submit("notes")
	if reason := f.reason("notes"); !strings.Contains(reason, "shopdb@prod also waits for that data") {
		t.Errorf("notes has the reason %q", reason)
	}
}

// Once shopdb has taken over the volume, the old revision of shop may not run again. The scheduler must clear shop's hold,
// because status would otherwise report a failed rollout.
func TestEndedHoldLeavesNoRollback(t *testing.T) {
	f := splitFleet(t)
	f.submitTogether("shop", "shopdb")
	if held, _ := f.state.Read().DeploymentStatus("shop"); held.Hold.Revision != f.head {
		t.Fatalf("shop is not held: %+v", held)
	}
	f.deploy("shopdb", "x-jaco-from: shop/data")
	f.submit()
	f.tag("shopdb")
	f.claim(f.head)
	f.apply(scheduler.Compute(*f.input()).Plan)
	if got, _ := f.state.Read().DeploymentStatus("shop"); !got.RolledBack.IsZero() || !got.Hold.Revision.IsZero() {
		t.Errorf("shop is recorded as held or rolled back: %+v", got)
	}
}
