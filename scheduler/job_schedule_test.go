package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// every makes a service a job with a schedule.
func every(cron string, change ...func(*desired.Schedule)) func(*desired.Service) {
	return func(s *desired.Service) {
		job(s)
		schedule := desired.Schedule{Cron: cron, Timezone: "UTC"}
		for _, f := range change {
			f(&schedule)
		}
		s.Schedules, s.Restart.Condition, s.Update.Order = []desired.Schedule{schedule}, desired.RestartNone, desired.StopFirst
	}
}

func queue(s *desired.Schedule)      { s.Queue = true }
func skipMissed(s *desired.Schedule) { s.SkipMissed = true }

// jobSim is a sim with a job whose runs take a configurable time.
type jobSim struct {
	*sim
	t        *testing.T
	takes    time.Duration
	exit     int
	began    map[string]time.Time // by the clock, not by the log's time
	due      []string             // the due time of each created replica
	eventLog []string             // the recorded events
}

func newJobSim(t *testing.T, services ...desired.Service) *jobSim {
	m := &jobSim{sim: newSim(t, "n1", "n2", "n3"), t: t, began: map[string]time.Time{}}
	m.accept("shop", services...)
	return m
}

// planUntilIdle plans and advances runs until nothing is left to do at the current time.
func (m *jobSim) planUntilIdle() {
	m.t.Helper()
	for range 50 {
		r := m.plan()
		for _, e := range r.Events {
			if e.Type == cluster.EventJobFailed || e.Type == cluster.EventJobLeftOut {
				m.eventLog = append(m.eventLog, string(e.Type))
			}
		}
		busy, running := r.Plan != nil, 0
		for _, id := range m.byAge() {
			r := m.replicas[id]
			if r.Due.IsZero() {
				busy = m.advance(r) || busy
				continue
			}
			if m.began[id].IsZero() {
				m.began[id], m.due = m.now, append(m.due, r.Due.Format("15:04"))
			}
			switch {
			case r.Phase.Final() || m.nodes[r.Node].State != cluster.NodeReady:
			case r.Phase == cluster.Assigned:
				m.report(r, cluster.Running, "", 0)
				busy = true
			case !m.now.Before(m.began[id].Add(m.takes)):
				m.report(r, cluster.Failed, "", m.exit)
				busy = true
			}
			if !r.Phase.Final() {
				running++
			}
		}
		if running > 1 {
			m.t.Fatalf("%d concurrent runs", running)
		}
		if !busy {
			return
		}
	}
	m.t.Fatalf("the scheduler is not idle at %s", m.now)
}

// elapse advances the time in small steps, and plans after each step.
func (m *jobSim) elapse(d time.Duration) {
	m.t.Helper()
	for end := m.now.Add(d); m.now.Before(end); m.now = m.now.Add(10 * time.Second) {
		m.planUntilIdle()
	}
	m.planUntilIdle()
}

func (m *jobSim) want(title string, due ...string) {
	m.t.Helper()
	if !slices.Equal(m.due, due) {
		m.t.Errorf("%s: runs are due at %v, want %v", title, m.due, due)
	}
	m.due = nil
}

// TestSchedule checks that a job runs when it is due and not on each commit, and that its
// deployment converges while the job waits.
func TestSchedule(t *testing.T) {
	backup := svc("backup", "v1", 1, every("*/5 * * * *"))
	m := newJobSim(t, backup, svc("web", "v1", 2)) // at 12:00, too late for the run of 12:00
	m.elapse(4 * time.Minute)
	if h := Health(m.input())[0]; h.State != status.HealthHealthy || m.statuses["shop"] == nil {
		t.Errorf("before the first run: %+v, %+v", h, m.statuses["shop"])
	}
	m.want("before the first run")
	m.elapse(12 * time.Minute)
	m.want("after 16 minutes", "12:05", "12:10", "12:15")
	next := m.accept("shop", backup, svc("web", "v2", 2))
	m.elapse(2 * time.Minute)
	m.want("after a commit")
	if st := m.statuses["shop"]; st.Converged != next {
		t.Errorf("the next commit has not converged: %+v", st)
	}
	m.elapse(2 * time.Hour)
	if n := len(slices.DeleteFunc(byValue(m.replicas), func(r *cluster.Replica) bool { return r.Due.IsZero() })); n != keptRuns {
		t.Errorf("%d run records are kept, want %d", n, keptRuns)
	}
	if len(m.due) != 24 {
		t.Errorf("%d runs in two hours: %v", len(m.due), m.due)
	}
	m.due = nil
	m.accept("shop", svc("backup", "v1", 1, every("1 * * * *")), svc("web", "v2", 2))
	m.elapse(10 * time.Minute)
	m.want("after a schedule that was due before it was accepted")
	m.accept("shop", svc("web", "v2", 2))
	m.settled(t)
	if len(m.replicas) != 2 {
		t.Errorf("%d replicas are left, want only those of web", len(m.replicas))
	}
}

