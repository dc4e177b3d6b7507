package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

// rebalanced enables rebalancing, and runs the sim until no more replicas move.
func (m *sim) rebalanced(t *testing.T) {
	t.Helper()
	m.view.Cluster.NoRebalance = false
	m.settled(t)
}

func stays(s *desired.Service) { s.NoRebalance = true }

// TestRebalance checks which replicas move to a node that returns empty.
func TestRebalance(t *testing.T) {
	for name, tt := range map[string]struct {
		services []desired.Service
		before   string
		want     string
	}{
		"one service":                          {[]desired.Service{svc("web", "v1", 6)}, "n1:3 n2:3", "n1:2 n2:2 n3:2"},
		"stop first":                           {[]desired.Service{svc("web", "v1", 6, stopFirst)}, "n1:3 n2:3", "n1:2 n2:2 n3:2"},
		"single replica":                       {[]desired.Service{svc("db", "v1", 2, volume("data")), svc("web", "v1", 1), svc("api", "v1", 1)}, "n1:2 n2:2", "n1:1 n2:2 n3:1"},
		"host port":                            {[]desired.Service{svc("web", "v1", 2, hostPort(80)), svc("api", "v1", 2)}, "n1:2 n2:2", "n1:1 n2:2 n3:1"},
		"single replica with a host port":      {[]desired.Service{svc("web", "v1", 1, hostPort(80)), svc("api", "v1", 1, hostPort(80))}, "n1:1 n2:1", "n1:1 n2:1"},
		"volume":                               {[]desired.Service{svc("db", "v1", 2, volume("data")), svc("log", "v1", 2, volume("log"))}, "n1:2 n2:2", "n1:2 n2:2"},
		"pack":                                 {[]desired.Service{svc("web", "v1", 6, pack)}, "n1:6", "n1:6"},
		"constraint":                           {[]desired.Service{svc("web", "v1", 6, constraint("node.hostname", false, "n3"))}, "n1:3 n2:3", "n1:3 n2:3"},
		"no room":                              {[]desired.Service{svc("web", "v1", 4, memory(3*gib))}, "n1:2 n2:2", "n1:1 n2:2 n3:1"},
		"rebalancing disabled for the service": {[]desired.Service{svc("web", "v1", 6, stays)}, "n1:3 n2:3", "n1:3 n2:3"},
		"already balanced":                     {[]desired.Service{svc("web", "v1", 2)}, "n1:1 n2:1", "n1:1 n2:1"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newSim(t, "n1", "n2", "n3")
			m.setAvailability("n3", desired.NodeDrain)
			m.accept("shop", tt.services...)
			m.settled(t)
			if got := m.perNode(""); got != tt.before {
				t.Fatalf("before %s, want %s", got, tt.before)
			}
			m.setAvailability("n3", desired.NodeActive)
			m.rebalanced(t)
			if got := m.perNode(""); got != tt.want {
				t.Errorf("%s, want %s\n%s", got, tt.want, tail(m.log.String()))
			}
			for _, s := range m.services {
				if move := s.Rollout.Move(); move != nil && (move.State != cluster.Moved || !strings.Contains(s.Rollout.Reason, " had ")) {
					t.Errorf("%s: %s", s.Name, s.Rollout.Reason)
				}
			}
		})
	}
}

// lopsided returns a cluster with rebalancing enabled whose third node has just joined.
func lopsided(t *testing.T, services ...desired.Service) *sim {
	m := newSim(t, "n1", "n2")
	m.accept("shop", services...)
	m.settled(t)
	m.join("n3")
	m.view.Cluster.NoRebalance = false
	return m
}

