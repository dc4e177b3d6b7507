package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// TestUnchangedSpecConvergesAtOnce accepts a revision that changes no spec.
func TestUnchangedSpecConvergesAtOnce(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 2))
	m.settled(t)
	rev := m.accept("shop", svc("web", "v1", 2, updates(func(u *desired.Update) { u.Parallelism = 7 })))
	r := m.plan()
	if m.statuses["shop"].Converged != rev || len(r.Events) != 1 || r.Events[0].Type != cluster.EventConverged {
		t.Errorf("did not converge immediately: %s", r)
	}
	if len(r.Plan.Create)+len(r.Plan.Stop)+len(r.Plan.Services) > 0 {
		t.Errorf("an unchanged service was touched: %s", r)
	}
}

// TestPausedResumes checks that a paused rollout resumes with a new spec or a new commit to the
// deployment. A new commit gives the same spec three more attempts.
func TestPausedResumes(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 2))
	m.settled(t)
	m.fate["v2-web"] = exitsAfterStart
	m.accept("shop", svc("web", "v2", 2, pausesOnFailure))
	m.settled(t)
	rollout := func() cluster.Rollout { return m.services["shop/web"].Rollout }
	if rollout().State != cluster.RolloutPaused ||
		!strings.HasSuffix(rollout().Reason, "did not become healthy in 3 attempts: panic: out of luck") {
		t.Fatalf("rollout %+v", rollout())
	}
	m.accept("shop", svc("web", "v2", 2, pausesOnFailure), svc("other", "v1", 1))
	m.settled(t)
	if rollout().State != cluster.RolloutPaused || rollout().Failures != 3 {
		t.Fatalf("the second attempt: %+v", rollout())
	}
	delete(m.fate, "v2-web")
	m.accept("shop", svc("web", "v2", 2, pausesOnFailure))
	m.settled(t)
	if rollout().State != cluster.RolloutDone || rollout().Reason != "" {
		t.Errorf("the third attempt: %+v", rollout())
	}
}

// TestFailureBounds checks when a rollout continues despite failed slots. If it does, their old
// replicas must stop like any others, and the rollout must end.
func TestFailureBounds(t *testing.T) {
	tests := []struct {
		name   string
		change func(*desired.Update)
		want   cluster.RolloutState
		failed []int // slot numbers
	}{
		{"none may fail", func(*desired.Update) {}, cluster.RolloutPaused, []int{1}},
		{"a third may fail", func(u *desired.Update) { u.MaxFailureRatio = 0.34 }, cluster.RolloutDone, []int{1}},
		{"two of three fail", func(u *desired.Update) { u.MaxFailureRatio = 0.34 }, cluster.RolloutPaused, []int{1, 2}},
		{"failures are ignored", func(u *desired.Update) { u.FailureAction = desired.Continue }, cluster.RolloutDone, []int{1}},
		{"all failures are ignored", func(u *desired.Update) { u.FailureAction = desired.Continue }, cluster.RolloutDone, []int{1, 2, 3}},
	}
	for _, tt := range tests {
		for _, f := range []fate{turnsUnhealthy, exitsAfterStart, crashes} {
			t.Run(tt.name+" "+string(f), func(t *testing.T) {
				m := newSim(t, "n1", "n2", "n3")
				m.accept("shop", svc("web", "v1", 3))
				m.settled(t)
				m.accept("shop", svc("web", "v2", 3, pausesOnFailure, updates(tt.change)))
				ends := tt.want == cluster.RolloutPaused
				for range 200 {
					m.plan()
					for _, r := range m.replicas {
						if r.SpecHash == "v2-web" && slices.Contains(tt.failed, r.Slot) {
							m.fate[r.ID] = f
						}
					}
					m.round()
				}
				if got := m.services["shop/web"].Rollout.State; got != tt.want {
					t.Errorf("rollout %q, want %q", got, tt.want)
				}
				for _, r := range m.replicas {
					old := r.SpecHash == "v1-web" && !r.Phase.Final() && !r.Stop
					if old && !ends {
						t.Errorf("the old replica of slot %d is left", r.Slot)
					}
					if !old && ends && r.Slot == 3 {
						t.Errorf("slot 3 rolled after the pause: %+v", r)
					}
				}
			})
		}
	}
}

