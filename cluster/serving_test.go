package cluster

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/desired"
)

func TestServing(t *testing.T) {
	check := func(h *desired.Healthcheck) *desired.Service {
		s := spec("api", "1")
		s.Container.Healthcheck = h
		return &s
	}
	checked, plain := check(&desired.Healthcheck{Test: []string{"CMD", "true"}}), check(nil)
	for _, test := range []struct {
		name    string
		replica Replica
		spec    *desired.Service
		want    bool
	}{
		{"healthy", Replica{Phase: Healthy, SpecHash: "1"}, checked, true},
		{"healthy, and checked", Replica{Phase: Healthy}, checked, true},
		{"healthy, of a spec that is not known", Replica{Phase: Healthy}, nil, true},
		{"running, its check has not answered", Replica{Phase: Running, SpecHash: "1"}, checked, false},
		{"running, its check answered before", Replica{Phase: Running, SpecHash: "1", HealthyAt: start}, checked, false},
		{"running, no check", Replica{Phase: Running, SpecHash: "1", HealthyAt: start}, plain, true},
		{"running, check disabled", Replica{Phase: Running, SpecHash: "1", HealthyAt: start}, check(&desired.Healthcheck{Disable: true}), true},
		{"running, check disabled by its test", Replica{Phase: Running, SpecHash: "1", HealthyAt: start}, check(&desired.Healthcheck{Test: []string{"NONE"}}), true},
		{"running, the image's check with another interval", Replica{Phase: Running, SpecHash: "1", HealthyAt: start}, check(&desired.Healthcheck{Interval: time.Second}), true},
		{"running, no check in the file, perhaps in the image", Replica{Phase: Running, SpecHash: "1"}, plain, false},
		{"running, of a spec that is not known, was healthy", Replica{Phase: Running, HealthyAt: start}, nil, true},
		{"unhealthy, was healthy", Replica{Phase: Unhealthy, SpecHash: "1", HealthyAt: start}, plain, false},
		{"starting", Replica{Phase: Starting, SpecHash: "1"}, plain, false},
		{"stopped", Replica{Phase: Stopped, SpecHash: "1", HealthyAt: start}, plain, false},
	} {
		if got := test.replica.Serving(test.spec); got != test.want {
			t.Errorf("%s: %v", test.name, got)
		}
	}
}

// TestStatusOfFinishedWork checks that a job that exited with status 0 is shown as Complete and
// counted as healthy, unless its restart policy runs it again. A failed job is not.
func TestStatusOfFinishedWork(t *testing.T) {
	for _, test := range []struct {
		name    string
		restart desired.RestartCondition
		exit    int
		phase   Phase
		done    int
	}{
		{"done", desired.RestartNone, 0, Complete, 1},
		{"done, again only after a failure", desired.RestartOnFailure, 0, Complete, 1},
		{"failed", desired.RestartNone, 3, Failed, 0},
		{"is to run for ever", desired.RestartAny, 0, Failed, 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := initialized(t)
			r.replicaAt(1, 1, "1", ReplicaReport{Phase: Running, StartedAt: start, NoHealthcheck: true})
			r.must(&ReportReplicas{Node: "node-1", Reports: []ReplicaReport{{
				ID: r.state.Read().Replicas()[0].ID, Phase: Failed, ExitCode: test.exit, Reason: "exited",
			}}})
			job := spec("api", "1")
			job.Replicas, job.Restart.Condition = 1, test.restart
			got := r.status(viewOf(accepted(newCommit, job))).Deployments[0].Services[0]
			if got.Replicas[0].Phase != test.phase || got.Healthy != test.done || got.Updated != test.done || got.Running != 0 {
				t.Errorf("%+v, want %s and %d done", got, test.phase, test.done)
			}
		})
	}
}

// TestStatusJudgesByTheReplicasOwnSpec checks that the health of a replica from the previous
// revision is determined by that revision's healthcheck.
func TestStatusJudgesByTheReplicasOwnSpec(t *testing.T) {
	r := initialized(t)
	r.replicaAt(1, 1, "1", ReplicaReport{Phase: Running, StartedAt: start, NoHealthcheck: true})
	before, now := spec("api", "1"), spec("api", "2")
	before.Container.Healthcheck = &desired.Healthcheck{Test: []string{"CMD", "true"}}
	a := accepted(newCommit, now)
	a.Previous = accepted(oldCommit, before)
	if got := r.status(viewOf(a)).Deployments[0].Services[0]; got.Running != 1 || got.Healthy != 0 {
		t.Errorf("%d running, %d healthy: its healthcheck has not passed", got.Running, got.Healthy)
	}
}

// TestStatusOfGlobalService checks that a global service's desired count is its number of slots,
// regardless of ended replicas in them.
func TestStatusOfGlobalService(t *testing.T) {
	r := initialized(t)
	r.replicaAt(1, 1, "1", ReplicaReport{Phase: Failed, Reason: "exited with code 1"})
	r.replicaAt(1, 2, "1", ReplicaReport{Phase: Healthy})
	everywhere := spec("api", "1")
	everywhere.Mode = desired.Global
	if got := r.status(viewOf(accepted(newCommit, everywhere))).Deployments[0].Services[0]; got.Desired != 1 || got.Healthy != 1 {
		t.Errorf("%d of %d healthy, want 1 of 1", got.Healthy, got.Desired)
	}
}

// TestStatusOfWhatIsRemoved checks that status hides the rollout of a service once a commit removes
// the service or its deployment.
func TestStatusOfWhatIsRemoved(t *testing.T) {
	r := initialized(t)
	r.must(&ApplyPlan{Services: []Service{{Deployment: "shop", Name: "api", Reason: "no node", Rollout: Rollout{State: RolloutPaused, SpecHash: "1", Reason: "crashed"}}}})
	r.replicaAt(1, 1, "1", ReplicaReport{Phase: Running})
	for name, view := range map[string]*View{"deployment": viewOf(nil), "service": viewOf(accepted(newCommit))} {
		got := r.status(view).Deployments[0].Services[0]
		if got.Rollout != RolloutNone || got.Reason != "is being removed" {
			t.Errorf("%s: rollout %q: %q", name, got.Rollout, got.Reason)
		}
	}
	if got := r.status(nil).Deployments[0].Services[0]; got.Rollout != RolloutPaused {
		t.Errorf("without a view nothing is removed: %+v", got)
	}
}

// TestStatusListsIgnoredFields checks that status lists the compose fields that have no effect.
func TestStatusListsIgnoredFields(t *testing.T) {
	r := initialized(t)
	a := accepted(newCommit, spec("api", "1"))
	a.Desired.Ignored = []desired.Note{{File: "deployments/shop/compose.yaml", Line: 4, Field: "services.api.build", Message: "images are pulled, never built"}}
	want := []IgnoredField{{File: "deployments/shop/compose.yaml", Line: 4, Field: "services.api.build", Message: "images are pulled, never built"}}
	if diff := cmp.Diff(want, r.status(viewOf(a)).Deployments[0].Ignored); diff != "" {
		t.Errorf("ignored (-want +got):\n%s", diff)
	}
}