// TestRebalanceFails checks that a replica stays on its node if its replacement fails, and that a
// stop-first replica moves back.
func TestRebalanceFails(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*desired.Service)
		reason string
	}{
		"start first": {func(*desired.Service) {}, "slot 1 did not move from n1 to n3: the new replica "},
		"stop first":  {stopFirst, "slot 1 moved back from n3 to n1: the new replica "},
	} {
		for _, f := range []fate{crashes, turnsUnhealthy, exitsAfterStart, hangs, rejected} {
			t.Run(name+" "+string(f), func(t *testing.T) {
				m := lopsided(t, svc("web", "v1", 4, tt.change))
				m.fate[cluster.ReplicaID("0123456789abcdef", "shop", "web", 1, 5)] = f
				m.settled(t)
				s := m.services["shop/web"]
				if got := m.perNode(""); got != "n1:2 n2:2" || !strings.HasPrefix(s.Rollout.Reason, tt.reason) || s.Rollout.State != cluster.RolloutDone {
					t.Errorf("%s, %+v", got, s.Rollout)
				}
				if h := Health(m.input())[0]; h.State != status.HealthHealthy {
					t.Errorf("the deployment is %s: %s", h.State, h.Reason)
				}
				m.now = m.now.Add(failedMoveBackoff)
				m.settled(t)
				if got := m.perNode(""); got != "n1:1 n2:2 n3:1" {
					t.Errorf("a day later %s", got)
				}
			})
		}
	}
}

// TestRebalanceGivesWay covers other changes that happen during a move.
func TestRebalanceGivesWay(t *testing.T) {
	for name, tt := range map[string]struct {
		happens func(m *sim)
		want    string
	}{
		"nothing":                       {func(*sim) {}, "n1:1 n2:2 n3:1"},
		"a new version":                 {func(m *sim) { m.accept("shop", svc("web", "v2", 4)) }, "n1:1 n2:2 n3:1"},
		"scaled down":                   {func(m *sim) { m.accept("shop", svc("web", "v1", 1)) }, "n3:1"},
		"the source node is drained":    {func(m *sim) { m.setAvailability("n1", desired.NodeDrain) }, "n2:2 n3:2"},
		"the target node is drained":    {func(m *sim) { m.setAvailability("n3", desired.NodeDrain) }, "n1:2 n2:2"},
		"the source node is lost":       {func(m *sim) { m.node("n1", cluster.NodeDown) }, "n2:2 n3:2"},
		"the target node is lost":       {func(m *sim) { m.node("n3", cluster.NodeDown) }, "n1:2 n2:2"},
		"the old replica exits":         {func(m *sim) { m.report(m.replicas[m.byAge()[0]], cluster.Failed, "killed", 137) }, "n1:1 n2:2 n3:1"},
		"a commit disables rebalancing": {func(m *sim) { m.accept("shop", svc("web", "v1", 4, stays)) }, "n1:1 n2:2 n3:1"},
	} {
		for rounds := 1; rounds < 8; rounds++ {
			t.Run(fmt.Sprint(name, " after ", rounds), func(t *testing.T) {
				m := lopsided(t, svc("web", "v1", 4))
				for m.services["shop/web"].Rollout.Move() == nil {
					m.round()
				}
				for range rounds {
					m.round()
				}
				tt.happens(m)
				m.settled(t)
				if got := m.perNode(""); got != tt.want {
					t.Errorf("%s, want %s\n%s", got, tt.want, tail(m.log.String()))
				}
				if h := Health(m.input())[0]; h.State != status.HealthHealthy {
					t.Errorf("the deployment is %s: %s", h.State, h.Reason)
				}
			})
		}
	}
}

// TestMoveAwaitsImage checks that a stop-first replica runs until the target node has its image.
func TestMoveAwaitsImage(t *testing.T) {
	fetching := &liveness.PrefetchStatus{Claim: 1, Missing: map[string]string{"web:v1": "no route to host"}}
	for name, tt := range map[string]struct {
		heard map[string]*liveness.PrefetchStatus
		want  string
	}{
		"the image is present":   {map[string]*liveness.PrefetchStatus{"n3": {Here: []string{"web:v1"}}}, "slot 1 moved from n1 to n3: n1 had 2 replicas of the service, and n3 had 0"},
		"the pull keeps failing": {map[string]*liveness.PrefetchStatus{"n3": fetching}, "slot 1 did not move from n1 to n3: the new replica did not become healthy within 15m0s: node n3 cannot pull image web:v1: no route to host"},
	} {
		t.Run(name, func(t *testing.T) {
			m := lopsided(t, svc("web", "v1", 4, stopFirst))
			m.images = tt.heard
			m.settled(t)
			if got := m.services["shop/web"].Rollout.Reason; got != tt.want {
				t.Errorf("%q, want %q", got, tt.want)
			}
		})
	}
}

