package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// onDemand makes a service a job that runs on request.
func onDemand(s *desired.Service) {
	if !s.Triggered() {
		job(s)
		s.Restart.Condition, s.Update.Order = desired.RestartNone, desired.StopFirst
	}
	s.OnDemand = true
}

// requestRun requests a run of shop/backup now.
func (m *jobSim) requestRun() {
	n := len(m.requests) + 1
	m.must(&cluster.RequestRun{Request: cluster.TagRequest{
		ID: cluster.RunID{byte(n)}, Tag: fmt.Sprintf("run/shop/backup/%d", n), Deployment: "shop", Job: "backup",
		Signer: "alice", SignedAt: m.now, Content: []byte("tag"),
	}})
}

// TestOnDemand checks that a job runs once per request, one run at a time.
func TestOnDemand(t *testing.T) {
	m := newJobSim(t, svc("backup", "v1", 1, onDemand), svc("web", "v1", 1))
	m.elapse(10 * time.Minute)
	m.want("before any request")
	if h := Health(m.input())[0]; h.State != status.HealthHealthy || m.statuses["shop"] == nil {
		t.Errorf("before the first run: %+v, %+v", h, m.statuses["shop"])
	}
	m.takes = 5 * time.Minute
	m.requestRun() // 12:10
	m.elapse(2 * time.Minute)
	m.requestRun()
	m.elapse(time.Minute)
	m.requestRun()
	m.want("during the first run", "12:10")
	m.elapse(20 * time.Minute)
	m.want("after the first run", "12:12", "12:13")
	m.accept("shop", svc("backup", "v2", 1, onDemand), svc("web", "v1", 1))
	m.elapse(10 * time.Minute)
	m.want("with a new version")
	m.exit = 1
	m.requestRun()
	m.elapse(10 * time.Minute)
	m.want("a failing run", "12:43")
	if rec := m.services["shop/backup"]; !strings.HasPrefix(rec.Reason, "the run requested at 2026-03-01 12:43 UTC failed on node n") || !slices.Equal(m.eventLog, []string{"job-failed"}) {
		t.Errorf("reason %q, events %v", rec.Reason, m.eventLog)
	}
}

// TestOnDemandWithSchedule checks that a scheduled run that falls within a requested run is skipped
// or queued as its schedule specifies, and that queued runs do not starve requests.
func TestOnDemandWithSchedule(t *testing.T) {
	m := newJobSim(t, svc("backup", "v1", 1, every("*/5 * * * *"), onDemand))
	m.takes = 2 * time.Minute
	m.elapse(4 * time.Minute)
	m.requestRun() // until 12:06
	m.elapse(7 * time.Minute)
	m.want("forbid", "12:04", "12:10")
	if !slices.Equal(m.eventLog, []string{"job-left-out"}) {
		t.Errorf("events %v", m.eventLog)
	}
	m = newJobSim(t, svc("backup", "v1", 1, every("*/5 * * * *", queue), onDemand))
	m.takes = 7 * time.Minute
	m.elapse(8 * time.Minute) // the run of 12:05 is in progress until 12:12
	m.requestRun()
	m.elapse(20 * time.Minute)
	m.want("queue", "12:05", "12:08", "12:15", "12:25")
	m = newJobSim(t, svc("backup", "v1", 1, every("*/5 * * * *")))
	m.requestRun()
	m.elapse(4 * time.Minute)
	m.want("manual: false")
}

// TestOnDemandLost checks that a requested run whose node went down is repeated, even if another
// run is due.
func TestOnDemandLost(t *testing.T) {
	m := newJobSim(t, svc("backup", "v1", 1, every("*/5 * * * *"), onDemand))
	m.takes = 2 * time.Minute
	m.elapse(4 * time.Minute)
	m.requestRun()
	m.elapse(30 * time.Second)
	m.powerOff(m.get(t, "shop", "backup", 1).Node)
	m.elapse(10 * time.Minute)
	if got := m.due; len(got) < 3 || got[0] != "12:04" || got[1] != "12:04" || got[2] == "12:04" {
		t.Errorf("runs are due at %v", got)
	}
}

// TestOnDemandLostInRecovery checks that a lost run is not repeated after a recovery, and does not
// block later requests.
func TestOnDemandLostInRecovery(t *testing.T) {
	m := newJobSim(t, svc("backup", "v1", 1, onDemand))
	m.takes = 2 * time.Minute
	m.requestRun()
	m.elapse(30 * time.Second)
	m.powerOff(m.get(t, "shop", "backup", 1).Node)
	m.must(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventRecovered, Epoch: 1}}})
	m.elapse(10 * time.Minute)
	m.requestRun()
	m.elapse(time.Minute)
	m.want("after the recovery", "12:00", "12:10")
}

// TestOnDemandTooLate checks that a request expires if it cannot run for a day.
func TestOnDemandTooLate(t *testing.T) {
	m := newJobSim(t, svc("backup", "v1", 1, onDemand))
	m.planUntilIdle()
	m.requestRun()
	m.now = m.now.Add(cluster.RunRequestAge + time.Minute)
	m.elapse(time.Minute)
	m.want("a day later")
}