// TestScheduleConcurrency covers runs that take longer than the interval between them.
func TestScheduleConcurrency(t *testing.T) {
	m := newJobSim(t, svc("backup", "v1", 1, every("*/5 * * * *")))
	m.takes = 7 * time.Minute
	m.elapse(25 * time.Minute)
	m.want("forbid", "12:05", "12:15", "12:25")
	if !slices.Equal(m.eventLog, []string{"job-left-out", "job-left-out"}) {
		t.Errorf("events %v", m.eventLog)
	}
	m = newJobSim(t, svc("backup", "v1", 1, every("*/5 * * * *", queue, skipMissed)))
	m.takes = 7 * time.Minute
	m.elapse(21 * time.Minute)
	m.want("queue", "12:05", "12:10", "12:15")
	m.takes = 0
	m.elapse(time.Minute)
	m.want("the last queued run", "12:20")
}

// TestScheduleMissed covers a period without a leader.
func TestScheduleMissed(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*desired.Schedule)
		away   time.Duration
		want   []string
	}{
		"a new leader a moment later": {skipMissed, 5*time.Minute + 20*time.Second, []string{"12:05", "12:10"}},
		"one run for all missed runs": {func(*desired.Schedule) {}, 19 * time.Minute, []string{"12:15", "12:20"}},
		"none":                        {skipMissed, 19 * time.Minute, []string{"12:20"}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newJobSim(t, svc("backup", "v1", 1, every("*/5 * * * *", c.change)))
			m.planUntilIdle()
			m.now = epoch.Add(c.away)
			m.planUntilIdle()
			m.elapse(5 * time.Minute)
			m.want("after the outage", c.want...)
		})
	}
}

// TestScheduleClock sets the leader's clock wrong and then corrects it.
func TestScheduleClock(t *testing.T) {
	for name, off := range map[string]time.Duration{
		"ahead": 7 * time.Minute, "a day ahead": 24 * time.Hour, "behind": -7 * time.Minute, "a day behind": -24 * time.Hour, "a little ahead": 3 * time.Second,
	} {
		t.Run(name, func(t *testing.T) {
			m := newJobSim(t, svc("backup", "v1", 1, every("*/5 * * * *")))
			m.elapse(6 * time.Minute)
			m.now = m.now.Add(off)
			m.elapse(2 * time.Minute)
			m.now = m.now.Add(-off)
			m.elapse(12 * time.Minute) // until 12:20
			all := m.due
			m.due = nil
			m.elapse(5*time.Minute + 30*time.Second)
			m.want("with the correct time", "12:25")
			slices.Sort(all)
			if twice := len(all) - len(slices.Compact(slices.Clone(all))); twice > 0 && off.Abs() < time.Hour {
				t.Errorf("%d runs are duplicated: %v", twice, all)
			}
			for _, due := range []string{"12:05", "12:10", "12:15", "12:20"} {
				if !slices.Contains(all, due) {
					t.Errorf("the run of %s is missing: %v", due, all)
				}
			}
		})
	}
}

// TestScheduleLost checks that a lost run is repeated on another node.
func TestScheduleLost(t *testing.T) {
	m := newJobSim(t, svc("backup", "v1", 1, every("0 13 * * *")))
	m.takes = 10 * time.Minute
	m.elapse(61 * time.Minute)
	first := m.get(t, "shop", "backup", 1)
	m.powerOff(first.Node)
	m.elapse(20 * time.Minute)
	m.want("after its node died", "13:00", "13:00")
	if r := m.get(t, "shop", "backup", 1); r.Node == first.Node || !r.Succeeded() {
		t.Errorf("the second attempt: %+v", r)
	}
}

// TestScheduleFailed checks that a failed run is reported and not retried.
func TestScheduleFailed(t *testing.T) {
	m := newJobSim(t, svc("backup", "v1", 1, every("0 13 * * *")), svc("web", "v1", 1))
	m.exit = 3
	m.elapse(90 * time.Minute)
	m.want("after it failed", "13:00")
	if rec := m.services["shop/backup"]; !strings.HasPrefix(rec.Reason, "the run scheduled for 2026-03-01 13:00 UTC failed on node n") || !strings.HasSuffix(rec.Reason, ": exit status 3") {
		t.Errorf("reason %q", rec.Reason)
	}
	if h := Health(m.input())[0]; h.State != status.HealthHealthy || !slices.Equal(m.eventLog, []string{"job-failed"}) {
		t.Errorf("health %+v, events %v", h, m.eventLog)
	}
}

func TestSchedulesOff(t *testing.T) {
	backup := svc("backup", "v1", 1, every("*/5 * * * *"), onDemand)
	m := newJobSim(t, backup)
	m.elapse(6 * time.Minute)
	m.want("with schedules", "12:05")

	m.accept("shop", backup)
	m.view.Deployments["shop"].Desired.NoSchedules = true
	m.elapse(10 * time.Minute)
	m.want("without schedules")
	if wake := m.plan().Wake; !wake.IsZero() {
		t.Errorf("the scheduler wakes at %s", wake)
	}
	m.takes = 6 * time.Minute
	m.requestRun()
	m.elapse(10 * time.Minute)
	m.want("on request", "12:16")

	m.accept("shop", backup)
	m.elapse(5 * time.Minute)
	m.want("with schedules again", "12:30")
	if len(m.eventLog) > 0 {
		t.Errorf("got the events %v, want none", m.eventLog)
	}
}