// TestHealthDecides checks that a rollout waits for as long as a replica's healthcheck has no
// result, and no longer.
func TestHealthDecides(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 2))
	m.settled(t)
	m.fate["v2-web"] = hangs
	m.accept("shop", svc("web", "v2", 2))
	m.settled(t)
	m.now = m.now.Add(time.Hour)
	if r := m.plan(); r.Plan != nil {
		t.Fatalf("the rollout continued without a healthy replica: %s", r)
	}
	delete(m.fate, "v2-web")
	m.settled(t)
	if got := m.services["shop/web"].Rollout.State; got != cluster.RolloutDone {
		t.Errorf("rollout %q", got)
	}
}

// TestImageHealthcheck checks that a rollout waits for a healthcheck that only the image defines.
// The node reports such a replica as running but not yet healthy.
func TestImageHealthcheck(t *testing.T) {
	m := newSim(t, "n1")
	rev := m.accept("shop", svc("web", "v1", 1, noCheck))
	m.plan()
	r := m.get(t, "shop", "web", 1)
	m.report(r, cluster.Running, "", 0)
	r.HealthyAt = time.Time{}
	if got := m.plan(); got.Plan != nil || !got.Wake.IsZero() {
		t.Fatalf("a running replica was mistaken for healthy: %s", got)
	}
	m.report(r, cluster.Healthy, "", 0)
	m.plan()
	if m.statuses["shop"] == nil || m.statuses["shop"].Converged != rev {
		t.Error("the revision did not converge once healthy")
	}
}

// TestDependencies checks that services start and update in the order of depends_on.
func TestDependencies(t *testing.T) {
	m := newSim(t, "n1", "n2")
	web := func(v string) desired.Service { return svc("web", v, 2, needs("db", desired.Healthy)) }
	m.fate["v1-db"] = hangs
	m.accept("shop", svc("db", "v1", 1), web("v1"), svc("log", "v1", 1, needs("db", desired.Started)))
	m.settled(t)
	count := func(service, hash string) (n int) {
		for _, r := range m.replicas {
			if r.Service == service && r.SpecHash == hash && !r.Phase.Final() {
				n++
			}
		}
		return n
	}
	if count("log", "v1-log") != 1 || count("web", "v1-web") != 0 {
		t.Fatal("the dependency order was not kept")
	}
	if got, want := m.services["shop/web"].Reason, "waiting for dependency db to be healthy"; got != want {
		t.Errorf("reason %q, want %q", got, want)
	}
	if h := Health(m.input())[0]; h.State != status.HealthProgressing {
		t.Errorf("the waiting deployment is %s", h.State)
	}
	delete(m.fate, "v1-db")
	m.settled(t)

	m.fate["v2-db"] = hangs
	m.accept("shop", svc("db", "v2", 1), web("v2"), svc("log", "v1", 1, needs("db", desired.Started)))
	m.settled(t)
	if count("web", "v2-web") != 0 {
		t.Error("web was updated before db was healthy")
	}
	m.report(m.get(t, "shop", "web", 1), cluster.Failed, "killed", 137)
	m.settled(t)
	if count("web", "v1-web") != 2 {
		t.Error("while waiting, a failed replica was not replaced with the previous spec")
	}
	delete(m.fate, "v2-db")
	m.settled(t)
	m.fate["v2-db"] = hangs
	m.report(m.get(t, "shop", "db", 1), cluster.Failed, "killed", 137)
	m.report(m.get(t, "shop", "web", 2), cluster.Failed, "killed", 137)
	m.settled(t)
	if r := m.get(t, "shop", "web", 2); r.Phase != cluster.Healthy {
		t.Error("a restart waits for a dependency")
	}
}

