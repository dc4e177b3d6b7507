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
	for format, want := range map[uint32]int{cluster.FormatRelease7: 1, cluster.FormatRelease8: 2} {
		r := clustertest.Initialized(t)
		r.Must(&cluster.SetFormat{Format: format})
		command := &cluster.RecordServing{Begun: []cluster.ServingFault{outage, warning}}
		command.LimitToFormat(format)
		if err := r.State.Permits(command); err != nil {
			t.Errorf("format %d: %v", format, err)
		}
		r.Must(command)
		if got := cluster.ServingFaults(r.State.Read()); len(got) != want {
			t.Errorf("format %d: the faults are %+v", format, got)
		}
		r.Must(&cluster.RecordServing{Ended: []cluster.ServingFault{warning}})
		if got := cluster.ServingFaults(r.State.Read()); len(got) != 1 || !got[0].IsOutage() {
			t.Errorf("format %d: after the warning, the faults are %+v", format, got)
		}
	}
}
