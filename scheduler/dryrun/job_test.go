package dryrun

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/signing"
)

// TestJobs checks that a dry run includes a service that waits for a job, and omits scheduled runs.
func TestJobs(t *testing.T) {
	service := func(name string, change func(*desired.Service)) desired.Service {
		s := desired.Service{Name: name, Mode: desired.Replicated, Replicas: 1, SpecHash: name, Restart: desired.Restart{Condition: desired.RestartAny}}
		s.Container.Isolation.Network = desired.NoNetwork
		change(&s)
		return s
	}
	a := &verified.Accepted{Name: "shop", Rules: signing.RulesNewest, Revision: signing.Hash{1}, Claim: 1, Desired: &desired.Deployment{Name: "shop", Services: []desired.Service{
		service("backup", func(s *desired.Service) {
			s.Job, s.Restart.Condition, s.Schedules = true, desired.RestartNone, []desired.Schedule{{Cron: "* * * * *", Timezone: "UTC"}}
		}),
		service("migrate", func(s *desired.Service) { s.Job, s.Restart.Condition = true, desired.RestartOnFailure }),
		service("web", func(s *desired.Service) {
			s.DependsOn = []desired.Dependency{{Service: "migrate", Condition: desired.Completed, Required: true}}
		}),
	}}}
	view := &verified.View{Rules: signing.RulesNewest, Claim: 1, Deployments: map[string]*verified.Accepted{"shop": a}}
	w := newSimulation(scheduler.Input{
		ClusterID: "0123456789abcdef", Now: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC), View: view,
		Nodes: []cluster.Node{{Name: "n1", State: cluster.NodeReady}}, Inventories: []cluster.Inventory{{Node: "n1"}},
	})
	if !w.run(t.Context(), view) {
		t.Error("the cluster did not become idle")
	}
	var got []string
	for _, r := range changes(nil, w.running()) {
		got = append(got, r.Service+" "+string(r.Action))
	}
	if len(got) != 2 || got[0] != "migrate create" || got[1] != "web create" || len(w.reasons()) > 0 {
		t.Errorf("changes %v, reasons %v", got, w.reasons())
	}
}