// TestMigration checks that a service is updated only after its migration has completed, that the
// migration runs once per version, and that a failed migration changes nothing else.
func TestMigration(t *testing.T) {
	m := newSim(t, "n1", "n2")
	once := restarts(desired.Restart{Condition: desired.RestartNone})
	push := func(version string, ends fate) {
		m.fate[version+"-migrate"] = ends
		m.accept("shop", svc("migrate", version, 1, once, pausesOnFailure), svc("web", version, 3, needs("migrate", desired.Completed)))
		m.settled(t)
	}
	runs := func() map[string]int {
		found := map[string]int{}
		for _, r := range m.replicas {
			if r.Phase == cluster.Healthy {
				found[r.SpecHash]++
			}
		}
		return found
	}
	push("v1", succeedsF)
	if diff := cmp.Diff(map[string]int{"v1-web": 3}, runs()); diff != "" {
		t.Fatalf("first (-want +got):\n%s", diff)
	}
	push("v2", crashes)
	if diff := cmp.Diff(map[string]int{"v1-web": 3}, runs()); diff != "" {
		t.Errorf("after a migration that failed (-want +got):\n%s", diff)
	}
	if got, want := m.services["shop/web"].Reason, "waiting for dependency migrate to complete"; got != want {
		t.Errorf("reason %q, want %q", got, want)
	}
	push("v3", succeedsF)
	if diff := cmp.Diff(map[string]int{"v3-web": 3}, runs()); diff != "" {
		t.Errorf("after the next migration (-want +got):\n%s", diff)
	}
	m.report(m.get(t, "shop", "web", 2), cluster.Failed, "killed", 137)
	m.settled(t)
	made := 0
	for _, r := range m.replicas {
		if r.SpecHash == "v3-migrate" {
			made++
		}
	}
	if made != 1 {
		t.Errorf("the migration ran %d times", made)
	}
}

// TestExpect checks that a plan is rejected once a record that it depends on has changed.
func TestExpect(t *testing.T) {
	m := newSim(t, "n1", "n2")
	m.accept("shop", svc("web", "v1", 2))
	m.settled(t)
	m.accept("shop", svc("web", "v2", 2))
	m.plan()
	newer := m.get(t, "shop", "web", 1)
	m.report(newer, cluster.Healthy, "", 0)

	plan := Compute(m.input()).Plan
	if len(plan.Stop) != 1 {
		t.Fatalf("the old replica is not stopped: %+v", plan)
	}
	m.report(newer, cluster.Unhealthy, "healthcheck failed", 0)
	if err := m.apply(plan); err == nil {
		t.Error("the old replica was stopped although the new replica became unhealthy")
	}
	plan = Compute(m.input()).Plan
	m.index++
	m.services["shop/web"].ModifyIndex = m.index
	if err := m.apply(plan); err == nil {
		t.Error("the plan was applied although the service's record had changed")
	}
}

// TestHealth checks the states that the transcripts do not cover.
func TestHealth(t *testing.T) {
	m := newSim(t, "n1")
	m.accept("off", svc("web", "v1", 0))
	m.accept("new", svc("web", "v1", 1))
	m.view.Deployments["broken"] = &verified.Accepted{Name: "broken"}
	check := func(name string, want status.HealthAxis, reason string) {
		t.Helper()
		for _, h := range Health(m.input()) {
			if h.Deployment == name && (h.State != want || h.Reason != reason) {
				t.Errorf("%s is %s: %q, want %s: %q", name, h.State, h.Reason, want, reason)
			}
		}
	}
	check("new", status.HealthMissing, "web: no replica has been created yet")
	check("broken", status.HealthMissing, "the deployment has no services")
	m.plan()
	check("off", status.HealthSuspended, "")
	check("new", status.HealthProgressing, "web: 0 of 1 healthy")
	r := m.get(t, "new", "web", 1)
	m.report(r, cluster.Preparing, "pull web:v1: not found", 0)
	check("new", status.HealthProgressing, "web: 0 of 1 healthy; slot 1 on node n1 is Preparing: pull web:v1: not found")
	m.report(r, cluster.Unhealthy, "connection refused", 0)
	check("new", status.HealthDegraded, "web: slot 1 on node n1 is unhealthy: connection refused")
	m.report(r, cluster.Failed, "killed", 137)
	check("new", status.HealthDegraded, "web: slot 1 on node n1 failed: killed")
	delete(m.view.Deployments, "new")
	check("new", status.HealthProgressing, "web: the service is being removed")
	if got := Health(Input{}); got != nil {
		t.Errorf("without a view: %v", got)
	}
}

// TestHealthNamesStoppingReplica checks the reason when all desired replicas run and a surplus
// replica is slow to stop.
func TestHealthNamesStoppingReplica(t *testing.T) {
	m := newSim(t, "n1")
	m.accept("shop", svc("web", "v1", 2))
	m.settled(t)
	m.accept("shop", svc("web", "v1", 1))
	m.plan()

	const want = "web: 1 of 1 healthy; a replica of slot 2 on node n1 is being stopped"
	if h := Health(m.input())[0]; h.State != status.HealthProgressing || h.Reason != want {
		t.Errorf("the deployment is %s: %q, want Progressing: %q", h.State, h.Reason, want)
	}
}
