package cluster_test

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
)

// TestTimesAfterACorrectedClock applies one entry with a clock that is a year ahead.
func TestTimesAfterACorrectedClock(t *testing.T) {
	r := clustertest.Initialized(t)
	replica := clustertest.Replica(1, 1)
	r.Now = r.Now.AddDate(1, 0, 0)
	r.Must(&cluster.ApplyPlan{Create: []cluster.Replica{replica}})
	r.Now = r.Now.AddDate(-1, 0, 1)
	r.Must(&cluster.ReportReplicas{Node: "node-1", Reports: []cluster.ReplicaReport{{ID: replica.ID, Phase: cluster.Failed}}})
	if stored, _ := r.State.Read().Replica(replica.ID); !stored.FinishedAt.Equal(r.Now) {
		t.Errorf("the replica finished at %s, want %s", stored.FinishedAt, r.Now)
	}

	r.Must(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventEngineBack}}})
	for record, err := range r.State.Read().Audit(cluster.AuditFilter{Last: 1}) {
		if err != nil || !record.Time.Equal(r.Now) {
			t.Errorf("the newest record has the time %s, want %s: %v", record.Time, r.Now, err)
		}
	}
	later := r.Now.Add(time.Hour)
	for record, err := range r.State.Read().Audit(cluster.AuditFilter{Since: later}) {
		if err != nil || record.Time.Before(later) {
			t.Errorf("the records since %s include %+v: %v", later, record, err)
		}
	}
	for event, err := range r.State.Read().SearchEvents(cluster.AuditSearch{Since: later}) {
		t.Errorf("the events since %s include %+v: %v", later, event, err)
	}
}
