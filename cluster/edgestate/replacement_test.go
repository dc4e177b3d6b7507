package edgestate

import (
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

func TestReplacementInProgress(t *testing.T) {
	type replicas = []*cluster.Replica
	noon := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	var done cluster.Rollout
	progressing, paused := cluster.Rollout{State: cluster.RolloutProgressing}, cluster.Rollout{State: cluster.RolloutPaused}
	loop := cluster.Restarts{Count: 3, Streak: cluster.CrashStreak{Crashes: 3}}
	stopped := &cluster.Replica{Phase: cluster.Stopped, Stop: true, FinishedAt: noon}
	for name, test := range map[string]struct {
		rollout  cluster.Rollout
		replicas replicas
		want     bool
	}{
		"no replica":              {progressing, nil, false},
		"serving":                 {done, replicas{{Phase: cluster.Healthy, HealthyAt: noon}}, false},
		"stopping":                {progressing, replicas{{Phase: cluster.Healthy, HealthyAt: noon, SpecHash: "old", Stop: true}}, true},
		"stopped for a move":      {done, replicas{stopped}, true},
		"starting after a move":   {done, replicas{{Phase: cluster.Assigned}}, true},
		"opening its port":        {done, replicas{{Phase: cluster.Running, HealthyAt: noon, Ports: cluster.PortState{Closed: "80"}}}, true},
		"closed its port":         {done, replicas{{Phase: cluster.Running, HealthyAt: noon, Ports: cluster.PortState{Closed: "80", Dropped: "80"}}}, false},
		"release crashed":         {progressing, replicas{{Phase: cluster.Failed, Attempt: 1}}, true},
		"release in a crash loop": {progressing, replicas{{Phase: cluster.Starting, Restarts: loop}}, false},
		"rolled back":             {cluster.Rollout{State: cluster.RolloutPaused, SpecHash: "bad"}, replicas{{Phase: cluster.Failed, SpecHash: "bad"}}, true},
		"paused":                  {paused, replicas{{Phase: cluster.Failed}}, false},
		"paused, restarting":      {paused, replicas{{Phase: cluster.Starting, Attempt: 3}}, false},
		"paused, falling back":    {paused, replicas{{Phase: cluster.Starting, SpecHash: "old"}}, true},
		"old replica crashed":     {progressing, replicas{{Phase: cluster.Failed, SpecHash: "old"}}, false},
		"crashed":                 {done, replicas{stopped, {Phase: cluster.Failed, FinishedAt: noon.Add(time.Hour)}}, false},
		"restarting":              {done, replicas{{Phase: cluster.Starting, Restarts: cluster.Restarts{Count: 1}}}, false},
		"unhealthy":               {done, replicas{stopped, {Phase: cluster.Unhealthy}}, false},
		"suspect node":            {progressing, replicas{{Phase: cluster.Starting, Node: "suspect"}}, true},
		"dead node":               {progressing, replicas{{Phase: cluster.Healthy, Stop: true, Node: "down"}}, false},
	} {
		p := replacement{
			spec: &desired.Service{Replicas: 1}, rollout: test.rollout,
			traffic: map[string]trafficRule{"": trafficAlways, "suspect": trafficLastResort, "down": trafficUnlessFailover},
		}
		if got := p.inProgress(test.replicas); got != test.want {
			t.Errorf("%s: in progress: %t, want %t", name, got, test.want)
		}
		if p.spec.Replicas = 0; p.inProgress(test.replicas) {
			t.Errorf("%s: in progress with replicas: 0", name)
		}
	}
}

// TestOnlyReplicaStops checks the state of another node than the replica's.
func TestOnlyReplicaStops(t *testing.T) {
	r, v := edgeRig(t), routesView()
	shop := v.Deployments["shop"].Desired
	shop.Routes, v.Deployments["blog"].Desired.Routes = []desired.Route{routeTo("shop.example.com", "/", "web", 8080)}, nil
	shop.Routes[0].Auth = &desired.RouteAuth{Forward: &desired.ForwardAuth{Service: "web", Port: 9091}}
	shop.Service("web").Drain = new(time.Minute)
	id := running(t, r, "shop", "web", 1, "node-2", cluster.ReplicaReport{Phase: cluster.Healthy, Addresses: "front=10.32.16.18"})
	before, _ := Build(r.State.Read(), v, "node-1", nil, nil)
	r.Must(&cluster.ApplyPlan{Stop: []string{id}})
	after, _ := Build(r.State.Read(), v, "node-1", nil, nil)
	if before.Routes[0].Replacing || before.AuthPools[0].Replacing || !after.Routes[0].Replacing || !after.AuthPools[0].Replacing {
		t.Errorf("want Replacing only after the stop:\n%+v\n%+v", before, after)
	}
	if got := after.Routes[0].Backends[0].Drain; got != desired.DefaultDrain {
		t.Errorf("tunnels stay open for %s, want %s", got, desired.DefaultDrain)
	}
}