// TestPressureMove puts n1 under pressure while it runs one replica more than the other nodes.
func TestPressureMove(t *testing.T) {
	short, calm := liveness.Pressure{Short: liveness.ShortOfMemory}, liveness.Pressure{Calm: true}
	for name, tt := range map[string]struct {
		change   func(*desired.Service)
		pressure map[string]liveness.Pressure
		want     string
	}{
		"another node is calm":                      {noCheck, map[string]liveness.Pressure{"n1": short, "n3": calm}, "n3:1"},
		"no node is calm":                           {noCheck, map[string]liveness.Pressure{"n1": short}, "n1:1"},
		"all nodes are under pressure":              {noCheck, map[string]liveness.Pressure{"n1": short, "n2": short, "n3": short}, "n1:1"},
		"the service has data":                      {volume("data"), map[string]liveness.Pressure{"n1": short, "n3": calm}, "n1:1"},
		"a constraint excludes the calm node":       {constraint("node.hostname", false, "n3"), map[string]liveness.Pressure{"n1": short, "n3": calm}, "n1:1"},
		"a commit disables rebalancing":             {stays, map[string]liveness.Pressure{"n1": short, "n3": calm}, "n1:1"},
		"the only replica would have to stop first": {stopFirst, map[string]liveness.Pressure{"n1": short, "n3": calm}, "n1:1"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newSim(t, "n1", "n2", "n3")
			m.accept("shop", svc("api", "v1", 3), svc("web", "v1", 1, tt.change))
			m.settled(t)
			m.pressure = tt.pressure
			m.rebalanced(t)
			if got := m.perNode("api") + ", " + m.perNode("web"); got != "n1:1 n2:1 n3:1, "+tt.want {
				t.Errorf("%s, want web on %s\n%s", got, tt.want, tail(m.log.String()))
			}
			if tt.want == "n1:1" {
				return
			}
			if got, want := m.services["shop/web"].Rollout.Reason, "slot 1 moved from n1 to n3: n1 was short of memory"; got != want {
				t.Errorf("reason %q, want %q", got, want)
			}
			m.now, m.pressure = m.now.Add(time.Hour), map[string]liveness.Pressure{"n3": short, "n1": calm}
			m.settled(t)
			if got := m.perNode("web"); got != tt.want {
				t.Errorf("the replica moved again, to %s", got)
			}
		})
	}
}

func TestPressureMovesAPreviewFirst(t *testing.T) {
	m := newSim(t, "n1")
	m.accept("shop", svc("web", "v1", 1, noCheck, memory(gib)))
	m.accept("shop--pr1", svc("web", "v1", 1, noCheck))
	m.view.Deployments["shop--pr1"].Desired.Preview = &desired.Preview{ID: "1-1"}
	m.settled(t)
	m.join("n2")
	m.pressure = map[string]liveness.Pressure{"n1": {Short: liveness.ShortOfMemory}, "n2": {Calm: true}}
	m.rebalanced(t)
	production := m.get(t, "shop", "web", 1).Node
	preview := m.get(t, "shop--pr1", "web", 1).Node
	if production != "n1" || preview != "n2" {
		t.Errorf("production runs on %s, and the preview on %s\n%s", production, preview, tail(m.log.String()))
	}
}

// drawPressure makes a node short of a resource, calm, or neither.
func (w *world) drawPressure(t *rapid.T) {
	if w.pressure == nil {
		w.pressure = map[string]liveness.Pressure{}
	}
	w.pressure[rapid.SampledFrom(slices.Sorted(maps.Keys(w.nodes))).Draw(t, "node")] = rapid.SampledFrom([]liveness.Pressure{
		{Short: liveness.ShortOfCPU}, {Short: liveness.ShortOfMemory}, {Calm: true}, {Calm: true}, {},
	}).Draw(t, "pressure")
}

