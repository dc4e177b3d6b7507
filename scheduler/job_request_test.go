package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// onDemand makes a service a job that runs when somebody asks for it.
func onDemand(s *desired.Service) {
	if !s.Triggered() {
		job(s)
		s.Restart.Condition, s.Update.Order = desired.RestartNone, desired.StopFirst
	}
	s.OnDemand = true
}

// beginRun does what the state machine does with a request.
func (m *sim) beginRun(r cluster.Replica) error {
	if r.Request == (cluster.RunID{}) {
		return nil
	}
	for i := range m.requests {
		q := &m.requests[i]
		if q.ID != r.Request {
			continue
		}
		if before := m.replicas[q.Replica]; q.Replica != "" && (before == nil || before.Phase != cluster.Lost && before.Phase != cluster.Rejected) {
			return fmt.Errorf("a second run of %s", q.Tag)
		}
		q.Replica = r.ID
		return nil
	}
	return fmt.Errorf("nobody asked for %+v", r)
}

// ask requests a run of shop/backup now.
func (m *jobSim) ask() {
	n := len(m.requests) + 1
	m.requests = append(m.requests, cluster.RunRequest{
		ID: cluster.RunID{byte(n)}, Tag: fmt.Sprintf("run/shop/backup/%d", n), Deployment: "shop", Job: "backup",
		Signer: "alice", SignedAt: m.now, CreatedAt: m.now,
	})
}

// TestOnDemand runs a job when it is asked for, once for each request and one after the other.
func TestOnDemand(t *testing.T) {
	m := newJobSim(t, svc("backup", "v1", 1, onDemand), svc("web", "v1", 1))
	m.pass(10 * time.Minute)
	m.want("before anybody asks")
	if h := Health(m.input())[0]; h.State != cluster.HealthHealthy || m.statuses["shop"] == nil {
		t.Errorf("before the first run: %+v, %+v", h, m.statuses["shop"])
	}
	m.takes = 5 * time.Minute
	m.ask() // 12:10
	m.pass(2 * time.Minute)
	m.ask()
	m.pass(time.Minute)
	m.ask()
	m.want("while the first runs", "12:10")
	m.pass(20 * time.Minute)
	m.want("behind it", "12:12", "12:13")
	m.accept("shop", svc("backup", "v2", 1, onDemand), svc("web", "v1", 1))
	m.pass(10 * time.Minute)
	m.want("with a new version")
	m.exit = 1
	m.ask()
	m.pass(10 * time.Minute)
	m.want("that fails", "12:43")
	if rec := m.services["shop/backup"]; !strings.HasPrefix(rec.Reason, "failed: the run asked for at 2026-03-01 12:43 UTC on n") || !slices.Equal(m.said, []string{"job-failed"}) {
		t.Errorf("reason %q, events %v", rec.Reason, m.said)
	}
}

// TestOnDemandBesideSchedule: what is due during a run that was asked for is left out or waits, as
// the schedule says, and a queue does not keep who asks waiting for ever.
func TestOnDemandBesideSchedule(t *testing.T) {
	m := newJobSim(t, svc("backup", "v1", 1, every("*/5 * * * *"), onDemand))
	m.takes = 2 * time.Minute
	m.pass(4 * time.Minute)
	m.ask() // until 12:06
	m.pass(7 * time.Minute)
	m.want("forbid", "12:04", "12:10")
	if !slices.Equal(m.said, []string{"job-left-out"}) {
		t.Errorf("events %v", m.said)
	}
	m = newJobSim(t, svc("backup", "v1", 1, every("*/5 * * * *", queue), onDemand))
	m.takes = 7 * time.Minute
	m.pass(8 * time.Minute) // the run of 12:05 is in progress until 12:12
	m.ask()
	m.pass(20 * time.Minute)
	m.want("queue", "12:05", "12:08", "12:15", "12:25")
	m = newJobSim(t, svc("backup", "v1", 1, every("*/5 * * * *")))
	m.ask()
	m.pass(4 * time.Minute)
	m.want("manual: false")
}

// TestOnDemandLost: a run whose node went down is made up for, also when another one is due.
func TestOnDemandLost(t *testing.T) {
	m := newJobSim(t, svc("backup", "v1", 1, every("*/5 * * * *"), onDemand))
	m.takes = 2 * time.Minute
	m.pass(4 * time.Minute)
	m.ask()
	m.pass(30 * time.Second)
	m.powerOff(m.get(t, "shop", "backup", 1).Node)
	m.pass(10 * time.Minute)
	if got := m.due; len(got) < 3 || got[0] != "12:04" || got[1] != "12:04" || got[2] == "12:04" {
		t.Errorf("runs stand for %v", got)
	}
}

// TestOnDemandTooLate forgets a request that could not run for a day.
func TestOnDemandTooLate(t *testing.T) {
	m := newJobSim(t, svc("backup", "v1", 1, onDemand))
	m.look()
	m.ask()
	m.now = m.now.Add(cluster.RunRequestAge + time.Minute)
	m.pass(time.Minute)
	m.want("a day later")
}
