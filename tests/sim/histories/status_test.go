package histories

import (
	"reflect"
	"time"

	"github.com/jaco-sh/jaco/cluster/diagnosis"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/scheduler"
)

// checkPartialStatus checks that the status of each deployment alone is the same as its part of the whole
// status.
func (w *world) checkPartialStatus() {
	in := diagnosis.Input{Snapshot: w.cluster.state.Read(), View: w.cluster.views[len(w.cluster.views)-1], Now: time.Now()}
	for _, want := range scheduler.Status(in).Deployments {
		if got := scheduler.StatusOf(in, []string{want.Name}).Deployments; !reflect.DeepEqual(got, []status.Deployment{want}) {
			w.fail("the status of %s alone is\n%+v\nbut the whole status has\n%+v", want.Name, got, want)
		}
	}
}