// placement describes the number of replicas of each service on each node, and which services have
// moved because of pressure.
func (m *sim) placement() string {
	var b strings.Builder
	for _, key := range slices.Sorted(maps.Keys(m.services)) {
		s := m.services[key]
		move := s.Rollout.Move()
		fmt.Fprintf(&b, "%s %t", key, move != nil && move.ForPressure)
		for _, node := range slices.Sorted(maps.Keys(m.nodes)) {
			n := 0
			for _, r := range m.replicas {
				if r.Node == node && r.Deployment == s.Deployment && r.Service == s.Name && !r.Phase.Final() && !r.Stop {
					n++
				}
			}
			fmt.Fprintf(&b, " %d", n)
		}
		b.WriteString("\n")
	}
	return b.String()
}

// drawUneven draws a cluster whose services run on only some of its nodes. least is the number of
// replicas of each service that must always serve.
func drawUneven(t *rapid.T) (w *world, least map[string]int) {
	w, least = &world{sim: newSim(t)}, map[string]int{}
	for i := range rapid.IntRange(2, 6).Draw(t, "nodes") {
		name := fmt.Sprintf("n%d", i)
		w.join(name)
		for _, label := range []string{"rack", zoneLabel} {
			w.label(name, label, rapid.SampledFrom([]string{"a", "b"}).Draw(t, label))
		}
		if i > 0 && rapid.Bool().Draw(t, "drained at first") {
			w.setAvailability(name, desired.NodeDrain)
		}
	}
	for i := range rapid.IntRange(1, 5).Draw(t, "services") {
		name := fmt.Sprintf("app%d", i)
		s := svc("web", "v1", rapid.IntRange(0, 7).Draw(t, "replicas"))
		change := rapid.SampledFrom([]func(*desired.Service){
			func(*desired.Service) {}, prefer("rack"), maxPerNode(2), stopFirst, pack, volume("data"), constraint("node.labels.zone", true, "a"),
		}).Draw(t, "change")
		if change(&s); s.Update.Order == desired.StopFirst {
			least[name] = -1
		}
		w.accept(name, s)
	}
	w.settle(500)
	for name := range w.nodes {
		w.setAvailability(name, desired.NodeActive)
	}
	w.settle(500) // places the replicas that had no room
	for _, r := range w.replicas {
		least[r.Deployment]++
	}
	return w, least
}

// checkMoving checks that at most one service is moving, and that availability is no lower than in
// an update.
func (w *world) checkMoving(t *rapid.T, least map[string]int) {
	moving, serving := 0, map[string]int{}
	for _, s := range w.services {
		if s.Rollout.State == cluster.RolloutProgressing && s.Rollout.Move() != nil {
			moving++
		}
	}
	for _, r := range w.replicas {
		if r.Phase == cluster.Healthy && !r.Stop {
			serving[r.Deployment]++
		}
	}
	for name, n := range least {
		if serving[name] < n || moving > 1 {
			t.Fatalf("%d replicas of %s are serving, want at least %d; %d services are moving", serving[name], name, n, moving)
		}
	}
}

// TestRebalanceEnds rebalances random clusters under pressure that changes with each move. No
// placement may recur. Without pressure, the movable services must end up as evenly spread as new
// ones.
func TestRebalanceEnds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w, least := drawUneven(t)
		w.view.Cluster.NoRebalance = false
		pressed, seen := rapid.Bool().Draw(t, "pressure"), map[string]bool{}
		for busy := true; busy; {
			before := w.placement()
			var r Result
			r, busy = w.round()
			w.checkMoving(t, least)
			if len(r.Events) == 0 {
				continue
			}
			if seen[before] {
				t.Fatalf("an earlier placement recurred:\n%s", before)
			}
			seen[before] = true
			if pressed {
				w.drawPressure(t)
			}
		}
		if r := Compute(w.input()); r.Plan != nil || !r.Wake.IsZero() {
			t.Fatalf("rebalancing did not finish:\n%s", r)
		}
		for name, a := range w.view.Deployments {
			s := &a.Desired.Services[0]
			if pressed || s.Placement.Strategy == desired.Pack || hasVolume(s) || len(s.Placement.Constraints) > 0 {
				continue
			}
			on := map[string]int{}
			for _, r := range w.replicas {
				if r.Deployment == name {
					on[r.Node]++
				}
			}
			w.checkEven(t, slices.Sorted(maps.Keys(w.nodes)), append(slices.Clone(s.Placement.Preferences), zoneLabel, ""), on, s.Placement.MaxReplicasPerNode)
		}
	})
}
