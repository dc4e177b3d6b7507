package cluster_test

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
)

func TestMissingURLsAreRecordedBesideAnOutage(t *testing.T) {
	web := cluster.ServiceKey{Deployment: "shop", Service: "web"}
	outage := cluster.ServingFault{ServiceKey: web, Code: "failing-requests"}
	warning := cluster.ServingFault{ServiceKey: web, Code: cluster.CodeMissingURLs, ServedAt: time.Unix(1, 0)}
	r := clustertest.Initialized(t)
	r.Must(&cluster.RecordServing{Begun: []cluster.ServingFault{outage, warning}})
	if got := cluster.ServingFaults(r.State.Read()); len(got) != 2 {
		t.Errorf("the faults are %+v", got)
	}
	r.Must(&cluster.RecordServing{Ended: []cluster.ServingFault{warning}})
	if got := cluster.ServingFaults(r.State.Read()); len(got) != 1 || !got[0].IsOutage() {
		t.Errorf("after the warning, the faults are %+v", got)
	}
}
