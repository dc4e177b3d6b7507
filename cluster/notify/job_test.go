package notify

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// TestJobFailed checks that each failed run is reported, and so is the first successful run after a
// failure.
func TestJobFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		stop := r.lead()
		defer stop()
		due, runs := time.Date(2026, 3, 1, 2, 0, 0, 0, time.UTC), []status.Run{}
		ended := func(phase cluster.Phase, code int) {
			at := due
			due = due.Add(time.Hour)
			run := status.Run{Due: &at, Node: "n1", Phase: phase}
			if phase != cluster.Running {
				run.EndedAt, run.ExitCode = &at, &code
			}
			runs = append([]status.Run{run}, runs...)
			r.set(func(st *status.Status, _ *verified.View) {
				st.Jobs = []status.Job{{Deployment: "shop", Job: "backup", Runs: runs}}
			})
		}
		ended(cluster.Complete, 0)
		r.want("a run that succeeds")
		ended(cluster.Failed, 3)
		r.want("one that fails", "*job-failed* [prod] job shop/backup failed on node n1 in the run due at 2026-03-01T03:00:00Z: exit status 3")
		ended(cluster.Running, 0)
		r.want("the next one runs")
		ended(cluster.Failed, 4)
		r.want("another that fails", "*job-failed* [prod] job shop/backup failed on node n1 in the run due at 2026-03-01T05:00:00Z: exit status 4")
		ended(cluster.Complete, 0)
		r.want("one that succeeds again", "*job-failed* [prod] job shop/backup succeeded again in the run due at 2026-03-01T06:00:00Z")
		ended(cluster.Complete, 0)
		r.want("and again")
	})
}
